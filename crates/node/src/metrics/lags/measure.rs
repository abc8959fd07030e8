//! Asks the leaders of partitions for the lag of groups.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use chronik_controller::messages::{CommittedOffsets, OffsetLag};
use chronik_state::ids::{BrokerId, LogId, Offset, PartitionIndex};
use chronik_state::metadata::Topic;
use chronik_state::metadata::record::NO_LEADER;
use tokio::time::{Instant, timeout_at};

use crate::metrics::Exporter;

/// How long a step waits for the leaders of other partitions.
const ANSWERED_WITHIN: Duration = Duration::from_secs(1);

/// The place of a group in a partition.
pub(super) struct Position {
    pub(super) group: Arc<str>,
    pub(super) topic: Arc<Topic>,
    pub(super) index: PartitionIndex,
    /// Without one, the lag begins at the start of the log.
    pub(super) committed: Option<Offset>,
    /// Records after the start offset of a share group that it has finished.
    pub(super) complete: u64,
    pub(super) measured: Measured,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Measured {
    pub(super) lag: OffsetLag,
    /// The lag is from the leader, and not a lower bound.
    pub(super) is_confirmed: bool,
}

/// Measures the steps of one scrape.
pub(super) struct Meter<'a> {
    exporter: &'a Exporter,
    /// These leaders have not answered, and delay no further step.
    silent: BTreeSet<BrokerId>,
    /// The lag from the start of each log, which all groups without an offset there have.
    whole_logs: HashMap<LogId, Measured>,
}

/// An offset at which one or more groups stand.
struct Question {
    log: LogId,
    offset: Offset,
    leader: BrokerId,
    has_own_replica_in_sync: bool,
    answer: Measured,
}

impl Position {
    pub(super) fn new(
        group: &Arc<str>,
        topic: &Arc<Topic>,
        index: PartitionIndex,
        committed: Option<Offset>,
    ) -> Position {
        let (group, topic) = (Arc::clone(group), Arc::clone(topic));
        Position { group, topic, index, committed, complete: 0, measured: Measured::default() }
    }

    pub(super) fn records(&self) -> u64 {
        self.measured.lag.records.saturating_sub(self.complete)
    }
}

impl<'a> Meter<'a> {
    pub(super) fn new(exporter: &'a Exporter) -> Self {
        Meter { exporter, silent: BTreeSet::new(), whole_logs: HashMap::new() }
    }

    pub(super) async fn measure(&mut self, positions: &mut [Position]) {
        let (mut questions, mut numbers, mut askers) = (Vec::new(), HashMap::new(), Vec::new());
        for position in positions {
            let (log, offset) =
                (LogId { topic: position.topic.id, partition: position.index }, position.committed.unwrap_or(0));
            if let Some(known) = self.whole_logs.get(&log).filter(|_| offset == 0) {
                position.measured = *known;
                continue;
            }
            let number = *numbers.entry((log, offset)).or_insert_with(|| {
                let agreed = position.topic.partitions.get(&position.index);
                questions.push(Question {
                    log,
                    offset,
                    leader: agreed.map_or(NO_LEADER, |agreed| agreed.leader),
                    has_own_replica_in_sync: agreed
                        .is_some_and(|agreed| agreed.in_sync.contains(&self.exporter.config.node_id)),
                    answer: Measured::default(),
                });
                questions.len() - 1
            });
            askers.push((position, number));
        }
        self.answer(&mut questions).await;
        askers.into_iter().for_each(|(position, number)| position.measured = questions[number].answer);
        let whole_logs = questions.iter().filter(|question| question.offset == 0);
        self.whole_logs.extend(whole_logs.map(|question| (question.log, question.answer)));
    }

    async fn answer(&mut self, questions: &mut [Question]) {
        let Exporter { partitions, cluster, .. } = self.exporter;
        for question in questions.iter_mut() {
            question.answer.lag = partitions.group_lag_as_leader(question.log, question.offset).await;
        }
        self.ask_leaders(questions).await;
        // An isolated node may have lost its groups and partitions to other nodes.
        let is_isolated = cluster.as_ref().is_some_and(|cluster| cluster.is_isolated.load(Ordering::Relaxed));
        for question in questions {
            let OffsetLag { is_known, is_beyond_end, .. } = question.answer.lag;
            question.answer.is_confirmed = is_known && !is_beyond_end && !is_isolated;
            if !question.answer.lag.is_known
                && question.has_own_replica_in_sync
                && let Some(follower) =
                    partitions.partition(question.log).filter(|held| held.epoch_as_leader().is_none())
            {
                question.answer.lag = follower.group_lag(question.offset).await;
            }
        }
    }

    async fn ask_leaders(&mut self, questions: &mut [Question]) {
        let Some(cluster) = &self.exporter.cluster else { return };
        let mut by_leader: BTreeMap<BrokerId, Vec<usize>> = BTreeMap::new();
        for (number, Question { leader, answer, .. }) in questions.iter().enumerate() {
            let is_other = ![NO_LEADER, self.exporter.config.node_id].contains(leader);
            if !answer.lag.is_known && is_other && !self.silent.contains(leader) {
                by_leader.entry(*leader).or_default().push(number);
            }
        }
        let deadline = Instant::now() + ANSWERED_WITHIN;
        let ask = |(leader, numbers): (BrokerId, Vec<usize>)| {
            (leader, cluster.ask_group_lags(leader, offsets(questions, &numbers)), numbers)
        };
        let asked: Vec<_> = by_leader.into_iter().map(ask).collect();
        for (leader, answer, numbers) in asked {
            match timeout_at(deadline, answer).await {
                Ok(Ok(answer)) => {
                    numbers.into_iter().zip(answer.lags).for_each(|(number, lag)| questions[number].answer.lag = lag);
                }
                _ => _ = self.silent.insert(leader),
            }
        }
    }
}

fn offsets(questions: &[Question], numbers: &[usize]) -> Vec<CommittedOffsets> {
    let topics = numbers.chunk_by(|one, other| questions[*one].log.topic == questions[*other].log.topic);
    let of_topic = |numbers: &[usize]| CommittedOffsets {
        topic_id: questions[numbers[0]].log.topic.0.to_vec(),
        partitions: numbers.iter().map(|number| questions[*number].log.partition).collect(),
        offsets: numbers.iter().map(|number| questions[*number].offset).collect(),
    };
    topics.map(of_topic).collect()
}
