//! Deletes backups: their manifests, and then the chunks that no other manifest names.

use std::collections::{BTreeMap, BTreeSet};

use chronik_state::backup::expired_backups;
use chronik_state::clock::is_ahead;
use chronik_tier::backup::{BackupError, Inventory, Purpose, Repository, Summary, is_id};
use chronik_units::text::harmless;
use chronik_units::time::now_ms;

use crate::catalogue::{Catalogue, no_backup, unfinished_topic};
use crate::chain::Chain;
use crate::error::Error;
use crate::lease::with_lease;
use crate::progress::Observer;
use pins::{Clock, Pins};
use whole_copies::WholeCopies;

mod compaction;
mod histories;
mod other_backups;
mod pins;
mod policies;
mod stored_chunks;
mod whole_copies;

/// The backups that a command is to delete.
pub struct Choice {
    pub ids: Vec<String>,
    retention: Option<Retention>,
}

/// The rule that has chosen backups, and those that it has kept.
struct Retention {
    keep: usize,
    before_ms: i64,
    kept: Vec<String>,
}

/// Deletes those of the bases that no restore has pinned, under a lease on the store, and returns the deleted chunks.
pub(crate) async fn run(repository: &Repository, ids: &[String], observer: &dyn Observer) -> Result<Inventory, Error> {
    let deletion = |lease_key: String| async move {
        let pins = Pins::load(repository, Clock::Both { lease_key: &lease_key }).await?;
        let ids = Vec::from_iter(ids.iter().filter(|id| !pins.spares(id, observer)).cloned());
        remove(repository, &ids, &pins).await
    };
    with_lease(repository, Purpose::Delete, |key| Box::pin(deletion(key)), observer).await
}

impl Choice {
    /// Deletes the backups and returns their chunks. It takes those out of `ids` that are needed because a kept one has gone since,
    /// or a restore has begun.
    pub async fn delete(&mut self, repository: &Repository, observer: &dyn Observer) -> Result<Inventory, Error> {
        let deletion = |lease_key: String| async move {
            let pins = self.narrow(repository, Clock::Both { lease_key: &lease_key }, observer).await?;
            check_base(repository).await?;
            other_backups::name_damaged(repository, remove(repository, &self.ids, &pins).await).await
        };
        with_lease(repository, Purpose::Delete, |key| Box::pin(deletion(key)), observer).await
    }

    /// Returns the chunks that [`Choice::delete`] would delete, and the number of pins.
    pub async fn plan(
        &mut self,
        repository: &Repository,
        observer: &dyn Observer,
    ) -> Result<(Inventory, usize), Error> {
        let pins = self.narrow(repository, Clock::Local, observer).await?;
        check_base(repository).await?;
        let unused = repository.unused_without(&self.ids).await.map_err(Error::from);
        Ok((other_backups::name_damaged(repository, unused).await?, pins.of(&self.ids).count()))
    }

    async fn narrow(
        &mut self,
        repository: &Repository,
        clock: Clock<'_>,
        observer: &dyn Observer,
    ) -> Result<Pins, Error> {
        let pins = Pins::load(repository, clock).await?;
        let Some(Retention { keep, before_ms, kept }) = &self.retention else { return Ok(pins) };
        self.ids.retain(|id| !pins.spares(id, observer));
        let present = BTreeSet::from_iter(repository.ids().await?);
        if kept.iter().any(|id| !present.contains(id)) {
            let still_expired = Box::pin(expired(repository, *keep, *before_ms, observer)).await?.ids;
            self.ids.retain(|id| still_expired.contains(id));
        }
        Ok(pins)
    }
}

/// Deletes backups with their pins. The caller holds a lease.
async fn remove(repository: &Repository, ids: &[String], pins: &Pins) -> Result<Inventory, Error> {
    let chunks = repository.delete(ids).await?;
    for pin in pins.of(ids) {
        _ = pin.remove(&repository.store).await;
    }
    Ok(chunks)
}

/// The chunks of a lost manifest only seem unused.
async fn check_base(repository: &Repository) -> Result<(), Error> {
    let Some(id) = Chain::new(repository).last_readable().await?.1.entry.head.base_id else { return Ok(()) };
    match repository.check_exists(&id).await {
        Err(BackupError::Missing(key)) => Err(Error::Journal {
            what: format!("the store lacks {key}, the manifest of the journal's base, so its chunks seem unused"),
            fix: "put it back, or let the journal make a new base, or switch the continuous backup off and delete \
                      backups/journal in the store",
        }),
        checked => Ok(checked?),
    }
}

/// Chooses the backups with these IDs, if the store has all of them.
pub async fn named(repository: &Repository, wanted: &[String], observer: &dyn Observer) -> Result<Choice, Error> {
    let ids = repository.ids().await?;
    if let Some(id) = wanted.iter().find(|id| !ids.contains(id)) {
        return Err(no_backup(repository, id));
    }
    for id in wanted {
        let summary = match repository.summary(id).await {
            Err(BackupError::Store(error)) => return Err(error.into()),
            // An unreadable one serves no point.
            read => read.unwrap_or_default(),
        };
        if let Some(number) = summary.journal_number
            && let (1.., last) = Chain::new(repository).last_readable().await?
            && last.entry.head.owns_base(summary.journal_id)
            && last.entry.head.needs_base(number)
        {
            pins::note_points(repository, observer).await?;
            let fix = "lower `backup.keep`, or switch the continuous backup off and delete backups/journal in the store first";
            return Err(Error::Journal { what: format!("the journal needs backup {id} as a base"), fix });
        }
    }
    Pins::load(repository, Clock::Local).await?.warn_of(wanted, observer);
    other_backups::warn_of_last(repository, &ids, wanted, observer).await;
    Ok(Choice { ids: wanted.to_vec(), retention: None })
}

/// Chooses the backups from before `before_ms`, without the `keep` newest of each cluster and choice of topics.
pub async fn expired(
    repository: &Repository,
    keep: usize,
    before_ms: i64,
    observer: &dyn Observer,
) -> Result<Choice, Error> {
    let mut summaries = Catalogue::load(repository).await?.complete()?;
    // An operator has given it a name of its own.
    summaries.retain(|summary| is_id(&summary.id));
    // A journal expires its own bases.
    let is_base = |summary: &Summary| summary.journal_number.is_some();
    if summaries.iter().any(is_base) && Chain::new(repository).journal.last_number().await? > 0 {
        summaries.retain(|summary| !is_base(summary));
    }
    // A backup from a clock that was ahead must not count as the newest, and displace the real ones.
    for Summary { id, .. } in summaries.extract_if(.., |summary| is_ahead(summary.point_ms, now_ms())) {
        observer.remark(&harmless(&format!(
            "warning: backup {id} stays, because its time lies in the future, and a restore takes it for the newest. Correct this \
             machine's clock, or run `backup delete {id}`"
        )));
    }
    let backups: Vec<_> = summaries.iter().map(|summary| (summary.series(), summary.point_ms)).collect();
    let mut expired = BTreeSet::from_iter(expired_backups(&backups, keep, before_ms));
    spare_sources(&summaries, &mut expired, observer);
    if !expired.is_empty() {
        let mut copies = WholeCopies::load(repository, &summaries, observer).await?;
        let damaged = Box::pin(copies.spare_backups(&mut expired)).await?;
        let compared = expired.clone();
        let histories =
            Box::pin(histories::spare_diverged(repository, &summaries, &damaged, &mut expired, observer)).await?;
        let changed = Box::pin(policies::spare_changed(repository, &summaries, &mut expired, observer)).await?;
        let diverged = &(&compared - &expired) | &changed;
        Box::pin(copies.spare_partitions(&diverged, &mut expired)).await?;
        // Only now, because a pin ends, and the backup that proves a loss has to outlast it.
        let pins = Pins::load(repository, Clock::Local).await?;
        expired.retain(|index| !pins.spares(&summaries[*index].id, observer));
        let count = expired.len();
        Box::pin(histories.check_last_backups(&mut expired)).await?;
        // The last backup of a hidden topic may be damaged too.
        if expired.len() < count {
            Box::pin(copies.spare_partitions(&diverged, &mut expired)).await?;
        }
    }
    let ids = |is_expired| {
        let chosen = (0..summaries.len()).filter(|index| expired.contains(index) == is_expired);
        chosen.map(|index| summaries[index].id.clone()).collect()
    };
    Ok(Choice { ids: ids(true), retention: Some(Retention { keep, before_ms, kept: ids(false) }) })
}

/// Takes the backups out of the `expired` indexes that precede a restore which the newest one of their job has found unfinished.
fn spare_sources(summaries: &[Summary], expired: &mut BTreeSet<usize>, observer: &dyn Observer) {
    let newest =
        BTreeMap::from_iter(summaries.iter().map(|summary| ((&summary.cluster_id, &summary.selection), summary)));
    expired.retain(|index| {
        let Summary { id, cluster_id, selection, lacks, .. } = &summaries[*index];
        // The job of a lost cluster makes no backup that could end this.
        let last = Some(newest[&(cluster_id, selection)]).filter(|last| now_ms() < pins::end_ms(last.point_ms));
        let further = last.iter().flat_map(|last| &last.lacks).filter(|line| !lacks.contains(line));
        let Some(topic) = further.map(String::as_str).find_map(unfinished_topic) else { return true };
        observer.remark(&harmless(&format!(
            "note: backup {id} stays, because the restore of topic `{topic}` may need it. If not, run `backup delete {id}`"
        )));
        false
    });
}
