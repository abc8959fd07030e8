//! Compares a topic with the one that was opened from it. [`plan_reversal`] decides; this module asks both clusters.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};

use chronik_client::consumer::{Consumer, Cursor, Event, Isolation};
use chronik_client::links::{Kept, SourceTopic, TopicCommand};
use chronik_client::{Cluster, OffsetQuery, Topic};
use chronik_config::{Code, Problem};
use chronik_operations::configs::{TOPIC, describe};
use chronik_operations::epochs::{self, Question};
use chronik_operations::{OperationError, offsets, patiently};
use chronik_state::backup::OpenTransactions;
use chronik_state::link::{
    self, FormerPartition, Mark, MirrorPartition, OpenedPartition, READ_ONLY_CONFIG, plan_reversal,
};
use chronik_state::metadata::configs::is_true;
use chronik_state::partition::epochs::EpochEnd;

use super::pairs::Pair;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::link::source::{at_source, is_compacted, is_tiered, stable_ends, while_leaders_change};
use crate::text::escaped;

/// The reversal of one topic.
pub(super) struct Plan {
    pub(super) partitions: Vec<PartitionPlan>,
    pub(super) is_read_only: bool,
    source_partitions: i32,
}

pub(super) struct PartitionPlan {
    pub(super) index: i32,
    pub(super) tail: Tail,
    /// The offsets before the log start of the opened topic. The mirror follows that start.
    pub(super) head: Range<i64>,
    kept: Option<link::Kept>,
    leader_epoch: i32,
}

/// The records that a partition drops. Those of aborted transactions count, and so does each offset that cannot be read.
#[derive(Debug, Default)]
pub(super) struct Tail {
    pub(super) records: usize,
    /// From the first record to the last.
    pub(super) offsets: Range<i64>,
    /// The lowest and the highest timestamp.
    pub(super) times_ms: Option<[i64; 2]>,
    has_marker: bool,
}

impl Plan {
    pub(super) fn dropped_records(&self) -> usize {
        self.partitions.iter().map(|partition| partition.tail.records).sum()
    }

    pub(super) fn is_copied_again(&self) -> bool {
        self.partitions.iter().any(|partition| partition.kept.is_none())
    }

    pub(super) fn drops_more_than(&self, agreed: &Plan) -> bool {
        let none = Tail::default();
        let mut agreed = agreed.partitions.iter().map(|partition| &partition.tail);
        self.partitions.iter().any(|partition| partition.tail.exceeds(agreed.next().unwrap_or(&none)))
    }

    pub(super) fn command(&self, pair: &Pair) -> TopicCommand {
        let kept = self.partitions.iter().map(|partition| {
            let link::Kept { offset, source_epoch, leader_epoch } = partition.kept?;
            Some(Kept { offset, source_epoch, leader_epoch })
        });
        TopicCommand {
            name: pair.name.clone(),
            topic_id: pair.topic_id.clone(),
            source: Some(SourceTopic { partitions: self.source_partitions, ..pair.source.clone() }),
            kept: kept.collect::<Option<_>>().unwrap_or_default(),
            opened_ms: pair.opened_ms,
            leader_epochs: self.partitions.iter().map(|partition| partition.leader_epoch).collect(),
        }
    }
}

impl Tail {
    /// Adds records, in the order of their offsets.
    fn add(&mut self, offsets: Range<i64>, time_ms: Option<i64>) {
        self.offsets = if self.records == 0 { offsets.start } else { self.offsets.start }..offsets.end;
        self.records += (offsets.end - offsets.start) as usize;
        if let Some(time) = time_ms {
            self.times_ms = Some(self.times_ms.map_or([time; 2], |[low, high]| [low.min(time), high.max(time)]));
        }
    }

    fn exceeds(&self, agreed: &Tail) -> bool {
        let is_within = agreed.offsets.start <= self.offsets.start && self.offsets.end <= agreed.offsets.end;
        self.records > agreed.records || (self.records > 0 && !is_within)
    }
}

/// Plans the reversal of a topic. If `is_fenced`, the plan holds until a leader changes.
pub(super) async fn compare(
    cluster: &Cluster,
    source: &Cluster,
    pair: &Pair,
    is_fenced: bool,
) -> Result<Plan, Failure> {
    patiently(cluster, async || {
        let theirs = same_topic(source, &pair.source.name, &pair.source.topic_id).await.map_err(at_source)?;
        let opened = opened_partitions(source, &theirs, pair).await.map_err(at_source)?;
        let topic = same_topic(cluster, &pair.name, &pair.topic_id).await?;
        let (partitions, is_read_only) = plan_partitions(cluster, &topic, &opened, is_fenced).await?;
        Ok(Plan { partitions, is_read_only, source_partitions: theirs.partitions.len() as i32 })
    })
    .await
}

async fn same_topic(cluster: &Cluster, name: &str, id: &[u8]) -> Result<Topic, Failure> {
    let topic = cluster.topic(name).await?;
    if topic.id.as_bytes()[..] == *id {
        return Ok(topic);
    }
    let what = format!("topic `{}` was deleted and created again during the command", escaped(name));
    Err(Failure::new(Problem::error(Code::SafetyCheck, what).fix("repeat the command"), Exit::Refused))
}

async fn opened_partitions(
    source: &Cluster,
    topic: &Topic,
    pair: &Pair,
) -> Result<BTreeMap<i32, OpenedPartition>, OperationError> {
    let opened_epoch = |index| pair.partitions.get(&index)?.opened_epoch;
    let is_behind =
        |partition: &chronik_client::Partition| opened_epoch(partition.index) > Some(partition.leader_epoch);
    if topic.partitions.iter().any(is_behind) {
        return Err(OperationError::NotYet(format!("a node does not know yet that topic `{}` is open", topic.name)));
    }
    let ends = epoch_ends(source, topic, |index| Some(opened_epoch(index)? - 1)).await?;
    // After the ends: a log start that has moved meanwhile only makes the plan more careful.
    let starts = log_starts(source, topic).await?;
    let opened = ends.into_iter().filter_map(|(index, copied)| {
        let marks = pair.partitions.get(&index)?.marks.iter().map(|mark| Mark {
            leader_epoch: mark.leader_epoch,
            start_offset: mark.start_offset,
            source_epoch: mark.source_epoch,
            has_batches: mark.has_batches,
        });
        let stored = MirrorPartition { marks: marks.collect(), ..MirrorPartition::default() };
        let mark = stored.last_mark(copied.end_offset, Some(copied.epoch));
        Some((index, OpenedPartition { start_offset: *starts.get(&index)?, copied, mark }))
    });
    Ok(opened.collect())
}

/// Also returns whether the topic is read-only.
async fn plan_partitions(
    cluster: &Cluster,
    topic: &Topic,
    opened: &BTreeMap<i32, OpenedPartition>,
    is_fenced: bool,
) -> Result<(Vec<PartitionPlan>, bool), Failure> {
    let changing = || OperationError::NotYet(format!("topic `{}` is still changing", topic.name));
    let configs = describe(cluster, TOPIC, &[&topic.name]).await?.pop().ok_or_else(changing)??.effective;
    let marked = epoch_ends(cluster, topic, |index| Some(opened.get(&index)?.mark?.source_epoch)).await?;
    let starts = log_starts(cluster, topic).await?;
    let ends = epoch_ends(cluster, topic, |index| Some(topic.partition(index)?.leader_epoch)).await?;
    let (dropped_transactions, mut formers) = (OpenTransactions::of(&configs), BTreeMap::new());
    for partition in &topic.partitions {
        let (start, end) = starts.get(&partition.index).zip(ends.get(&partition.index)).ok_or_else(changing)?;
        let former = FormerPartition {
            leader_epoch: partition.leader_epoch,
            offsets: *start..end.end_offset,
            marked: marked.get(&partition.index).copied(),
            is_rewritten: is_compacted(&configs) || is_tiered(&configs),
            has_transactions_in_tail: false,
            first_dropped_offset: dropped_transactions.first_offset(partition.index as usize),
        };
        formers.insert(partition.index, former);
    }
    // Transactions decide only whether a partition can be truncated, not what it drops.
    let dropped =
        formers.iter().map(|(index, former)| (*index, plan_reversal(opened.get(index).copied(), former).dropped));
    let mut tails = scan(cluster, &topic.name, dropped).await?;
    let stable = stable_ends(cluster, topic).await?;
    let mut partitions = Vec::new();
    for (index, mut former) in formers {
        // A marker has ended a transaction since the scan, or a last record has passed the fence.
        if is_fenced && stable[&index] > former.offsets.end {
            return Err(changing().into());
        }
        let tail = tails.remove(&index).unwrap_or_default();
        former.has_transactions_in_tail = tail.has_marker || stable[&index] < former.offsets.end;
        let reversal = plan_reversal(opened.get(&index).copied(), &former);
        let opened_start = opened.get(&index).map_or(0, |found| found.start_offset);
        partitions.push(PartitionPlan {
            index,
            tail,
            head: former.offsets.start..opened_start.min(reversal.dropped.start),
            leader_epoch: former.leader_epoch,
            kept: reversal.kept,
        });
    }
    Ok((partitions, is_true(&configs, READ_ONLY_CONFIG)))
}

/// Returns the end of an epoch for each partition that has such an epoch.
async fn epoch_ends(
    cluster: &Cluster,
    topic: &Topic,
    epoch_of: impl Fn(i32) -> Option<i32>,
) -> Result<BTreeMap<i32, EpochEnd>, OperationError> {
    let questions = topic.partitions.iter().filter_map(|partition| {
        Some(Question { topic: &topic.name, partition, epoch: epoch_of(partition.index).filter(|epoch| *epoch >= 0)? })
    });
    let (questions, mut ends) = (questions.collect::<Vec<_>>(), BTreeMap::new());
    for (question, answer) in questions.iter().zip(epochs::ask(cluster, &questions).await) {
        ends.extend(answer.map_err(while_leaders_change)?.map(|end| (question.partition.index, end)));
    }
    Ok(ends)
}

async fn log_starts(cluster: &Cluster, topic: &Topic) -> Result<BTreeMap<i32, i64>, OperationError> {
    let starts = offsets(cluster, std::slice::from_ref(topic), OffsetQuery::EARLIEST).await?;
    Ok(starts.into_iter().map(|((_, index), start)| (index, start)).collect())
}

async fn scan(
    cluster: &Cluster,
    name: &str,
    ranges: impl Iterator<Item = (i32, Range<i64>)>,
) -> Result<BTreeMap<i32, Tail>, Failure> {
    let cursors = ranges.map(|(index, range)| Cursor::new(name.into(), index, range.start, Some(range.end)));
    let mut consumer = Consumer::new(cluster, Isolation::Uncommitted, cursors.collect());
    let mut tails = BTreeMap::<i32, Tail>::new();
    while let Some(event) = consumer.next().await? {
        match event {
            Event::Records(fetched) => {
                let tail = tails.entry(fetched.partition).or_default();
                tail.has_marker |= fetched.has_marker();
                let visited = fetched.visit(|record| {
                    tail.add(record.offset..record.offset + 1, Some(record.timestamp_ms).filter(|time| *time >= 0));
                    ControlFlow::Continue(())
                });
                visited.map_err(|error| {
                    let what = format!("cannot list the records of {}-{}: {error}", escaped(name), fetched.partition);
                    let fix = "delete the topic here; the link then copies it from the other cluster";
                    Failure::new(Problem::error(Code::Broken, what).fix(fix), Exit::Failed)
                })?;
            }
            // Offsets above the high watermark cannot be read, and may hold anything.
            Event::Short { partition, at, until, .. } if at < until => {
                let tail = tails.entry(partition).or_default();
                tail.add(at..until, None);
                tail.has_marker = true;
            }
            Event::Short { .. } => {}
            Event::Moved { .. } => {
                return Err(OperationError::NotYet(format!("topic `{name}` is deleting records")).into());
            }
        }
    }
    Ok(tails)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tail(offsets: &[i64]) -> Tail {
        let mut tail = Tail::default();
        offsets.iter().for_each(|offset| tail.add(*offset..offset + 1, None));
        tail
    }

    #[test]
    fn consent_covers_only_the_listed_records() {
        let agreed = tail(&[5, 7]);
        assert!([&[][..], &[7], &[5, 7]].iter().all(|offsets| !tail(offsets).exceeds(&agreed)));
        assert!([&[4][..], &[7, 8], &[5, 6, 7]].iter().all(|offsets| tail(offsets).exceeds(&agreed)));
        assert!(tail(&[0]).exceeds(&tail(&[])));
    }
}
