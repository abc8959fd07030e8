//! Takes a point: sends the steps of [`chronik_state::backup::point`] to all nodes, and judges their answers.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::ops::Range;
use std::time::Duration;

use chronik_client::backup::{Action, BackupQuery, BackupReply, ClosedTopics};
use chronik_client::{Cluster, Metadata, OffsetQuery, To, Topic, Topics};
use chronik_operations::backup_query::{self, Answer};
use chronik_operations::groups::{self, Wanted};
use chronik_state::backup::deletion::ClosedOffsets;
use chronik_state::backup::point::{Step, is_confirmed, step_of, steps};
use chronik_tier::backup::{Group, GroupOffset};
use chronik_units::text::listed;
use futures_util::future::join_all;

use crate::error::Error;

/// A point goes on without a node that is silent for so long, beyond the time of the hold.
const STEP_TIMEOUT: Duration = Duration::from_secs(2);

/// The reason why a point is not exact after a change of the topics, or while ACLs hide some.
pub(crate) const UNLISTED_TOPICS: &str =
    "the nodes have led other topics than the metadata lists, as when ACLs hide some from this user";

/// The ID of a topic, and the index of a partition.
pub(crate) type LogKey = (u128, i32);

#[derive(Default)]
pub(crate) struct Point {
    /// From after the ends were read.
    pub(crate) metadata: Metadata,
    /// Lacks the partitions whose leader has not answered.
    pub(crate) ends: BTreeMap<LogKey, End>,
    /// Without share groups.
    pub(crate) groups: Vec<Group>,
    /// But for `denied_groups`.
    pub(crate) has_all_groups: bool,
    /// The listed groups that the user may not describe. A hold reads all groups.
    pub(crate) denied_groups: BTreeSet<String>,
    pub(crate) is_hold_unbroken: bool,
    /// The reason why it is not exact.
    pub(crate) inexact: Option<String>,
    /// One for each node. They stay the same while the metadata does.
    pub(crate) metadata_indexes: Vec<u64>,
    /// One for each node that coordinates groups.
    pub(crate) closed: Vec<ClosedTopics>,
}

/// A partition as its leader has reported it.
#[derive(Clone, Copy, Default)]
pub(crate) struct End {
    pub(crate) leader: i32,
    pub(crate) leader_epoch: i32,
    pub(crate) start_offset: i64,
    pub(crate) end_offset: i64,
    /// The first offset of the oldest open transaction.
    pub(crate) stable_offset: Option<i64>,
    pub(crate) is_confirmed: bool,
}

type Replies = Vec<(i32, BackupReply)>;

/// Returns the ID of a topic in the cluster as a number.
pub(crate) fn id_of(topic: &Topic) -> u128 {
    u128::from_be_bytes(topic.id.to_bytes())
}

/// The same for the ID in a backup.
pub(crate) fn parse_id(id: &str) -> u128 {
    u128::from_str_radix(id, 16).unwrap_or_default()
}

/// Returns the beginning of the gap that an entry has for a topic which was deleted while the journal was behind.
pub(crate) fn deletion_gap(topic: &str) -> String {
    format!("topic `{topic}` was deleted while the journal was behind, which lacks")
}

/// Returns the topic of such a gap.
pub(crate) fn topic_of_gap(gap: &str) -> Option<&str> {
    let (topic, _) = gap.strip_prefix("topic `")?.split_once('`')?;
    gap.starts_with(&deletion_gap(topic)).then_some(topic)
}

/// The gap in the first entry after a time in which the cluster did not count its deletions for this journal.
pub(crate) const PAUSE_GAP: &str = "the cluster has run without this journal, which lacks any topics and records that were written and deleted meanwhile";

const DELETED_UNREAD: &str = " were deleted before they were copied";

/// Returns the gap that an entry has for records of a partition which it has skipped.
pub(crate) fn records_gap(partition: &str, offsets: Range<i64>) -> String {
    format!("offsets {} to {} of {partition}{DELETED_UNREAD}", offsets.start, offsets.end - 1)
}

/// Returns the partition of such a gap.
pub(crate) fn partition_of_records_gap(gap: &str) -> Option<&str> {
    Some(gap.strip_suffix(DELETED_UNREAD)?.split_once(" of ")?.1)
}

/// Returns the topic of such a gap.
pub(crate) fn topic_of_records_gap(gap: &str) -> Option<&str> {
    Some(partition_of_records_gap(gap)?.rsplit_once('-')?.0)
}

/// Returns the line of a summary's `lacks` for these groups, if there are any.
pub(crate) fn denied_offsets<'a>(groups: impl IntoIterator<Item = &'a String>) -> Option<String> {
    let names: Vec<&str> = groups.into_iter().map(String::as_str).collect();
    (!names.is_empty()).then(|| format!("the offsets of {}, which the user may not describe", listed("group", &names)))
}

/// Returns a point, or the reason why the cluster takes none. Only the topics that are `wanted` can make it inexact.
pub(crate) async fn take(
    cluster: &Cluster,
    hold_ms: i64,
    wanted: &dyn Fn(&Topic) -> bool,
) -> Result<Result<Point, &'static str>, Error> {
    let mut nodes: Vec<i32> = cluster.metadata(Topics::None).await?.brokers.into_keys().collect();
    let (token, mut replies, mut refusal) = (RandomState::new().hash_one(0), BTreeMap::new(), None);
    for step in steps() {
        let action = match step {
            Step::Confirm => Action::Confirm,
            _ if refusal.is_some() => continue,
            Step::Hold => Action::Hold,
            Step::Offsets => Action::Offsets,
            Step::Ends => Action::Ends,
        };
        let answers =
            ask_all(cluster, &nodes, BackupQuery { action: action.into(), token, hold_ms, logs: Vec::new() }).await;
        refusal = refusal.or(answers.iter().find_map(|(_, answer)| answer.as_ref().err().copied()));
        let given: Replies = answers.into_iter().filter_map(|(node, answer)| Some((node, answer.ok()?))).collect();
        nodes = given.iter().map(|(node, _)| *node).collect();
        replies.insert(step, given);
    }
    match refusal {
        Some(reason) => Ok(Err(reason)),
        None => Ok(Ok(judge(cluster.metadata(Topics::All).await?, replies, wanted))),
    }
}

/// Reads an inexact point with Kafka's own requests.
pub(crate) async fn take_without_hold(cluster: &Cluster, reason: &str) -> Result<Point, Error> {
    let read = groups::survey(cluster, Wanted::ALL).await;
    let read = if read.as_ref().is_err_and(|error| error.kind() == chronik_operations::ErrorKind::Denied) {
        Some(read?)
    } else {
        read.ok()
    };
    let metadata = cluster.metadata(Topics::All).await?;
    let led = || {
        metadata.topics.values().flat_map(|topic| {
            topic.partitions.iter().filter_map(move |partition| Some((topic, partition, partition.leader?)))
        })
    };
    let list = |query| {
        cluster.offsets(led().map(|(topic, partition, _)| ((topic.name.clone(), partition.index), query)).collect())
    };
    let listed = [list(OffsetQuery::EARLIEST).await, list(OffsetQuery::LATEST).await];
    let ends = led().filter_map(|(topic, partition, leader)| {
        let [start, end] =
            listed.each_ref().map(|listed| listed.get(&(topic.name.clone(), partition.index))?.as_ref().ok()?.offset);
        let end = End {
            leader,
            leader_epoch: partition.leader_epoch,
            start_offset: start.min(end)?,
            end_offset: end?,
            stable_offset: None,
            is_confirmed: true,
        };
        Some(((id_of(topic), partition.index), end))
    });
    let (ends, has_all_groups) = (ends.collect(), read.is_some());
    let survey = read.unwrap_or_default();
    let groups = survey.groups.into_iter().filter(|group| !group.is_share_group).collect();
    let (denied_groups, inexact) = (survey.denied.into_keys().collect(), Some(reason.to_owned()));
    Ok(Point { metadata, ends, groups, has_all_groups, denied_groups, inexact, ..Point::default() })
}

impl Point {
    /// Returns the state of the groups' offsets in the closed topic with this ID.
    pub(crate) fn closed_offsets(&self, topic_id: u128) -> ClosedOffsets {
        let id = topic_id.to_be_bytes().to_vec();
        let of_node = |closed: &ClosedTopics| match (closed.ids.contains(&id), closed.pending_ids.contains(&id)) {
            (false, _) => ClosedOffsets::Changing,
            (true, true) => ClosedOffsets::Pending,
            (true, false) => ClosedOffsets::Final,
        };
        let unread = (!self.has_all_groups).then_some(ClosedOffsets::Changing);
        self.closed.iter().map(of_node).chain(unread).max().unwrap_or_default()
    }

    /// Returns whether compaction may have removed a record of these logs in favour of one that the point lacks: a later one, or
    /// one of a transaction that was open then.
    pub(crate) async fn is_overtaken(&self, cluster: &Cluster, logs: &[LogKey]) -> bool {
        let ends = || logs.iter().filter_map(|log| self.ends.get_key_value(log));
        let leaders = Vec::from_iter(ends().map(|(_, end)| end.leader).collect::<BTreeSet<_>>());
        let compacted = compacted_ends(cluster, &leaders).await;
        // Each replica compacts by itself, so only the same leader can tell.
        ends().any(|(log, end)| {
            let stable_offset = end.stable_offset.unwrap_or(end.end_offset);
            compacted.get(log).is_none_or(|now| now.leader_epoch != end.leader_epoch || now.end_offset > stable_offset)
        })
    }
}

/// Returns, for each compacted log that the nodes lead, the offset before which records may have replaced older ones.
pub(crate) async fn compacted_ends(cluster: &Cluster, nodes: &[i32]) -> BTreeMap<LogKey, End> {
    ask_for_ends(cluster, nodes, Action::Compaction).await
}

/// Returns the offsets before which clients have deleted records, as far as the present leaders remember and tell them.
pub(crate) async fn deleted_ends(cluster: &Cluster) -> BTreeMap<LogKey, End> {
    let nodes = Vec::from_iter(cluster.metadata(Topics::None).await.unwrap_or_default().brokers.into_keys());
    ask_for_ends(cluster, &nodes, Action::Deletions).await
}

/// Returns the offsets that `repair` has given up on any node that answers.
pub(crate) async fn given_up_offsets(cluster: &Cluster) -> BTreeSet<(LogKey, i64, i64)> {
    let nodes = Vec::from_iter(cluster.metadata(Topics::None).await.unwrap_or_default().brokers.into_keys());
    let query = BackupQuery { action: Action::Repairs.into(), ..BackupQuery::default() };
    let replies = ask_all(cluster, &nodes, query).await.into_iter().filter_map(|(_, answer)| answer.ok());
    let all = replies.flat_map(|reply| reply.given_up).map(|found| {
        let id = u128::from_be_bytes(found.topic_id[..].try_into().unwrap_or_default());
        ((id, found.index), found.start_offset, found.end_offset)
    });
    all.collect()
}

async fn ask_for_ends(cluster: &Cluster, nodes: &[i32], action: Action) -> BTreeMap<LogKey, End> {
    let answers = ask_all(cluster, nodes, BackupQuery { action: action.into(), ..BackupQuery::default() }).await;
    ends_of(&answers.into_iter().filter_map(|(node, answer)| Some((node, answer.ok()?))).collect())
}

/// Leaves out the nodes that do not answer.
async fn ask_all(cluster: &Cluster, nodes: &[i32], query: BackupQuery) -> Vec<(i32, Answer)> {
    let cluster = &cluster.with_total_timeout(STEP_TIMEOUT + Duration::from_millis(query.hold_ms as u64));
    let query = &query;
    let asked = nodes.iter().map(|node| async move {
        Some((*node, backup_query::ask(cluster, To::Broker(*node), query.clone()).await.ok()?))
    });
    join_all(asked).await.into_iter().flatten().collect()
}

fn judge(metadata: Metadata, mut replies: BTreeMap<Step, Replies>, wanted: &dyn Fn(&Topic) -> bool) -> Point {
    let read: BTreeMap<_, _> = replies.iter().map(|(step, replies)| (*step, ends_of(replies))).collect();
    let (confirmations, confirmed) = (&replies[&Step::Confirm], &read[&Step::Confirm]);
    let is_hold_unbroken = confirmations.iter().all(|(_, reply)| reply.is_unbroken);
    let metadata_indexes = confirmations.iter().map(|(_, reply)| reply.metadata_index).collect();
    let (mut ends, mut inexact, mut has_all_groups) = (BTreeMap::new(), None, true);
    for (topic, step) in metadata.topics.values().map(|topic| (topic, step_of(&topic.name))) {
        // A hold that was not granted names no coordinator.
        let matters = if step == Step::Ends { wanted(topic) } else { step != Step::Hold || is_hold_unbroken };
        for log in topic.partitions.iter().map(|partition| (id_of(topic), partition.index)) {
            let confirmed_epoch = confirmed.get(&log).map(|end| end.leader_epoch);
            let end = read[&step]
                .get(&log)
                .map(|end| End { is_confirmed: is_confirmed(end.leader_epoch, confirmed_epoch), ..*end });
            if matters && !end.is_some_and(|end| end.is_confirmed) {
                inexact.get_or_insert_with(|| format!("{}-{} has no confirmed leader", topic.name, log.1));
                has_all_groups &= step != Step::Offsets;
            }
            ends.extend(end.map(|end| (log, end)));
        }
    }
    if !is_hold_unbroken {
        inexact.get_or_insert_with(|| "a commit was writing its markers during the hold".to_owned());
    }
    if confirmations.is_empty() || read[&Step::Ends].keys().any(|log| !ends.contains_key(log)) {
        inexact.get_or_insert_with(|| UNLISTED_TOPICS.to_owned());
    }
    let mut offsets = replies.remove(&Step::Offsets).unwrap_or_default();
    let closed = offsets.iter_mut().filter_map(|(_, reply)| reply.closed.take()).collect();
    let groups = groups_of(offsets);
    // A replaced coordinator has answered beside its successor.
    let groups = groups.unwrap_or_else(|| {
        has_all_groups = false;
        inexact.get_or_insert_with(|| "a group has changed its coordinator".to_owned());
        Vec::new()
    });
    let denied_groups = BTreeSet::new();
    Point { metadata, ends, groups, has_all_groups, denied_groups, is_hold_unbroken, inexact, metadata_indexes, closed }
}

/// Of two leaders of a partition, the later one counts.
fn ends_of(replies: &Replies) -> BTreeMap<LogKey, End> {
    let mut ends = BTreeMap::<LogKey, End>::new();
    for (leader, topic) in replies.iter().flat_map(|(node, reply)| reply.topics.iter().map(|topic| (*node, topic))) {
        let id = u128::from_be_bytes(topic.id[..].try_into().unwrap_or_default());
        for found in &topic.partitions {
            let (leader_epoch, end_offset) = (found.leader_epoch, found.end_offset);
            let end = End {
                leader,
                leader_epoch,
                start_offset: found.start_offset.min(end_offset),
                end_offset,
                stable_offset: found.stable_offset,
                is_confirmed: false,
            };
            let known = ends.entry((id, found.index)).or_insert(end);
            *known = if known.leader_epoch < leader_epoch { end } else { *known };
        }
    }
    ends
}

/// Returns none if two nodes have answered for one partition of the groups' topic.
fn groups_of(replies: Replies) -> Option<Vec<Group>> {
    let answered: usize = replies.iter().flat_map(|(_, reply)| &reply.topics).map(|topic| topic.partitions.len()).sum();
    if answered > ends_of(&replies).len() {
        return None;
    }
    let mut groups = BTreeMap::<String, Vec<GroupOffset>>::new();
    for committed in replies.into_iter().flat_map(|(_, reply)| reply.offsets) {
        let topic = committed.topic;
        groups.entry(committed.group).or_default().extend(committed.partitions.into_iter().map(|found| GroupOffset {
            topic: topic.clone(),
            partition: found.index,
            offset: found.offset,
            metadata: found.metadata,
            lost_records: None,
        }));
    }
    Some(groups.into_iter().map(|(name, offsets)| Group { name, is_share_group: false, offsets }).collect())
}
