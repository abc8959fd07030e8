//! Which APIs this node serves. What ApiVersions answers is computed from here.

use chronik_wire::ApiKey;

use crate::api;
use crate::request::Api;

/// All that is served, Produce apart: its requests never become messages (`api/produce.rs`).
const TABLE: &[&Api] = &[
    &api::acls::create::API,
    &api::acls::delete::API,
    &api::acls::describe::API,
    &api::add_offsets_to_txn::API,
    &api::add_partitions_to_txn::API,
    &api::alter_client_quotas::API,
    &api::alter_configs::API,
    &api::alter_partition_reassignments::API,
    &api::alter_replica_log_dirs::API,
    &api::alter_user_scram_credentials::API,
    &api::api_versions::API,
    &api::consumer_group_describe::API,
    &api::consumer_group_heartbeat::API,
    &api::create_partitions::API,
    &api::create_topics::API,
    &api::delete_groups::API,
    &api::delete_records::API,
    &api::delete_topics::API,
    &api::describe_client_quotas::API,
    &api::describe_cluster::API,
    &api::describe_configs::API,
    &api::describe_groups::API,
    &api::describe_log_dirs::API,
    &api::describe_producers::API,
    &api::describe_quorum::API,
    &api::describe_topic_partitions::API,
    &api::describe_transactions::API,
    &api::describe_user_scram_credentials::API,
    &api::elect_leaders::API,
    &api::end_txn::API,
    &api::fetch::API,
    &api::find_coordinator::API,
    &api::heartbeat::API,
    &api::incremental_alter_configs::API,
    &api::init_producer_id::API,
    &api::join_group::API,
    &api::leave_group::API,
    &api::list_config_resources::API,
    &api::list_groups::API,
    &api::list_offsets::API,
    &api::list_partition_reassignments::API,
    &api::list_transactions::API,
    &api::metadata::API,
    &api::offset_commit::API,
    &api::offset_delete::API,
    &api::offset_fetch::API,
    &api::offset_for_leader_epoch::API,
    &api::sasl::authenticate::API,
    &api::sasl::handshake::API,
    &api::share::acknowledge::API,
    &api::share::alter_offsets::API,
    &api::share::delete_offsets::API,
    &api::share::describe::API,
    &api::share::describe_offsets::API,
    &api::share::fetch::API,
    &api::share::heartbeat::API,
    &api::streams_group_describe::API,
    &api::streams_group_heartbeat::API,
    &api::sync_group::API,
    &api::txn_offset_commit::API,
    &api::telemetry::PUSH,
    &api::telemetry::SUBSCRIBE,
    &api::unregister_broker::API,
    &api::update_features::API,
    &api::write_txn_markers::API,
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
