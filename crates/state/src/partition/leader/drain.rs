//! A leader drains before a planned handover, so that the next leader has every acknowledged record (ADR 0064).
//!
//! ```text
//!   high watermark      acknowledged end       log end
//!        │ the handover waits │ the producers wait │
//! ```

use super::{Leader, Replica};
use crate::ids::{BrokerId, Offset, TimestampMs};
use crate::rule::{Rule, upheld};

/// A leader that is not replaced so long after the last request acknowledges by itself again.
const LEASE_MS: i64 = 60_000;

/// Returns the longest wait for a drain. Within `lag_max_ms` and a tick, a follower confirms or leaves the in-sync set.
pub fn drain_timeout_ms(lag_max_ms: u64) -> u64 {
    lag_max_ms.saturating_mul(2).clamp(5_000, 40_000)
}

/// The records that a leader has acknowledged without its followers. It lasts while one node leads, through its leader epochs.
#[derive(Debug, Clone, Copy, Default)]
pub struct Drain {
    acknowledged_end_offset: Offset,
    until_ms: Option<TimestampMs>,
}

/// The progress of a drain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Drained {
    /// Another replica may lead.
    Done,
    /// A connected follower still lacks acknowledged records, or the leader's own sync runs.
    Copying,
    /// No follower that lacks them is connected.
    Disconnected,
}

impl Drain {
    /// Returns whether the records before `end_offset` may be acknowledged without the followers, and notes that they are.
    /// Otherwise their answer waits for [`Leader::survives_handover`].
    pub fn acknowledge_alone(&mut self, end_offset: Offset, now_ms: impl FnOnce() -> TimestampMs) -> bool {
        self.until_ms.take_if(|until_ms| *until_ms <= now_ms());
        if self.until_ms.is_some() && upheld(Rule::DrainingLeadersWaitForFollowers) {
            return false;
        }
        self.acknowledged_end_offset = self.acknowledged_end_offset.max(end_offset);
        true
    }

    /// Begins or continues the drain. `next_in_sync` is the set from which the next leader comes, if the leader proposes it.
    pub fn advance(&mut self, leader: &mut Leader, next_in_sync: Option<&[BrokerId]>, now_ms: TimestampMs) -> Drained {
        self.until_ms = Some(now_ms + LEASE_MS);
        let end_offset = self.acknowledged_end_offset.min(leader.log_end_offset);
        let is_secured = leader.survives_handover(end_offset, now_ms);
        let lacking = || leader.followers.iter().filter(|replica| leader.lacks_before(replica, end_offset));
        // The high watermark may wait for a follower that this very proposal removes.
        let is_in_next = next_in_sync.is_some_and(|next| lacking().all(|replica| !next.contains(&replica.broker_id)));
        if is_in_next || is_secured || !upheld(Rule::HandoversWaitForAcknowledged) {
            Drained::Done
        } else if lacking().next().is_some() && lacking().all(|replica| replica.session.is_none()) {
            Drained::Disconnected
        } else {
            Drained::Copying
        }
    }
}

impl Leader {
    /// Returns whether each replica that could take over now would keep the records before `end_offset`. If so, that
    /// stays true: a follower now needs them to join.
    pub fn survives_handover(&mut self, end_offset: Offset, now_ms: TimestampMs) -> bool {
        if self.high_watermark >= end_offset {
            return true;
        }
        // Below the minimum nothing is committed, and an eligible leader or a voter outside the in-sync set may be elected.
        let is_alone = self.maximal_followers().next().is_none();
        let is_candidate = |replica: &&Replica| {
            replica.standing.eligible && (is_alone || self.is_voter(replica) || self.is_next_to_join(replica, now_ms))
        };
        let survives = self.counted_in_sync() < self.required_in_sync()
            && (self.maximal_followers().chain(self.followers.iter().filter(is_candidate)))
                .all(|replica| !self.lacks_before(replica, end_offset));
        if survives && upheld(Rule::JoinsWithTheDrained) {
            self.followers.iter_mut().for_each(|replica| replica.joins_from = replica.joins_from.max(end_offset));
        }
        survives
    }

    /// A drain must not outrun such a follower: it may be the one for which the leader drains.
    fn is_next_to_join(&self, replica: &Replica, now_ms: TimestampMs) -> bool {
        replica.session.is_some()
            && self.has_everything(replica, now_ms)
            && !self.lacks_before(replica, self.high_watermark.max(self.epoch_start_offset).max(replica.joins_from))
    }

    fn lacks_before(&self, replica: &Replica, end_offset: Offset) -> bool {
        self.position(replica).is_none_or(|position| position < end_offset)
    }
}
