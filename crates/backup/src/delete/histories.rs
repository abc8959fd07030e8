//! Keeps the old backups with records that the later ones of their series lack or have replaced.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use chronik_operations::patterns::Patterns;
use chronik_tier::backup::{Manifest, Repository, Summary, Topic};
use chronik_units::text::{harmless, listed};

use crate::catalogue::hidden_topics;
use crate::chain::is_damage;
use crate::divergence::{Damaged, Ends, diverged, ends_of, remove_logs};
use crate::error::Error;
use crate::progress::Observer;

/// By the ID of a topic, its name and the index of its newest old backup.
type LastBackups = BTreeMap<String, (String, usize)>;

/// The backups of the job of one series, by their indexes in `summaries`.
struct Series<'a> {
    repository: &'a Repository,
    summaries: &'a [Summary],
    /// Oldest first.
    members: Vec<usize>,
    /// Of the series itself. The other members expire in their own series, and can prove a loss in this one.
    is_complete: bool,
    observer: &'a dyn Observer,
}

/// The series that have expired backups.
pub(super) struct Histories<'a>(Vec<(LastBackups, Series<'a>)>);

/// Takes the newest backup of each further history out of the `expired` indexes. The `damaged` ones have a whole replacement.
pub(super) async fn spare_diverged<'a>(
    repository: &'a Repository,
    summaries: &'a [Summary],
    damaged: &BTreeSet<usize>,
    expired: &mut BTreeSet<usize>,
    observer: &'a dyn Observer,
) -> Result<Histories<'a>, Error> {
    let mut compared = Vec::new();
    for series in BTreeSet::from_iter(expired.iter().map(|index| summaries[*index].series())) {
        let members = (0..summaries.len()).filter(|index| summaries[*index].series().job == series.job).collect();
        let series = Series { repository, summaries, members, is_complete: series.is_complete, observer };
        compared.push((series.spare(damaged, expired).await?, series));
    }
    spare_noted(summaries, expired, observer);
    Ok(Histories(compared))
}

impl Histories<'_> {
    /// Names the topics whose last backups are among those that are still `expired`, or spares those backups.
    pub(super) async fn check_last_backups(self, expired: &mut BTreeSet<usize>) -> Result<(), Error> {
        for (last_backups, series) in self.0 {
            series.check_last_backups(last_backups, expired).await?;
        }
        Ok(())
    }
}

/// Spares the backups in which a later one has found lost records, and the newest with that note, which may be the only proof.
fn spare_noted(summaries: &[Summary], expired: &mut BTreeSet<usize>, observer: &dyn Observer) {
    let notes = summaries.iter().enumerate().flat_map(|(index, it)| it.diverges_from.iter().map(move |id| (id, index)));
    let newest_notes = BTreeMap::from_iter(notes);
    for (index, summary) in summaries.iter().enumerate() {
        let Some(later) = newest_notes.get(&summary.id) else { continue };
        expired.remove(later);
        if expired.remove(&index) {
            warn_of_spared(summary, &summaries[*later], observer);
        }
    }
}

fn warn_of_spared(spared: &Summary, later: &Summary, observer: &dyn Observer) {
    observer.remark(&harmless(&format!(
        "warning: backup {0} stays, because it has records that backup {1} lacks: the cluster has lost them, a copy of its \
         disk has made one of the two, or a chunk is damaged. To give them up, run `backup delete {0}`",
        spared.id, later.id
    )));
}

impl Series<'_> {
    async fn spare(&self, damaged: &BTreeSet<usize>, expired: &mut BTreeSet<usize>) -> Result<LastBackups, Error> {
        let (mut old, mut last_backups) = (Vec::new(), LastBackups::new());
        let replaces = |index: usize| self.summaries[index].series().is_complete || !self.is_complete;
        let Some(&newest) = self.members.iter().rfind(|index| !expired.contains(index) && replaces(**index)) else {
            return Ok(last_backups);
        };
        let is_own = |index: usize| self.summaries[index].series().is_complete == self.is_complete;
        for &index in self.members.iter().filter(|index| expired.contains(index) && is_own(**index)) {
            let manifest = self.manifest(index).await?;
            old.push((index, ends_of(&manifest.contents.topics)));
            let with_records = manifest.contents.topics.into_iter().filter(|topic| topic.chunks().next().is_some());
            last_backups.extend(with_records.map(|topic| (topic.id, (topic.name, index))));
        }
        let topics = self.manifest(newest).await?.contents.topics;
        // In a bucket only this comparison can find damage of unchanged size.
        let meaning = if damaged.contains(&newest) { Damaged::IsSkipped } else { Damaged::LacksRecords };
        self.spare_against((newest, &topics, meaning), &old, expired).await?;
        // The newest backup proves nothing about compacted or deleted records, so the next one stays as the proof.
        for (index, mut ends) in old {
            remove_logs(&mut ends, &topics, |topic, log, end_offset| {
                !topic.is_compacted() && log.start_offset < end_offset
            });
            // An incomplete one may lack the topic, so the next one that replaces it is compared too.
            let later = || self.members.iter().copied().filter(|next| *next > index);
            let mut next = Vec::from_iter(later().next().into_iter().chain(later().find(|next| replaces(*next))));
            next.dedup();
            for next in next.into_iter().filter(|next| *next != newest && !ends.is_empty()) {
                if expired.contains(&index) && self.shows_loss(next, index, ends.clone()).await? {
                    expired.retain(|other| ![index, next].contains(other));
                    warn_of_spared(&self.summaries[index], &self.summaries[next], self.observer);
                }
            }
        }
        Ok(last_backups)
    }

    /// Returns whether the backup `next` lacks or has replaced records of an `earlier` one with these `ends`.
    async fn shows_loss(&self, next: usize, earlier: usize, mut ends: Ends) -> Result<bool, Error> {
        let topics = self.manifest(next).await?.contents.topics;
        // Two runs can overlap, and read compacted topics to their present ends.
        if self.summaries[next].point_ms <= self.repository.completed_by_ms(&self.summaries[earlier].id).await? {
            remove_logs(&mut ends, &topics, |topic, log, end_offset| {
                topic.is_compacted() && log.end_offset < end_offset
            });
        }
        Ok(!diverged(&topics, &[&ends], Damaged::IsSkipped, self.repository).await?.is_empty())
    }

    /// Spares the newest of the `old` backups that the `later` one with its `topics` does not continue, and goes on with that.
    async fn spare_against(
        &self,
        (mut later, topics, mut meaning): (usize, &[Topic], Damaged),
        old: &[(usize, Ends)],
        expired: &mut BTreeSet<usize>,
    ) -> Result<(), Error> {
        let (mut unproven, mut topics) = (Vec::from_iter(old), Cow::Borrowed(topics));
        loop {
            let ends = Vec::from_iter(unproven.iter().map(|(_, ends)| ends));
            let found = diverged(&topics, &ends, meaning, self.repository).await?;
            unproven = found.into_iter().map(|position| unproven[position]).collect();
            let Some(&(spared, _)) = unproven.pop() else { return Ok(()) };
            expired.remove(&spared);
            meaning = Damaged::IsSkipped;
            warn_of_spared(&self.summaries[spared], &self.summaries[later], self.observer);
            (later, topics) = (spared, Cow::Owned(self.manifest(spared).await?.contents.topics));
        }
    }

    /// No backup tells the deletion of a topic from its loss, so its backups expire. The last one of a hidden topic stays.
    async fn check_last_backups(
        &self,
        mut last_backups: LastBackups,
        expired: &mut BTreeSet<usize>,
    ) -> Result<(), Error> {
        for &kept in self.members.iter().rev().filter(|index| !expired.contains(index)) {
            // An earlier backup lacks the later records.
            if last_backups.values().any(|(_, index)| *index < kept && expired.contains(index)) {
                let topics =
                    BTreeSet::from_iter(self.manifest(kept).await?.contents.topics.into_iter().map(|it| it.id));
                last_backups.retain(|id, (_, index)| *index > kept || !topics.contains(id));
            }
        }
        let lacks = self.members.last().map_or(&[][..], |newest| &self.summaries[*newest].lacks);
        for (name, index) in last_backups.values() {
            // The job saw the topic in spite of the lines that its backup has too.
            let further = lacks.iter().filter(|line| !self.summaries[*index].lacks.contains(line));
            let hides = |pattern: &str| Patterns::new(&[pattern.to_owned()]).covers(name);
            if further.filter_map(|line| hidden_topics(line)).any(hides) && expired.remove(index) {
                self.observer.remark(&harmless(&format!(
                    "warning: backup {0} stays, because it is the last with topic `{name}`, which ACLs now hide from the job. To give it \
                     up, run `backup delete {0}`",
                    self.summaries[*index].id
                )));
            }
        }
        last_backups.retain(|_, (_, index)| expired.contains(index));
        if !last_backups.is_empty() {
            self.observer.remark(&harmless(&format!(
                "warning: the job's last backups of {} are among the deleted ones. The cluster has deleted such a topic, has lost \
                 it with an older disk, or hides it from the job's user",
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
