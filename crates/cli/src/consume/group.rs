//! Reads as a member of a consumer group. Offsets are committed after their records were written, so that a member that
//! fails loses none.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use chronik_client::consumer::{Consumer, Cursor, Isolation};
use chronik_client::group::{HEARTBEAT, Member, Membership};
use chronik_client::{Cluster, ClusterError, Topic};
use tokio::sync::oneshot::{self, error::TryRecvError};
use tokio::time::{interval, sleep, timeout};

use super::arguments::ConsumeArguments;
use super::output::{Copied, Output};
use super::range::{self, Partition};
use super::{failure, wanted, warn};
use crate::connection::Failure;
use crate::exit::Exit;
use crate::interrupt::interrupted;
use crate::record_text::consume::decode::Decoder;
use crate::record_text::consume::printer::{Ended, Positions};

/// How often offsets are committed while records come.
const COMMIT: Duration = Duration::from_secs(1);
/// How long a full pipe may hold up a member that is to finish.
const FINISH: Duration = Duration::from_secs(20);
/// How long a member tries to commit and leave after `--timeout` has passed.
const LEAVE_AFTER_TIMEOUT: Duration = Duration::from_secs(1);

/// Joins the group, prints what its partitions hold, and leaves it in the end, whatever the reason.
pub(super) async fn consume(
    arguments: &ConsumeArguments,
    cluster: &Cluster,
    group: &str,
    topics: &[Topic],
    isolation: Isolation,
    decoder: Option<Decoder>,
) -> Result<Exit, Failure> {
    let mut reader = Reader {
        arguments,
        cluster,
        isolation,
        member: Member::new(cluster, group, topics.iter().map(|topic| topic.name.clone())),
        output: Output::start(arguments, decoder)?,
        short: BTreeSet::new(),
    };
    let outcome = tokio::select! {
        outcome = reader.read() => outcome,
        _ = interrupted() => Ok(None),
    };
    let is_left = match &outcome {
        Err(failure) if matches!(failure.exit, Exit::Unreachable | Exit::Unhealthy) => {
            timeout(LEAVE_AFTER_TIMEOUT, reader.leave()).await.unwrap_or(Ok(()))
        }
        _ => reader.leave().await,
    };
    match outcome? {
        Some(ended) => failure::of_end(ended, !reader.short.is_empty()).and_then(|exit| is_left.map(|()| exit)),
        None => is_left.map(|()| Exit::Interrupted),
    }
}

struct Reader<'a> {
    arguments: &'a ConsumeArguments,
    cluster: &'a Cluster,
    isolation: Isolation,
    member: Member,
    output: Output,
    /// Partitions whose log ended before the requested end.
    short: BTreeSet<Partition>,
}

impl Reader<'_> {
    /// Reads one generation of the group after the other. Returns when the printer ended, or all is read.
    async fn read(&mut self) -> Result<Option<Ended>, Failure> {
        loop {
            let partitions = self.member.join().await?;
            let cursors = self.cursors(&partitions).await?;
            let mut consumer = Consumer::new(self.cluster, self.isolation, cursors);
            if let Some(ended) = self.generation(&mut consumer, partitions.is_empty()).await? {
                return Ok(Some(ended));
            }
            self.finish().await?;
        }
    }

    /// Returns none when the group changes.
    async fn generation(&mut self, consumer: &mut Consumer, is_idle: bool) -> Result<Option<Ended>, Failure> {
        // A member without partitions may get some when another one leaves.
        let waits = is_idle && !self.arguments.exit;
        let idle_max = self.arguments.timeout_ms.map(Duration::from_millis);
        let (positions, output) = (self.output.positions.clone(), &mut self.output);
        // Each side stops when the other drops its end. Heartbeats must not interrupt a slow search for a leader.
        let (mut is_copying, copy_ended) = oneshot::channel::<()>();
        let copy = async move {
            tokio::select! {
                copied = output.copy(consumer), if !waits => Some(copied),
                () = sleep(idle_max.unwrap_or_default()), if waits && idle_max.is_some() => Some(Ok(Copied::All)),
                () = is_copying.closed() => None,
            }
        };
        let (copied, membership) = tokio::join!(copy, stay_member(&mut self.member, &positions, copy_ended));
        if membership? == Membership::Lost {
            // Others have its partitions, and begin at the last commit.
            self.output.flush(FINISH).await;
            positions.take();
        }
        Ok(copied.transpose()?.map(|copied| match copied {
            Copied::All => Ended::Input,
            Copied::Ended(ended) => ended,
        }))
    }

    /// Writes what was read, and commits it.
    async fn finish(&mut self) -> Result<(), Failure> {
        self.output.flush(FINISH).await;
        self.member.commit(&self.output.positions.take()).await?;
        Ok(())
    }

    async fn leave(&mut self) -> Result<(), Failure> {
        let finished = self.finish().await;
        self.member.leave().await?;
        finished
    }

    /// Goes on where the group stopped; where it has not begun, as the arguments say.
    async fn cursors(&mut self, partitions: &[Partition]) -> Result<Vec<Cursor>, Failure> {
        let committed = self.member.committed(partitions).await?;
        let wanted = wanted(self.arguments);
        let ranges = range::ranges(self.cluster, partitions, wanted).await?;
        for (partition, range) in ranges.iter().filter(|(_, range)| range.short_of.is_some()) {
            // Once, however often the group changes.
            if self.short.insert(partition.clone()) {
                warn(partition, range);
            }
        }
        Ok(ranges.into_iter().map(|(partition, range)| cursor(&committed, partition, range)).collect())
    }
}

/// Sends heartbeats and commits until the group changes or the copy ends. A commit that has begun is completed.
async fn stay_member(
    member: &mut Member,
    positions: &Positions,
    mut copy_ended: oneshot::Receiver<()>,
) -> Result<Membership, ClusterError> {
    let (mut heartbeat, mut commit) = (interval(HEARTBEAT), interval(COMMIT));
    loop {
        let membership = tokio::select! {
            _ = &mut copy_ended => return Ok(Membership::Stable),
            _ = heartbeat.tick() => member.heartbeat().await?,
            _ = commit.tick() => member.commit(&positions.take()).await?,
        };
        if membership != Membership::Stable || copy_ended.try_recv() == Err(TryRecvError::Closed) {
            return Ok(membership);
        }
    }
}

fn cursor(committed: &BTreeMap<Partition, i64>, partition: Partition, range: range::Range) -> Cursor {
    let from = committed.get(&partition).copied().unwrap_or(range.from);
    Cursor::new(partition.0.as_str().into(), partition.1, from, range.until)
}
