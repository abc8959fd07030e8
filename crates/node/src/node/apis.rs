//! Gives the dispatcher and each family of handlers the parts that they use.

use std::sync::Arc;

use chronik_kafka::api::cluster::ClusterApis;
use chronik_kafka::api::configs::ConfigApis;
use chronik_kafka::api::consume::ConsumeApis;
use chronik_kafka::api::groups::GroupApis;
use chronik_kafka::api::partitions::PartitionApis;
use chronik_kafka::api::produce::{ProduceApis, StalledPartitions};
use chronik_kafka::api::security::SecurityApis;
use chronik_kafka::api::share::ShareApis;
use chronik_kafka::api::table::ApiFamilies;
use chronik_kafka::api::topics::TopicApis;
use chronik_kafka::api::transactions::TransactionApis;
use chronik_kafka::dispatch::DispatcherHandles;
use chronik_kafka::holdings::Holdings;
use chronik_kafka::request::RequestPolicies;
use chronik_schema_store::SchemaStore;

use super::controller::ControllerLayer;
use super::coordinator::CoordinatorLayer;
use super::kafka::KafkaLayer;
use super::replica::ReplicaLayer;
use super::runtime::RuntimeLayer;
use crate::wiring::schemas::AcceptedSchemas;

/// Creates the handles that the dispatchers of all threads share.
pub(super) fn create(
    runtime: &RuntimeLayer,
    controller: &ControllerLayer,
    replica: &ReplicaLayer,
    coordinator: &CoordinatorLayer,
    kafka: &KafkaLayer,
    schemas: &SchemaStore,
    links: &Arc<chronik_link::Links>,
) -> DispatcherHandles {
    let families = families(runtime, controller, replica, coordinator, kafka, schemas, links);
    DispatcherHandles {
        config: Arc::clone(&runtime.config),
        settings: Arc::clone(&runtime.settings),
        live: Arc::clone(&runtime.live),
        shutdown: Arc::clone(&runtime.shutdown),
        metadata: Arc::clone(&controller.metadata),
        cluster_client: Arc::clone(&controller.cluster_client),
        replication: Arc::clone(&replica.replication),
        policies: RequestPolicies {
            authorizer: Arc::clone(&kafka.authorizer),
            quotas: Arc::clone(&kafka.quotas),
            audit: Arc::clone(&kafka.audit),
            clients: Arc::clone(kafka.socket_server.clients()),
            holdings: Arc::clone(&families.produce.holdings),
        },
        families,
    }
}

fn families(
    runtime: &RuntimeLayer,
    controller: &ControllerLayer,
    replica: &ReplicaLayer,
    coordinator: &CoordinatorLayer,
    kafka: &KafkaLayer,
    schemas: &SchemaStore,
    links: &Arc<chronik_link::Links>,
) -> ApiFamilies {
    ApiFamilies {
        cluster: ClusterApis {
            links: Some(links.clone()),
            schema_objection: {
                let schemas = schemas.clone();
                Arc::new(move || Box::pin(schemas.clone().objection_to_level_9()))
            },
            directory_id: controller.directory_id,
            config: Arc::clone(&runtime.config),
            metadata: Arc::clone(&controller.metadata),
            cluster: controller.cluster.clone(),
            disk: Arc::clone(&controller.disk),
            cluster_client: Arc::clone(&controller.cluster_client),
            versions: Arc::clone(&controller.versions),
            replication: Arc::clone(&replica.replication),
            listeners: Arc::clone(&kafka.listeners),
        },
        configs: ConfigApis {
            table_writers: Default::default(),
            storage: Arc::clone(&runtime.storage),
            config: Arc::clone(&runtime.config),
            live: Arc::clone(&runtime.live),
            metadata: Arc::clone(&controller.metadata),
            tier: Arc::clone(&replica.tier),
            group_configs: Arc::clone(&coordinator.group_configs),
            listeners: Arc::clone(&kafka.listeners),
            protections: Arc::clone(&kafka.protections),
            share_partitions: Arc::clone(&coordinator.share_partitions),
            log_levels: Default::default(),
            reached_limits: Default::default(),
            schema_failure: {
                let schemas = schemas.clone();
                Arc::new(move || schemas.invalid_record())
            },
        },
        consume: ConsumeApis {
            config: Arc::clone(&runtime.config),
            settings: Arc::clone(&runtime.settings),
            dynamic: Arc::clone(&runtime.dynamic),
            shutdown: Arc::clone(&runtime.shutdown),
            metadata: Arc::clone(&controller.metadata),
            partitions: Arc::clone(&replica.partitions),
            replication: Arc::clone(&replica.replication),
            tier: Arc::clone(&replica.tier),
            fetch_sessions: Arc::clone(&kafka.fetch_sessions),
            listeners: Arc::clone(&kafka.listeners),
        },
        groups: GroupApis {
            config: Arc::clone(&runtime.config),
            metadata: Arc::clone(&controller.metadata),
            cluster_client: Arc::clone(&controller.cluster_client),
            internal_topics: Arc::clone(&coordinator.internal_topics),
            group_configs: Arc::clone(&coordinator.group_configs),
            group_coordinator: Arc::clone(&coordinator.group_coordinator),
            share_coordinator: Arc::clone(&coordinator.share_coordinator),
            listeners: Arc::clone(&kafka.listeners),
        },
        partitions: PartitionApis {
            journal: Default::default(),
            links: Some(links.clone()),
            config: Arc::clone(&runtime.config),
            shutdown: Arc::clone(&runtime.shutdown),
            metadata: Arc::clone(&controller.metadata),
            cluster_client: Arc::clone(&controller.cluster_client),
            partitions: Arc::clone(&replica.partitions),
        },
        produce: ProduceApis {
            config: Arc::clone(&runtime.config),
            settings: Arc::clone(&runtime.settings),
            dynamic: Arc::clone(&runtime.dynamic),
            blocking: Arc::clone(&runtime.blocking),
            metadata: Arc::clone(&controller.metadata),
            partitions: Arc::clone(&replica.partitions),
            transaction_coordinator: Arc::clone(&coordinator.transaction_coordinator),
            listeners: Arc::clone(&kafka.listeners),
            authorizer: Arc::clone(&kafka.authorizer),
            quotas: Arc::clone(&kafka.quotas),
            holdings: Holdings::new(
                &runtime.config,
                &controller.metadata,
                &replica.partitions,
                &coordinator.group_coordinator,
                &coordinator.transaction_coordinator,
                &coordinator.share_coordinator,
            ),
            stalled: StalledPartitions::new(&runtime.config, controller.cluster.clone()),
            schemas: Some(Arc::new(AcceptedSchemas(schemas.clone()))),
        },
        security: SecurityApis {
            config: Arc::clone(&runtime.config),
            metadata: Arc::clone(&controller.metadata),
            listeners: Arc::clone(&kafka.listeners),
            authenticator: Arc::clone(&kafka.authenticator),
            authorizer: Arc::clone(&kafka.authorizer),
            log_limiter: Arc::clone(&kafka.log_limiter),
        },
        share: ShareApis {
            config: Arc::clone(&runtime.config),
            settings: Arc::clone(&runtime.settings),
            metadata: Arc::clone(&controller.metadata),
            partitions: Arc::clone(&replica.partitions),
            internal_topics: Arc::clone(&coordinator.internal_topics),
            group_configs: Arc::clone(&coordinator.group_configs),
            group_coordinator: Arc::clone(&coordinator.group_coordinator),
            share_coordinator: Arc::clone(&coordinator.share_coordinator),
            share_partitions: Arc::clone(&coordinator.share_partitions),
            listeners: Arc::clone(&kafka.listeners),
        },
        topics: TopicApis {
            config: Arc::clone(&runtime.config),
            settings: Arc::clone(&runtime.settings),
            live: Arc::clone(&runtime.live),
            shutdown: Arc::clone(&runtime.shutdown),
            metadata: Arc::clone(&controller.metadata),
            cluster_client: Arc::clone(&controller.cluster_client),
            internal_topics: Arc::clone(&coordinator.internal_topics),
            listeners: Arc::clone(&kafka.listeners),
            readers: Default::default(),
        },
        transactions: TransactionApis {
            journal: Default::default(),
            journal_status: Default::default(),
            given_up_offsets: {
                let stores = Arc::clone(&runtime.stores);
                Box::new(move || stores.online().flat_map(|store| store.storage.given_up_offsets()).collect())
            },
            restore_outcome: Default::default(),
            config: Arc::clone(&runtime.config),
            shutdown: Arc::clone(&runtime.shutdown),
            metadata: Arc::clone(&controller.metadata),
            partitions: Arc::clone(&replica.partitions),
            internal_topics: Arc::clone(&coordinator.internal_topics),
            group_coordinator: Arc::clone(&coordinator.group_coordinator),
            transaction_coordinator: Arc::clone(&coordinator.transaction_coordinator),
        },
    }
}
