//! Looks at the backups that a deletion leaves: for the records that they lack, and for damage that stops it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::slice;

use chronik_state::backup::uncovered;
use chronik_tier::backup::{BackupError, Chunk, Partition, Repository, Topic};
use chronik_units::text::{harmless, listed};

use super::compaction::has_fewer_records;
use super::policies;
use super::stored_chunks::StoredChunks;
use crate::divergence::{Damaged, diverged, ends_of};
use crate::error::Error;
use crate::progress::Observer;

/// A topic of a deleted backup, and for each partition the offsets that no kept backup is known to have.
struct LastCopy {
    backup_id: String,
    topic: Topic,
    offsets: Vec<Vec<Range<i64>>>,
}

/// Names the records that only the `deleted` ones among `all` backups have. No failure of this stops their deletion.
pub(super) async fn warn_of_last(repository: &Repository, all: &[String], deleted: &[String], observer: &dyn Observer) {
    let compared = Box::pin(compare_all(repository, all, deleted, observer)).await;
    if let Err(error) = compared.and(Box::pin(policies::warn_of(repository, deleted, observer)).await) {
        observer.remark(&harmless(&format!(
            "warning: the command cannot tell whether other backups have these records: {error}"
        )));
    }
}

async fn compare_all(
    repository: &Repository,
    all: &[String],
    deleted: &[String],
    observer: &dyn Observer,
) -> Result<(), Error> {
    let (mut chunks, mut copies) = (StoredChunks::load(repository).await?, Vec::new());
    for id in deleted {
        match repository.manifest(id).await {
            Ok(manifest) => copies.extend(manifest.contents.topics.into_iter().map(|topic| LastCopy::of(id, topic))),
            Err(error) => {
                observer.remark(&harmless(&format!("warning: backup {id} may have records that no other has: {error}")))
            }
        }
    }
    copies.retain(|copy| copy.first().is_some());
    let mut origins = BTreeSet::new();
    for id in all.iter().rev().filter(|id| !deleted.contains(id)) {
        if copies.is_empty() {
            break;
        }
        let kept =
            BTreeMap::from_iter(topics(repository, id).await?.into_iter().map(|topic| (topic.id.clone(), topic)));
        origins.extend(kept.values().filter_map(|topic| topic.origin_id.clone().filter(|origin| *origin != topic.id)));
        for copy in &mut copies {
            if let Some(kept) = kept.get(&copy.topic.id) {
                Box::pin(copy.compare((id, kept), &mut chunks, repository)).await?;
            }
        }
        copies.retain(|copy| copy.first().is_some());
    }
    let by_name = BTreeMap::from_iter(copies.iter().filter_map(|copy| Some((copy.topic.name.as_str(), copy.first()?))));
    if let Some((name, (index, offsets))) = by_name.first_key_value() {
        let is_restored = copies.iter().any(|copy| origins.contains(&copy.topic.id));
        let restored =
            if is_restored { ". A topic that was restored from it is not compared, and may have them" } else { "" };
        observer.remark(&harmless(&format!(
            "warning: no other backup is known to have a whole copy of some records of {}, as among the offsets {} to {} of \
             {name}-{index}{restored}",
            listed("topic", &Vec::from_iter(by_name.keys().copied())),
            offsets.start,
            offsets.end - 1
        )));
    }
    Ok(())
}

/// Adds the IDs of all damaged manifests to the error for one. Each stops the deletion of the others, so they have to go together.
pub(super) async fn name_damaged<T>(repository: &Repository, result: Result<T, Error>) -> Result<T, Error> {
    let Err(Error::Repository(cause @ BackupError::Damaged { .. })) = result else { return result };
    let mut ids = Vec::new();
    for id in repository.ids().await? {
        if let Err(BackupError::Damaged { .. }) = repository.manifest(&id).await {
            ids.push(id);
        }
    }
    Err(if ids.is_empty() { cause.into() } else { Error::DamagedManifests { cause, ids } })
}

/// An unreadable backup has none.
async fn topics(repository: &Repository, id: &str) -> Result<Vec<Topic>, Error> {
    match repository.manifest(id).await {
        Err(BackupError::Store(error)) => Err(error.into()),
        read => Ok(read.map(|manifest| manifest.contents.topics).unwrap_or_default()),
    }
}

impl LastCopy {
    fn of(backup_id: &str, topic: Topic) -> LastCopy {
        let with_records = |Partition { start_offset, end_offset, chunks }: &Partition| {
            let (first, last) = chunks.first().zip(chunks.last())?;
            Some(first.start_offset.max(*start_offset)..last.end_offset.min(*end_offset)).filter(|it| !it.is_empty())
        };
        LastCopy {
            backup_id: backup_id.to_owned(),
            offsets: topic.partitions.iter().map(|it| Vec::from_iter(with_records(it))).collect(),
            topic,
        }
    }

    fn first(&self) -> Option<(usize, &Range<i64>)> {
        self.offsets.iter().enumerate().find_map(|(index, offsets)| Some((index, offsets.first()?)))
    }

    /// Takes out the offsets of the `kept` topic, unless it is damaged there or has another history, as from an older disk.
    async fn compare(
        &mut self,
        (kept_id, kept): (&str, &Topic),
        chunks: &mut StoredChunks<'_>,
        repository: &Repository,
    ) -> Result<(), Error> {
        let mut rests = Vec::new();
        for ((index, partition), (own, offsets)) in
            (0..).zip(&kept.partitions).zip(self.topic.partitions.iter().zip(&self.offsets))
        {
            let rest = uncovered(offsets, &(partition.start_offset..partition.end_offset));
            // The deletion leaves a shared chunk as it is.
            let shared = BTreeSet::from_iter(own.chunks.iter().map(|chunk| &chunk.checksum));
            let replaces = |chunk: &Chunk| {
                !shared.contains(&chunk.checksum)
                    && uncovered(offsets, &(chunk.start_offset..chunk.end_offset)) != *offsets
            };
            if rest == *offsets || !chunks.is_whole_by(&kept.id, (index, partition), replaces).await? {
                continue;
            }
            // A compacted topic is meant to lose records, and an earlier backup has more of them.
            let may_lack_records = *kept_id > *self.backup_id && !self.topic.is_compacted();
            if !may_lack_records
                || has_fewer_records((kept, &self.topic), index as usize, repository).await? == Some(false)
            {
                rests.push((index as usize, rest));
            }
        }
        if !rests.is_empty()
            && (continues(kept, &self.topic, repository).await? || continues(&self.topic, kept, repository).await?)
        {
            rests.into_iter().for_each(|(index, rest)| self.offsets[index] = rest);
        }
        Ok(())
    }
}

async fn continues(later: &Topic, earlier: &Topic, repository: &Repository) -> Result<bool, Error> {
    let ends = ends_of(slice::from_ref(earlier));
    Ok(diverged(slice::from_ref(later), &[&ends], Damaged::LacksRecords, repository).await?.is_empty())
}
