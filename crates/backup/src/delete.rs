//! Deletes backups: their manifests, and then the chunks that no other manifest names.

use std::collections::{BTreeMap, BTreeSet};

use chronik_state::backup::expired_backups;
use chronik_tier::backup::{Inventory, Purpose, Repository, Summary, Topic};
use chronik_units::text::{harmless, listed};
use chronik_units::time::now_ms;

use crate::catalogue::{Catalogue, no_backup, unfinished_topic};
use crate::chain::{Chain, is_damage};
use crate::divergence::{diverged, ends_of};
use crate::error::Error;
use crate::lease::with_lease;
use crate::progress::Observer;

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
        Box::pin(spare_diverged(repository, &summaries, &mut expired, observer)).await?;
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

/// Takes the newest backup of each further history of a series out of the `expired` indexes. A later one lacks some of its records.
/// It only names the topics that the later ones lack, because no backup tells a deletion from a loss.
async fn spare_diverged(
    repository: &Repository,
    summaries: &[Summary],
    expired: &mut BTreeSet<usize>,
    observer: &dyn Observer,
) -> Result<(), Error> {
    // A damaged manifest has no records to lose.
    let topics_of = async |index: usize| match repository.manifest(&summaries[index].id).await {
        Err(error) if is_damage(&error) => Ok(Vec::new()),
        read => read.map(|manifest| manifest.contents.topics),
    };
    for series in BTreeSet::from_iter(expired.iter().map(|index| summaries[*index].series())) {
        let members = (0..summaries.len()).filter(|index| summaries[*index].series() == series);
        let (old, kept): (Vec<_>, Vec<_>) = members.partition(|index| expired.contains(index));
        let (mut later, mut unproven) = (kept.last().copied(), Vec::new());
        // By the ID of a topic, its name and its newest old backup.
        let mut last_backups = BTreeMap::new();
        for index in old {
            let topics = topics_of(index).await?;
            unproven.push((index, ends_of(&topics)));
            let with_records = topics.into_iter().filter(|topic| topic.chunks().next().is_some());
            last_backups.extend(with_records.map(|topic| (topic.id, (topic.name, index))));
        }
        while let Some(index) = later.filter(|_| !unproven.is_empty()) {
            let ends = Vec::from_iter(unproven.iter().map(|(_, ends)| ends));
            let found = diverged(&topics_of(index).await?, &ends, repository).await?;
            unproven = (0..).zip(unproven).filter(|(position, _)| found.contains(position)).map(|(_, it)| it).collect();
            later = unproven.pop().map(|(spared, _)| spared);
            if let Some(spared) = later.filter(|spared| expired.remove(spared)) {
                observer.remark(&harmless(&format!(
                    "warning: backup {0} stays, because it has records that backup {1} lacks: the cluster has lost them, or a copy \
                     of its disk has made one of the two. To give them up, run `backup delete {0}`",
                    summaries[spared].id, summaries[index].id
                )));
            }
        }
        if let Some(oldest) = kept.first() {
            topics_of(*oldest).await?.iter().for_each(|topic| _ = last_backups.remove(&topic.id));
        }
        let gone = last_backups.values().filter(|(_, index)| expired.contains(index));
        let gone = Vec::from_iter(gone.map(|(name, _)| name.as_str()));
        if !gone.is_empty() {
            observer.remark(&harmless(&format!(
                "warning: the job's last backups of {} are among the deleted ones. The cluster has deleted such a topic, or has \
                 lost it with an older disk",
                listed("topic", &gone)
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
