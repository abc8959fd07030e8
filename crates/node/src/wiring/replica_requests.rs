//! Serves the Kafka requests that other nodes send to the port for records.

use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use chronik_controller::messages::Origin;
use chronik_kafka::context::{Caller, ConnectionContext};
use chronik_kafka::dispatch::{self, Dispatcher, group_forwarding};
use chronik_replica::replication::requests::{PendingResponse, RequestHandler};
use chronik_schema_store::{SchemaStore, is_log_frame};
use chronik_search::{Search, is_status_frame};
use chronik_wire::ApiKey;

/// Passes the fetches of repairs, and the group requests that followers forward, to the handlers of the Kafka APIs.
pub(crate) struct ReplicaRequests {
    pub(crate) dispatcher: Rc<Dispatcher>,
    /// Serves the followers of a configured leader.
    pub(crate) schemas: SchemaStore,
    /// Tells those followers how far the logs reach.
    pub(crate) search: Arc<Search>,
    /// This node is a configured leader.
    pub(crate) is_leader: bool,
}

impl RequestHandler for ReplicaRequests {
    fn handle(&self, origin: &Origin, frame: Bytes) -> PendingResponse {
        if self.is_leader && origin.is_node && is_log_frame(&frame) {
            let response = Box::pin(self.schemas.clone().serve_node(frame));
            return PendingResponse { response, cancel: Box::new(|| ()) };
        }
        if self.is_leader && origin.is_node && is_status_frame(&frame) {
            let response = Arc::clone(&self.search).serve_follower(frame);
            return PendingResponse { response, cancel: Box::new(|| ()) };
        }
        let connection = dispatch::origin::connection_of(origin);
        let gone = connection.disconnect_signal();
        let response = Box::pin(respond(Rc::clone(&self.dispatcher), connection, frame, self.is_leader));
        PendingResponse { response, cancel: Box::new(move || gone.set()) }
    }
}

async fn respond(
    dispatcher: Rc<Dispatcher>,
    mut connection: ConnectionContext,
    frame: Bytes,
    is_leader: bool,
) -> Option<Bytes> {
    let api = chronik_wire::Request::split(&frame).ok()?.0.api_key;
    let is_served = match connection.caller {
        Caller::Node => api == ApiKey::Fetch,
        Caller::Client(_) => is_leader && group_forwarding::is_for_coordinator(api),
    };
    if !is_served {
        return None;
    }
    dispatch::serve_locally(&dispatcher, &mut connection, frame).await.ok()?.into_frame().await
}
