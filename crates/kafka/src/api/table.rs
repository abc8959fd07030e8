//! Which APIs this node serves. What ApiVersions answers is computed from here.

use chronik_wire::ApiKey;

use crate::api;
use crate::request::Api;

/// All that is served, Produce apart: its requests never become messages (`api/produce/mod.rs`).
const TABLE: &[&Api] = &[
    &api::security::acls::create::API,
    &api::security::acls::delete::API,
    &api::security::acls::describe::API,
    &api::transactions::add_offsets_to_txn::API,
    &api::transactions::add_partitions_to_txn::API,
    &api::configs::alter_client_quotas::API,
    &api::configs::alter_configs::API,
    &api::partitions::alter_partition_reassignments::API,
    &api::partitions::alter_replica_log_dirs::API,
    &api::security::alter_user_scram_credentials::API,
    &api::cluster::api_versions::API,
    &api::groups::consumer_group_describe::API,
    &api::groups::consumer_group_heartbeat::API,
    &api::topics::create_partitions::API,
    &api::topics::create_topics::API,
    &api::groups::delete_groups::API,
    &api::partitions::delete_records::API,
    &api::topics::delete_topics::API,
    &api::configs::describe_client_quotas::API,
    &api::cluster::describe_cluster::API,
    &api::configs::describe_configs::API,
    &api::groups::describe_groups::API,
    &api::partitions::describe_log_dirs::API,
    &api::partitions::describe_producers::API,
    &api::cluster::describe_quorum::API,
    &api::topics::describe_topic_partitions::API,
    &api::transactions::describe_transactions::API,
    &api::security::describe_user_scram_credentials::API,
    &api::partitions::elect_leaders::API,
    &api::transactions::end_txn::API,
    &api::consume::fetch::API,
    &api::groups::find_coordinator::API,
    &api::groups::heartbeat::API,
    &api::configs::incremental_alter_configs::API,
    &api::transactions::init_producer_id::API,
    &api::groups::join_group::API,
    &api::groups::leave_group::API,
    &api::configs::list_config_resources::API,
    &api::groups::list_groups::API,
    &api::consume::list_offsets::API,
    &api::partitions::list_partition_reassignments::API,
    &api::transactions::list_transactions::API,
    &api::topics::metadata::API,
    &api::groups::offset_commit::API,
    &api::groups::offset_delete::API,
    &api::groups::offset_fetch::API,
    &api::consume::offset_for_leader_epoch::API,
    &api::security::sasl::authenticate::API,
    &api::security::sasl::handshake::API,
    &api::share::acknowledge::API,
    &api::share::alter_offsets::API,
    &api::share::delete_offsets::API,
    &api::share::describe::API,
    &api::share::describe_offsets::API,
    &api::share::fetch::API,
    &api::share::heartbeat::API,
    &api::groups::streams_group_describe::API,
    &api::groups::streams_group_heartbeat::API,
    &api::groups::sync_group::API,
    &api::transactions::txn_offset_commit::API,
    &api::cluster::telemetry::PUSH,
    &api::cluster::telemetry::SUBSCRIBE,
    &api::cluster::unregister_broker::API,
    &api::cluster::update_features::API,
    &api::transactions::write_txn_markers::API,
];

/// The API with this key, if it is served by a handler.
pub fn api(key: ApiKey) -> Option<&'static Api> {
    TABLE.iter().copied().find(|api| api.key == key)
}

/// Returns the keys of all APIs that this program serves.
pub fn served_keys() -> impl Iterator<Item = ApiKey> {
    std::iter::once(ApiKey::Produce).chain(TABLE.iter().map(|api| api.key))
}

/// Returns the `chronik.version` below which an API is neither advertised nor served, because other nodes may lack it.
pub(crate) fn level_of(api: ApiKey) -> i16 {
    let ranges = [
        (ApiKey::AddPartitionsToTxn..=ApiKey::TxnOffsetCommit, 4),
        (ApiKey::DescribeAcls..=ApiKey::DeleteAcls, 5),
        (ApiKey::DescribeClientQuotas..=ApiKey::AlterUserScramCredentials, 5),
        (ApiKey::DescribeTransactions..=ApiKey::PushTelemetry, 4),
        (ApiKey::ShareGroupHeartbeat..=ApiKey::DeleteShareGroupOffsets, 4),
    ];
    ranges.iter().find(|(range, _)| range.contains(&api)).map_or(0, |(_, level)| *level)
}
