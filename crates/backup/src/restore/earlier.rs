//! A backup from after the time of `--until` has lost what was deleted since, and its groups have gone on. The backups before that
//! time tell how far.

use std::collections::{BTreeMap, BTreeSet};

use chronik_operations::patterns::Patterns;
use chronik_state::link::MIRROR_CONFIG;
use chronik_tier::backup::{
    BackupError, Contents, GroupOffset, Manifest, Partition, Repository, Summary, Topic, has_earlier,
};
use chronik_units::text::{harmless, listed};
use chronik_units::time::rfc3339;

use super::changes::Changes;
use super::deleted_topics::DeletedTopics;
use super::missing_offsets::{ends_in_gap, has_gap, has_new_gap};
use crate::catalogue::Catalogue;
use crate::error::Error;
use crate::options::RestoreOptions;
use crate::progress::Observer;

const BACKUPS_READ_MAX: usize = 8;
/// The timestamps of producers with good clocks may be so far out of order.
pub(super) const DISORDER_MS_MAX: i64 = 10_000;
/// A record with an earlier timestamp than this before `--until` counts as written by then.
pub(super) const IN_FLIGHT_MS_MAX: i64 = 1000;

/// A topic's ID and the index of a partition.
pub(super) type Place = (String, i32);

/// The newest facts about the restored topics from before the time of `--until`.
#[derive(Default)]
pub(super) struct Earlier {
    /// The ID of the backup, and the start offset in it.
    starts: BTreeMap<Place, (String, i64)>,
    /// The end offset in that backup, and its time.
    ends: BTreeMap<Place, (i64, i64)>,
    /// By the name of the group. The restore has the output of all records before these offsets.
    offsets: BTreeMap<(String, Place), GroupOffset>,
    /// By the ID of a topic, a backup that has records beyond the restored end, with timestamps after its own time.
    ahead: BTreeMap<String, String>,
    /// The partitions that were not compacted, each with whether it was a mirror.
    uncompacted: BTreeMap<Place, (Partition, bool)>,
    pub(super) deleted_topics: DeletedTopics,
    pub(super) changes: Changes,
    /// The IDs of the backups that these facts come from.
    pub(super) consulted: Vec<String>,
}

/// Returns the partitions of these topics.
pub(super) fn places(topics: &[Topic]) -> impl Iterator<Item = (Place, &Partition)> {
    topics.iter().flat_map(|topic| {
        (0..).zip(&topic.partitions).map(move |(index, partition)| ((topic.id.clone(), index), partition))
    })
}

pub(super) fn has_records(topic: &Topic) -> bool {
    topic.partitions.iter().any(|partition| partition.start_offset < partition.end_offset)
}

impl Earlier {
    /// The topics of the backup `later` end at `until_ms`.
    pub(super) async fn load(
        repository: &Repository,
        (later, contents): (&Summary, &Contents),
        options: &RestoreOptions,
        until_ms: i64,
        observer: &dyn Observer,
    ) -> Result<Earlier, Error> {
        let ends: BTreeMap<Place, i64> =
            places(&contents.topics).map(|(place, saved)| (place, saved.end_offset)).collect();
        let mut summaries = Catalogue::load(repository).await?.summaries;
        summaries.retain(|other| {
            other.cluster_id == later.cluster_id && (other.point_ms <= until_ms || other.point_ms < later.point_ms)
        });
        let (before, between): (Vec<_>, Vec<_>) = summaries.iter().partition(|other| other.point_ms <= until_ms);
        let (mut earlier, mut has_all_names) = (Earlier::default(), false);
        for summary in nearest(between.into_iter()).chain(nearest(before.into_iter().rev())) {
            let manifest = match repository.manifest(&summary.id).await {
                Ok(manifest) => manifest,
                Err(BackupError::Store(error)) => return Err(error.into()),
                // Without its facts, the restore assumes the worst.
                Err(error) => {
                    observer.remark(&harmless(&format!(
                        "warning: backup {} may have topics that existed at --until: {error}",
                        summary.id
                    )));
                    continue;
                }
            };
            earlier.consulted.push(summary.id.clone());
            earlier.deleted_topics.add(&manifest, (later, &contents.topics), options);
            if summary.point_ms > until_ms {
                continue;
            }
            earlier.changes.compare(&manifest, contents, options);
            has_all_names |= Patterns::new(&summary.selection).covers_all(&later.selection);
            if earlier.add(manifest, &ends, until_ms) && has_all_names {
                break;
            }
        }
        Ok(earlier)
    }

    /// Returns whether no older backup is needed.
    fn add(&mut self, Manifest { summary, contents }: Manifest, ends: &BTreeMap<Place, i64>, until_ms: i64) -> bool {
        for topic in contents.topics.iter().filter(|topic| !topic.is_compacted()) {
            for (place, saved) in places(std::slice::from_ref(topic)) {
                if ends.contains_key(&place) && !self.starts.contains_key(&place) {
                    self.uncompacted.insert(place, (saved.clone(), topic.link_configs.contains_key(MIRROR_CONFIG)));
                }
            }
        }
        let (mut found, mut is_restored) = (0, true);
        for (place, saved) in places(&contents.topics) {
            let Some(end_offset) = ends.get(&place) else { continue };
            found += 1;
            is_restored &= saved.end_offset <= *end_offset;
            let newest_ms = saved.chunks.iter().map(|chunk| chunk.max_timestamp_ms).max();
            let has_existed = summary.point_ms.saturating_add(IN_FLIGHT_MS_MAX) < until_ms
                || newest_ms > Some(summary.point_ms.saturating_add(DISORDER_MS_MAX));
            if saved.end_offset > *end_offset && has_existed {
                self.note_ahead(place.0.clone(), &summary);
            }
            self.ends.entry(place.clone()).or_insert((saved.end_offset, summary.point_ms));
            self.starts.entry(place).or_insert_with(|| (summary.id.clone(), saved.start_offset));
        }
        // A backup reads the offsets a moment after its point, and before the ends of the logs.
        if !is_restored {
            return false;
        }
        let ids: BTreeMap<_, _> = contents.topics.iter().map(|topic| (&topic.name, &topic.id)).collect();
        for group in &contents.groups {
            for saved in &group.offsets {
                let Some(&id) = ids.get(&saved.topic) else { continue };
                let key = (group.name.clone(), (id.clone(), saved.partition));
                self.offsets.entry(key).or_insert_with(|| saved.clone());
            }
        }
        found == ends.len() && summary.skipped.is_empty()
    }

    pub(super) fn note_ahead(&mut self, topic_id: String, backup: &Summary) {
        self.ahead.entry(topic_id).or_insert_with(|| backup.id.clone());
    }

    /// Returns a line for the topics that end before records which may have existed at `until_ms`.
    pub(super) fn cut_off(&self, topics: &[Topic], until_ms: i64) -> Option<String> {
        let id = self.ahead.values().max()?;
        let names = topics.iter().filter(|topic| self.ahead.contains_key(&topic.id)).map(|topic| topic.name.as_str());
        let (names, until) = (listed("topic", &Vec::from_iter(names)), rfc3339(until_ms));
        Some(format!(
            "any records of {names} that existed at {until}, but have later timestamps: --backup {id} without --until restores them"
        ))
    }

    /// Returns a line for the topics that have grown since the earlier backup, and end in records without timestamps.
    pub(super) fn undated(&self, topics: &[Topic]) -> Option<String> {
        let is_undated = |(place, saved): (Place, &Partition)| {
            self.ends.get(&place).is_none_or(|(end_offset, _)| *end_offset < saved.end_offset)
                && saved.chunks.last().is_some_and(|chunk| chunk.max_timestamp_ms <= 0)
        };
        let undated = topics.iter().filter(|topic| places(std::slice::from_ref(topic)).any(is_undated));
        let names = Vec::from_iter(undated.map(|topic| topic.name.as_str()));
        (!names.is_empty()).then(|| {
            let names = listed("topic", &names);
            format!("an end at --until for {names}, whose records have no timestamps: choose an earlier backup with --backup")
        })
    }

    /// Returns a line for the topics with a partition whose start may have moved between `until_ms` and the backup.
    pub(super) fn deleted(&self, topics: &[Topic], until_ms: i64) -> Option<String> {
        let (mut names, mut backups) = (BTreeSet::<&str>::new(), BTreeSet::<&str>::new());
        for topic in topics {
            for (place, saved) in places(std::slice::from_ref(topic)) {
                let before = self.starts.get(&place);
                if saved.start_offset > before.map_or(0, |(_, start_offset)| *start_offset) {
                    names.insert(topic.name.as_str());
                    backups.extend(before.map(|(id, _)| id.as_str()));
                }
            }
        }
        let hint = backups.last().map(|id| format!(": --backup {id} has earlier ones")).unwrap_or_default();
        (!names.is_empty()).then(|| {
            let (names, until) = (listed("topic", &Vec::from_iter(names)), rfc3339(until_ms));
            format!("any records of {names} that were deleted between {until} and the backup{hint}")
        })
    }

    /// Names the topics whose last restored chunk has a record that was written after a backup, with a timestamp before it.
    pub(super) async fn warn_of_backdated(
        &self,
        repository: &Repository,
        topics: &[Topic],
        observer: &dyn Observer,
    ) -> Result<(), Error> {
        let mut names = Vec::new();
        for topic in topics {
            for (place, saved) in places(std::slice::from_ref(topic)) {
                let before = self.ends.get(&place).filter(|(end_offset, _)| *end_offset < saved.end_offset);
                let Some((&(end_offset, point_ms), chunk)) = before.zip(saved.chunks.last()) else { continue };
                let bytes = repository.read_chunk(&chunk.key(&place.0, place.1), chunk).await?;
                if has_earlier(&bytes, point_ms.saturating_sub(DISORDER_MS_MAX), end_offset..saved.end_offset) {
                    names.push(topic.name.as_str());
                    break;
                }
            }
        }
        if !names.is_empty() {
            observer.remark(&format!(
                "warning: {}: records were written well after their timestamps, so the restore may have some from after \
                 --until. To leave them out, restore an earlier backup with --backup",
                listed("topic", &names)
            ));
        }
        Ok(())
    }

    /// Returns a line for the topics among the `empty` ones that no backup has from before `until_ms`.
    pub(super) fn unseen(&self, empty: &[&Topic], until_ms: i64) -> Option<String> {
        let unseen = empty.iter().filter(|topic| !self.starts.contains_key(&(topic.id.clone(), 0)));
        let names = Vec::from_iter(unseen.map(|topic| topic.name.as_str()));
        (!names.is_empty()).then(|| {
            let (names, until) = (listed("topic", &names), rfc3339(until_ms));
            format!("any records of a deleted namesake of {names}: neither a record nor a backup shows that the saved one existed at {until}")
        })
    }

    /// Moves the groups back, because the records that the partitions in `shortened` have lost may be their output.
    /// Names the other groups that have moved or lost offsets since.
    pub(super) fn rewind(&self, contents: &mut Contents, shortened: &BTreeSet<Place>, observer: &dyn Observer) {
        let shortened: BTreeSet<&String> = shortened.iter().map(|(id, _)| id).collect();
        let topics: BTreeMap<_, _> = contents.topics.iter().map(|topic| (&topic.name, topic)).collect();
        let (mut moved, mut doubtful, mut kept) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
        let consumed = BTreeSet::from_iter(self.offsets.keys().map(|(group, (id, _))| (group, id)));
        let mut deleted = self.offsets.clone();
        deleted.retain(|(_, (id, _)), saved| topics.get(&saved.topic).is_some_and(|topic| topic.id == *id));
        for group in &mut contents.groups {
            for saved in &mut group.offsets {
                let Some(&topic) = topics.get(&saved.topic) else { continue };
                let Some(partition) = topic.partitions.get(saved.partition as usize) else { continue };
                let before = deleted.remove(&(group.name.clone(), (topic.id.clone(), saved.partition)));
                // Below the start, auto.offset.reset could skip the whole partition.
                let offset = before.as_ref().map_or(0, |before| before.offset).max(partition.start_offset);
                let restored_offset = saved.offset.min(partition.end_offset);
                if shortened.is_empty() || offset >= restored_offset {
                    if self.starts.contains_key(&(topic.id.clone(), saved.partition))
                        && offset != saved.offset.max(partition.start_offset)
                    {
                        kept.insert(group.name.clone());
                    }
                    continue;
                }
                // Few applications write to the topic that they read, so that alone sends none back to the start.
                if !consumed.contains(&(&group.name, &topic.id)) && shortened.iter().all(|id| **id == topic.id) {
                    doubtful.insert(group.name.clone());
                    continue;
                }
                saved.offset = offset;
                saved.metadata = before.map(|before| before.metadata).unwrap_or_default();
                moved.insert(group.name.clone());
            }
        }
        let repeats = "moved back to the offsets of a backup before --until, or else to the start, so records may be repeated, or skipped if a reset has followed that backup";
        let skips = "no backup has the offsets from before --until, so an application that writes to its input may skip records";
        let later = "the offsets have changed since the backup before --until, perhaps after that time, and the later ones are restored, so records may be skipped";
        let gone = "only the backup before --until has some of the offsets, so they are not restored";
        let deleted = deleted.into_keys().map(|(group, _)| group).collect();
        for (groups, text) in [(moved, repeats), (doubtful, skips), (kept, later), (deleted, gone)] {
            if !groups.is_empty() {
                let names = listed("group", &Vec::from_iter(groups.iter().map(String::as_str)));
                observer.remark(&harmless(&format!(
                    "warning: {names}: {text}. To choose other offsets, use `chronik-server group reset`"
                )));
            }
        }
    }

    /// Returns a line for the topics that compaction may have changed since `until_ms`. In a compacted topic, that takes a record
    /// which the partitions in `shortened` have lost, or an expired tombstone at the end. Any other may have had that policy for a while.
    pub(super) async fn compacted(
        &self,
        repository: &Repository,
        topics: &[Topic],
        shortened: &BTreeSet<Place>,
        until_ms: i64,
    ) -> Result<Option<String>, Error> {
        let mut names = Vec::new();
        for topic in topics {
            let is_mirror = topic.link_configs.contains_key(MIRROR_CONFIG);
            for (place, saved) in places(std::slice::from_ref(topic)) {
                let may_lack_values = match self.uncompacted.get(&place) {
                    None if topic.is_compacted() && !shortened.contains(&place) => {
                        let earlier_end = self.ends.get(&place).map_or(0, |(end_offset, _)| *end_offset);
                        // A late record with an earlier timestamp can follow the gap of a tombstone.
                        let may_be_late =
                            saved.chunks.last().is_some_and(|last| last.max_timestamp_ms > until_ms - DISORDER_MS_MAX);
                        if earlier_end > 0 && may_be_late {
                            let added =
                                Partition { start_offset: earlier_end.max(saved.start_offset), ..saved.clone() };
                            earlier_end < saved.end_offset && has_gap(repository, &place, &added).await?
                        } else {
                            earlier_end < saved.end_offset && ends_in_gap(repository, &place, saved).await?
                        }
                    }
                    _ if topic.is_compacted() && shortened.contains(&place) => {
                        has_gap(repository, &place, saved).await?
                    }
                    // A link leaves gaps for the markers of its source.
                    Some((earlier, was_mirror)) if is_mirror || *was_mirror => {
                        let common =
                            Partition { end_offset: saved.end_offset.min(earlier.end_offset), ..saved.clone() };
                        has_new_gap(repository, &place, &common, earlier).await?
                    }
                    Some((earlier, _)) => has_new_gap(repository, &place, saved, earlier).await?,
                    None => !topic.is_compacted() && !is_mirror && has_gap(repository, &place, saved).await?,
                };
                if may_lack_values {
                    names.push(topic.name.as_str());
                    break;
                }
            }
        }
        Ok((!names.is_empty()).then(|| {
            let (names, until) = (listed("topic", &names), rfc3339(until_ms));
            format!("any values of {names} that were compacted away between {until} and the backup: an earlier backup may have them")
        }))
    }
}

/// Returns the first few backups, and the first of each job: a frequent one must not hide another.
fn nearest<'a>(summaries: impl Iterator<Item = &'a Summary>) -> impl Iterator<Item = &'a Summary> {
    let mut jobs = BTreeSet::new();
    summaries
        .enumerate()
        .filter_map(move |(index, other)| (jobs.insert(&other.selection) || index < BACKUPS_READ_MAX).then_some(other))
}
