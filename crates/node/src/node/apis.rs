//! Gives the handlers of the Kafka APIs the parts that they use.

use std::rc::{Rc, Weak};
use std::sync::Arc;

use chronik_coordinator::thread::ThreadContext;
use chronik_kafka::request::apis::KafkaApis;
use chronik_replica::partition::appender::Appender;

use super::Node;

/// Creates the context in which the thread that owns `appender` serves requests.
pub(crate) fn create(node: &Node, appender: Rc<Appender>) -> Rc<KafkaApis> {
    Rc::new_cyclic(|this| KafkaApis {
        thread: ThreadContext::new(appender, Weak::<KafkaApis>::clone(this)),
        directory_id: node.controller.directory_id,
        config: Arc::clone(&node.runtime.config),
        settings: Arc::clone(&node.runtime.settings),
        live: Arc::clone(&node.runtime.live),
        dynamic: Arc::clone(&node.runtime.dynamic),
        storage: Arc::clone(&node.runtime.storage),
        shutdown: Arc::clone(&node.runtime.shutdown),
        blocking: Arc::clone(&node.runtime.blocking),
        metadata: Arc::clone(&node.controller.metadata),
        cluster: node.controller.cluster.clone(),
        cluster_client: Arc::clone(&node.controller.cluster_client),
        versions: Arc::clone(&node.controller.versions),
        partitions: Arc::clone(&node.replica.partitions),
        replication: Arc::clone(&node.replica.replication),
        tier: Arc::clone(&node.replica.tier),
        internal_topics: Arc::clone(&node.coordinator.internal_topics),
        group_configs: Arc::clone(&node.coordinator.group_configs),
        group_coordinator: Arc::clone(&node.coordinator.group_coordinator),
        transaction_coordinator: Arc::clone(&node.coordinator.transaction_coordinator),
        share_coordinator: Arc::clone(&node.coordinator.share_coordinator),
        share_partitions: Arc::clone(&node.coordinator.share_partitions),
        fetch_sessions: Arc::clone(&node.kafka.fetch_sessions),
        listeners: Arc::clone(&node.kafka.listeners),
        authenticator: Arc::clone(&node.kafka.authenticator),
        authorizer: Arc::clone(&node.kafka.authorizer),
        quotas: Arc::clone(&node.kafka.quotas),
        audit: Arc::clone(&node.kafka.audit),
        protections: Arc::clone(&node.kafka.protections),
        log_limiter: Arc::clone(&node.kafka.log_limiter),
    })
}
