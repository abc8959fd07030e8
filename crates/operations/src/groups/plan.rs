//! From a wanted position to an offset for each partition.

use std::collections::BTreeMap;

use chronik_client::{Cluster, ClusterError, ListedOffset, OffsetQuery};
use chronik_tier::backup::GroupOffset;
use chronik_units::time::is_like_time;

use super::committed::Offsets;
use crate::OperationError;
use crate::partitions::Partitions;
use crate::position::Position;

/// Where a group is to go on.
#[derive(Clone, Debug)]
pub enum Target {
    To(Position),
    /// So many offsets after the committed ones; before them if negative.
    ShiftBy(i64),
    Offsets(Offsets),
}

/// The change of one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    pub topic: String,
    pub index: i32,
    pub before: Option<i64>,
    pub after: i64,
    pub end: i64,
    /// The requested offset, if the log does not hold it.
    pub missed: Option<i64>,
}

impl Step {
    /// Returns the offset to commit.
    pub(super) fn offset(&self) -> GroupOffset {
        GroupOffset { topic: self.topic.clone(), partition: self.index, offset: self.after, ..GroupOffset::default() }
    }
}

type Answers = BTreeMap<(String, i32), Result<ListedOffset, ClusterError>>;

/// The log of a partition.
#[derive(Clone, Copy, Debug)]
struct Log {
    start: i64,
    end: i64,
    /// The first offset at the wanted time.
    at_time: Option<i64>,
}

impl Log {
    fn nearest(self, offset: i64) -> i64 {
        offset.min(self.end).max(self.start)
    }
}

/// Looks up the logs of these partitions and decides on an offset within each.
pub async fn plan(
    cluster: &Cluster,
    partitions: &Partitions,
    committed: &Offsets,
    target: &Target,
) -> Result<Vec<Step>, OperationError> {
    let wanted =
        |query: OffsetQuery| partitions.iter().map(|partition| (partition.clone(), query)).collect::<BTreeMap<_, _>>();
    let at_time = async {
        match target {
            Target::To(Position::Time { timestamp_ms }) => {
                cluster.offsets(wanted(OffsetQuery::at(*timestamp_ms))).await
            }
            _ => BTreeMap::new(),
        }
    };
    let (mut starts, mut ends, mut at_time) = tokio::join!(
        cluster.offsets(wanted(OffsetQuery::EARLIEST)),
        cluster.offsets(wanted(OffsetQuery::LATEST)),
        at_time
    );
    let mut steps = Vec::new();
    for partition in partitions {
        let log = Log {
            start: told(&mut starts, partition)?.unwrap_or_default(),
            end: told(&mut ends, partition)?.unwrap_or_default(),
            at_time: told(&mut at_time, partition)?,
        };
        let before = committed.get(partition).copied();
        let wanted = decide(target, partition, before, log).ok_or_else(|| without_offset(target, partition))?;
        if wanted > log.end && is_like_time(wanted) && matches!(target, Target::To(Position::Offset(_))) {
            let (topic, partition) = partition.clone();
            return Err(OperationError::OffsetLikeTime { offset: wanted, topic, partition, end: log.end });
        }
        let after = log.nearest(wanted);
        let missed = (after != wanted).then_some(wanted);
        steps.push(Step { topic: partition.0.clone(), index: partition.1, before, after, end: log.end, missed });
    }
    Ok(steps)
}

/// None where the leader has no such record, or was not asked.
fn told(answers: &mut Answers, partition: &(String, i32)) -> Result<Option<i64>, ClusterError> {
    answers.remove(partition).map_or(Ok(None), |answer| Ok(answer?.offset))
}

/// The requested offset, which the log may not hold. None where it depends on a committed offset that is missing.
fn decide(target: &Target, partition: &(String, i32), before: Option<i64>, log: Log) -> Option<i64> {
    Some(match target {
        Target::To(position) => position.offset(log.start, log.end, log.at_time),
        Target::ShiftBy(count) => before?.saturating_add(*count),
        Target::Offsets(offsets) => *offsets.get(partition)?,
    })
}

fn without_offset(target: &Target, (topic, partition): &(String, i32)) -> OperationError {
    let (topic, partition) = (topic.clone(), *partition);
    match target {
        Target::Offsets(_) => OperationError::NoGivenOffset { topic, partition },
        _ => OperationError::NoCommittedOffset { topic, partition },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offsets_stay_within_the_log() {
        let partition = ("t".to_owned(), 0);
        let log = Log { start: 10, end: 20, at_time: Some(15) };
        let decided =
            |target: Target, before| decide(&target, &partition, before, log).map(|offset| log.nearest(offset));
        assert_eq!(decided(Target::To(Position::Start), None), Some(10));
        assert_eq!(decided(Target::To(Position::Offset(500)), None), Some(20));
        assert_eq!(decided(Target::To(Position::Offset(0)), None), Some(10));
        assert_eq!(decided(Target::To(Position::Time { timestamp_ms: 0 }), None), Some(15));
        assert_eq!(decided(Target::ShiftBy(-3), Some(16)), Some(13));
        assert_eq!(decided(Target::ShiftBy(-30), Some(16)), Some(10));
        assert_eq!(decided(Target::ShiftBy(1), None), None);
        assert_eq!(decided(Target::Offsets(Offsets::from([(partition.clone(), 12)])), None), Some(12));
    }
}
