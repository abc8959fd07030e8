//! The producers of partitions, and the transactions that hang in them (KIP-664).

use std::collections::{BTreeMap, BTreeSet};

use chronik_client::messages::DescribeProducersRequest;
use chronik_client::messages::describe_producers_request::TopicRequest;
use chronik_client::messages::describe_producers_response::ProducerState;
use chronik_client::{Cluster, Partition, To, Versions, message};

use super::coordinators::{self, Catalogue, Transaction};
use crate::broker_error::refusal;
use crate::connection::Failure;
use crate::partitions::{self, PartitionArguments, PartitionId};
use crate::print;

const DESCRIBE: Versions = Versions::new(0, 0);

pub(super) struct Producer {
    pub(super) partition: PartitionId,
    pub(super) state: ProducerState,
}

/// Producers, and whether every selected partition has a leader that was asked.
pub(super) struct Found {
    pub(super) producers: Vec<Producer>,
    pub(super) is_complete: bool,
}

impl Producer {
    /// Returns the first offset of its open transaction.
    pub(super) fn start_offset(&self) -> Option<i64> {
        Some(self.state.current_txn_start_offset).filter(|offset| *offset >= 0)
    }

    fn transaction_key(&self) -> (PartitionId, i64, Option<i64>) {
        (self.partition.clone(), self.state.producer_id, self.start_offset())
    }
}

/// Asks the leaders of the selected partitions. Warns of partitions without one.
pub(super) async fn all(cluster: &Cluster, selection: &PartitionArguments) -> Result<Found, Failure> {
    describe(cluster, &selection.find(cluster).await?).await
}

/// Returns the producers with an open transaction that no coordinator will end.
///
/// A transaction that ends between the question to the partition and that to the coordinator would seem to hang. A
/// coordinator forgets a partition only after its marker is written, so the partitions are asked a second time.
pub(super) async fn hanging(cluster: &Cluster, selection: &PartitionArguments, aborts: bool) -> Result<Found, Failure> {
    coordinators::require_full_view(cluster).await?;
    super::hidden::require_none(cluster, aborts).await?;
    let Found { producers: mut open, is_complete } = all(cluster, selection).await?;
    open.retain(|producer| producer.start_offset().is_some());
    if !open.is_empty() {
        let Catalogue { transactions, gap } = Catalogue::load(cluster).await?;
        gap.map_or(Ok(()), Err)?;
        let ids: BTreeSet<i64> = open.iter().map(|producer| producer.state.producer_id).collect();
        let listed: Vec<_> = transactions.into_values().filter(|listed| ids.contains(&listed.producer_id)).collect();
        open = without_coordinator(open, &coordinators::describe(cluster, &listed).await?);
    }
    if open.is_empty() {
        return Ok(Found { producers: open, is_complete });
    }
    let again = still_open(cluster, &open).await?;
    Ok(Found { is_complete: is_complete && again.is_complete, ..again })
}

/// Returns the present state of those producers whose transaction is still the same.
pub(super) async fn still_open(cluster: &Cluster, producers: &[Producer]) -> Result<Found, Failure> {
    let keys: BTreeSet<_> = producers.iter().map(Producer::transaction_key).collect();
    let partitions = partitions::refresh(cluster, producers.iter().map(|producer| &producer.partition)).await?;
    let mut found = describe(cluster, &partitions).await?;
    found.producers.retain(|producer| keys.contains(&producer.transaction_key()));
    Ok(found)
}

fn without_coordinator(mut open: Vec<Producer>, transactions: &[Transaction]) -> Vec<Producer> {
    let by_producer: BTreeMap<_, _> = transactions.iter().map(|known| (known.producer_id, &known.partitions)).collect();
    open.retain(|open| by_producer.get(&open.state.producer_id).is_none_or(|known| !known.contains(&open.partition)));
    open
}

async fn describe(cluster: &Cluster, wanted: &BTreeMap<PartitionId, Partition>) -> Result<Found, Failure> {
    let mut by_leader: BTreeMap<Option<i32>, Vec<&PartitionId>> = BTreeMap::new();
    for (id, partition) in wanted {
        by_leader.entry(partition.leader).or_default().push(id);
    }
    let mut found = Found { producers: Vec::new(), is_complete: true };
    for (leader, led) in by_leader {
        let Some(leader) = leader else {
            print::remark(&format!("warning: left out for lack of a leader: {}", partitions::named(led)));
            found.is_complete = false;
            continue;
        };
        let topics = partitions::by_topic(led.into_iter()).into_iter();
        let topics =
            topics.map(|(name, partition_indexes)| message!(TopicRequest { name: name.into(), partition_indexes }));
        let request = message!(DescribeProducersRequest { topics: topics.collect() });
        for topic in cluster.ask(To::Broker(leader), &request, DESCRIBE, |_| 0).await?.topics {
            for answer in topic.partitions {
                let id = (topic.name.to_string(), answer.partition_index);
                if answer.error_code != 0 {
                    let what = format!("the producers of {} cannot be listed", partitions::named([&id]));
                    return Err(refusal(what, answer.error_code, answer.error_message.as_deref()));
                }
                found
                    .producers
                    .extend(answer.active_producers.into_iter().map(|state| Producer { partition: id.clone(), state }));
            }
        }
    }
    found.producers.sort_by_cached_key(Producer::transaction_key);
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transaction_hangs_unless_its_coordinator_knows_the_partition() {
        let open = |producer_id, index| Producer {
            partition: ("t".to_owned(), index),
            state: message!(ProducerState { producer_id }),
        };
        let known = Transaction { producer_id: 7, partitions: [("t".to_owned(), 0)].into(), ..Transaction::default() };
        let hanging = without_coordinator(vec![open(7, 0), open(7, 1), open(8, 0)], &[known]);
        let found: Vec<_> = hanging.iter().map(|producer| (producer.state.producer_id, producer.partition.1)).collect();
        assert_eq!(found, [(7, 1), (8, 0)]);
    }
}
