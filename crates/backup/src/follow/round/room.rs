//! Frees a full store of the points and bases that have expired, and of unused chunks, without a new base (ADR 0113).

use std::time::Duration;

use chronik_state::backup::journal::Head;
use chronik_units::time::now_ms;
use tokio::time::Instant;

use super::{CHECK_EVERY, Rounds};
use crate::error::Error;
use crate::follow::bases::{self, Expiry, Stage};

#[derive(Default)]
pub(super) struct Room {
    /// The last round has failed because the store is full.
    is_lacking: bool,
    /// A point has shown that the cluster continues each log of the journal. Until then it may be an older copy.
    pub(super) is_proven: bool,
    sought_at: Option<Instant>,
    /// The writer's copy of the last entry has an expiry that no stored entry has yet. These bases go with it.
    pub(super) expired_ids: Option<Vec<String>>,
}

impl Room {
    /// Returns whether the next entry leaves the records to later ones, so that it fits and stores the expiry.
    /// An unproven writer needs that too: the upload of a backlog would end its round before the comparison.
    pub(super) fn needs_small_entry(&self) -> bool {
        self.is_lacking && (self.expired_ids.is_some() || !self.is_proven)
    }
}

impl Rounds<'_> {
    /// Follows each round, before the writer learns of its `failure`.
    pub(super) async fn make_room(&mut self, failure: Option<&Error>) -> Result<(), Error> {
        let context = self.context;
        self.room.is_lacking = failure.is_some_and(Error::is_full_store);
        if let Some(ids) = self.room.expired_ids.take_if(|_| failure.is_none()) {
            context.chain.journal.delete_unused_parts(&self.last).await?;
            return bases::expire(context, &self.last.entry.head, &ids).await;
        }
        let is_needed = self.room.is_lacking || (failure.is_none() && self.bases.lacks_room.take());
        let pause = Duration::from_millis(CHECK_EVERY * context.options.interval_ms as u64);
        if !is_needed || !self.may_free() || self.room.sought_at.is_some_and(|sought| sought.elapsed() < pause) {
            return Ok(());
        }
        self.room.sought_at = Some(Instant::now());
        let has_points = self.last.entry.head.newest_number.is_some();
        let expired = if has_points { self.expire_without_base().await } else { Ok(()) };
        let swept = Box::pin(self.bases.delete_unused_chunks(context, &self.last.entry.head)).await;
        expired.and(swept)
    }

    async fn expire_without_base(&mut self) -> Result<(), Error> {
        let (context, stored) = (self.context, self.last.entry.head.clone());
        let running_ms = self.writer.next(&stored, now_ms(), context.monotonic_ms()).running_ms;
        let Expiry { oldest_point, expired_ids, oldest_ms } =
            bases::find_expiry(context, Head { running_ms, ..stored.clone() }).await?;
        let is_held = self.definitions.restore_sources.hold_expiry(&stored, oldest_point.as_ref(), &expired_ids);
        // A later entry may be a seal.
        if is_held || context.chain.journal.has(stored.number + 1).await? {
            return Ok(());
        }
        if let (Stage::Ready(base), Some(oldest_ms)) = (&mut *self.bases.stage.borrow_mut(), oldest_ms) {
            base.oldest_ms = oldest_ms;
        }
        let last = &mut self.last.entry;
        if let Some(oldest) = &oldest_point {
            last.head.expire(oldest);
        }
        let is_new = last.head.expired_number > stored.expired_number || oldest_ms != last.oldest_base_ms;
        last.oldest_base_ms = oldest_ms;
        let was_refused = self.room.expired_ids.is_some();
        self.room.expired_ids = (is_new || was_refused).then(|| expired_ids.clone());
        // The deletion precedes its entry only if the store has refused that entry too.
        if is_new && !was_refused { Ok(()) } else { bases::expire(context, &last.head, &expired_ids).await }
    }

    /// After damage, an old point may be the last that restores. A full store may also have refused a dispute.
    fn may_free(&self) -> bool {
        let (last, is_disputed) = (&self.last.entry, self.context.monitor.state.borrow().dispute.is_some());
        let is_owner = !self.writer.must_read() && !is_disputed && self.writer.unverified(&last.head).is_none();
        is_owner && self.room.is_proven && self.damage.is_none() && last.damage.is_none()
    }
}
