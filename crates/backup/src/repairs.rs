//! Finds the saved records that `repair` has given up since. They lie in the middle of a log, and their hole looks like compaction.
//!
//! A backup lists the holes that it has reported, so each is reported once, and a missed answer of a node only delays that.

use std::collections::BTreeSet;
use std::ops::Range;

use chronik_client::Cluster;
use chronik_log::batch::batches;
use chronik_tier::backup::{Manifest, Repository, Summary, Topic};
use chronik_units::text::{harmless, listed};

use crate::catalogue::Catalogue;
use crate::chain::is_damage;
use crate::error::Error;
use crate::point::{given_up_offsets, parse_id};
use crate::progress::Observer;
use crate::requests::briefly;

const GIVEN_UP: &str = " were given up by a repair, and only earlier points can have their records";

/// Given-up offsets within a partition of a backup.
struct Hole<'a> {
    topic: &'a Topic,
    index: i32,
    offsets: Range<i64>,
}

/// Lists the holes of a new backup in its summary. Unless it is a base, it also notes the last backups with their records.
pub(crate) async fn note(manifest: &mut Manifest, cluster: &Cluster, repository: &Repository, observer: &dyn Observer) {
    let Manifest { summary, contents } = manifest;
    let (given_up, mut holes) = (briefly(cluster, given_up_offsets).await, Vec::new());
    for topic in &contents.topics {
        let id = parse_id(&topic.id);
        for &((_, index), start, end) in given_up.range(((id, 0), 0, 0)..=((id, i32::MAX), i64::MAX, i64::MAX)) {
            let Some(saved) = topic.partitions.get(index as usize) else { continue };
            let is_within = saved.start_offset < end && start < saved.end_offset;
            holes.extend(is_within.then_some(Hole { topic, index, offsets: start..end }));
        }
    }
    if !holes.is_empty()
        && let Err(error) = compare(holes, summary, repository, observer).await
    {
        observer.remark(&harmless(&format!(
            "warning: `repair` has given up records, and the backup cannot tell which earlier one has them. Delete none until a \
             backup has succeeded without this warning: {error}"
        )));
    }
}

/// Returns the gaps of a journal that adopts this `base` after the `earlier` ones.
pub(crate) fn gaps(base: &Summary, earlier: &[Summary]) -> Vec<String> {
    let known = BTreeSet::from_iter(earlier.iter().flat_map(|summary| &summary.given_up));
    let new = base.given_up.iter().filter(|line| !earlier.is_empty() && !known.contains(line));
    new.filter_map(|line| Some(format!("{}{GIVEN_UP}", line.split_once(' ')?.1))).collect()
}

/// Returns whether [`gaps`] has made this line.
pub(crate) fn is_gap(gap: &str) -> bool {
    gap.ends_with(GIVEN_UP)
}

async fn compare(
    holes: Vec<Hole<'_>>,
    new: &mut Summary,
    repository: &Repository,
    observer: &dyn Observer,
) -> Result<(), Error> {
    let mut earlier = Catalogue::load(repository).await?.summaries;
    earlier.retain(|summary| summary.series().job == new.series().job);
    // A backup from a clock that was ahead is not the newest.
    earlier.sort_by_key(|summary| summary.point_ms <= new.point_ms);
    let known = BTreeSet::from_iter(earlier.iter().flat_map(|summary| &summary.given_up));
    let (mut lines, mut unreported) = (Vec::new(), Vec::new());
    for hole in holes {
        let line = hole.line();
        if known.contains(&line) {
            lines.push(line);
        // The backup may have reused the chunks with the records, or have read another replica.
        } else if !hole.is_filled_in(hole.topic, repository).await? {
            lines.push(line);
            unreported.push(hole);
        }
    }
    for summary in earlier.iter().rev().filter(|_| new.journal_id.is_none()) {
        if unreported.is_empty() {
            break;
        }
        let names = take_filled(&mut unreported, summary, repository).await?;
        if !names.is_empty() {
            observer.remark(&harmless(&format!(
                "warning: backup {} has records of {} that `repair` has given up, and this backup lacks. Restore them from that \
                 backup under a prefix",
                summary.id,
                listed("topic", &Vec::from_iter(names))
            )));
            new.diverges_from.retain(|id| *id != summary.id);
            new.diverges_from.push(summary.id.clone());
        }
    }
    new.given_up = lines;
    Ok(())
}

/// Removes the `holes` in which a backup has records, and returns their topics.
async fn take_filled<'a>(
    holes: &mut Vec<Hole<'a>>,
    backup: &Summary,
    repository: &Repository,
) -> Result<BTreeSet<&'a str>, Error> {
    let topics = match repository.manifest(&backup.id).await {
        Err(error) if is_damage(&error) => Vec::new(),
        read => read?.contents.topics,
    };
    let mut names = BTreeSet::new();
    for hole in std::mem::take(holes) {
        match topics.iter().find(|topic| topic.id == hole.topic.id) {
            Some(saved) if hole.is_filled_in(saved, repository).await? => _ = names.insert(hole.topic.name.as_str()),
            _ => holes.push(hole),
        }
    }
    Ok(names)
}

impl Hole<'_> {
    fn line(&self) -> String {
        let (Topic { id, name, .. }, Range { start, end }) = (self.topic, &self.offsets);
        format!("{id} offsets {start} to {} of {name}-{}", end - 1, self.index)
    }

    /// Returns whether a state of the topic has a record here. A damaged chunk has none.
    async fn is_filled_in(&self, topic: &Topic, repository: &Repository) -> Result<bool, Error> {
        let Range { start, end } = self.offsets;
        let chunks = topic.partitions.get(self.index as usize).into_iter().flat_map(|partition| &partition.chunks);
        for chunk in chunks.filter(|chunk| chunk.start_offset < end && start < chunk.end_offset) {
            let bytes = match repository.read_chunk(&chunk.key(&topic.id, self.index), chunk).await {
                Err(error) if is_damage(&error) => continue,
                read => read?,
            };
            let mut within = batches(&bytes).flatten().filter(|batch| self.offsets.contains(&batch.last_offset()));
            if within.any(|batch| !batch.is_control() && batch.record_count() > 0) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
