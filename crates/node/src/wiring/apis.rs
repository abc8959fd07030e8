//! Gives the handlers of the Kafka APIs the parts that they use.

use std::rc::{Rc, Weak};
use std::sync::Arc;

use chronik_coordinator::thread::ThreadContext;
use chronik_kafka::request::apis::KafkaApis;
use chronik_replica::partition::appender::Appender;

use crate::node::Node;

/// Creates the context in which the thread that owns `appender` serves requests.
pub(crate) fn create(node: &Node, appender: Rc<Appender>) -> Rc<KafkaApis> {
    Rc::new_cyclic(|this| KafkaApis {
        thread: ThreadContext::new(appender, Weak::<KafkaApis>::clone(this)),
        directory_id: node.directory_id,
        config: Arc::clone(&node.config),
        settings: Arc::clone(&node.settings),
        live: Arc::clone(&node.live),
        dynamic: Arc::clone(&node.dynamic),
        storage: Arc::clone(&node.storage),
        shutdown: Arc::clone(&node.shutdown),
        blocking: Arc::clone(&node.examiner),
        metadata: Arc::clone(&node.metadata),
        cluster: node.cluster.clone(),
        cluster_client: Arc::clone(&node.cluster_client),
        versions: Arc::clone(&node.versions),
        partitions: Arc::clone(&node.partitions),
        replication: Arc::clone(&node.replication),
        tier: Arc::clone(&node.tier),
        internal_topics: Arc::clone(&node.internal_topics),
        group_configs: Arc::clone(&node.group_configs),
        group_coordinator: Arc::clone(&node.group_coordinator),
        transaction_coordinator: Arc::clone(&node.transaction_coordinator),
        share_coordinator: Arc::clone(&node.share_coordinator),
        share_partitions: Arc::clone(&node.share_partitions),
        fetch_sessions: Arc::clone(&node.fetch_sessions),
        listeners: Arc::clone(&node.listeners),
        authenticator: Arc::clone(&node.authenticator),
        authorizer: Arc::clone(&node.authorizer),
        quotas: Arc::clone(&node.quotas),
        audit: Arc::clone(&node.audit),
        protections: Arc::clone(&node.protections),
        log_limiter: Arc::clone(&node.log_limiter),
    })
}
