//! Keeps the old backups with records that the later ones of their series lack or have replaced.

use std::collections::{BTreeMap, BTreeSet};

use chronik_tier::backup::{Manifest, Repository, Summary};
use chronik_units::text::{harmless, listed};

use crate::chain::is_damage;
use crate::divergence::{Ends, diverged, ends_of};
use crate::error::Error;
use crate::progress::Observer;

/// The backups that replace each other, by their indexes in `summaries`.
struct Series<'a> {
    repository: &'a Repository,
    summaries: &'a [Summary],
    /// Oldest first.
    members: Vec<usize>,
    observer: &'a dyn Observer,
}

/// Takes the newest backup of each further history out of the `expired` indexes.
pub(super) async fn spare_diverged(
    repository: &Repository,
    summaries: &[Summary],
    expired: &mut BTreeSet<usize>,
    observer: &dyn Observer,
) -> Result<(), Error> {
    for series in BTreeSet::from_iter(expired.iter().map(|index| summaries[*index].series())) {
        let members = (0..summaries.len()).filter(|index| summaries[*index].series() == series).collect();
        Series { repository, summaries, members, observer }.spare(expired).await?;
    }
    Ok(())
}

impl Series<'_> {
    async fn spare(&self, expired: &mut BTreeSet<usize>) -> Result<(), Error> {
        let Some(&newest) = self.members.iter().rfind(|index| !expired.contains(index)) else { return Ok(()) };
        // By the ID of a topic, its name and its newest old backup.
        let (mut old, mut last_backups) = (Vec::new(), BTreeMap::new());
        for &index in self.members.iter().filter(|index| expired.contains(index)) {
            let manifest = self.manifest(index).await?;
            old.push((index, ends_of(&manifest, |_| true)));
            let with_records = manifest.contents.topics.into_iter().filter(|topic| topic.chunks().next().is_some());
            last_backups.extend(with_records.map(|topic| (topic.id, (topic.name, index))));
        }
        let spared = self.spare_against(newest, &old, expired).await?;
        // The newest backup proves nothing about compacted or deleted records, so the next one stays as the proof.
        for (position, (index, ends)) in
            old.iter().enumerate().rev().take_while(|(_, (index, _))| Some(*index) > spared)
        {
            let Some(&next) = self.members.iter().find(|next| *next > index).filter(|next| **next != newest) else {
                continue;
            };
            if !diverged(&self.manifest(next).await?.contents.topics, &[ends], self.repository).await?.is_empty() {
                expired.retain(|other| ![*index, next].contains(other));
                self.warn_of_spared(*index, next);
                self.spare_against(*index, &old[..position], expired).await?;
                break;
            }
        }
        self.warn_of_last_backups(last_backups, expired).await
    }

    /// Spares the newest of the `old` backups that the `later` one does not continue, and goes on with that. Returns the first one.
    async fn spare_against(
        &self,
        mut later: usize,
        old: &[(usize, Ends)],
        expired: &mut BTreeSet<usize>,
    ) -> Result<Option<usize>, Error> {
        let (mut unproven, mut first) = (Vec::from_iter(old), None);
        while !unproven.is_empty() {
            let ends = Vec::from_iter(unproven.iter().map(|(_, ends)| ends));
            let found = diverged(&self.manifest(later).await?.contents.topics, &ends, self.repository).await?;
            unproven = found.into_iter().map(|position| unproven[position]).collect();
            let Some(&(spared, _)) = unproven.pop() else { break };
            expired.remove(&spared);
            self.warn_of_spared(spared, later);
            (first, later) = (first.or(Some(spared)), spared);
        }
        Ok(first)
    }

    fn warn_of_spared(&self, spared: usize, later: usize) {
        self.observer.remark(&harmless(&format!(
            "warning: backup {0} stays, because it has records that backup {1} lacks: the cluster has lost them, or a copy of its \
             disk has made one of the two. To give them up, run `backup delete {0}`",
            self.summaries[spared].id, self.summaries[later].id
        )));
    }

    /// No backup tells the deletion of a topic from its loss, so its backups expire.
    async fn warn_of_last_backups(
        &self,
        mut last_backups: BTreeMap<String, (String, usize)>,
        expired: &BTreeSet<usize>,
    ) -> Result<(), Error> {
        last_backups.retain(|_, (_, index)| expired.contains(index));
        for &kept in self.members.iter().rev().filter(|index| !expired.contains(index)) {
            if !last_backups.is_empty() {
                self.manifest(kept).await?.contents.topics.iter().for_each(|topic| _ = last_backups.remove(&topic.id));
            }
        }
        if !last_backups.is_empty() {
            self.observer.remark(&harmless(&format!(
                "warning: the job's last backups of {} are among the deleted ones. The cluster has deleted such a topic, or has lost \
                 it with an older disk",
                listed("topic", &Vec::from_iter(last_backups.values().map(|(name, _)| name.as_str())))
            )));
        }
        Ok(())
    }

    /// A damaged one has no records to lose.
    async fn manifest(&self, index: usize) -> Result<Manifest, Error> {
        let summary = &self.summaries[index];
        match self.repository.manifest(&summary.id).await {
            Err(error) if is_damage(&error) => Ok(Manifest { summary: summary.clone(), contents: Default::default() }),
            read => Ok(read?),
        }
    }
}
