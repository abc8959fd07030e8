//! Waits until the leader of a partition can vouch for the end of its log, before a search takes a thread.
//!
//! A search must find every acknowledged record. A deposed leader lacks those of its successor, a new leader does not know the high
//! watermark yet, and a record with `acks=1` may be acknowledged before it is committed. A read-only follower may be
//! behind its leader by any amount.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use chronik_replica::partition::probe::PendingProbe;
use chronik_replica::partition::{Partition, PartitionWatch};
use chronik_state::ids::Offset;
use chronik_state::partition::leader::Proof;
use tokio::time::{Instant, timeout_at};

use crate::messages::{LogState, Terms};

/// The longest wait for the echoes of followers, for a configured leader and for records in flight, also within a shorter budget.
const ECHO_TIMEOUT: Duration = Duration::from_millis(500);

/// The times at which the waits of one search end.
#[derive(Clone, Copy)]
pub(crate) struct Deadlines {
    pub(crate) echoes: Instant,
    /// For offsets that the client has named. It leaves a third of the budget for reading.
    named: Instant,
}

impl Deadlines {
    pub(crate) fn of(budget: Duration) -> Self {
        let now = Instant::now();
        Deadlines { echoes: now + ECHO_TIMEOUT, named: now + budget * 2 / 3 }
    }
}

/// How a leader knows that it still leads.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Leadership {
    /// There are no elections.
    Fixed,
    /// It trusts its metadata: probes need level 6.
    Assumed,
    Probed,
}

/// The wait for one partition.
pub(crate) struct PendingEnd {
    partition: Arc<Partition>,
    named_end: Offset,
    /// The log end when the search arrived; 0 if the search has a fixed end.
    arrival_end: Offset,
    probe: Option<PendingProbe>,
    /// On a read-only follower: from the start of the leader's log to its high watermark.
    leader_offsets: Option<Range<Offset>>,
}

/// A partition that is ready to be read.
pub(crate) struct ReadyLog {
    pub(crate) partition: Arc<Partition>,
    /// False if committed records may follow the high watermark of this replica.
    pub(crate) is_end_known: bool,
    /// The leader has deleted the records before this offset, which a read-only follower may still have.
    pub(crate) start_offset_min: Offset,
    /// See [`chronik_query::Source::committed_end`].
    pub(crate) committed_end: Offset,
}

impl PendingEnd {
    /// Sends the probe. `is_open`: the search reaches to the end of the log. Returns `None` if another node has become the leader.
    pub(crate) fn begin(
        partition: Arc<Partition>,
        named_end: Offset,
        is_open: bool,
        leadership: Leadership,
    ) -> Option<Self> {
        let leader_epoch = partition.epoch_as_leader();
        if leadership != Leadership::Fixed && leader_epoch.is_none() {
            return None;
        }
        let leader_epoch = leader_epoch.filter(|_| is_open);
        let arrival_end = leader_epoch.map_or(0, |_| partition.log.log_end_offset());
        let probed_epoch = leader_epoch.filter(|_| leadership == Leadership::Probed && partition.is_replicated());
        let probe = probed_epoch.map(|epoch| partition.probe(Proof::StillFollowed, epoch));
        Some(PendingEnd { partition, named_end, arrival_end, probe, leader_offsets: None })
    }

    /// Begins the wait of a read-only follower for a search up to the end of the log. `leader` is `None` if it has not answered.
    pub(crate) fn behind(partition: Arc<Partition>, named_end: Offset, leader: Option<&LogState>) -> Self {
        let arrival_end = leader.map_or(0, |leader| leader.end_offset);
        let leader_offsets = leader.map_or(0..Offset::MAX, |leader| leader.start_offset..leader.high_watermark);
        PendingEnd { partition, named_end, arrival_end, probe: None, leader_offsets: Some(leader_offsets) }
    }

    /// Returns `None` if the partition cannot be read at present.
    pub(crate) async fn ready(self, deadlines: Deadlines, terms: Terms) -> Option<ReadyLog> {
        let Terms { reads_uncommitted, lists_withheld, .. } = terms;
        let PendingEnd { partition, named_end, arrival_end, probe, leader_offsets } = self;
        if partition.settings().is_restoring || partition.rebuilds_transactions() {
            return None;
        }
        let is_leader = match probe {
            Some(probe) => matches!(timeout_at(deadlines.echoes, probe.proven()).await, Ok(Ok(()))),
            None => true,
        };
        let has_committed = || partition.high_watermark_is_known() && partition.high_watermark() >= arrival_end;
        until(&partition, deadlines.echoes, has_committed).await;
        until(&partition, deadlines.named, || readable_end(&partition, reads_uncommitted) >= named_end).await;
        // Most transactions end within this wait, so that a topic that always has an open one still gets complete answers.
        let committed_end = if lists_withheld { arrival_end.min(partition.high_watermark()) } else { 0 };
        let is_stable = || readable_end(&partition, reads_uncommitted) >= committed_end;
        until(&partition, deadlines.echoes.min(deadlines.named), is_stable).await;
        let Range { start, end } = leader_offsets.unwrap_or_default();
        let is_end_known = is_leader && partition.high_watermark_is_known() && partition.high_watermark() >= end;
        Some(ReadyLog { partition, is_end_known, start_offset_min: start, committed_end })
    }
}

/// Returns the offset after the last record that a search may read.
pub(crate) fn readable_end(partition: &Partition, reads_uncommitted: bool) -> Offset {
    if reads_uncommitted { partition.high_watermark() } else { partition.last_stable_offset() }
}

async fn until(partition: &Partition, deadline: Instant, holds: impl Fn() -> bool) {
    if holds() || Instant::now() >= deadline {
        return;
    }
    let watch = PartitionWatch::begin(partition);
    while !holds() && timeout_at(deadline, watch.changed()).await.is_ok() && Instant::now() < deadline {}
}
