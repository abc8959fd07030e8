//! The state of the calling thread that coordinators need.

use std::ops::Deref;
use std::rc::{Rc, Weak};

use chronik_controller::client::ClusterClient;
use chronik_controller::handlers::RequestHandler;
use chronik_replica::partition::appender::Appender;
use chronik_state::ids::BrokerId;
use chronik_wire::messages::{KafkaDecode, KafkaEncode, RequestResponsePair};

/// Lets a coordinator append on the calling thread, and serve there the requests that it sends to its own node.
#[derive(Clone)]
pub struct ThreadContext {
    appender: Rc<Appender>,
    /// Weak, because the request handler owns this context.
    local: Weak<dyn RequestHandler>,
}

impl ThreadContext {
    /// Creates the context of the thread that owns `appender` and `local`.
    pub fn new(appender: Rc<Appender>, local: Weak<dyn RequestHandler>) -> Self {
        ThreadContext { appender, local }
    }

    /// Returns the appender of this thread.
    pub fn appender(&self) -> &Rc<Appender> {
        &self.appender
    }

    /// Sends a Kafka request to node `to`, which may be this node. Returns `None` if no response arrived.
    pub async fn ask_node<Q>(
        &self,
        client: &ClusterClient,
        to: BrokerId,
        request: &Q,
        version: i16,
    ) -> Option<Q::Response>
    where
        Q: RequestResponsePair<Response: KafkaDecode> + KafkaEncode,
    {
        client.ask(self.local.upgrade()?, to, request, version).await.ok()
    }
}

impl Deref for ThreadContext {
    type Target = Appender;

    #[inline]
    fn deref(&self) -> &Appender {
        &self.appender
    }
}
