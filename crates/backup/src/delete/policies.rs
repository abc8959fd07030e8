//! Keeps the backups from before a change of `cleanup.policy`, which may be a mistake.
//!
//! The last backup under the old policy stays. The cleanup may begin only later, so the last one that has all records of its successor
//! stays too. That one also proves the change, once the topic is deleted.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::slice;

use chronik_tier::backup::{Repository, Summary, Topic};
use chronik_units::text::{harmless, listed};
use futures_util::{StreamExt, TryStreamExt, stream};

use super::compaction::has_fewer_records;
use crate::chain::is_damage;
use crate::divergence::{Damaged, PARALLEL_CHUNKS, diverged, ends_of};
use crate::error::Error;
use crate::progress::Observer;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Cleanup {
    Compaction,
    Retention,
}

/// A cleanup that a topic has had since the backup with this index.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Change {
    index: usize,
    cleanup: Cleanup,
}

/// A topic in the last backup so far that has it.
struct Seen {
    index: usize,
    topic: Topic,
    /// The changes whose cleanup has not shown since the first backup after them.
    changes: Vec<Change>,
}

/// Two states of a topic, between which a cleanup may have removed records.
#[derive(Clone, Copy)]
struct Doubt<'a> {
    cleanup: Cleanup,
    later: &'a Topic,
    earlier: &'a Topic,
    /// The cleanup is switched on, so a damaged chunk may hide its work.
    is_expected: bool,
}

/// The names of the topics for which a backup stays, by its index and the change.
type Reasons = BTreeMap<(usize, Change), BTreeSet<String>>;

/// Takes these backups out of the `expired` indexes. Returns them all, also those that had not expired.
pub(super) async fn spare_changed(
    repository: &Repository,
    summaries: &[Summary],
    expired: &mut BTreeSet<usize>,
    observer: &dyn Observer,
) -> Result<BTreeSet<usize>, Error> {
    let mut reasons = Reasons::new();
    for job in BTreeSet::from_iter(expired.iter().map(|index| summaries[*index].series().job)) {
        let members = Vec::from_iter((0..summaries.len()).filter(|index| summaries[*index].series().job == job));
        reasons.append(&mut Box::pin(find_changes(repository, summaries, &members, expired)).await?);
    }
    let needed = BTreeSet::from_iter(reasons.keys().map(|(index, _)| *index));
    // The advice to delete a backup would ignore the earlier change for which it stays too.
    let followers =
        BTreeSet::from_iter(reasons.keys().filter(|(index, it)| *index != it.index).map(|(index, _)| *index));
    reasons
        .retain(|(index, change), _| expired.contains(index) && (*index != change.index || !followers.contains(index)));
    for ((index, change), names) in reasons {
        expired.remove(&index);
        let (id, first) = (&summaries[index].id, &summaries[change.index].id);
        let topics = listed("topic", &Vec::from_iter(names.iter().map(String::as_str)));
        let cleanup = match change.cleanup {
            Cleanup::Compaction => format!("the compaction of {topics}"),
            Cleanup::Retention => format!("the retention of the compacted {topics}"),
        };
        observer.remark(&harmless(&if index == change.index {
            format!(
                "warning: backup {id} stays, because it is the last from before {cleanup}, and may have records that the later \
                 ones lack. If that `cleanup.policy` is intended, run `backup delete {id}`"
            )
        } else {
            format!("note: backup {id} stays with backup {first}, because it may have further records from before {cleanup}")
        }));
    }
    Ok(needed)
}

/// `members` are the backups of one job, oldest first.
async fn find_changes(
    repository: &Repository,
    summaries: &[Summary],
    members: &[usize],
    expired: &BTreeSet<usize>,
) -> Result<Reasons, Error> {
    let (mut seen, mut reasons) = (BTreeMap::<String, Seen>::new(), Reasons::new());
    let mut note =
        |index, change, topic: &Topic| _ = reasons.entry((index, change)).or_default().insert(topic.name.clone());
    for &index in members {
        let topics = match repository.manifest(&summaries[index].id).await {
            Err(error) if is_damage(&error) => continue,
            read => read?.contents.topics,
        };
        let mut doubts = Vec::new();
        for (later, before) in topics.iter().filter_map(|topic| Some((topic, seen.get(&topic.id)?))) {
            for cleanup in Cleanup::ALL {
                let is_expected = before.change_of(cleanup).is_some();
                if is_expected || (cleanup.applies_to(&before.topic) == Some(false) && expired.contains(&before.index))
                {
                    doubts.push(Doubt { cleanup, later, earlier: &before.topic, is_expected });
                }
            }
        }
        let cleaned = find_cleanups(&doubts, repository).await?;
        for topic in topics {
            let mut changes = Vec::new();
            for (before, cleanup) in
                seen.get(&topic.id).into_iter().flat_map(|before| Cleanup::ALL.map(|it| (before, it)))
            {
                let is_cleaned = cleaned.contains(&(topic.id.clone(), cleanup));
                let may_begin = is_cleaned || cleanup.applies_to(&topic) == Some(true);
                match before.change_of(cleanup) {
                    Some(change) if is_cleaned => note(before.index, change, &topic),
                    Some(change) => changes.push(change),
                    None if may_begin && cleanup.applies_to(&before.topic) == Some(false) => {
                        let change = Change { index: before.index, cleanup };
                        note(before.index, change, &topic);
                        changes.push(change);
                    }
                    None => {}
                }
            }
            seen.insert(topic.id.clone(), Seen { index, topic, changes });
        }
    }
    seen.values().for_each(|last| last.changes.iter().for_each(|change| note(last.index, *change, &last.topic)));
    Ok(reasons)
}

/// Returns the cleanups that have removed records, each with the ID of its topic.
async fn find_cleanups(doubts: &[Doubt<'_>], repository: &Repository) -> Result<BTreeSet<(String, Cleanup)>, Error> {
    let found = RefCell::new(BTreeSet::new());
    let logs = doubts.iter().flat_map(|doubt| (0..doubt.earlier.partitions.len()).map(move |index| (doubt, index)));
    let compare = async |(doubt, index): (&Doubt<'_>, usize)| {
        let key = (doubt.later.id.clone(), doubt.cleanup);
        let is_known = found.borrow().contains(&key);
        if !is_known && doubt.holds_for(index, repository).await? {
            found.borrow_mut().insert(key);
        }
        Ok::<_, Error>(())
    };
    stream::iter(logs).map(|log| Box::pin(compare(log))).buffer_unordered(PARALLEL_CHUNKS).try_collect::<()>().await?;
    let mut found = found.take();
    for Doubt { cleanup, later, earlier, .. } in doubts {
        // Another history has other records, and its own rule.
        let key = (later.id.clone(), *cleanup);
        if found.contains(&key) {
            let ends = ends_of(slice::from_ref(earlier));
            if !diverged(slice::from_ref(later), &[&ends], Damaged::IsSkipped, repository).await?.is_empty() {
                found.remove(&key);
            }
        }
    }
    Ok(found)
}

impl Seen {
    fn change_of(&self, cleanup: Cleanup) -> Option<Change> {
        self.changes.iter().copied().find(|change| change.cleanup == cleanup)
    }
}

impl Doubt<'_> {
    async fn holds_for(&self, index: usize, repository: &Repository) -> Result<bool, Error> {
        let (later, earlier) = (self.later.partitions.get(index), &self.earlier.partitions[index]);
        Ok(match self.cleanup {
            Cleanup::Compaction => {
                has_fewer_records((self.later, self.earlier), index, repository).await?.unwrap_or(self.is_expected)
            }
            Cleanup::Retention => {
                !earlier.chunks.is_empty() && later.is_some_and(|later| later.start_offset > earlier.start_offset)
            }
        })
    }
}

impl Cleanup {
    const ALL: [Cleanup; 2] = [Cleanup::Compaction, Cleanup::Retention];

    /// Returns `None` for the backup of an early version, which has no policy.
    fn applies_to(self, topic: &Topic) -> Option<bool> {
        let word = if self == Cleanup::Compaction { "compact" } else { "delete" };
        Some(topic.retention.get("cleanup.policy")?.contains(word))
    }
}
