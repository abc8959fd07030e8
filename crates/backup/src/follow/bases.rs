//! Makes bases beside the journal, and deletes what has expired.

use std::cell::{Cell, RefCell};
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use chronik_state::backup::check::REREAD_BYTES_MAX;
use chronik_state::backup::dispute::may_expire;
use chronik_state::backup::journal::{Head, POINTS_KEPT_MS};
use chronik_tier::ErrorKind;
use chronik_tier::backup::{BackupError, Summary};
use chronik_units::text::harmless;
use chronik_units::time::now_ms;
use futures_util::future::LocalBoxFuture;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::context::Context;
use super::pinned_points::PinnedPoints;
use crate::catalogue::{Catalogue, id_at};
use crate::create::{self, Outcome};
use crate::error::Error;
use crate::options::{CreateOptions, TransferOptions};
use crate::point::{LogKey, parse_id};
use crate::progress::{Observer, Reading};
use crate::{dispute, repairs};

const RETRY_PAUSE: Duration = Duration::from_millis(500);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(60);
/// A search for unused chunks reads all manifests, so only a failed base repeats it sooner.
const SWEEP_PAUSE: Duration = Duration::from_secs(60);

/// The exchange between the rounds and the task of the bases.
#[derive(Default)]
pub(super) struct Bases {
    pub(super) stage: RefCell<Stage>,
    /// A base has failed because the store is full.
    pub(super) lacks_room: Cell<bool>,
    /// The last search for unused chunks, unless a base has failed since.
    swept_at: Cell<Option<Instant>>,
    /// The time of an oldest base that its ID does not find. It is not looked for again.
    unnamed_ms: Cell<Option<i64>>,
    changed: Notify,
}

#[derive(Default)]
pub(super) enum Stage {
    #[default]
    Idle,
    /// A base is made that follows this stored entry. With `true`, it trusts no stored chunk without reading it.
    Creating(Head, bool),
    /// It waits for an entry that adopts it.
    Ready(Base),
    /// This stored entry has adopted it. The bases with these IDs are deleted.
    Expiring(Head, Vec<String>),
}

pub(super) struct Base {
    pub(super) id: String,
    pub(super) number: u64,
    pub(super) time_ms: i64,
    /// The start and the end of each partition.
    pub(super) bounds: BTreeMap<LogKey, (i64, i64)>,
    /// The oldest point that has to be kept.
    pub(super) oldest_point: Option<Head>,
    pub(super) expired_ids: Vec<String>,
    /// The time of the oldest base that stays.
    pub(super) oldest_ms: i64,
    /// The records of earlier points that it lacks.
    pub(super) gaps: Vec<String>,
}

/// The points and bases that the retention no longer needs.
pub(super) struct Expiry {
    /// The oldest point that has to be kept.
    pub(super) oldest_point: Option<Head>,
    pub(super) expired_ids: Vec<String>,
    /// The time of the oldest base that stays.
    pub(super) oldest_ms: Option<i64>,
}

/// Passes on the remarks of a base, and neither its progress nor an interruption.
struct Remarks<'a>(&'a dyn Observer);

impl Bases {
    pub(super) fn enter(&self, stage: Stage) {
        self.stage.replace(stage);
        self.changed.notify_one();
    }

    /// Returns the time of the oldest base if an operator has deleted the one of `known_ms`. The next expiry makes up for a failure.
    pub(super) async fn oldest_after_deletion(&self, context: &Context<'_>, head: &Head, known_ms: i64) -> Option<i64> {
        let is_missing =
            async || matches!(context.repository.check_exists(&id_at(known_ms)).await, Err(BackupError::Missing(_)));
        if self.unnamed_ms.get() == Some(known_ms) || !is_missing().await {
            return None;
        }
        let oldest_ms = own_bases(context, head).await.ok()?.first().map(|base| base.point_ms);
        self.unnamed_ms.set(oldest_ms.is_none_or(|oldest_ms| oldest_ms == known_ms).then_some(known_ms));
        oldest_ms
    }

    /// Deletes the chunks that no backup uses, such as those of a failed base. `head` is that of the last entry.
    pub(super) async fn delete_unused_chunks(&self, context: &Context<'_>, head: &Head) -> Result<(), Error> {
        if self.swept_at.get().is_some_and(|swept_at| swept_at.elapsed() < SWEEP_PAUSE) {
            return Ok(());
        }
        self.swept_at.set(Some(Instant::now()));
        // The chunks of a lost manifest only seem unused.
        if let Some(id) = &head.base_id {
            context.repository.check_exists(id).await?;
        }
        // A lease refuses other backups, so it is taken only for a reason. The deletion searches again under it.
        if context.repository.unused_without(&[]).await?.is_empty() {
            return Ok(());
        }
        delete_under_lease(context, &[]).await
    }

    pub(super) async fn run(&self, context: &Context<'_>) -> Infallible {
        let mut pause = RETRY_PAUSE;
        loop {
            self.changed.notified().await;
            let (head, heals, expired_ids) = match &*self.stage.borrow() {
                Stage::Creating(head, heals) => (head.clone(), *heals, None),
                Stage::Expiring(head, ids) => (head.clone(), false, Some(ids.clone())),
                Stage::Idle | Stage::Ready(_) => continue,
            };
            let result = match expired_ids {
                None => create(context, head, heals)
                    .await
                    .map(Stage::Ready)
                    .inspect_err(|error| {
                        self.lacks_room.set(error.is_full_store());
                        self.swept_at.set(None);
                    })
                    .map_err(|error| format!("a base of the backup has failed: {}", error.in_journal())),
                Some(ids) => expire(context, &head, &ids)
                    .await
                    .map(|()| Stage::Idle)
                    .map_err(|error| format!("expired objects of the backup are not deleted: {error}")),
            };
            let failure = result.as_ref().err().map(|failure| harmless(failure));
            context.monitor.state.send_modify(|state| state.base_failure.clone_from(&failure));
            if let Some(failure) = &failure {
                context.observer.remark(&format!("warning: {failure}"));
                tokio::time::sleep(pause).await;
            }
            pause = if failure.is_some() { (2 * pause).min(RETRY_PAUSE_MAX) } else { RETRY_PAUSE };
            if let Ok(Stage::Ready(_)) = result {
                context.monitor.hurried.notify_one();
            }
            self.stage.replace(result.unwrap_or_default());
        }
    }
}

async fn create(context: &Context<'_>, head: Head, heals: bool) -> Result<Base, Error> {
    let Context { options, cluster, repository, .. } = *context;
    let is_small = match &head.base_id {
        Some(id) => repository.summary(id).await.is_ok_and(|base| base.size_bytes <= REREAD_BYTES_MAX),
        None => false,
    };
    let transfer = TransferOptions {
        skip: options.skip.clone(),
        memory_bytes: Some(options.memory_bytes / 2),
        ..TransferOptions::default()
    };
    let wanted = CreateOptions {
        full: false,
        verify_reused: (heals || is_small).then_some(true),
        hold_ms: Some(options.hold_ms),
        journal_number: Some(head.number),
        journal_id: Some(head.journal_id),
        journal_running_ms: Some(head.running_ms),
        transfer,
    };
    let (Outcome::Created { manifest, .. } | Outcome::Planned { manifest, .. }) =
        create::run(&wanted, cluster, repository, &Remarks(context.observer)).await?;
    for line in manifest.summary.lacks.iter().filter(|line| create::is_about_tombstones(line)) {
        let gap = harmless(&format!("the points of base {} lack {line}", manifest.summary.id));
        context.observer.remark(&format!("warning: {gap}"));
        context.monitor.state.send_modify(|state| state.add_gap(now_ms(), gap));
    }
    let bounds = manifest.contents.topics.iter().flat_map(|topic| {
        (0..)
            .zip(&topic.partitions)
            .map(|(index, partition)| ((parse_id(&topic.id), index), (partition.start_offset, partition.end_offset)))
    });
    let (bounds, number) = (bounds.collect(), head.number);
    let gaps = Box::pin(gaps_of_repairs(context, &head, &manifest.summary)).await?;
    let Expiry { oldest_point, expired_ids, oldest_ms } = find_expiry(context, head).await?;
    let Summary { id, point_ms, .. } = manifest.summary;
    Ok(Base {
        id,
        number,
        time_ms: point_ms,
        bounds,
        oldest_point,
        expired_ids,
        oldest_ms: oldest_ms.unwrap_or(point_ms),
        gaps,
    })
}

/// The rounds compare only the end of a log, so the points keep given-up records until a base reads their offsets again.
async fn gaps_of_repairs(context: &Context<'_>, head: &Head, base: &Summary) -> Result<Vec<String>, Error> {
    if base.given_up.is_empty() {
        return Ok(Vec::new());
    }
    let mut earlier = own_bases(context, head).await?;
    // A later one was never adopted, and has reported nothing.
    earlier.retain(|it| it.id != base.id && it.journal_number <= Some(head.base_number));
    Ok(repairs::gaps(base, &earlier))
}

/// Judges by the running time of `head`, and deletes nothing.
pub(super) async fn find_expiry(context: &Context<'_>, mut head: Head) -> Result<Expiry, Error> {
    let Context { options, repository, .. } = *context;
    let expires = may_expire(dispute::read(&context.chain, &head).await?.is_some());
    let oldest_point = match oldest_point(context, &head).await {
        _ if !expires => None,
        // Expiry goes on when the damage has left the kept time.
        Err(Error::BrokenJournal { .. }) => None,
        found => found?,
    };
    let hold = PinnedPoints::load(repository).await?.hold_of_expiry(&head, oldest_point.as_ref());
    // The earlier points still expire, or pins that overlap would keep them for ever.
    let oldest_point = match &hold {
        Some(hold) => context.chain.try_read(hold.number).await?.map(|point| point.entry.head),
        None => oldest_point,
    };
    context.monitor.state.send_modify(|state| state.expiry_hold = hold.map(|hold| hold.text));
    oldest_point.iter().for_each(|oldest| head.expire(oldest));
    let mut bases = own_bases(context, &head).await?;
    let is_old = |base: &&Summary| {
        expires && head.has_outlived(base.journal_running_ms.unwrap_or(0), base.point_ms, options.keep_ms)
    };
    // The last base before the kept time is the state at its beginning.
    let old = bases.iter().take_while(is_old).count().saturating_sub(1);
    let is_needless = |base: &mut Summary| base.journal_number.is_some_and(|number| !head.needs_base(number));
    let expired_ids = bases.extract_if(..old, is_needless).map(|base| base.id).collect();
    Ok(Expiry { oldest_point, expired_ids, oldest_ms: bases.first().map(|base| base.point_ms) })
}

/// Returns the bases of the journal, oldest first.
async fn own_bases(context: &Context<'_>, head: &Head) -> Result<Vec<Summary>, Error> {
    let mut bases = Catalogue::load(context.repository).await?.summaries;
    bases.retain(|base| head.owns_base(base.journal_id));
    bases.sort_by_key(|base| base.journal_number);
    Ok(bases)
}

/// Returns the point that a restore to the beginning of the kept time would take.
async fn oldest_point(context: &Context<'_>, head: &Head) -> Result<Option<Head>, Error> {
    let keep_ms = context.options.keep_ms.min(POINTS_KEPT_MS);
    let compare = |old: &Head| match head.has_outlived(old.running_ms, old.time_ms, keep_ms) {
        true => Ordering::Less,
        false => Ordering::Greater,
    };
    let found = context.chain.search(head.first_point_number..=head.number, &compare).await?;
    match found.and_then(|found| found.choose(false)) {
        Some(number) => Ok(Some(context.chain.read(number).await?.entry.head)),
        None => Ok(None),
    }
}

/// A bucket with a retention policy refuses deletions for a while. That costs space, and endangers no point.
pub(super) async fn expire(context: &Context<'_>, head: &Head, ids: &[String]) -> Result<(), Error> {
    let pins = PinnedPoints::load(context.repository).await?;
    if let Some(hold) = pins.hold_of_deletion(head) {
        context.monitor.state.send_modify(|state| state.expiry_hold = Some(hold.text));
        return Ok(());
    }
    pins.remove_expired(context.repository).await;
    let entries = match head.expired_number {
        0 => Ok(()),
        _ => context.chain.journal.delete_expired(head).await.map_err(Error::from),
    };
    let mut refusal = None;
    for result in [entries, delete_bases(context, ids).await] {
        match result {
            Err(Error::Repository(BackupError::Store(error))) if error.kind == ErrorKind::Forbidden => {
                refusal = Some(harmless(&error.to_string()));
            }
            result => result?,
        }
    }
    context.monitor.state.send_modify(|state| state.expiry_refusal = refusal);
    Ok(())
}

async fn delete_bases(context: &Context<'_>, ids: &[String]) -> Result<(), Error> {
    if ids.is_empty() {
        return Ok(());
    }
    delete_under_lease(context, ids).await
}

/// Deletes these bases, and all chunks that no other backup uses.
async fn delete_under_lease(context: &Context<'_>, ids: &[String]) -> Result<(), Error> {
    match crate::delete::run(context.repository, ids, &Remarks(context.observer)).await {
        // A backup is being made. The next expiry deletes these objects too.
        Err(Error::Repository(BackupError::Busy(_))) => Ok(()),
        deleted => deleted.map(drop),
    }
}

impl Observer for Remarks<'_> {
    fn remark(&self, text: &str) {
        self.0.remark(text);
    }

    fn progress_interval(&self) -> Duration {
        RETRY_PAUSE_MAX
    }

    fn progress(&self, _: Reading, _: bool) {}

    fn interrupted(&self) -> LocalBoxFuture<'_, ()> {
        Box::pin(std::future::pending())
    }
}
