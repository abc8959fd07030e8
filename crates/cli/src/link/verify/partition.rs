//! Reads the committed records of a partition from both clusters, in step.

use std::collections::VecDeque;
use std::ops::ControlFlow;

use chronik_client::Cluster;
use chronik_client::consumer::{Consumer, Cursor, Event, Isolation};
use chronik_config::{Code, Problem};
use chronik_operations::patiently;

use super::comparison::{Comparison, Digest, Findings, Holder};
use crate::connection::Failure;
use crate::exit::Exit;
use crate::link::source::{at_source, stable_ends};
use crate::text::escaped;

/// With so many doubtful records, the rest of both logs is searched for their keys before the comparison goes on.
const DOUBTFUL_MAX: usize = 400_000;

/// The ranges of one partition to compare.
pub(super) struct Task<'a> {
    pub(super) index: i32,
    pub(super) start: i64,
    pub(super) here: Log<'a>,
    pub(super) source: Log<'a>,
    pub(super) is_compacted: bool,
}

/// One side of a [`Task`].
#[derive(Clone, Copy)]
pub(super) struct Log<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) topic: &'a str,
    pub(super) end: i64,
    pub(super) is_source: bool,
}

impl Log<'_> {
    fn failure(&self, error: impl Into<Failure>) -> Failure {
        if self.is_source { at_source(error) } else { error.into() }
    }
}

pub(super) async fn compare(task: &Task<'_>, findings: &mut Findings) -> Result<(), Failure> {
    let common_end = task.here.end.min(task.source.end);
    let mut comparison = Comparison::new(task.index, if task.is_compacted { common_end } else { 0 }, findings);
    let [mut here, mut source] = [task.here, task.source].map(|log| Reader::new(log, task.index, task.start));
    loop {
        let (ours, theirs) = (here.peek().await?, source.peek().await?);
        let Some(offset) = ours.iter().chain(&theirs).map(|record| record.offset).min() else { break };
        // Retention goes on during the comparison.
        let is_retained = offset >= here.start.max(source.start);
        match (here.take(offset), source.take(offset)) {
            (Some(ours), Some(theirs)) => comparison.both(ours, theirs),
            (Some(ours), None) if is_retained => comparison.only(Holder::Copy, ours),
            (None, Some(theirs)) if is_retained => comparison.only(Holder::Source, theirs),
            (ours, theirs) => ours.into_iter().chain(theirs).for_each(|record| comparison.later(record)),
        }
        if comparison.doubtful() >= DOUBTFUL_MAX {
            settle(task, offset + 1, &mut comparison).await?;
        }
    }
    settle(task, common_end, &mut comparison).await
}

/// Searches both logs from `start` to their present ends for the keys of the doubtful records.
async fn settle(task: &Task<'_>, start: i64, comparison: &mut Comparison<'_>) -> Result<(), Failure> {
    for log in [task.source, task.here] {
        if comparison.doubtful() == 0 {
            break;
        }
        let ends =
            patiently(log.cluster, async || stable_ends(log.cluster, &log.cluster.topic(log.topic).await?).await);
        let end = ends.await.map_err(|error| log.failure(error))?.remove(&task.index).unwrap_or(log.end);
        let mut reader = Reader::new(Log { end, ..log }, task.index, start);
        while comparison.doubtful() > 0
            && let Some(record) = reader.peek().await?
        {
            reader.take(record.offset);
            comparison.later(record);
        }
    }
    comparison.settle();
    Ok(())
}

/// The records of one log. It holds those of one answer.
struct Reader<'a> {
    log: Log<'a>,
    index: i32,
    /// The log has deleted the records before this offset.
    start: i64,
    /// None after the last answer.
    consumer: Option<Consumer>,
    records: VecDeque<Digest>,
}

impl<'a> Reader<'a> {
    fn new(log: Log<'a>, index: i32, start: i64) -> Reader<'a> {
        let cursor = Cursor::new(log.topic.into(), index, start, Some(log.end));
        let consumer = Some(Consumer::new(log.cluster, Isolation::Committed, vec![cursor]));
        Reader { log, index, start, consumer, records: VecDeque::new() }
    }

    async fn peek(&mut self) -> Result<Option<Digest>, Failure> {
        while self.records.is_empty()
            && let Some(consumer) = &mut self.consumer
        {
            match consumer.next().await.map_err(|error| self.log.failure(error))? {
                None => self.consumer = None,
                Some(Event::Records(fetched)) => {
                    let visited = fetched.visit(|record| {
                        self.records.push_back(Digest::of(record));
                        ControlFlow::Continue(())
                    });
                    visited.map_err(|error| self.unreadable(&error.to_string(), Exit::Failed))?;
                }
                Some(Event::Moved { from, to, .. }) if to > from => self.start = to,
                Some(Event::Short { at, until, .. }) if at >= until => {}
                Some(Event::Moved { to: at, .. } | Event::Short { at, .. }) => {
                    let why = format!("its end has moved back from offset {} to {at}", self.log.end);
                    return Err(self.unreadable(&why, Exit::Unhealthy));
                }
            }
        }
        Ok(self.records.front().copied())
    }

    /// Removes the next record, if it has this offset.
    fn take(&mut self, offset: i64) -> Option<Digest> {
        self.records.front().filter(|record| record.offset == offset)?;
        self.records.pop_front()
    }

    fn unreadable(&self, why: &str, exit: Exit) -> Failure {
        let what = format!("cannot compare {}-{}: {why}", escaped(self.log.topic), self.index);
        let problem =
            Problem::error(Code::Broken, what).fix("look at chronik-server link status, and repeat the command");
        self.log.failure(Failure::new(problem, exit))
    }
}
