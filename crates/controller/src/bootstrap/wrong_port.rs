//! Names the addresses that an empty node waits for, and at which another service than a `raft` port seems to listen.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use chronik_runtime::config::HostPort;
use chronik_security::nodes::Transport;
use futures_util::future::join_all;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use tonic::Code;
use tracing::warn;

use super::ANSWER_WITHIN;
use crate::messages::{IntroduceRequest, VERSION};
use crate::rpc::links::client;
use crate::rpc::transport::endpoint;

/// A starting node binds its ports before it serves them.
const FIRST_AFTER: Duration = Duration::from_secs(5);
const AGAIN_AFTER: Duration = Duration::from_secs(30);

pub(super) struct PortCheck {
    /// The setting from which the addresses come.
    source: &'static str,
    next: Instant,
}

impl PortCheck {
    pub(super) fn new(source: &'static str) -> Self {
        PortCheck { source, next: Instant::now() + FIRST_AFTER }
    }

    /// Tries the addresses at which no node has introduced itself, if that is due.
    pub(super) async fn run(&mut self, transport: &Arc<Transport>, silent: Vec<&HostPort>) {
        if Instant::now() < self.next {
            return;
        }
        self.next = Instant::now() + AGAIN_AFTER;
        let found = join_all(silent.iter().map(|address| has_other_service(transport, address))).await;
        for (address, _) in silent.iter().zip(found).filter(|(_, is_other)| *is_other) {
            warn!(
                "{address} accepts connections, but does not answer as a `raft` port. Fix: if it is a port for Kafka clients, \
                 records or HTTP, correct {}, which needs the `raft` port (5001 by default). Otherwise see the log of that \
                 node: it may hang, or have other settings in [security]",
                self.source
            );
        }
    }
}

async fn has_other_service(transport: &Arc<Transport>, address: &HostPort) -> bool {
    if !matches!(timeout(ANSWER_WITHIN, TcpStream::connect((address.host.as_str(), address.port))).await, Ok(Ok(_))) {
        return false;
    }
    let Some(endpoint) = endpoint(transport, address) else { return false };
    let Ok(channel) = endpoint.timeout(ANSWER_WITHIN).connect().await else { return true };
    let answer = client(channel).introduce(IntroduceRequest { version: VERSION, ..IntroduceRequest::default() }).await;
    // An empty node answers UNAVAILABLE while it may not create a cluster. A failed connection has a source.
    answer.is_err_and(|status| status.code() != Code::Unavailable || status.source().is_some())
}
