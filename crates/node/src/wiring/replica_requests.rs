//! Serves the Kafka requests that other nodes send to the port for records.

use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use chronik_wire::ApiKey;

use crate::controller::messages::Origin;
use crate::kafka::dispatch::{self, Caller, Connection, Reply, of_groups};
use crate::kafka::net::output::Run;
use crate::kafka::net::reactor::Reactor;
use crate::node::Node;
use crate::replica::replication::requests::{CreateRequestHandler, PendingResponse, RequestHandler};

/// Passes the fetches of repairs, and the group requests that followers forward, to the handlers of the Kafka APIs.
struct ReplicaRequests {
    reactor: Rc<Reactor>,
    /// This node is a configured leader.
    is_leader: bool,
}

/// Returns the function with which the replication thread creates its handler.
pub(crate) fn handler(node: &Arc<Node>) -> CreateRequestHandler {
    let (node, is_leader) = (Arc::clone(node), !node.config.followers().is_empty());
    Box::new(move |appender| Box::new(ReplicaRequests { reactor: Reactor::on(Rc::clone(appender), node), is_leader }))
}

impl RequestHandler for ReplicaRequests {
    fn handle(&self, origin: &Origin, frame: Bytes) -> PendingResponse {
        let connection = dispatch::origin::connection_of(origin);
        let gone = connection.gone();
        let response = Box::pin(respond(Rc::clone(&self.reactor), connection, frame, self.is_leader));
        PendingResponse { response, cancel: Box::new(move || gone.set()) }
    }
}

async fn respond(reactor: Rc<Reactor>, mut connection: Connection, frame: Bytes, is_leader: bool) -> Option<Bytes> {
    let api = chronik_wire::Request::split(&frame).ok()?.0.api_key;
    let is_served = match connection.caller {
        Caller::Node => api == ApiKey::Fetch,
        Caller::Client(_) => is_leader && of_groups::is_for_coordinator(api),
    };
    if !is_served {
        return None;
    }
    match dispatch::serve_here(&reactor, &mut connection, frame).await.ok()? {
        Reply::Bytes(frame) => Some(frame),
        Reply::Runs(runs) => joined(&runs),
    }
}

fn joined(runs: &[Run]) -> Option<Bytes> {
    let mut frame = Vec::new();
    for run in runs {
        if let Run::File(range) = run {
            let start = frame.len();
            frame.resize(start + range.length, 0);
            range.read_into(&mut frame[start..]).ok()?;
        } else {
            frame.extend_from_slice(run.memory()?);
        }
    }
    Some(frame.into())
}
