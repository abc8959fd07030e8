//! How far a partition was read, and what an answer of its leader means for that. Does no I/O.

use std::sync::Arc;
use std::time::Duration;

use chronik_wire::ErrorCode;
use chronik_wire::messages::fetch_response::PartitionData;
use tokio::time::Instant;

use super::exchange::Wanted;
use super::{Event, Fetched, Isolation};
use crate::ClusterError;
use crate::backoff::Backoff;
use crate::records::{Batches, modernize};

/// Answers without records in a row after which an end that lies further away counts as out of reach. A new leader may
/// need some seconds until it knows what its followers have.
const EMPTY_ANSWERS_MAX: u32 = 10;

/// A position in a partition.
#[derive(Clone, Debug)]
pub struct Cursor {
    pub(super) topic: Arc<str>,
    pub(super) partition: i32,
    /// Offset of the record that is read next.
    pub(super) next: i64,
    /// Reading ends before this offset.
    until: Option<i64>,
    is_done: bool,
    is_in_flight: bool,
    empty_answers: u32,
    served_at: Option<Instant>,
    backoff: Backoff,
}

/// Meaning of a coordinator's answer.
#[derive(Debug)]
pub(super) enum Answer {
    Events(Vec<Event>),
    OutOfRange,
    Failed(ClusterError),
}

impl Cursor {
    /// Reads a partition from `next` on, up to `until`, which is not included, or without end.
    pub fn new(topic: Arc<str>, partition: i32, next: i64, until: Option<i64>) -> Cursor {
        Cursor {
            topic,
            partition,
            next,
            until,
            is_done: until.is_some_and(|until| next >= until),
            is_in_flight: false,
            empty_answers: 0,
            served_at: None,
            backoff: Backoff::default(),
        }
    }

    pub(super) fn key(&self) -> (Arc<str>, i32) {
        (Arc::clone(&self.topic), self.partition)
    }

    pub(super) fn is_done(&self) -> bool {
        self.is_done
    }

    pub(super) fn is_due(&self, now: Instant) -> bool {
        !self.is_done && !self.is_in_flight && self.backoff.is_due(now)
    }

    pub(super) fn retry_at(&self) -> Option<Instant> {
        self.backoff.retry_at().filter(|_| !self.is_done && !self.is_in_flight)
    }

    pub(super) fn served_at(&self) -> Option<Instant> {
        self.served_at
    }

    /// Returns what is asked for this cursor, which has this `index`.
    pub(super) fn begin(&mut self, index: usize) -> Wanted {
        self.is_in_flight = true;
        Wanted { index, topic: Arc::clone(&self.topic), partition: self.partition, offset: self.next }
    }

    /// Notes a failure. Returns it once there was nothing else for longer than `limit`.
    pub(super) fn fail(&mut self, now: Instant, limit: Duration, error: ClusterError) -> Result<(), ClusterError> {
        match self.backoff.fail(now) {
            waited if waited >= limit => Err(ClusterError::TimedOut { waited, last: Box::new(error) }),
            _ => Ok(()),
        }
    }

    /// Counts the failures from the time at which the failed request was sent.
    pub(super) fn backdate(&mut self, sent_at: Instant) {
        self.backoff.backdate(sent_at);
    }

    /// Returns how much of `limit` the failures have left.
    pub(super) fn time_left(&self, now: Instant, limit: Duration) -> Duration {
        self.backoff.time_left(now, limit)
    }

    pub(super) fn end_exchange(&mut self) {
        self.is_in_flight = false;
    }

    /// Takes the answer of the leader, and moves on behind its records.
    pub(super) fn settle(&mut self, answer: Result<PartitionData, ClusterError>, isolation: Isolation) -> Answer {
        if let Err(ClusterError::Refused { code, .. }) = answer
            && code == ErrorCode::OffsetOutOfRange.code()
        {
            // It is not asked for again before it has a new position.
            return Answer::OutOfRange;
        }
        self.end_exchange();
        let answer = match answer {
            Err(error) => return Answer::Failed(error),
            Ok(answer) => answer,
        };
        self.backoff.succeed();
        let end = match isolation {
            Isolation::Committed if answer.last_stable_offset >= 0 => answer.last_stable_offset,
            _ => answer.high_watermark,
        };
        match answer.records.clone().filter(|records| !records.is_empty()) {
            Some(records) => Answer::Events(vec![self.take(records, &answer)]),
            None => Answer::Events(self.wait(end).into_iter().collect()),
        }
    }

    fn take(&mut self, records: bytes::Bytes, answer: &PartitionData) -> Event {
        let (from, records) = (self.next, modernize(&records).unwrap_or(records));
        for batch in Batches::new(&records) {
            match batch {
                Ok(batch) => self.next = self.next.max(batch.next_offset()),
                // The reader of the records meets the same error.
                Err(_) => self.is_done = true,
            }
        }
        // Brokers send one whole batch at least, however large it is.
        self.is_done |= self.next == from || self.until.is_some_and(|until| self.next >= until);
        self.empty_answers = 0;
        self.served_at = Some(Instant::now());
        let aborted = answer.aborted_transactions.iter().flatten();
        let aborted = aborted.map(|transaction| (transaction.producer_id, transaction.first_offset));
        Event::Records(Fetched {
            topic: Arc::clone(&self.topic),
            partition: self.partition,
            next: self.until.map_or(self.next, |until| until.min(self.next)),
            from,
            until: self.until,
            records,
            aborted: aborted.collect(),
        })
    }

    /// There is nothing yet; `end` is how far the leader lets consumers read.
    fn wait(&mut self, end: i64) -> Option<Event> {
        let until = self.until?;
        self.empty_answers += 1;
        if end > self.next || self.empty_answers < EMPTY_ANSWERS_MAX {
            return None;
        }
        self.is_done = true;
        Some(Event::Short { topic: Arc::clone(&self.topic), partition: self.partition, at: self.next, until })
    }
}

#[cfg(test)]
mod tests {
    use chronik_wire::message;

    use super::*;
    use crate::records::{BatchBuilder, Compression, Record};

    fn answer(records: usize, high_watermark: i64, last_stable_offset: i64) -> Result<PartitionData, ClusterError> {
        let mut builder = BatchBuilder::default();
        for _ in 0..records {
            builder.push(&Record::default());
        }
        let batch = (records > 0).then(|| builder.seal(Compression::None).finish(-1, -1, -1).into());
        Ok(message!(PartitionData { high_watermark, last_stable_offset, records: batch }))
    }

    fn cursor(until: Option<i64>) -> Cursor {
        Cursor::new("t".into(), 0, 0, until)
    }

    #[test]
    fn a_range_ends_where_its_last_record_was_read() {
        let mut cursor = cursor(Some(3));
        cursor.begin(0);
        assert!(!cursor.is_due(Instant::now()));
        assert!(
            matches!(cursor.settle(answer(2, 9, 9), Isolation::Committed), Answer::Events(events) if events.len() == 1)
        );
        assert!(cursor.next == 2 && !cursor.is_done());
        cursor.settle(answer(5, 9, 9), Isolation::Committed);
        assert!(cursor.next == 5 && cursor.is_done());
        assert!(Cursor::new("t".into(), 0, 5, Some(5)).is_done());
    }

    #[test]
    fn an_open_transaction_ends_a_range_after_a_while() {
        for (isolation, is_short) in [(Isolation::Committed, true), (Isolation::Uncommitted, false)] {
            let mut cursor = cursor(Some(3));
            let mut events = Vec::new();
            for _ in 0..EMPTY_ANSWERS_MAX {
                assert!(!cursor.is_done());
                if let Answer::Events(found) = cursor.settle(answer(0, 3, 0), isolation) {
                    events.extend(found);
                }
            }
            assert_eq!(matches!(events[..], [Event::Short { at: 0, until: 3, .. }]), is_short);
        }
        let mut endless = cursor(None);
        for _ in 0..2 * EMPTY_ANSWERS_MAX {
            endless.settle(answer(0, 0, 0), Isolation::Committed);
        }
        assert!(!endless.is_done());
    }

    #[test]
    fn an_offset_out_of_range_is_told_apart() {
        let refused = |code: ErrorCode| {
            let (api, address) = (chronik_wire::ApiKey::Fetch, String::new());
            Err(ClusterError::Refused { api, address, code: code.code(), message: None })
        };
        let mut cursor = cursor(None);
        assert!(matches!(
            cursor.settle(refused(ErrorCode::OffsetOutOfRange), Isolation::Committed),
            Answer::OutOfRange
        ));
        let failed = cursor.settle(refused(ErrorCode::NotLeaderOrFollower), Isolation::Committed);
        assert!(matches!(failed, Answer::Failed(_)));
    }
}
