//! Keeps the backups from before a change of `cleanup.policy`, which may be a mistake.
//!
//! The last backup under the old policy stays. The cleanup may begin only later, so the last one that has all records of its successor
//! stays too. That one also proves the change, once the topic is deleted.

use std::collections::{BTreeMap, BTreeSet};
use std::slice;

use chronik_tier::backup::{Repository, Summary, Topic};
use chronik_units::text::{harmless, listed};
use futures_util::{StreamExt, TryStreamExt, stream};

use super::compaction::{common_offsets, has_fewer_records};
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
    /// No cleanup has shown since the first backup after that change.
    change: Option<Change>,
}

/// The names of the topics for which a backup stays, by its index and the change.
type Reasons = BTreeMap<(usize, Change), BTreeSet<String>>;

/// Takes these backups out of the `expired` indexes.
pub(super) async fn spare_changed(
    repository: &Repository,
    summaries: &[Summary],
    expired: &mut BTreeSet<usize>,
    observer: &dyn Observer,
) -> Result<(), Error> {
    let mut reasons = Reasons::new();
    for job in BTreeSet::from_iter(expired.iter().map(|index| summaries[*index].series().job)) {
        let members = Vec::from_iter((0..summaries.len()).filter(|index| summaries[*index].series().job == job));
        reasons.append(&mut Box::pin(find_changes(repository, summaries, &members, expired)).await?);
    }
    for ((index, change), names) in reasons.into_iter().filter(|((index, _), _)| expired.remove(index)) {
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
    Ok(())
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
    for (position, &index) in members.iter().enumerate() {
        let others = seen.values().map(|seen| &seen.index).chain(&members[position..]);
        if !others.into_iter().any(|other| expired.contains(other)) {
            break;
        }
        let topics = match repository.manifest(&summaries[index].id).await {
            Err(error) if is_damage(&error) => continue,
            read => read?.contents.topics,
        };
        let doubts = topics.iter().filter_map(|topic| {
            let before = seen.get(&topic.id)?;
            let unseen = || lacked_cleanup(&before.topic).filter(|_| expired.contains(&before.index));
            Some((before.change.map(|change| change.cleanup).or_else(unseen)?, topic, &before.topic))
        });
        let cleaned = cleaned_topics(Vec::from_iter(doubts), repository).await?;
        for topic in topics {
            let is_cleaned = cleaned.contains(&topic.id);
            let change = seen.remove(&topic.id).and_then(|before| match before.change {
                Some(change) if is_cleaned => {
                    note(before.index, change, &topic);
                    None
                }
                Some(change) => Some(change),
                None => {
                    let cleanup =
                        lacked_cleanup(&before.topic).filter(|it| is_cleaned || it.begins(&topic, &before.topic))?;
                    note(before.index, Change { index: before.index, cleanup }, &topic);
                    Some(Change { index: before.index, cleanup })
                }
            });
            seen.insert(topic.id.clone(), Seen { index, topic, change });
        }
    }
    seen.values().for_each(|last| last.change.into_iter().for_each(|change| note(last.index, change, &last.topic)));
    Ok(reasons)
}

/// Returns the IDs of the topics from which a cleanup has removed records. Each comes with its later and its earlier state.
async fn cleaned_topics(
    doubts: Vec<(Cleanup, &Topic, &Topic)>,
    repository: &Repository,
) -> Result<BTreeSet<String>, Error> {
    let logs = doubts.iter().flat_map(|doubt| (0..doubt.2.partitions.len()).map(move |index| (*doubt, index)));
    let compared = stream::iter(logs).map(|((cleanup, later, earlier), index)| {
        Box::pin(async move {
            Ok::<_, Error>(cleanup.has_removed((later, earlier), index, repository).await?.then_some(&later.id))
        })
    });
    let found: Vec<_> = compared.buffer_unordered(PARALLEL_CHUNKS).try_collect().await?;
    let (found, mut cleaned) = (BTreeSet::from_iter(found.into_iter().flatten()), BTreeSet::new());
    for (_, later, earlier) in doubts.iter().filter(|(_, later, _)| found.contains(&later.id)) {
        // Another history has other records, and its own rule.
        let ends = ends_of(slice::from_ref(earlier));
        if diverged(slice::from_ref(later), &[&ends], Damaged::IsSkipped, repository).await?.is_empty() {
            cleaned.insert(later.id.clone());
        }
    }
    Ok(cleaned)
}

/// Returns the cleanup that a topic with records does not have. Backups of early versions have no policy.
fn lacked_cleanup(topic: &Topic) -> Option<Cleanup> {
    topic.chunks().next()?;
    [Cleanup::Compaction, Cleanup::Retention].into_iter().find(|cleanup| cleanup.applies_to(topic) == Some(false))
}

impl Cleanup {
    fn applies_to(self, topic: &Topic) -> Option<bool> {
        let word = if self == Cleanup::Compaction { "compact" } else { "delete" };
        Some(topic.retention.get("cleanup.policy")?.contains(word))
    }

    /// Returns whether the `later` policy has this cleanup. Compaction needs offsets of the `earlier` backup that retention has left.
    fn begins(self, later: &Topic, earlier: &Topic) -> bool {
        let mut logs = later.partitions.iter().zip(&earlier.partitions);
        self.applies_to(later) == Some(true)
            && (self == Cleanup::Retention || logs.any(|(later, earlier)| !common_offsets(later, earlier).is_empty()))
    }

    async fn has_removed(self, topics: (&Topic, &Topic), index: usize, repository: &Repository) -> Result<bool, Error> {
        let (later, earlier) = (topics.0.partitions.get(index), &topics.1.partitions[index]);
        match self {
            Cleanup::Compaction => has_fewer_records(topics, index, repository).await,
            Cleanup::Retention => {
                Ok(!earlier.chunks.is_empty() && later.is_some_and(|later| later.start_offset > earlier.start_offset))
            }
        }
    }
}
