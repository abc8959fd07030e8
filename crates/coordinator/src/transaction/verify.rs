//! The leader of a partition asks the coordinator before it accepts the first batch of a transaction (KIP-890).

use chronik_state::ids::{BrokerId, PartitionIndex, ProducerEpoch, ProducerId};
use chronik_state::transaction::Producer;
use chronik_wire::messages::AddPartitionsToTxnRequest;
use chronik_wire::messages::add_partitions_to_txn_request::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction};
use chronik_wire::{ErrorCode, message};

use super::TransactionCoordinator;
use crate::internal_topic::TRANSACTIONS;
use crate::thread::ThreadContext;

const VERSION: i16 = 5;

impl TransactionCoordinator {
    /// Adds the partitions to the transaction, or verifies that they are in it, on whichever node coordinates it.
    /// Returns one code for each partition.
    pub async fn add_or_verify(
        &self,
        thread: &ThreadContext,
        transactional_id: &str,
        producer_id: ProducerId,
        producer_epoch: ProducerEpoch,
        partitions: &[(String, PartitionIndex)],
        verify_only: bool,
    ) -> Vec<ErrorCode> {
        let producer = Producer { id: producer_id, epoch: producer_epoch };
        let partitions: Vec<_> = partitions.iter().map(|(topic, index)| (topic.as_str(), *index)).collect();
        let coordinator = TRANSACTIONS.leader_of(&self.metadata.image(), transactional_id);
        let codes = match coordinator {
            Some(id) if id == self.node_id => {
                Some(self.add_partitions(thread, transactional_id, producer, &partitions, verify_only).await)
            }
            Some(id) => self.ask_coordinator(thread, id, transactional_id, producer, &partitions, verify_only).await,
            None => None,
        };
        let for_producer = |code| match code {
            // The metadata of the coordinator is older than that of this node, or a topic was just deleted.
            ErrorCode::UnknownTopicOrPartition | ErrorCode::OperationNotAttempted => ErrorCode::CoordinatorNotAvailable,
            code => super::code_for(code, false),
        };
        let codes = codes.unwrap_or_else(|| vec![ErrorCode::CoordinatorNotAvailable; partitions.len()]);
        codes.into_iter().map(for_producer).collect()
    }

    /// The coordinator answers in the order of the request.
    async fn ask_coordinator(
        &self,
        thread: &ThreadContext,
        coordinator: BrokerId,
        transactional_id: &str,
        producer: Producer,
        partitions: &[(&str, PartitionIndex)],
        verify_only: bool,
    ) -> Option<Vec<ErrorCode>> {
        let topics = partitions.chunk_by(|one, next| one.0 == next.0).map(|run| {
            message!(AddPartitionsToTxnTopic {
                name: run[0].0.into(),
                partitions: run.iter().map(|(_, index)| *index).collect()
            })
        });
        let transaction = message!(AddPartitionsToTxnTransaction {
            transactional_id: transactional_id.into(),
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            verify_only,
            topics: topics.collect(),
        });
        let request = message!(AddPartitionsToTxnRequest { transactions: vec![transaction] });
        let response = thread.ask_node(&self.client, coordinator, &request, VERSION).await?;
        let results =
            response.results_by_transaction.first()?.topic_results.iter().flat_map(|topic| &topic.results_by_partition);
        let codes: Vec<_> = results.filter_map(|result| ErrorCode::from_code(result.partition_error_code)).collect();
        (codes.len() == partitions.len()).then_some(codes)
    }
}
