//! Connects the schema registry to Produce, and to the requests of other nodes.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use chronik_controller::handlers::RequestHandler;
use chronik_controller::messages::Origin;
use chronik_kafka::api::produce::SchemaSource;
use chronik_log::records::AcceptedIds;
use chronik_schema_store::{SchemaStore, is_log_frame};
use chronik_state::ids::TopicId;
use chronik_state::metadata::configs::TopicSettings;
use chronik_table::{Tables, is_table_frame};
use futures_util::future::LocalBoxFuture;

/// Gives Produce the ids that a topic accepts.
pub(crate) struct AcceptedSchemas(pub(crate) SchemaStore);

impl SchemaSource for AcceptedSchemas {
    fn accepted(&self, topic: TopicId, settings: &TopicSettings) -> Option<Arc<AcceptedIds>> {
        self.0.accepted_ids(topic, settings)
    }

    fn refresh(&self, topic: TopicId, settings: &TopicSettings, timeout: Duration) -> LocalBoxFuture<'static, bool> {
        Box::pin(self.0.refresh_accepted_ids(topic, settings, timeout))
    }
}

/// Serves the requests of other nodes for the registry's topic and for tables, and passes all others to `kafka`.
pub(crate) struct NodeRequests {
    pub(crate) schemas: SchemaStore,
    pub(crate) tables: Arc<Tables>,
    pub(crate) kafka: Rc<dyn RequestHandler>,
}

impl RequestHandler for NodeRequests {
    fn serve(self: Rc<Self>, origin: Origin, frame: Bytes) -> LocalBoxFuture<'static, Option<Bytes>> {
        match origin.is_node && is_log_frame(&frame) {
            true => Box::pin(self.schemas.clone().serve_node(frame)),
            false if origin.is_node && is_table_frame(&frame) => Box::pin(Arc::clone(&self.tables).serve_node(frame)),
            false => Rc::clone(&self.kafka).serve(origin, frame),
        }
    }
}
