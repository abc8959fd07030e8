//! Creates the part that writes Iceberg tables.

use std::sync::Arc;

use chronik_log::disk::{Disk, RealDisk};
use chronik_platform::platform;
use chronik_schema_store::SchemaStore;
use chronik_table::{TableHandles, Tables};

use super::controller::ControllerLayer;
use super::kafka::KafkaLayer;
use super::runtime::RuntimeLayer;

pub(super) fn create(
    runtime: &RuntimeLayer,
    controller: &ControllerLayer,
    kafka: &KafkaLayer,
    schemas: &SchemaStore,
) -> Arc<Tables> {
    let (server, cluster_client) = (Arc::clone(&kafka.socket_server), Arc::clone(&controller.cluster_client));
    let client = chronik_link::local_settings("chronik-table", runtime.config.node_id, server, cluster_client);
    let (authorizer, stores) = (Arc::clone(&kafka.authorizer), Arc::clone(&runtime.stores));
    let device = RealDisk.space(&runtime.config.data_dir).ok().and_then(|space| space.device);
    Arc::new(Tables::new(TableHandles {
        config: Arc::clone(&runtime.config),
        live: Arc::clone(&runtime.live),
        shutdown: Arc::clone(&runtime.shutdown),
        metadata: Arc::clone(&controller.metadata),
        cluster: controller.cluster.clone(),
        cluster_client: Arc::clone(&controller.cluster_client),
        schemas: schemas.clone(),
        exchange: client.exchange.expect("a local client has no network"),
        machine: format!("{} {}", platform().host_name(), device.unwrap_or(0)),
        enforces_acls: Box::new(move || authorizer.is_enforced()),
        damaged_logs: Box::new(move || stores.damaged_segments().into_iter().map(|segment| segment.log).collect()),
    }))
}
