//! Deletes backups: their manifests, and then the chunks that no other manifest names.

use std::collections::{BTreeMap, BTreeSet};

use chronik_state::backup::expired_backups;
use chronik_tier::backup::{Inventory, Purpose, Repository, Summary, Topic};
use chronik_units::text::harmless;
use chronik_units::time::now_ms;

use crate::catalogue::{Catalogue, no_backup, unfinished_topic};
use crate::chain::{Chain, is_damage};
use crate::error::Error;
use crate::lease::with_lease;
use crate::progress::Observer;

mod histories;

const CLOCK_SKEW_MS_MAX: i64 = 60_000;

/// Deletes the backups under a lease on the store, and returns the deleted chunks.
pub async fn run(repository: &Repository, ids: &[String], observer: &dyn Observer) -> Result<Inventory, Error> {
    let deletion = async { Ok(repository.delete(ids).await?) };
    with_lease(repository, Purpose::Delete, Box::pin(deletion), observer).await
}

/// Returns the IDs, if the store has all of these backups.
pub async fn named(repository: &Repository, wanted: &[String]) -> Result<Vec<String>, Error> {
    let ids = repository.ids().await?;
    for id in wanted {
        if let Ok(Summary { journal_number: Some(number), journal_id, .. }) = repository.summary(id).await
            && let (1.., last) = Chain::new(repository).last_readable().await?
            && last.entry.head.owns_base(journal_id)
            && last.entry.head.needs_base(number)
        {
            let fix = "lower `backup.keep`, or switch the continuous backup off and delete backups/journal in the store first";
            return Err(Error::Journal { what: format!("the journal needs backup {id} as a base"), fix });
        }
    }
    wanted.iter().find(|id| !ids.contains(id)).map_or(Ok(wanted.to_vec()), |id| Err(no_backup(repository, id)))
}

/// Returns the IDs of the backups from before `before_ms`, without the `keep` newest of each cluster and choice of topics.
pub async fn expired(
    repository: &Repository,
    keep: usize,
    before_ms: i64,
    observer: &dyn Observer,
) -> Result<Vec<String>, Error> {
    let mut summaries = Catalogue::load(repository).await?.complete()?;
    // A journal expires its own bases.
    let is_base = |summary: &Summary| summary.journal_number.is_some();
    if summaries.iter().any(is_base) && Chain::new(repository).journal.last_number().await? > 0 {
        summaries.retain(|summary| !is_base(summary));
    }
    // A backup from a clock that was ahead must not count as the newest, and displace the real ones.
    let latest_ms = now_ms() + CLOCK_SKEW_MS_MAX;
    summaries.retain(|summary| summary.point_ms <= latest_ms);
    let backups: Vec<_> = summaries.iter().map(|summary| (summary.series(), summary.point_ms)).collect();
    let mut expired = BTreeSet::from_iter(expired_backups(&backups, keep, before_ms));
    spare_sources(&summaries, &mut expired, observer);
    if !expired.is_empty() {
        spare_last_whole(repository, &summaries, &mut expired, observer).await?;
        Box::pin(histories::spare_diverged(repository, &summaries, &mut expired, observer)).await?;
    }
    Ok(expired.into_iter().map(|index| summaries[index].id.clone()).collect())
}

/// Takes the backups out of the `expired` indexes that precede a restore which the newest one of their job has found unfinished.
fn spare_sources(summaries: &[Summary], expired: &mut BTreeSet<usize>, observer: &dyn Observer) {
    let newest =
        BTreeMap::from_iter(summaries.iter().map(|summary| ((&summary.cluster_id, &summary.selection), summary)));
    expired.retain(|index| {
        let Summary { id, cluster_id, selection, lacks, .. } = &summaries[*index];
        let further = newest[&(cluster_id, selection)].lacks.iter().filter(|line| !lacks.contains(line));
        let Some(topic) = further.map(String::as_str).find_map(unfinished_topic) else { return true };
        observer
            .remark(&harmless(&format!("note: backup {id} stays, because the restore of topic `{topic}` may need it")));
        false
    });
}

/// Takes the newest backup of each series that has all its chunks out of the `expired` indexes.
async fn spare_last_whole(
    repository: &Repository,
    summaries: &[Summary],
    expired: &mut BTreeSet<usize>,
    observer: &dyn Observer,
) -> Result<(), Error> {
    let inventory = repository.inventory().await?;
    let is_whole = |topic: &Topic| {
        topic.chunks().all(|(index, chunk)| inventory.get(&chunk.key(&topic.id, index)) == Some(&chunk.size_bytes))
    };
    let mut unproven = BTreeSet::from_iter(expired.iter().map(|index| summaries[*index].series()));
    for (index, summary) in summaries.iter().enumerate().rev() {
        if !unproven.contains(&summary.series()) {
            continue;
        }
        let topics = repository.manifest(&summary.id).await?.contents.topics;
        if topics.iter().all(is_whole) && !has_damage(repository, &topics).await? {
            unproven.remove(&summary.series());
            expired.remove(&index);
        } else {
            observer.remark(&harmless(&format!(
                "warning: backup {} lacks chunks or has damaged ones, so it replaces no whole one. Check it with `backup verify`",
                summary.id
            )));
        }
    }
    Ok(())
}

/// Reads only a directory. An object store keeps checksums itself, and charges for downloads.
async fn has_damage(repository: &Repository, topics: &[Topic]) -> Result<bool, Error> {
    for topic in topics.iter().filter(|_| repository.store.url().starts_with("file:")) {
        for (index, chunk) in topic.chunks() {
            match repository.read_chunk(&chunk.key(&topic.id, index), chunk).await {
                Err(error) if is_damage(&error) => return Ok(true),
                read => drop(read?),
            }
        }
    }
    Ok(false)
}
