//! The state of one client's connection that its requests read: addresses, principal, SASL session and throttle.
//!
//! It holds no socket. A forwarded request, or one from inside the process, runs with a context of its own.

pub(crate) mod grant;
pub(crate) mod sasl;
pub(crate) mod throttle;

use std::cell::Cell;
use std::net::SocketAddr;
use std::rc::Rc;

use chronik_runtime::metrics::Outcome;
use chronik_state::access::Principal;
use chronik_state::access::acl::AclSettings;
use tokio::sync::Notify;

use grant::LastGrant;
use sasl::Sasl;
use throttle::Throttle;

/// What is known of the client on the other end, for as long as the connection lasts.
pub(crate) struct Connection {
    /// Where the client is.
    pub(crate) peer: SocketAddr,
    /// Where it reached us.
    pub(crate) local: SocketAddr,
    /// The index of that listener.
    pub(crate) listener: usize,
    /// The host name in the client's TLS handshake. Unlike the local address, it fits the node's certificate.
    pub(crate) server_name: Option<Box<str>>,
    pub(crate) caller: Caller,
    /// The settings of a forwarding node that enforces ACLs. They apply here too, whatever the own settings are.
    pub(crate) forwarder_acl: Option<Box<AclSettings>>,
    pub(crate) last_grant: LastGrant,
    /// Present on a listener with SASL.
    pub(crate) sasl: Option<Box<Sasl>>,
    /// The name and version of the client's software, separated by a space. Empty until ApiVersions tells them.
    pub(crate) software: Box<str>,
    gone: Rc<Gone>,
    pub(crate) throttle: Rc<Throttle>,
    /// Of the request that was served last: a part of it was refused.
    failed: Cell<bool>,
    /// The share sessions that end with this connection.
    pub(crate) share_sessions: Vec<crate::coordinator::share::session::SessionGuard>,
}

/// The sender of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Caller {
    /// A node of the cluster, for its own work. ACLs and quotas do not apply.
    Node,
    Client(Principal),
}

/// Whether the client has ended its side of the connection: it asks nothing more, and hardly waits for an answer.
#[derive(Default)]
pub(crate) struct Gone {
    is_set: Cell<bool>,
    told: Notify,
}

impl Connection {
    pub(crate) fn new(peer: SocketAddr, local: SocketAddr) -> Self {
        Connection {
            peer,
            local,
            listener: 0,
            server_name: None,
            caller: Caller::Client(Principal::anonymous()),
            forwarder_acl: None,
            last_grant: LastGrant::default(),
            sasl: None,
            software: Box::default(),
            gone: Rc::default(),
            throttle: Rc::default(),
            failed: Cell::new(false),
            share_sessions: Vec::new(),
        }
    }

    /// A part of the request is refused.
    pub(crate) fn note_failure(&self) {
        self.failed.set(true);
    }

    /// What became of the request, as far as its answer says; once.
    pub(crate) fn outcome(&self) -> Outcome {
        if self.failed.take() { Outcome::Error } else { Outcome::Ok }
    }

    /// What the connection's task tells the request that it serves.
    pub(crate) fn gone(&self) -> Rc<Gone> {
        Rc::clone(&self.gone)
    }
}

impl Gone {
    pub(crate) fn set(&self) {
        self.is_set.set(true);
        self.told.notify_one();
    }

    pub(crate) fn is_set(&self) -> bool {
        self.is_set.get()
    }

    /// Returns once the client has gone.
    pub(crate) async fn wait(&self) {
        while !self.is_set.get() {
            self.told.notified().await;
        }
    }
}
