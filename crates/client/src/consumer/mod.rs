//! Reads partitions from their leaders: from an offset to an offset, or on and on.
//!
//! ```text
//! Cursor ─> Consumer ── Fetch ──> leaders
//!              └── next() ──> Event::Records, in the order of each partition
//! ```
//! One request at a time is under way to each leader, while the caller works on the answer before it.

mod cursor;
mod exchange;
mod fetched;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use chronik_wire::ErrorCode;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

pub use cursor::Cursor;
pub use fetched::{Aborted, Fetched};

use crate::leaders::Leaders;
use crate::settings::ATTEMPT_MIN;
use crate::{Broker, Cluster, ClusterError, OffsetQuery, Topics};
use cursor::Answer;
use exchange::{Done, Exchange};

/// Which records of transactions are read (KIP-98).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Isolation {
    /// Also those of transactions that are open or were aborted.
    Uncommitted = 0,
    #[default]
    Committed = 1,
}

/// Result of one step of a consumer.
#[derive(Debug)]
pub enum Event {
    Records(Fetched),
    /// The partition does not hold the offset `from`; it is read from `to` on.
    Moved {
        topic: Arc<str>,
        partition: i32,
        from: i64,
        to: i64,
    },
    /// Reading ended at `at`, before the offset that was asked for: the log was cut, or a transaction is still open there.
    Short {
        topic: Arc<str>,
        partition: i32,
        at: i64,
        until: i64,
    },
}

/// A consumer of partitions that its caller chose.
#[derive(Debug)]
pub struct Consumer {
    cluster: Cluster,
    isolation: Isolation,
    cursors: Vec<Cursor>,
    leaders: Leaders<(Arc<str>, i32)>,
    exchanges: JoinSet<Done>,
    events: VecDeque<Event>,
    /// Cursors whose offset the leader does not have.
    out_of_range: Vec<usize>,
    /// Whether an exchange has ended since the cursors were last searched for new requests.
    may_start: bool,
}

impl Consumer {
    pub fn new(cluster: &Cluster, isolation: Isolation, cursors: Vec<Cursor>) -> Consumer {
        Consumer {
            cluster: cluster.clone(),
            isolation,
            cursors,
            leaders: Leaders::default(),
            exchanges: JoinSet::new(),
            events: VecDeque::new(),
            out_of_range: Vec::new(),
            may_start: false,
        }
    }

    /// Waits for records. None when every partition was read up to its end. May be dropped while it waits.
    pub async fn next(&mut self) -> Result<Option<Event>, ClusterError> {
        loop {
            while let Some(&index) = self.out_of_range.last() {
                self.move_into_range(index).await?;
                self.out_of_range.pop();
            }
            // One answer has an event for each partition, and each start looks at all partitions.
            if self.may_start || self.events.is_empty() {
                self.start().await?;
                self.may_start = false;
            }
            if let Some(event) = self.events.pop_front() {
                return Ok(Some(event));
            }
            if self.cursors.iter().all(Cursor::is_done) {
                return Ok(None);
            }
            let retry_at = self.cursors.iter().filter_map(Cursor::retry_at).min();
            tokio::select! {
                Some(done) = self.exchanges.join_next() => self.settle(done.expect("an exchange does not panic"))?,
                () = sleep_until(retry_at.unwrap_or_else(Instant::now)), if retry_at.is_some() => {}
            }
        }
    }

    /// Asks every leader that has no request and leads a partition that is not read to its end.
    async fn start(&mut self) -> Result<(), ClusterError> {
        let now = Instant::now();
        if self.cursors.iter().any(|cursor| cursor.is_due(now) && self.leaders.get(&cursor.key()).is_none()) {
            self.learn_leaders().await?;
        }
        let mut by_leader: BTreeMap<i32, (Broker, Vec<usize>)> = BTreeMap::new();
        for index in 0..self.cursors.len() {
            let cursor = &mut self.cursors[index];
            if !cursor.is_due(now) {
                continue;
            }
            match self.leaders.get(&cursor.key()) {
                Some(leader) => {
                    by_leader.entry(leader.id).or_insert_with(|| (leader.clone(), Vec::new())).1.push(index);
                }
                None => {
                    let error = ClusterError::NoLeader { topic: cursor.topic.to_string(), partition: cursor.partition };
                    cursor.fail(now, self.cluster.settings().total_timeout, error)?;
                }
            }
        }
        for (leader, mut cursors) in by_leader.into_values() {
            let Some(line) = self.leaders.take(&leader) else { continue };
            // A broker fills its answer in the order of the request: those that got records last are asked last.
            cursors.sort_by_key(|index| self.cursors[*index].served_at());
            let settings = self.cluster.settings().for_attempt(self.time_left(cursors.iter().copied()));
            let wanted = cursors.into_iter().map(|index| self.cursors[index].begin(index)).collect();
            let exchange = Exchange { line, isolation: self.isolation, wanted };
            self.exchanges.spawn(exchange.run(settings));
        }
        Ok(())
    }

    /// Returns the time until the first of these cursors has failed for the total timeout.
    fn time_left(&self, cursors: impl Iterator<Item = usize>) -> Duration {
        let (now, limit) = (Instant::now(), self.cluster.settings().total_timeout);
        cursors.map(|index| self.cursors[index].time_left(now, limit)).min().unwrap_or(limit)
    }

    fn settle(&mut self, done: Done) -> Result<(), ClusterError> {
        self.may_start = true;
        self.leaders.put(done.leader, done.node);
        let limit = self.cluster.settings().total_timeout;
        for (index, answer) in done.answers {
            let cursor = &mut self.cursors[index];
            match cursor.settle(answer, self.isolation) {
                Answer::Events(events) => self.events.extend(events),
                Answer::OutOfRange => self.out_of_range.push(index),
                Answer::Failed(error) if is_final(&error) => return Err(error),
                Answer::Failed(error) => {
                    cursor.backdate(Instant::now() - done.waited);
                    cursor.fail(Instant::now(), limit, error)?;
                    self.leaders.forget(&cursor.key());
                }
            }
        }
        Ok(())
    }

    /// Records before the position were deleted, or the log was cut before it: reading goes on at the nearest offset.
    async fn move_into_range(&mut self, index: usize) -> Result<(), ClusterError> {
        let cursor = &self.cursors[index];
        let (start, end) = bounds(&self.cluster, &cursor.topic, cursor.partition).await?;
        let cursor = &mut self.cursors[index];
        cursor.end_exchange();
        let (from, to) = (cursor.next, cursor.next.clamp(start, end.max(start)));
        if from == to {
            // The log has changed again since.
            cursor.fail(Instant::now(), self.cluster.settings().total_timeout, ClusterError::Silent)?;
            return Ok(());
        }
        cursor.next = to;
        self.events.push_back(Event::Moved { topic: Arc::clone(&cursor.topic), partition: cursor.partition, from, to });
        Ok(())
    }

    async fn learn_leaders(&mut self) -> Result<(), ClusterError> {
        let mut topics: Vec<&str> = self.cursors.iter().map(|cursor| &*cursor.topic).collect();
        topics.dedup();
        let cluster = self.cluster.with_total_timeout(self.time_left(0..self.cursors.len()).max(ATTEMPT_MIN));
        let metadata = cluster.metadata(Topics::Named(&topics)).await.map_err(|error| match error {
            // The failures before this question count too.
            ClusterError::TimedOut { last, .. } => {
                ClusterError::TimedOut { waited: self.cluster.settings().total_timeout, last }
            }
            error => error,
        })?;
        for cursor in &self.cursors {
            let topic = metadata.topics.get(&*cursor.topic);
            let partition = topic.and_then(|topic| topic.partition(cursor.partition));
            let leader = partition.and_then(|partition| metadata.brokers.get(&partition.leader?));
            if let Some(leader) = leader {
                self.leaders.learn(cursor.key(), leader.clone());
            }
        }
        Ok(())
    }
}

/// First offset of a partition, and the offset that its next record will have.
async fn bounds(cluster: &Cluster, topic: &str, partition: i32) -> Result<(i64, i64), ClusterError> {
    let mut found = [0; 2];
    for (query, found) in [OffsetQuery::EARLIEST, OffsetQuery::LATEST].into_iter().zip(&mut found) {
        let wanted = BTreeMap::from([((topic.to_owned(), partition), query)]);
        let answers = cluster.offsets(wanted).await;
        let answer = answers.into_values().next().unwrap_or(Err(ClusterError::Silent))?;
        *found = answer.offset.unwrap_or_default();
    }
    Ok((found[0], found[1]))
}

fn is_final(error: &ClusterError) -> bool {
    match error {
        ClusterError::Refused { code, .. } => ErrorCode::from_code(*code).is_none_or(|code| !code.is_retriable()),
        ClusterError::Version { .. } => true,
        _ => error.is_locked_out(),
    }
}
