//! The state of one client's connection that its requests read: addresses, principal, SASL session and throttle.
//!
//! It holds no socket. A forwarded request, or one from inside the process, runs with a context of its own.

pub(crate) mod grant;
pub(crate) mod sasl;
pub(crate) mod team_producers;
pub(crate) mod throttle;

use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;

use chronik_runtime::metrics::Outcome;
use chronik_state::access::Principal;
use chronik_state::access::acl::AclSettings;
use chronik_state::partition::producers::Refusals;
use chronik_wire::ErrorCode;
use tokio::sync::Notify;
use tokio::time::Sleep;

use crate::clients::meter::Meter;
use crate::memory::ConnectionMemory;
use grant::LastGrant;
use sasl::Sasl;
use team_producers::TeamProducers;
use throttle::Throttle;

/// The state of one client's connection that its requests share.
pub struct ConnectionContext {
    /// The client's address.
    pub(crate) peer: SocketAddr,
    /// The address at which it has reached this node. A forwarded request has port 0.
    pub local: SocketAddr,
    /// The index of that listener.
    pub listener: usize,
    /// The host name in the client's TLS handshake. Unlike the local address, it fits the node's certificate.
    pub(crate) server_name: Option<Box<str>>,
    /// The principal, or a node of the cluster.
    pub caller: Caller,
    /// The settings of a forwarding node that enforces ACLs. They apply here too, whatever the own settings are.
    pub(crate) forwarder_acl: Option<Box<AclSettings>>,
    pub(crate) last_grant: LastGrant,
    pub(crate) team_producers: TeamProducers,
    pub(crate) refused_batches: RefCell<Refusals<ErrorCode>>,
    /// Present on a listener with SASL.
    pub(crate) sasl: Option<Box<Sasl>>,
    /// The name and version of the client's software, separated by a space. Empty until ApiVersions tells them.
    pub(crate) software: Box<str>,
    gone: Rc<DisconnectSignal>,
    pub(crate) throttle: Rc<Throttle>,
    /// Counts the requests for the list of clients.
    pub(crate) meter: Rc<Meter>,
    /// The timer of the last long poll, for the next one.
    pub(crate) poll_timer: Cell<Option<Pin<Box<Sleep>>>>,
    /// None without a socket.
    pub(crate) memory: Option<Rc<ConnectionMemory>>,
    /// Of the request that was served last: a part of it was refused.
    failed: Cell<bool>,
    /// The share sessions that end with this connection.
    pub(crate) share_sessions: Vec<chronik_coordinator::share::session::SessionGuard>,
}

/// The sender of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Caller {
    /// A node of the cluster, for its own work. ACLs and quotas do not apply.
    Node,
    /// A client, with its authenticated principal.
    Client(Principal),
}

/// Tells a request that waits that the client has closed its side of the connection.
#[derive(Default)]
pub struct DisconnectSignal {
    is_set: Cell<bool>,
    told: Notify,
}

impl ConnectionContext {
    /// Creates the context of an anonymous client on the first listener.
    pub fn new(peer: SocketAddr, local: SocketAddr) -> Self {
        ConnectionContext {
            peer,
            local,
            listener: 0,
            server_name: None,
            caller: Caller::Client(Principal::anonymous()),
            forwarder_acl: None,
            last_grant: LastGrant::default(),
            team_producers: TeamProducers::default(),
            refused_batches: RefCell::default(),
            sasl: None,
            software: Box::default(),
            gone: Rc::default(),
            throttle: Rc::default(),
            meter: Rc::default(),
            poll_timer: Cell::new(None),
            memory: None,
            failed: Cell::new(false),
            share_sessions: Vec::new(),
        }
    }

    /// A part of the request is refused.
    pub(crate) fn note_failure(&self) {
        self.failed.set(true);
    }

    /// The same, with the error for the counts of the client.
    pub(crate) fn note_error(&self, error: ErrorCode) {
        self.note_failure();
        self.meter.note_error(error);
    }

    /// What became of the request, as far as its answer says; once.
    pub(crate) fn outcome(&self) -> Outcome {
        if self.failed.take() { Outcome::Error } else { Outcome::Ok }
    }

    /// Returns the signal that ends the wait of a request when its client disconnects.
    pub fn disconnect_signal(&self) -> Rc<DisconnectSignal> {
        Rc::clone(&self.gone)
    }
}

impl DisconnectSignal {
    /// Reports that the client has disconnected.
    pub fn set(&self) {
        self.is_set.set(true);
        self.told.notify_one();
    }

    pub(crate) fn is_set(&self) -> bool {
        self.is_set.get()
    }

    /// Returns once the client has gone.
    pub async fn wait(&self) {
        while !self.is_set.get() {
            self.told.notified().await;
        }
    }
}
