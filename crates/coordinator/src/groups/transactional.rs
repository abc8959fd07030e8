//! The part of the group coordinator in transactions: pending offsets and their markers.

use chronik_replica::partition::append::ProduceError;
use chronik_runtime::clock::now_ms;
use chronik_state::group::{CommitRequest, GroupError, PartitionResults};
use chronik_state::ids::LogId;
use chronik_state::partition::leader::Proof;
use chronik_state::partition::producers::Marker;
use chronik_state::transaction::Producer;
use chronik_wire::ErrorCode;

use crate::error::CoordinatorError;
use crate::groups::{GroupCoordinator, group};
use crate::internal_topic::OFFSETS;
use crate::thread::ThreadContext;

const NO_SEQUENCE: i32 = -1;

impl GroupCoordinator {
    /// Appends offsets to the transaction of `producer`. With `adds_partition` (transaction version 2) the client has not
    /// sent AddOffsetsToTxn.
    pub async fn commit_in_transaction(
        &self,
        thread: &ThreadContext,
        transactional_id: &str,
        producer: Producer,
        adds_partition: bool,
        request: &CommitRequest,
    ) -> Result<PartitionResults, CoordinatorError> {
        let Producer { id, epoch } = producer;
        let shard = self.shard_of(thread, &request.group_id).await?;
        let guard = shard.partition.begin_verification(id, epoch, NO_SEQUENCE, adds_partition).map_err(refused)?;
        if guard.is_some() && (adds_partition || self.dynamic.load().verifies_transactions) {
            let partition = [(OFFSETS.name.to_owned(), shard.partition.id.partition)];
            match self
                .transactions
                .add_or_verify(thread, transactional_id, id, epoch, &partition, !adds_partition)
                .await[0]
            {
                ErrorCode::None => {}
                // The client retries at this node.
                ErrorCode::ConcurrentTransactions | ErrorCode::CoordinatorNotAvailable | ErrorCode::NotCoordinator => {
                    return Err(ErrorCode::CoordinatorLoadInProgress.into());
                }
                code => return Err(code.into()),
            }
        }
        let arrival_offset = shard.log_end_offset();
        let (results, end_offset) = shard.change(thread, self.now_ms(), |groups, output| {
            let image = self.metadata.image();
            // The journal may have taken its last look at the offsets of this topic. The client's next request is refused.
            if request.topic_ids.iter().filter_map(|id| image.topic_by_id(*id)).any(|topic| topic.is_closed()) {
                return Err(ErrorCode::CoordinatorLoadInProgress.into());
            }
            let (records, results) = groups.decide_commit(request, output.now).map_err(CoordinatorError::Group)?;
            if !records.is_empty() {
                let batch = group::build(&records, &image, now_ms());
                let batch = batch.producer(id, epoch, NO_SEQUENCE).transactional().build();
                let taken = shard.partition.append_internal_transactional(
                    batch.as_valid(),
                    now_ms(),
                    shard.leader_epoch,
                    guard,
                );
                let base_offset = output.appended(taken.map_err(refused)?);
                records.iter().zip(base_offset..).for_each(|(record, offset)| groups.stage(id, record, offset));
            }
            Ok(results)
        })?;
        shard.barrier(arrival_offset, end_offset, Proof::StillFollowed).pass().await?;
        results
    }

    /// Appends a marker to a partition of the offsets topic, and returns when it is committed.
    pub async fn write_marker(
        &self,
        thread: &ThreadContext,
        id: LogId,
        marker: Marker,
    ) -> Result<(), CoordinatorError> {
        let shard = self.shard(id).ok_or(ErrorCode::NotLeaderOrFollower)?;
        self.load(thread, &shard).await?;
        let (result, end_offset) = shard.change(thread, self.now_ms(), |groups, output| {
            output
                .appended(shard.partition.append_marker(marker, now_ms(), Some(shard.leader_epoch)).map_err(refused)?);
            groups.on_marker(marker.producer_id, marker.commit, output.now);
            Ok(())
        })?;
        shard.committed_in_time(end_offset).await?;
        result
    }
}

fn refused(error: ProduceError) -> CoordinatorError {
    match group::refused(&error) {
        GroupError::UnknownServerError => CoordinatorError::Append(error),
        retriable => CoordinatorError::Group(retriable),
    }
}
