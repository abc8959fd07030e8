//! Keeps the old backups whose replacements lack chunks or have damaged ones.

use std::collections::{BTreeMap, BTreeSet};

use chronik_tier::backup::{Repository, Summary};
use chronik_units::text::{harmless, listed};

use super::stored_chunks::StoredChunks;
use crate::chain::is_damage;
use crate::error::Error;
use crate::progress::Observer;

/// The backups of a store, oldest first, and the state of their chunks.
pub(super) struct WholeCopies<'a> {
    repository: &'a Repository,
    summaries: &'a [Summary],
    observer: &'a dyn Observer,
    chunks: StoredChunks<'a>,
}

impl<'a> WholeCopies<'a> {
    pub(super) async fn load(
        repository: &'a Repository,
        summaries: &'a [Summary],
        observer: &'a dyn Observer,
    ) -> Result<WholeCopies<'a>, Error> {
        Ok(WholeCopies { repository, summaries, observer, chunks: StoredChunks::load(repository).await? })
    }

    /// Takes the newest backup that has all its chunks and stands for an expired one out of the `expired` indexes.
    /// Returns the damaged ones after it.
    pub(super) async fn spare_backups(&mut self, expired: &mut BTreeSet<usize>) -> Result<BTreeSet<usize>, Error> {
        let (summaries, mut damaged) = (self.summaries, BTreeSet::new());
        let mut unproven = BTreeSet::from_iter(expired.iter().map(|index| summaries[*index].series()));
        for (index, summary) in summaries.iter().enumerate().rev() {
            if !unproven.iter().any(|series| summary.series().replaces(series)) {
                continue;
            }
            let mut is_whole = true;
            for topic in self.repository.manifest(&summary.id).await?.contents.topics {
                for log in (0..).zip(&topic.partitions) {
                    is_whole = is_whole && self.chunks.is_whole(&topic.id, log).await?;
                }
            }
            if is_whole {
                unproven.retain(|series| !summary.series().replaces(series));
                expired.remove(&index);
            } else {
                damaged.insert(index);
                self.observer.remark(&harmless(&format!(
                    "warning: backup {} lacks chunks or has damaged ones, so it replaces no whole one. Check it with `backup verify`",
                    summary.id
                )));
            }
        }
        Ok(damaged)
    }

    /// The same for a single partition, in the last kept backup that has records of it, and in the `diverged` ones: no later backup has their records.
    pub(super) async fn spare_partitions(
        &mut self,
        diverged: &BTreeSet<usize>,
        expired: &mut BTreeSet<usize>,
    ) -> Result<(), Error> {
        let summaries = self.summaries;
        for job in BTreeSet::from_iter(expired.iter().map(|index| summaries[*index].series().job)) {
            // By topic ID and index: the partitions in a later kept backup, and those that are damaged there, with that backup.
            let (mut seen, mut damaged) = (BTreeSet::new(), BTreeMap::<(String, i32), &str>::new());
            for (index, summary) in summaries.iter().enumerate().rev().filter(|(_, it)| it.series().job == job) {
                let is_kept = !expired.contains(&index);
                if !is_kept && damaged.is_empty() {
                    continue;
                }
                let topics = match self.repository.manifest(&summary.id).await {
                    Err(error) if is_damage(&error) => continue,
                    read => read?.contents.topics,
                };
                let mut replaced = BTreeMap::<&str, BTreeSet<&str>>::new();
                for topic in &topics {
                    for log in (0..).zip(&topic.partitions).filter(|(_, partition)| !partition.chunks.is_empty()) {
                        let key = (topic.id.clone(), log.0);
                        let is_last = is_kept && (seen.insert(key.clone()) || diverged.contains(&index));
                        if !is_last && !damaged.contains_key(&key) {
                            continue;
                        }
                        if !self.chunks.is_whole(&topic.id, log).await? {
                            damaged.entry(key).or_insert(&summary.id);
                        } else if let Some(later) = damaged.remove(&key) {
                            replaced.entry(later).or_default().insert(&topic.name);
                        }
                    }
                }
                if let Some((later, names)) = replaced.first_key_value().filter(|_| expired.remove(&index)) {
                    self.observer.remark(&harmless(&format!(
                        "warning: backup {} stays, because backup {later} lacks chunks of {} or has damaged ones. Check it with \
                         `backup verify {later}`",
                        summary.id,
                        listed("topic", &Vec::from_iter(names.iter().copied()))
                    )));
                }
            }
        }
        Ok(())
    }
}
