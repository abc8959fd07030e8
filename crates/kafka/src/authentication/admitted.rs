//! Ends the connections whose credentials are withdrawn: a certificate that is revoked or no longer trusted, or the
//! password of a deleted user. One task compares the connections with each change, so requests check nothing.

use std::collections::BTreeMap;
use std::os::fd::RawFd;
use std::sync::{Arc, Weak};
use std::time::Duration;

use chronik_runtime::turn::Turns;
use chronik_security::rustls::pki_types::{CertificateDer, UnixTime};
use chronik_security::sasl::Mechanism;
use chronik_security::tls::{self, Purpose, Trust};
use chronik_state::access::Principal;
use chronik_state::access::users::{MECHANISMS, Users};
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use rustix::net::Shutdown;
use tokio::sync::watch;
use tracing::info;

use super::Authenticator;
use crate::context::{Caller, ConnectionContext};
use crate::listeners::ClientListeners;
use crate::sockets::OpenSockets;

/// Between two looks at the TLS files. For this long a connection may also send its last responses, such as that to
/// a request that deletes its own user.
const INTERVAL: Duration = Duration::from_millis(500);

/// The open connections that have shown credentials.
#[derive(Default)]
pub(crate) struct Admitted {
    open: Mutex<FxHashMap<RawFd, Arc<Grounds>>>,
    /// The standing with which all of them were compared; none if the task has to compare them again.
    compared: Mutex<Option<Arc<Standing>>>,
}

/// The credentials of one connection.
pub(crate) struct Grounds {
    listener: usize,
    principal: Principal,
    /// The principal is from a password, and not from a certificate or a token.
    is_by_password: bool,
    certified: Option<Certified>,
}

/// A client's certificates, and the circumstances of their first check.
pub(crate) struct Certified {
    pub chain: Vec<CertificateDer<'static>>,
    /// Later checks use this time too: as in Kafka, an expiry ends no connection.
    pub(crate) at: UnixTime,
    /// Not newer than the trust of the handshake.
    pub(crate) trust: Weak<Trust>,
}

/// Keeps a connection in [`Admitted`]. It must be dropped before the socket is closed.
pub(crate) struct Admission<'a>(&'a Admitted, RawFd);

/// All that decides whether credentials still count.
struct Standing {
    users: Users,
    configured_users: Vec<String>,
    reserved_user: Option<Arc<String>>,
    /// By listener.
    trusts: Vec<Option<Arc<Trust>>>,
}

impl Authenticator {
    /// Adds a connection after its login.
    ///
    /// # Errors
    /// The credentials were withdrawn during the login, and the task has not seen the connection yet.
    pub(crate) fn track_credentials(&self, socket: RawFd, grounds: Grounds) -> Result<Admission<'_>, String> {
        let (admitted, grounds) = (&self.admitted, Arc::new(grounds));
        admitted.open.lock().insert(socket, Arc::clone(&grounds));
        let admission = Admission(admitted, socket);
        let standing = Standing::of(self);
        // The task misses a change that is undone before its next look, and this login may rest on such a change.
        admitted.compared.lock().take_if(|compared| !compared.is_same(&standing));
        standing.objection(&grounds).map_or(Ok(admission), Err)
    }

    /// Closes the connections whose credentials are withdrawn, until the node stops.
    pub async fn close_revoked_connections(&self, sockets: &OpenSockets, mut stopping: watch::Receiver<bool>) {
        if self.listeners.iter().all(|listener| listener.certificates.is_none() && listener.mechanisms.is_empty()) {
            return;
        }
        let (mut published, admitted) = (self.metadata.subscribe(), &self.admitted);
        let mut ending = Vec::new();
        let mut ticks = tokio::time::interval(INTERVAL);
        loop {
            tokio::select! {
                _ = ticks.tick() => admitted.shut_down(sockets, &std::mem::take(&mut ending), Shutdown::Both),
                Ok(()) = published.changed() => {}
                _ = stopping.wait_for(|stopping| *stopping) => return,
            }
            let standing = Arc::new(Standing::of(self));
            let last = admitted.compared.lock().replace(Arc::clone(&standing));
            if last.is_none_or(|last| !last.is_same(&standing)) {
                let withdrawn = admitted.withdrawn(&self.listeners, &standing).await;
                admitted.shut_down(sockets, &withdrawn, Shutdown::Read);
                if ending.is_empty() {
                    ticks.reset();
                }
                ending.extend(withdrawn);
            }
        }
    }
}

impl Admitted {
    /// Returns the connections that have to end, and logs one line for each principal and reason.
    async fn withdrawn(&self, listeners: &ClientListeners, standing: &Standing) -> Vec<(RawFd, Arc<Grounds>)> {
        let all: Vec<_> = self.open.lock().iter().map(|(socket, grounds)| (*socket, Arc::clone(grounds))).collect();
        let (mut withdrawn, mut counts, mut turns) = (Vec::new(), BTreeMap::new(), Turns::default());
        for (socket, grounds) in all {
            if let Some(why) = standing.objection(&grounds) {
                *counts.entry((grounds.listener, grounds.principal.clone(), why)).or_insert(0) += 1;
                withdrawn.push((socket, grounds));
            }
            turns.step().await;
        }
        for ((listener, principal, why), connections) in counts {
            let listener = &listeners[listener].config.name;
            info!(listener, principal = principal.as_str(), connections, "closing the connections of a client: {why}");
        }
        withdrawn
    }

    /// Skips a connection that has ended, since another one may have its descriptor by now.
    fn shut_down(&self, sockets: &OpenSockets, connections: &[(RawFd, Arc<Grounds>)], direction: Shutdown) {
        for (socket, grounds) in connections {
            let open = self.open.lock();
            if open.get(socket).is_some_and(|current| Arc::ptr_eq(current, grounds)) {
                sockets.shut_down_one(*socket, direction);
            }
        }
    }
}

impl Grounds {
    /// Returns the grounds of a connection after its login; none for a client that has shown nothing.
    pub(crate) fn of(connection: &ConnectionContext, certified: Option<Certified>) -> Option<Grounds> {
        let Caller::Client(principal) = &connection.caller else { return None };
        let mechanism = connection.sasl.as_ref().and_then(|sasl| sasl.mechanism);
        (mechanism.is_some() || certified.is_some()).then(|| Grounds {
            listener: connection.listener,
            principal: principal.clone(),
            is_by_password: mechanism.is_some_and(|mechanism| mechanism != Mechanism::OauthBearer),
            certified,
        })
    }
}

impl Drop for Admission<'_> {
    fn drop(&mut self) {
        self.0.open.lock().remove(&self.1);
    }
}

impl Standing {
    fn of(authenticator: &Authenticator) -> Standing {
        let listeners = authenticator.listeners.iter();
        Standing {
            users: authenticator.metadata.image().users().clone(),
            configured_users: authenticator.passwords.names(),
            reserved_user: authenticator.reserved_user.load_full(),
            trusts: listeners.map(|listener| listener.certificates.as_ref()?.trust()).collect(),
        }
    }

    fn is_same(&self, other: &Standing) -> bool {
        let addresses = |trusts: &[Option<Arc<Trust>>]| Vec::from_iter(trusts.iter().flatten().map(Arc::as_ptr));
        (addresses(&self.trusts), &self.reserved_user, &self.users)
            == (addresses(&other.trusts), &other.reserved_user, &other.users)
    }

    /// Returns the reason why the credentials no longer count.
    fn objection(&self, grounds: &Grounds) -> Option<String> {
        let name = grounds.principal.name();
        let exists = self.configured_users.iter().any(|configured| configured == name)
            || MECHANISMS.into_iter().any(|mechanism| self.users.credential(name, mechanism).is_some());
        if grounds.is_by_password && !exists {
            return Some("its user was deleted".to_owned());
        }
        if !grounds.is_by_password && self.reserved_user.as_ref().is_some_and(|reserved| **reserved == name) {
            return Some(super::RESERVED_USER.to_owned());
        }
        let (certified, trust) = grounds.certified.as_ref().zip(self.trusts[grounds.listener].as_ref())?;
        if certified.trust.as_ptr() == Arc::as_ptr(trust) {
            return None;
        }
        trust.verify(&certified.chain, Purpose::Client, certified.at).err().map(|error| tls::explain(&error))
    }
}
