//! Finds the changes of `cleanup.policy` in the backups of a store, and names the backups that stay for them.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::slice;

use chronik_state::backup::policies::{Change, Cleaned, Cleanup, Doubt, PolicyHistory, SavedTopic};
use chronik_tier::backup::{Repository, Summary, Topic};
use chronik_units::text::{harmless, listed};
use futures_util::{StreamExt, TryStreamExt, stream};

use super::compaction::has_fewer_records;
use crate::catalogue::Catalogue;
use crate::chain::is_damage;
use crate::divergence::{Damaged, PARALLEL_CHUNKS, diverged, ends_of};
use crate::error::Error;
use crate::progress::Observer;

/// A doubt, and the two states of its topic that answer it.
struct Comparison<'a> {
    doubt: Doubt,
    later: &'a Topic,
    earlier: &'a Topic,
}

/// By the ID of a topic and a cleanup.
type Cleanups = BTreeMap<(String, Cleanup), Cleaned>;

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
        let (id, first, cleanup) =
            (&summaries[*index].id, &summaries[change.index].id, describe(change.cleanup, names));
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
                policy_without(change.cleanup)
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
                describe(change.cleanup, &names)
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
    // By its ID, each topic as the last backup so far has it.
    let (mut seen, mut reasons) = (BTreeMap::<String, (Topic, PolicyHistory)>::new(), Reasons::new());
    let mut note = |reason, topic: &Topic| _ = reasons.entry(reason).or_default().insert(topic.name.clone());
    for &index in members {
        let topics = match repository.manifest(&summaries[index].id).await {
            Err(error) if is_damage(&error) => continue,
            read => read?.contents.topics,
        };
        let pairs = topics.iter().filter_map(|topic| Some((topic, seen.get(&topic.id)?)));
        let comparisons = pairs.flat_map(|(later, (earlier, history))| {
            history.doubts(expired.contains(&history.index())).map(move |doubt| Comparison { doubt, later, earlier })
        });
        let mut cleanups = find_cleanups(Vec::from_iter(comparisons), repository).await?;
        for topic in topics {
            let history = match seen.remove(&topic.id) {
                Some((_, mut history)) => {
                    let cleaned = |cleanup| cleanups.remove(&(topic.id.clone(), cleanup)).unwrap_or_default();
                    history.advance(saved(index, &topic), cleaned).into_iter().for_each(|reason| note(reason, &topic));
                    history
                }
                None => PolicyHistory::new(saved(index, &topic)),
            };
            seen.insert(topic.id.clone(), (topic, history));
        }
    }
    for (topic, history) in seen.values() {
        history.finish().for_each(|reason| note(reason, topic));
    }
    Ok(reasons)
}

fn saved(index: usize, topic: &Topic) -> SavedTopic {
    let cleanups = |policy: &String| Cleanup::ALL.into_iter().filter(|it| policy.contains(it.word())).collect();
    SavedTopic {
        index,
        cleanups: topic.retention.get("cleanup.policy").map(cleanups),
        partitions: topic.partitions.len(),
        has_had_records: topic.partitions.iter().any(|partition| partition.end_offset > 0),
    }
}

async fn find_cleanups(comparisons: Vec<Comparison<'_>>, repository: &Repository) -> Result<Cleanups, Error> {
    let cleanups = RefCell::new(Cleanups::new());
    let compare = async |comparison: &Comparison<'_>| {
        let (key, doubt) = (comparison.key(), comparison.doubt);
        // One partition is enough to show a new change.
        let is_needed = doubt.is_expected || !cleanups.borrow().contains_key(&key);
        let shows_loss = if is_needed { comparison.shows_loss(repository).await? } else { Some(false) };
        if shows_loss.unwrap_or(doubt.is_expected) {
            cleanups.borrow_mut().entry(key).or_default().insert(doubt.partition, shows_loss.is_some());
        }
        Ok::<_, Error>(())
    };
    let compared = stream::iter(&comparisons).map(|comparison| Box::pin(compare(comparison)));
    compared.buffer_unordered(PARALLEL_CHUNKS).try_collect::<()>().await?;
    let mut cleanups = cleanups.take();
    // Another history has other records, and its own rule.
    for (key, Comparison { later, earlier, .. }) in BTreeMap::from_iter(comparisons.iter().map(|it| (it.key(), it))) {
        if cleanups.contains_key(&key) {
            let ends = ends_of(slice::from_ref(*earlier));
            if !diverged(slice::from_ref(*later), &[&ends], Damaged::IsSkipped, repository).await?.is_empty() {
                cleanups.remove(&key);
            }
        }
    }
    Ok(cleanups)
}

impl Comparison<'_> {
    fn key(&self) -> (String, Cleanup) {
        (self.later.id.clone(), self.doubt.cleanup)
    }

    /// Returns `None` if a chunk is damaged.
    async fn shows_loss(&self, repository: &Repository) -> Result<Option<bool>, Error> {
        let Doubt { cleanup, partition, .. } = self.doubt;
        let (later, earlier) = (self.later.partitions.get(partition), &self.earlier.partitions[partition]);
        match cleanup {
            Cleanup::Compaction => has_fewer_records((self.later, self.earlier), partition, repository).await,
            Cleanup::Retention => Ok(Some(
                !earlier.chunks.is_empty() && later.is_some_and(|later| later.start_offset > earlier.start_offset),
            )),
        }
    }
}

fn describe(cleanup: Cleanup, names: &BTreeSet<String>) -> String {
    let topics = listed("topic", &Vec::from_iter(names.iter().map(String::as_str)));
    match cleanup {
        Cleanup::Compaction => format!("the compaction of {topics}"),
        Cleanup::Retention => format!("the retention of the compacted {topics}"),
    }
}

fn policy_without(cleanup: Cleanup) -> &'static str {
    if cleanup == Cleanup::Compaction { Cleanup::Retention.word() } else { Cleanup::Compaction.word() }
}
