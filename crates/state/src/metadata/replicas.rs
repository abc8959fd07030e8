//! Leaders are elected at an operator's word (KIP-183, KIP-460), refused in Kafka's words.

use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::ids::{BrokerId, LogId, PartitionIndex};
use crate::metadata::elect::{Edit, Policy};
use crate::metadata::record::{NO_LEADER, Record};
use crate::metadata::survey::Survey;
use crate::metadata::{Controller, Decision, MetadataError, Partition};
use crate::rule::{Rule, upheld};

/// Whom an election may make leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ElectionType {
    /// The first replica of the assignment, if it is in sync.
    Preferred,
    /// Where there is no leader: a replica in sync, or else the running one with the longest log, whatever it misses.
    Unclean,
}

impl Controller {
    /// Does a broker that shuts down lead nothing any more that another could? What has no other replica in sync cannot be handed over.
    pub fn may_stop(&self, broker: BrokerId) -> bool {
        let could_be_led = |partition: &Partition| {
            partition.in_sync.iter().any(|other| *other != broker && self.image.is_active(*other))
        };
        let mut partitions = self.image.topics().flat_map(|topic| topic.partitions.iter());
        // The election of its successor may need its report.
        let leads = |partition: &Partition| partition.leader == broker || (partition.voters().is_some() && partition.latest_leader() == broker);
        partitions.all(|(_, partition)| !leads(partition) || !could_be_led(partition)) || !upheld(Rule::StopsWhenOthersLead)
    }

    /// Elects leaders for partitions without one whose topics allow an unclean election once `records` are applied: behind them.
    pub(super) fn elect_where_allowed(&self, records: &mut Vec<Record>) {
        let mut decided = self.clone();
        records.iter().for_each(|record| decided.apply(record));
        for topic in decided.image.topics() {
            let leaderless: Vec<_> = topic.partitions.iter().filter(|(_, partition)| partition.leader == NO_LEADER).collect();
            if leaderless.is_empty() || !decided.allows_unclean_elections(topic) {
                continue;
            }
            for (index, partition) in leaderless.into_iter().filter(|(_, held)| !held.awaits_recovered_leader() && !decided.awaits_reports(held)) {
                let mut edit = Edit::of(partition);
                edit.elect(Policy::Unclean, |id| decided.image.is_active(id));
                let elected = edit.finish().map(|after| Record::PartitionChange(partition.change_to(&after, topic.id, *index)));
                records.extend(elected);
            }
        }
    }

    /// Elects leaders of partitions, named by topic and index. Answers stand in the order of the request.
    pub fn elect_leaders(
        &self,
        election: ElectionType,
        partitions: &[(Arc<str>, PartitionIndex)],
    ) -> Decision<Vec<Result<(), MetadataError>>> {
        self.elect_leaders_by_logs(election, partitions, &Survey::default())
    }

    /// The same, with the reported logs from which an unclean election takes the longest.
    pub fn elect_leaders_by_logs(
        &self,
        election: ElectionType,
        partitions: &[(Arc<str>, PartitionIndex)],
        survey: &Survey,
    ) -> Decision<Vec<Result<(), MetadataError>>> {
        let mut records = Vec::new();
        let elect = |(topic, index): &(Arc<str>, PartitionIndex)| {
            records.extend(self.elect(election, topic, *index, survey)?);
            Ok(())
        };
        let reply = partitions.iter().map(elect).collect();
        Decision { records, reply }
    }

    fn elect(&self, election: ElectionType, name: &str, index: PartitionIndex, survey: &Survey) -> Result<Option<Record>, MetadataError> {
        let unknown = MetadataError::UnknownTopicOrPartition;
        let topic = self.image.topic(name).ok_or_else(|| unknown(format!("No such topic as {name}")))?;
        let partition =
            topic.partitions.get(&index).ok_or_else(|| unknown(format!("No such partition as {name}-{index}")))?;
        let settled = match election {
            ElectionType::Preferred => partition.replicas.first() == Some(&partition.leader),
            ElectionType::Unclean => partition.leader != NO_LEADER,
        };
        if settled {
            return Err(MetadataError::ElectionNotNeeded);
        }
        let may_lead = |id: BrokerId| self.image.is_active(id);
        let mut edit = Edit::of(partition);
        let error = match election {
            ElectionType::Preferred => {
                edit.elect_preferred(may_lead);
                MetadataError::PreferredLeaderNotAvailable
            }
            ElectionType::Unclean => {
                self.elect_on_request(&mut edit, LogId { topic: topic.id, partition: index }, partition, survey);
                MetadataError::EligibleLeadersNotAvailable
            }
        };
        if edit.leader() == partition.leader || (election == ElectionType::Preferred && partition.replicas.first() != Some(&edit.leader())) {
            return Err(error);
        }
        Ok(edit.into_record(LogId { topic: topic.id, partition: index }))
    }
}
