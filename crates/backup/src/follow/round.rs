//! One round of the writer: takes a point, copies the records up to it, and stores an entry for a change or a heartbeat.

mod changes;
mod gaps;
mod ownership;
mod room;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use chronik_client::{ClusterError, ErrorCode};
use chronik_operations::OperationError;
use chronik_operations::groups::read_shares;
use chronik_state::backup::copy::{base_is_doubtful, base_serves};
use chronik_state::backup::hold::HoldBackoff;
use chronik_state::backup::liveness::heartbeat_ms;
use chronik_state::backup::writer::Writer;
use chronik_state::clock::age_ms;
use chronik_state::link::MIRROR_CONFIG;
use chronik_state::metadata::topic_name::SHARE_GROUP_STATE;
use chronik_state::partition::compaction::{RetentionWatch, UNWATCHED_MS_MAX};
use chronik_tier::backup::journal::{Damage, Digest, Entry, Journal, Snapshot, StoredEntry};
use chronik_tier::backup::{BackupError, Group};
use chronik_units::text::harmless;
use chronik_units::time::now_ms;
use tokio::time::Instant;

use super::ahead::{Ahead, Plan};
use super::bases::{Bases, Stage};
use super::checks::Checks;
use super::context::Context;
use super::definitions::{Definitions, is_saved};
use super::deletions::{self, Deletions};
use super::drain::Wanted;
use super::fetch;
use super::log_copy::LogCopy;
use super::origin::{self, Restored};
use super::parts::{Finished, Parts};
use crate::catalogue::{inexact_mirrors_in, lacks_unfinished};
use crate::dispute;
use crate::error::Error;
use crate::options::Part;
use crate::point::{self, LogKey, PAUSE_GAP, Point, UNLISTED_TOPICS, id_of};
use room::Room;

/// The writer looks for a seal and for deleted objects after so many intervals.
const CHECK_EVERY: u64 = 10;
/// A deletion that has not waited for this writer may fall between two points. After so many intervals a point is missing.
const LATE_INTERVALS: i64 = 3;
/// An idle cluster makes a base after so many heartbeats, so that they expire.
const IDLE_ENTRIES_MAX: u64 = 1_000;
const TAKE_OVER: &str = "See docs/operate/continuous-backup.md for `backup restore` and `backup take-over`";

pub(super) struct Rounds<'a> {
    context: &'a Context<'a>,
    writer: &'a mut Writer,
    bases: &'a Bases,
    checks: &'a Checks,
    last: StoredEntry,
    /// The beginning of the round that stored it; none if these rounds did not.
    stored_at: Option<Instant>,
    round_began: Instant,
    snapshot: Snapshot,
    digest: Digest,
    /// The reason why the stored entries cannot be continued.
    damage: Option<String>,
    definitions: Definitions,
    deletions: Deletions,
    ahead: Plan,
    backoff: HoldBackoff,
    may_have_shares: bool,
    /// The groups that the user may not describe, as of the last complete reading of each kind.
    denied_groups: BTreeSet<String>,
    denied_shares: BTreeSet<String>,
    /// The leader epoch in which each log was found to continue the journal.
    checked_epochs: BTreeMap<LogKey, i32>,
    /// The journal's end of each log when it first met a new leader during the present base.
    checked_ends: BTreeMap<LogKey, i64>,
    /// The journal has changed without this writer during the present base.
    is_base_unwatched: bool,
    /// The last base is older than its interval. The entries carry the other reasons for a base.
    wants_base: bool,
    /// The last point that was copied in full is from version 0.16 or later. Earlier ones have removed tombstones without a trace.
    trusts_expiries: bool,
    /// By the ID of each topic.
    retentions: BTreeMap<u128, RetentionWatch>,
    /// This node, or that of the last writer, knows that the cluster has run without the journal.
    has_paused: bool,
    /// None until the store has shown that it keeps the condition of a write.
    store_checked: Option<Instant>,
    room: Room,
}

/// A point, and the facts from just before it.
struct Begun {
    began_ms: i64,
    has_base: bool,
    wanted: Wanted,
    point: Point,
    shares: Option<Vec<Group>>,
}

impl<'a> Rounds<'a> {
    pub(super) fn new(
        context: &'a Context<'a>,
        writer: &'a mut Writer,
        bases: &'a Bases,
        checks: &'a Checks,
    ) -> Rounds<'a> {
        let (last, snapshot, definitions, backoff, checked_epochs, checked_ends) = Default::default();
        Rounds {
            context,
            writer,
            bases,
            checks,
            last,
            stored_at: None,
            round_began: Instant::now(),
            snapshot,
            digest: Digest::default(),
            damage: None,
            definitions,
            deletions: Deletions::default(),
            ahead: Plan::default(),
            backoff,
            may_have_shares: true,
            denied_groups: BTreeSet::new(),
            denied_shares: BTreeSet::new(),
            checked_epochs,
            checked_ends,
            is_base_unwatched: false,
            wants_base: false,
            trusts_expiries: false,
            retentions: BTreeMap::new(),
            has_paused: context.options.has_paused,
            store_checked: None,
            room: Room::default(),
        }
    }

    /// Waits until the next point is due, and reads the busy partitions meanwhile.
    pub(super) async fn read_ahead(&mut self, due: Instant) -> Ahead<'a> {
        std::mem::take(&mut self.ahead).run(self.context, self.last.entry.head.number + 1, due).await
    }

    /// Returns whether the entry was full before the point was reached.
    pub(super) async fn next(&mut self, ahead: Ahead<'a>) -> Result<bool, Error> {
        let result = self.run(ahead).await;
        if let Err(error) = Box::pin(self.make_room(result.as_ref().err())).await {
            self.context.monitor.state.send_modify(|state| state.expiry_refusal = Some(harmless(&error.to_string())));
        }
        if let Err(error) = &result {
            self.writer.on_failure();
            // A single node keeps its leader epochs when it restarts.
            if !matches!(error, Error::Repository(_)) {
                self.checked_epochs.clear();
            }
        }
        result
    }

    async fn begin(&mut self) -> Result<Begun, Error> {
        self.check_store().await?;
        if self.writer.must_read() {
            self.read_journal().await?;
            // A full store fails this check. It is freed only after a comparison with the journal, so that has to come first.
            if self.room.expired_ids.is_none() && !self.room.needs_small_entry() {
                self.check_conditions().await?;
            }
            self.report_point();
        }
        self.exchange_checks();
        self.round_began = Instant::now();
        let (began_ms, has_base) = (now_ms(), matches!(*self.bases.stage.borrow(), Stage::Ready(_)));
        let wanted = self.context.monitor.drains.borrow().wanted.clone();
        let (point, shares) = self.take_point().await?;
        Ok(Begun { began_ms, has_base, wanted, point, shares })
    }

    async fn run(&mut self, Ahead { copies: mut early, mut parts }: Ahead<'a>) -> Result<bool, Error> {
        let previous = self.last.checksum.clone();
        let Begun { began_ms, has_base, wanted, point, shares } = parts.during(Box::pin(self.begin())).await??;
        let mut entry =
            self.last.successor(self.writer.next(&self.last.entry.head, now_ms(), self.context.monotonic_ms()));
        entry.head.metadata_index = point.metadata_indexes.iter().copied().max().unwrap_or(entry.head.metadata_index);
        if let Some(damage) = &self.damage {
            entry.head.begin_history();
            entry.gaps.push(damage.clone());
        }
        if self.ends_pause() {
            entry.gaps.push(PAUSE_GAP.to_owned());
        }
        let stored = (&self.last.entry, &self.snapshot.definitions);
        self.deletions.enter_gaps(self.context, &mut entry, stored, &self.definitions.contents);
        let is_continued = previous == entry.previous && self.damage.is_none();
        if !is_continued || !early.iter().all(|copy| self.may_resume(copy, &point)) {
            (early, parts) = (Vec::new(), Parts::new(self.context, entry.head.number, Vec::new()));
        }
        let restored = match self.damage {
            None => {
                Box::pin(origin::enter(
                    self.context,
                    &mut entry,
                    &self.last.entry,
                    &self.definitions.lineages,
                    &self.definitions.contents.topics,
                ))
                .await?
            }
            Some(_) => Restored::new(),
        };
        let topics = &self.definitions.contents.topics;
        entry.deleted = Box::pin(super::left_behind::after_seal(&self.context.chain, &self.last.entry, topics)).await?;
        let mut copies = self.plan(&point, &entry, early, &restored);
        fetch::run(&self.context.quick, &mut copies, &mut parts).await?;
        let (has_backlog, bytes) = (parts.is_full(), parts.bytes);
        let Finished { names, last: mut last_part, mut spares } = parts.finish(self.writer).await?;
        entry.parts = names;

        self.check_not_older(&mut entry.head, &copies).await?;
        self.check_conditions().await?;
        let is_caught_up = copies.iter().all(LogCopy::is_complete);
        entry.caught_up_ms = if is_caught_up { began_ms } else { entry.caught_up_ms };
        let incomplete = copies.iter().filter(|copy| !copy.is_complete());
        entry.incomplete = Some(incomplete.map(|copy| format!("{:032x}", copy.key.0)).collect());
        let overtaken = copies.iter().filter(|copy| copy.is_overtaken);
        entry.overtaken = overtaken.map(|copy| format!("{:032x}", copy.key.0)).collect();
        entry.inexact = point.inexact.clone().or_else(|| copies.iter().find_map(shortfall));
        entry.gaps.extend(copies.iter().filter_map(|copy| copy.gap.clone()));
        if copies.iter().any(|copy| copy.ends_history) {
            entry.head.begin_history();
            entry.origin = None;
        }
        let expired_ids = if has_base && is_caught_up { self.adopt_base(&mut entry, &mut copies) } else { None };
        deletions::enter_drained(&mut entry, &wanted, &point, &copies);
        let groups = changes::groups(&self.snapshot, &point, shares);
        let inexact = entry.inexact.clone();
        self.store(entry, &copies, groups, &mut last_part).await?;
        spares.push(last_part);
        self.ahead = Plan::after(&copies, bytes, self.context.options.interval_ms, spares);
        self.writer.on_stored(&self.last.entry.head, inexact.is_none(), began_ms);
        self.deletions.on_stored(&copies, began_ms);
        self.trusts_expiries |= is_caught_up;
        self.checked_epochs = copies.iter().filter_map(|copy| Some((copy.key, copy.checked_epoch()?))).collect();
        self.exchange_checks();
        self.advance_base(expired_ids);
        let hides_topics = !self.definitions.lacks.is_empty() && inexact.as_deref() == Some(UNLISTED_TOPICS);
        self.report(inexact, is_caught_up && (point.metadata_indexes.is_empty() || hides_topics));
        Ok(has_backlog)
    }

    /// Returns whether the next entry is the first of this cluster after a time without its journal.
    fn ends_pause(&self) -> bool {
        let head = &self.last.entry.head;
        let is_own = head.number > 0 && head.cluster_id == self.context.cluster_id && !head.is_seal();
        self.has_paused && is_own && head.writer_id != self.writer.id()
    }

    /// Damage is also reported as a gap, because a base may end it before a status or a scrape has shown it.
    fn exchange_checks(&mut self) {
        let was_damaged = self.last.entry.damage.is_some();
        self.checks.exchange(&mut self.last.entry);
        if let Some(damage) = self.last.entry.damage.as_ref().filter(|_| !was_damaged) {
            self.context.monitor.state.send_modify(|state| state.add_gap(now_ms(), gaps::of_damage(damage)));
        }
    }

    /// Fails until the store has once shown that it keeps the condition of a write.
    async fn check_conditions(&mut self) -> Result<(), Error> {
        if self.store_checked.is_none() {
            self.context.chain.journal.check_store().await?;
            self.store_checked = Some(Instant::now());
        }
        Ok(())
    }

    /// Notices a dispute, a seal while the cluster is idle, and the deletion of the last entry or of a base.
    async fn check_store(&mut self) -> Result<(), Error> {
        let pause = Duration::from_millis(CHECK_EVERY * self.context.options.interval_ms as u64);
        if self.writer.must_read() || self.store_checked.is_some_and(|checked| checked.elapsed() < pause) {
            return Ok(());
        }
        Box::pin(self.check_late_disk()).await?;
        let (journal, head) = (&self.context.chain.journal, &self.last.entry.head);
        let base = async {
            match &head.base_id {
                Some(id) => self.context.repository.check_exists(id).await,
                None => Ok(()),
            }
        };
        let (has_last, has_next, base) = tokio::join!(journal.has(head.number), journal.has(head.number + 1), base);
        self.report_dispute(dispute::read(&self.context.chain, head).await?);
        if let Err(cause) = base {
            let broken = self.context.chain.broken(head.adoption_number, cause).await;
            self.damage = Some(enter_damage(&mut self.last.entry, broken)?);
        }
        if !has_last? || has_next? {
            self.writer.on_failure();
        }
        let last = &mut self.last.entry;
        if let Some(known_ms) = last.oldest_base_ms.filter(|oldest_ms| last.newest_base_ms != Some(*oldest_ms)) {
            let found_ms = Box::pin(self.bases.oldest_after_deletion(self.context, &last.head, known_ms)).await;
            last.oldest_base_ms = found_ms.or(last.oldest_base_ms);
        }
        self.store_checked = Some(Instant::now());
        Ok(())
    }

    async fn read_journal(&mut self) -> Result<(), Error> {
        let (chain, mut last) = (&self.context.chain, self.read_own_end().await?);
        let head = &last.entry.head;
        if head.number == 0 {
            self.on_empty_store()?;
        } else {
            chain.journal.anchor();
        }
        if last.checksum == self.last.checksum {
            return Ok(());
        }
        if head.number < self.last.entry.head.number {
            self.damage = Some(format!("the entries after number {} were deleted from the store", head.number));
        }
        if head.writer_id != self.writer.id() {
            (self.is_base_unwatched, self.room.is_proven) = (true, false);
            self.checked_epochs.clear();
            self.trusts_expiries = false;
            Box::pin(gaps::recall(self.context, &last.entry)).await;
        }
        let is_complete = last.entry.incomplete.as_ref().is_some_and(|topics| topics.is_empty());
        self.trusts_expiries |= head.noted_number > 0 && is_complete;
        let mut digest = Digest::default();
        let walked = chain.walk(last.entry.full_number.max(1), &last, &mut |stored| digest.add(stored)).await;
        self.snapshot = match walked {
            Ok(snapshot) => snapshot,
            Err(error) => {
                self.damage = Some(enter_damage(&mut last.entry, error)?);
                Snapshot::default()
            }
        };
        (self.last, self.digest, self.room.expired_ids) = (last, digest, None);
        Ok(())
    }

    /// Also returns the share groups if they could be read. They come first, so that they skip no record after a restore.
    async fn take_point(&mut self) -> Result<(Point, Option<Vec<Group>>), Error> {
        let cluster = &self.context.quick;
        let shares = if self.may_have_shares { Some(read_shares(cluster).await) } else { None };
        let mut point =
            match point::take(cluster, self.backoff.next_ms(self.context.options.hold_ms), &is_saved).await? {
                Ok(point) => point,
                Err(reason) => point::take_without_hold(cluster, reason).await?,
            };
        if point.metadata.cluster_id.as_ref() != Some(&self.context.cluster_id) {
            return Err(Error::Journal { what: "another cluster answers at the address".to_owned(), fix: TAKE_OVER });
        }
        self.backoff.on_point(point.is_hold_unbroken);
        self.may_have_shares = point.metadata.topics.contains_key(SHARE_GROUP_STATE);
        if self.may_have_shares && shares.is_none() {
            // The first share group has appeared since the last point.
            return Box::pin(self.take_point()).await;
        }
        self.definitions.refresh(self.context, &mut point, &self.snapshot.definitions).await?;
        if point.has_all_groups {
            self.denied_groups.clone_from(&point.denied_groups);
        }
        if let Some(Err(error)) = shares.as_ref().filter(|_| self.may_have_shares)
            && !is_switched_off(error)
        {
            point.inexact.get_or_insert_with(|| format!("the share groups cannot be read: {}", error.summary()));
        }
        let Some(Ok((shares, denied))) = shares else { return Ok((point, None)) };
        self.denied_shares = denied;
        Ok((point, Some(shares)))
    }

    /// Returns whether a log that was read ahead is still the same at the point.
    fn may_resume(&self, early: &LogCopy<'_>, point: &Point) -> bool {
        let delete_retention_ms = self.definitions.delete_retention_ms.get(&early.key.0).copied();
        point.ends.get(&early.key).is_some_and(|end| {
            self.checked_epochs.get(&early.key) == Some(&end.leader_epoch) && early.precedes(end, delete_retention_ms)
        })
    }

    /// Returns a copy for each partition, ordered by topic and index. `early` are those that were read ahead.
    fn plan<'p>(
        &mut self,
        point: &'p Point,
        entry: &Entry,
        early: Vec<LogCopy<'_>>,
        restored: &Restored,
    ) -> Vec<LogCopy<'p>> {
        let (options, mut copies) = (self.context.options, Vec::new());
        let mut early = BTreeMap::from_iter(early.into_iter().map(|copy| (copy.key, copy)));
        let is_late = (entry.head.time_ms - entry.caught_up_ms).abs() > LATE_INTERVALS * options.interval_ms;
        let (retentions, pause_ms_max) = (std::mem::take(&mut self.retentions), UNWATCHED_MS_MAX + options.interval_ms);
        let keeps_notes = self.context.monitor.notebook().is_some();
        for saved in &self.definitions.contents.topics {
            let (topic, logs) = (&point.metadata.topics[&saved.name], self.snapshot.logs.get(&saved.id));
            let delete_retention_ms = self.definitions.delete_retention_ms.get(&id_of(topic)).copied();
            let mut watch = retentions.get(&id_of(topic)).copied().unwrap_or_default();
            let lowest_ms = watch.note(delete_retention_ms, entry.caught_up_ms, pause_ms_max, entry.head.time_ms);
            self.retentions.insert(id_of(topic), watch);
            let is_outlasted =
                lowest_ms.is_some_and(|lowest_ms| age_ms(entry.caught_up_ms, entry.head.time_ms) >= lowest_ms);
            // A restore or a link may begin a log at any offset, and a new history owes nothing to the time before it.
            let may_be_copy = !saved.link_configs.is_empty()
                || self.definitions.lineages.contains_key(&id_of(topic))
                || self.definitions.seen_restoring.contains(&id_of(topic));
            // Only a link fills a partition that is added to such a topic, or that the last point has seen after the restore.
            let lineage = self.definitions.lineages.get(&id_of(topic)).filter(|it| it.last_epoch(0).is_some());
            let is_own = |position: usize, checked_epoch: Option<i32>| match lineage {
                _ if saved.link_configs.contains_key(MIRROR_CONFIG) => false,
                Some(lineage) => lineage.last_epoch(position).is_none_or(|last_epoch| checked_epoch > Some(last_epoch)),
                None => logs.is_some_and(|logs| position >= logs.len()),
            };
            let expects_purges = !is_late && self.definitions.purged_by_streams.contains(&id_of(topic));
            for (position, partition) in topic.partitions.iter().enumerate() {
                let key = (id_of(topic), partition.index);
                let mut copy = match restored.get(&key) {
                    Some((log, last_epoch)) => LogCopy::restored(&topic.name, key, *log, *last_epoch),
                    None => LogCopy::new(&topic.name, key, logs.and_then(|logs| logs.get(position)).copied()),
                };
                if let Some(early) = early.remove(&key) {
                    copy.resume(early);
                }
                copy.compaction = delete_retention_ms.map(|retention_ms| (entry.caught_up_ms, retention_ms));
                (copy.trusts_expiries, copy.is_outlasted) = (self.trusts_expiries, is_outlasted);
                copy.is_doubted = keeps_notes && self.writer.doubts(&self.last.entry.head, key);
                copy.only_compares = self.room.needs_small_entry();
                if let Some(end) = point.ends.get(&key) {
                    let is_new_leader = self.checked_epochs.get(&key) != Some(&end.leader_epoch);
                    if is_new_leader {
                        self.checked_ends.entry(key).or_insert(copy.log.end_offset);
                    }
                    let is_awaited = self.context.monitor.drains.borrow().is_awaited(key);
                    let began_empty = (!may_be_copy || is_own(position, self.checked_epochs.get(&key).copied()))
                        && entry.head.base_id.is_some();
                    let is_followed = began_empty || copy.before.is_some_and(|log| log.end_offset > 0 || is_late);
                    copy.aim(*end, is_new_leader, is_awaited || (is_followed && !expects_purges));
                    let is_settled = !is_new_leader && partition.leader_epoch == end.leader_epoch;
                    copy.source = options
                        .near
                        .iter()
                        .copied()
                        .find(|node| is_settled && partition.isr.contains(node))
                        .unwrap_or(end.leader);
                    if saved.link_configs.contains_key(MIRROR_CONFIG) {
                        copy.expect_fillers();
                    }
                }
                if entry.head.history_number == entry.head.number && entry.origin.is_none() {
                    copy.skip_to_target();
                }
                copies.push(copy);
            }
        }
        copies
    }

    /// Lets the entry adopt the finished base, or drops a base that does not fit. Returns the bases that expire with it.
    fn adopt_base(&self, entry: &mut Entry, copies: &mut [LogCopy<'_>]) -> Option<Vec<String>> {
        let mut stage = self.bases.stage.borrow_mut();
        let Stage::Ready(base) = &*stage else { return None };
        let is_doubtful =
            |(key, end): (&LogKey, &i64)| base.bounds.get(key).is_some_and(|bounds| base_is_doubtful(bounds.1, *end));
        let is_served = |copy: &LogCopy<'_>| {
            base.bounds.get(&copy.key).is_none_or(|bounds| base_serves(bounds.1, copy.log.end_offset))
        };
        if !entry.head.accepts_base(base.number)
            || self.is_base_unwatched
            || self.checked_ends.iter().any(is_doubtful)
            || !copies.iter().all(is_served)
        {
            *stage = Stage::Idle;
            return None;
        }
        // A new leader may still have records that the old one had deleted before the base read them.
        for copy in copies {
            copy.log.start_offset = copy.log.start_offset.max(base.bounds.get(&copy.key).map_or(0, |bounds| bounds.0));
        }
        entry.head.adopt(&base.id, base.number);
        entry.gaps.extend_from_slice(&base.gaps);
        entry.damage.take_if(|damage| damage.number <= base.number);
        (entry.oldest_base_ms, entry.newest_base_ms) = (Some(base.oldest_ms), Some(base.time_ms));
        if self.definitions.restore_sources.hold_expiry(&entry.head, base.oldest_point.as_ref(), &base.expired_ids) {
            entry.oldest_base_ms = self.last.entry.oldest_base_ms.or(entry.oldest_base_ms);
            return Some(Vec::new());
        }
        base.oldest_point.iter().for_each(|oldest| entry.head.expire(oldest));
        Some(base.expired_ids.clone())
    }

    /// Stores the entry, unless the last one says the same and no heartbeat is due.
    async fn store(
        &mut self,
        mut entry: Entry,
        copies: &[LogCopy<'_>],
        groups: BTreeMap<String, Group>,
        last_part: &mut Vec<u8>,
    ) -> Result<(), Error> {
        let (number, time_ms, is_exact) = (entry.head.number, entry.head.time_ms, entry.inexact.is_none());
        let (options, definitions) = (self.context.options, &self.definitions.contents);
        entry.head.mark(is_exact, time_ms);
        entry.skipped = options.skip.iter().map(|part| part.name().to_owned()).collect();
        entry.lacks.clone_from(&self.definitions.lacks);
        entry.lacks.extend(self.definitions.unfinished.iter().map(|topic| lacks_unfinished(topic)));
        if !options.skip.contains(&Part::Groups) {
            entry.lacks.extend(point::denied_offsets(self.denied_groups.union(&self.denied_shares)));
        }
        let has_changes =
            changes::exist(&self.snapshot, definitions, &groups, copies) || entry.lacks != self.last.entry.lacks;
        let must_be_full = [entry.head.history_number, entry.head.adoption_number].contains(&number);
        entry.head.heartbeat_ms = heartbeat_ms(options.interval_ms);
        entry.head.is_last = self.context.monitor.is_ending.load(Ordering::Relaxed);
        let has_news =
            !entry.gaps.is_empty() || entry.drained != self.last.entry.drained || self.room.expired_ids.is_some();
        let is_same =
            !has_changes && !has_news && !must_be_full && (self.last.entry.head.is_exact() || !entry.head.is_exact());
        if is_same && !self.is_heartbeat_due(&entry) {
            self.last.entry.caught_up_ms = entry.caught_up_ms;
            if copies.iter().all(|copy| copy.target.is_none() || copy.is_complete()) {
                self.last.entry.unchanged_ms = time_ms;
            }
            if is_exact {
                self.last.entry.head.mark(true, time_ms);
            }
            return Ok(());
        }
        // A store that was rolled back would take the entry, although no point could be restored from it. The next round
        // reads the journal again. `check_store` reports a store that fails the request.
        if number > 1 && matches!(self.context.chain.journal.has(number - 1).await, Ok(false)) {
            return Err(BackupError::Missing(Journal::key(number - 1)).into());
        }
        if must_be_full || number - entry.full_number >= Entry::FULL_EVERY {
            entry.digest = (!must_be_full).then(|| self.digest.clone());
            entry.full_number = number;
        }
        (entry.interval_ms, entry.point_interval_ms) = (entry.head.heartbeat_ms, Some(options.interval_ms));
        let has_gap = entry.gaps.iter().any(|gap| gaps::needs_base(gap));
        let has_doubt =
            copies.iter().any(|copy| copy.is_doubted) || changes::ends_compaction(&self.snapshot, definitions);
        entry.due_base = entry.due_base.next(number, entry.head.base_number, has_gap, has_doubt);
        changes::enter(&mut entry, &self.snapshot, definitions, groups, copies);
        if let Some(notebook) = self.context.monitor.notebook() {
            notebook.note_entry(&mut entry.head).await;
        }
        let stored = self.context.chain.journal.append(entry, last_part).await?;
        self.context.chain.journal.anchor();
        self.snapshot.apply(&stored.entry).map_err(|why| BackupError::damaged(&Journal::key(number), why))?;
        self.digest.add(&stored);
        let is_base_old = stored
            .entry
            .newest_base_ms
            .is_none_or(|base_ms| time_ms.abs_diff(base_ms) >= options.base_interval_ms as u64);
        self.wants_base &= stored.entry.head.adoption_number != number;
        let is_long = number - stored.entry.head.adoption_number >= IDLE_ENTRIES_MAX;
        self.wants_base |= (has_changes || is_long) && is_base_old;
        gaps::report(self.context, &stored.entry);
        (self.last, self.damage, self.stored_at) = (stored, None, Some(self.round_began));
        Ok(())
    }

    /// The first entry fences the predecessor, and the end of the writer and damage are stored at once.
    fn is_heartbeat_due(&self, entry: &Entry) -> bool {
        let pause = Duration::from_millis((entry.head.heartbeat_ms - self.context.options.interval_ms / 2) as u64);
        self.stored_at.is_none_or(|stored_at| self.round_began - stored_at >= pause)
            || entry.head.is_last != self.last.entry.head.is_last
            || entry.new_damage().is_some()
    }

    fn advance_base(&mut self, expired_ids: Option<Vec<String>>) {
        let (head, is_idle) = (&self.last.entry.head, matches!(*self.bases.stage.borrow(), Stage::Idle));
        let (damage, due) = (self.last.entry.damage.as_ref(), self.last.entry.due_base);
        let heals = head.base_id.is_none() || damage.is_some();
        // Only a base that begins after the entry with the damage ends it.
        let is_early = damage.is_some_and(|damage| damage.number > head.number);
        // The doubt of a log without a leader is renewed with each entry, so no base would end it.
        let is_complete = self.last.entry.incomplete.as_ref().is_none_or(BTreeSet::is_empty);
        let is_due = !due.is_none() && (is_complete || !due.compares_chunks);
        if let Some(ids) = expired_ids {
            self.bases.enter(Stage::Expiring(head.clone(), ids));
        } else if is_idle && !is_early && (self.wants_base || heals || is_due) {
            (self.checked_ends, self.is_base_unwatched) = (BTreeMap::new(), false);
            self.bases.enter(Stage::Creating(head.clone(), heals || due.compares_chunks));
        }
    }

    /// Reports the last point that is known to restore.
    fn report_point(&self) {
        deletions::publish(self.context, &self.last.entry, &self.snapshot);
        let Entry { head, oldest_base_ms, check, damage, .. } = &self.last.entry;
        let (covered_ms, point_ms) = match damage {
            Some(damage) => (damage.last_good_ms, damage.last_good_ms),
            None => (self.writer.covered_ms(), head.exact_number.map(|_| head.exact_ms)),
        };
        let damage = damage.as_ref().map(|damage| harmless(&damage.cause));
        match (self.context.monitor.state().damage, &damage) {
            (None, Some(cause)) => {
                self.context.observer.remark(&format!("warning: the backup begins a base, because {cause}"))
            }
            (Some(_), None) => self.context.observer.remark("a new base has replaced the damaged object of the backup"),
            _ => {}
        }
        self.context.monitor.state.send_modify(|state| {
            // The age of a point from a clock that was ahead is unknown.
            if covered_ms != state.covered_ms {
                (state.covered_ms, state.covered_at) = (covered_ms, (covered_ms <= Some(now_ms())).then(Instant::now));
            }
            (state.point_ms, state.oldest_ms) = (point_ms, *oldest_base_ms);
            (state.checked_ms, state.damage) = (check.map(|check| check.time_ms), damage);
        });
    }

    /// `is_best`: this user gets no exact points from the cluster, and this one is complete.
    fn report(&self, inexact: Option<String>, is_best: bool) {
        let Entry { head, lacks, .. } = &self.last.entry;
        self.report_point();
        if self.context.monitor.state().failure.is_some() {
            self.context.observer.remark("the continuous backup goes on");
        }
        self.context.monitor.state.send_modify(|state| {
            state.newest_ms = head.base_id.as_ref().map(|_| self.last.entry.known_ms());
            state.is_settled = head.base_id.is_some() && (inexact.is_none() || is_best);
            state.shortfall = inexact.or_else(|| head.base_id.is_none().then(|| "its base is not complete".to_owned()));
            (state.failure, state.is_stopped) = (None, false);
            state.inexact_mirrors = inexact_mirrors_in(&self.snapshot);
            state.lacks.clone_from(lacks);
            state.rounds_total += 1;
        });
    }
}

/// Enters damage into `last`, from which the next entry takes it, and returns its cause. Passes any other error on.
fn enter_damage(last: &mut Entry, error: Error) -> Result<String, Error> {
    let Error::BrokenJournal { cause, last_good_ms, .. } = error else { return Err(error) };
    let cause = cause.to_string();
    (last.check, last.damage) =
        (None, Some(Damage { number: last.head.number + 1, cause: cause.clone(), last_good_ms }));
    Ok(cause)
}

/// Returns whether the cluster does not serve share groups, which then cannot change.
fn is_switched_off(error: &OperationError) -> bool {
    matches!(error, OperationError::Cluster(ClusterError::Version { .. }))
        || error.code() == Some(ErrorCode::UnsupportedVersion)
}

/// Returns the reason why a copy makes its point inexact.
fn shortfall(copy: &LogCopy<'_>) -> Option<String> {
    match &copy.failure {
        Some(failure) => Some(format!("{} cannot be read: {failure}", copy.name())),
        None if !copy.is_complete() => Some(format!("the copy of {} is catching up", copy.name())),
        None => copy.is_overtaken.then(|| format!("compaction has overtaken the copy of {}", copy.name())),
    }
}
