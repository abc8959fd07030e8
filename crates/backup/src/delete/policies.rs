//! Keeps the backups from before a change of `cleanup.policy`, which may be a mistake.
//!
//! The last backup under the old policy stays. The cleanup may begin only later, so for each partition the last one that has all
//! records of its successor stays too. So does the one that shows a cleanup, because later ones may no longer have those offsets.
//! The last backup of a topic also proves the change, once the topic is deleted.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::slice;

use chronik_tier::backup::{Repository, Summary, Topic};
use chronik_units::text::{harmless, listed};
use futures_util::{StreamExt, TryStreamExt, stream};

use super::compaction::has_fewer_records;
use crate::catalogue::Catalogue;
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
    /// By cleanup, its last change, and the partitions in which it has shown since the first backup after that.
    pending: BTreeMap<Cleanup, (Change, BTreeSet<usize>)>,
}

/// Two states of a partition, between which a cleanup may have removed records.
#[derive(Clone, Copy)]
struct Doubt<'a> {
    cleanup: Cleanup,
    later: &'a Topic,
    earlier: &'a Topic,
    partition: usize,
    /// The cleanup is pending there, so a damaged chunk may hide its work.
    is_expected: bool,
}

/// By the ID of a topic and a cleanup: the partitions from which it may have removed records, and whether that is certain.
type Cleaned = BTreeMap<(String, Cleanup), BTreeMap<usize, bool>>;

/// The names of the topics for which a backup stays, by its index and the change.
type Reasons = BTreeMap<(usize, Change), BTreeSet<String>>;

/// Takes these backups out of the `expired` indexes. Returns them all, also those that had not expired.
pub(super) async fn spare_changed(
    repository: &Repository,
    summaries: &[Summary],
    expired: &mut BTreeSet<usize>,
    observer: &dyn Observer,
) -> Result<BTreeSet<usize>, Error> {
    let reasons = find_reasons(repository, summaries, expired).await?;
    let followers =
        BTreeSet::from_iter(reasons.keys().filter(|(index, it)| *index != it.index).map(|(index, _)| *index));
    for ((index, change), names) in reasons.iter().filter(|((index, _), _)| expired.contains(index)) {
        let (id, first, cleanup) = (&summaries[*index].id, &summaries[change.index].id, change.cleanup.of(names));
        observer.remark(&harmless(&if *index == change.index {
            // That advice would ignore the earlier change for which the backup stays too.
            let advice = format!(". If that `cleanup.policy` is intended, run `backup delete {id}`");
            format!(
                "warning: backup {id} stays, because it is the last from before {cleanup}, and may have records that the later \
                 ones lack{}",
                if followers.contains(index) { "" } else { &advice }
            )
        } else {
            format!(
                "note: backup {id} stays with backup {first}, because it may have further records from before {cleanup}, or \
                 shows their loss. If that change was a mistake, restore only those topics, with `--set cleanup.policy={}`",
                change.cleanup.policy_without()
            )
        }));
    }
    let needed = BTreeSet::from_iter(reasons.keys().map(|(index, _)| *index));
    expired.retain(|index| !needed.contains(index));
    Ok(needed)
}

/// Names the changes for which the rotation would keep the backups that an operator deletes.
pub(super) async fn warn_of(repository: &Repository, ids: &[String], observer: &dyn Observer) -> Result<(), Error> {
    let summaries = Catalogue::load(repository).await?.summaries;
    let deleted = BTreeSet::from_iter((0..summaries.len()).filter(|index| ids.contains(&summaries[*index].id)));
    // A backup may count for a policy that was changed and set back between any two earlier ones.
    let job = |index: usize| summaries[index].series().job;
    let last_deleted = BTreeMap::from_iter(deleted.iter().map(|&index| (job(index), index)));
    let is_compared = |index: &usize| last_deleted.get(&job(*index)).is_some_and(|last| index <= last);
    let compared = BTreeSet::from_iter((0..summaries.len()).filter(is_compared));
    for ((index, change), names) in find_reasons(repository, &summaries, &compared).await? {
        if deleted.contains(&index) {
            observer.remark(&harmless(&format!(
                "warning: backup {} may have the last copy of records from before {}, or show their loss",
                summaries[index].id,
                change.cleanup.of(&names)
            )));
        }
    }
    Ok(())
}

async fn find_reasons(
    repository: &Repository,
    summaries: &[Summary],
    expired: &BTreeSet<usize>,
) -> Result<Reasons, Error> {
    let mut reasons = Reasons::new();
    for job in BTreeSet::from_iter(expired.iter().map(|index| summaries[*index].series().job)) {
        let members = Vec::from_iter((0..summaries.len()).filter(|index| summaries[*index].series().job == job));
        reasons.append(&mut Box::pin(find_changes(repository, summaries, &members, expired)).await?);
    }
    Ok(reasons)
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
        let pairs = topics.iter().filter_map(|topic| Some((topic, seen.get(&topic.id)?)));
        let doubts = pairs.flat_map(|(topic, before)| before.doubts(topic, expired.contains(&before.index)));
        let mut cleaned = find_cleanups(Vec::from_iter(doubts), repository).await?;
        for topic in topics {
            let mut pending = BTreeMap::new();
            if let Some(before) = seen.remove(&topic.id) {
                pending = before.pending;
                for cleanup in Cleanup::ALL {
                    let cleaned = cleaned.remove(&(topic.id.clone(), cleanup)).unwrap_or_default();
                    let is_open = |done: &BTreeSet<usize>| cleaned.keys().any(|partition| !done.contains(partition));
                    if let Some((change, done)) = pending.get_mut(&cleanup).filter(|(_, done)| is_open(done)) {
                        note(before.index, *change, &topic);
                        note(index, *change, &topic);
                        done.extend(
                            cleaned.iter().filter_map(|(partition, is_certain)| is_certain.then_some(partition)),
                        );
                    }
                    let has_had_records = topic.partitions.iter().any(|partition| partition.end_offset > 0);
                    let may_begin =
                        !cleaned.is_empty() || (cleanup.applies_to(&topic) == Some(true) && has_had_records);
                    if may_begin && cleanup.applies_to(&before.topic) == Some(false) {
                        let change = Change { index: before.index, cleanup };
                        note(before.index, change, &topic);
                        if !cleaned.is_empty() {
                            note(index, change, &topic);
                        }
                        pending.insert(cleanup, (change, BTreeSet::new()));
                    }
                }
            }
            pending.retain(|_, (_, done)| done.len() < topic.partitions.len());
            seen.insert(topic.id.clone(), Seen { index, topic, pending });
        }
    }
    for last in seen.values() {
        last.pending.values().for_each(|(change, _)| note(last.index, *change, &last.topic));
    }
    Ok(reasons)
}

async fn find_cleanups(doubts: Vec<Doubt<'_>>, repository: &Repository) -> Result<Cleaned, Error> {
    let cleaned = RefCell::new(Cleaned::new());
    let compare = async |doubt: &Doubt<'_>| {
        let key = (doubt.later.id.clone(), doubt.cleanup);
        // One partition is enough to show a new change.
        let is_needed = doubt.is_expected || !cleaned.borrow().contains_key(&key);
        let holds = if is_needed { doubt.holds(repository).await? } else { Some(false) };
        if holds.unwrap_or(doubt.is_expected) {
            cleaned.borrow_mut().entry(key).or_default().insert(doubt.partition, holds.is_some());
        }
        Ok::<_, Error>(())
    };
    let compared = stream::iter(&doubts).map(|doubt| Box::pin(compare(doubt)));
    compared.buffer_unordered(PARALLEL_CHUNKS).try_collect::<()>().await?;
    let mut cleaned = cleaned.take();
    let topics =
        BTreeMap::from_iter(doubts.iter().map(|it| ((it.later.id.clone(), it.cleanup), (it.later, it.earlier))));
    // Another history has other records, and its own rule.
    for (key, (later, earlier)) in topics {
        if cleaned.contains_key(&key) {
            let ends = ends_of(slice::from_ref(earlier));
            if !diverged(slice::from_ref(later), &[&ends], Damaged::IsSkipped, repository).await?.is_empty() {
                cleaned.remove(&key);
            }
        }
    }
    Ok(cleaned)
}

impl Seen {
    /// Returns the pending cleanups, and those that a policy may have had only between this backup and the `later` one.
    fn doubts<'a>(&'a self, later: &'a Topic, is_expired: bool) -> impl Iterator<Item = Doubt<'a>> {
        Cleanup::ALL.into_iter().flat_map(move |cleanup| {
            let may_be_unseen = is_expired && cleanup.applies_to(&self.topic) == Some(false);
            (0..self.topic.partitions.len()).filter_map(move |partition| {
                let is_expected = self.pending.get(&cleanup).is_some_and(|(_, done)| !done.contains(&partition));
                (is_expected || may_be_unseen).then_some(Doubt {
                    cleanup,
                    later,
                    earlier: &self.topic,
                    partition,
                    is_expected,
                })
            })
        })
    }
}

impl Doubt<'_> {
    /// Returns `None` if a chunk is damaged.
    async fn holds(&self, repository: &Repository) -> Result<Option<bool>, Error> {
        let (later, earlier) = (self.later.partitions.get(self.partition), &self.earlier.partitions[self.partition]);
        match self.cleanup {
            Cleanup::Compaction => has_fewer_records((self.later, self.earlier), self.partition, repository).await,
            Cleanup::Retention => Ok(Some(
                !earlier.chunks.is_empty() && later.is_some_and(|later| later.start_offset > earlier.start_offset),
            )),
        }
    }
}

impl Cleanup {
    const ALL: [Cleanup; 2] = [Cleanup::Compaction, Cleanup::Retention];

    fn of(self, names: &BTreeSet<String>) -> String {
        let topics = listed("topic", &Vec::from_iter(names.iter().map(String::as_str)));
        match self {
            Cleanup::Compaction => format!("the compaction of {topics}"),
            Cleanup::Retention => format!("the retention of the compacted {topics}"),
        }
    }

    fn policy_without(self) -> &'static str {
        if self == Cleanup::Compaction { "delete" } else { "compact" }
    }

    /// Returns `None` for the backup of an early version, which has no policy.
    fn applies_to(self, topic: &Topic) -> Option<bool> {
        let word = if self == Cleanup::Compaction { "compact" } else { "delete" };
        Some(topic.retention.get("cleanup.policy")?.contains(word))
    }
}
