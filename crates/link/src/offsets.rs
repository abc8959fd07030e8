//! Copies the offsets of groups and share groups on the mirrors of a link.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use chronik_client::{Cluster, To, Topics};
use chronik_operations::OperationError;
use chronik_operations::groups::{self, Group, GroupOffset, Members, Survey, Wanted};
use chronik_state::ids::{LogId, TopicId};
use chronik_state::link::{GroupPosition, GroupStep};
use chronik_wire::links::{LinkQuery, PartitionState, Remarks};
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use tokio::time::{Instant, timeout};

use crate::link::{GroupOffsets, Link, Written};
use crate::observation::printable;
use crate::replacement;

/// Unchanged offsets are committed again at this interval, so that they do not expire here.
const RENEW_EVERY: Duration = Duration::from_secs(3600);
/// A node that is slower has no leader whose partitions count.
const REPORT_WITHIN: Duration = Duration::from_secs(2);
const PARALLEL_GROUPS: usize = 8;
/// The groups that the remarks of a topic name.
const NAMED_MAX: usize = 20;

/// The result of a round.
#[derive(Default)]
pub(crate) struct Copied {
    /// An entry for each mirror of the round.
    pub(crate) remarks: BTreeMap<TopicId, Remarks>,
    /// One for each group whose offsets were not committed.
    pub(crate) failures: Vec<OperationError>,
    /// The mirrors on which a group lacks its offsets, each with a reason.
    pub(crate) incomplete: BTreeMap<TopicId, String>,
    /// With [`Occasion::BeforeClosing`]: the groups and partitions with an offset in an open transaction of the source.
    pub(crate) pending: BTreeMap<TopicId, BTreeSet<(String, i32)>>,
}

/// The reason for a copy of offsets.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Occasion {
    Round,
    /// A promotion looks for the groups that would block it.
    BeforeClosing,
    /// All offsets are copied, and each group needs one.
    BeforeOpening,
}

/// One group in both clusters.
#[derive(Default)]
struct Sides {
    is_share_group: bool,
    source: GroupOffsets,
    here: GroupOffsets,
    /// In this cluster.
    members: Option<Members>,
    has_members_at_source: bool,
}

/// Returns the state of the mirror partitions, from their leaders.
pub(crate) async fn leaders_view(link: &Link) -> Result<BTreeMap<LogId, PartitionState>, OperationError> {
    let local = link.local.cluster().await?;
    let nodes = local.metadata(Topics::None).await?.brokers.into_keys();
    let ask =
        |id| timeout(REPORT_WITHIN, chronik_operations::links::report(&local, To::Broker(id), LinkQuery::default()));
    let reports = join_all(nodes.map(ask)).await.into_iter().flatten().flatten().flatten();
    let (image, mut view) = (link.image(), BTreeMap::new());
    for report in reports {
        for topic in report.topics {
            let Ok(id) = topic.topic_id.try_into().map(TopicId) else { continue };
            // A deposed leader may still report.
            let leads = |state: &PartitionState| {
                image.partition(id, state.index).is_some_and(|agreed| agreed.leader == report.node_id)
            };
            let states = topic.partitions.into_iter().filter(|state| state.opened_epoch.is_none() && leads(state));
            view.extend(states.map(|state| (LogId { topic: id, partition: state.index }, state)));
        }
    }
    Ok(view)
}

/// Copies the offsets that have changed, on these mirrors.
pub(crate) async fn copy(
    link: &Link,
    source: &Cluster,
    topics: &BTreeSet<TopicId>,
    written: &mut Written,
    occasion: Occasion,
) -> Result<Copied, OperationError> {
    let is_final = occasion == Occasion::BeforeOpening;
    let (image, config) = (link.image(), link.config());
    written.mirrors.retain(|id| image.links().mirror(*id).is_some_and(|mirror| !mirror.phase.is_open()));
    let mirrors = || image.mirrors_of(&config.name).filter(|(topic, _)| topics.contains(&topic.id));
    let source_ids: Ids<'_> = mirrors().map(|(topic, mirror)| (mirror.source.topic.as_str(), topic.id)).collect();
    let own_ids: Ids<'_> = mirrors().map(|(topic, _)| (&*topic.name, topic.id)).collect();
    let mut remarks: BTreeMap<TopicId, Remarks> = topics.iter().map(|id| (*id, Remarks::default())).collect();
    if !config.has_groups || own_ids.is_empty() {
        return Ok(Copied { remarks, ..Copied::default() });
    }
    let local = link.local.cluster().await?;
    let theirs =
        groups::survey(source, Wanted { topic: &|name| source_ids.contains_key(name), is_stable: is_final }).await?;
    let ours = groups::survey(&local, Wanted { topic: &|name| own_ids.contains_key(name), is_stable: false }).await?;
    let unread = unread_groups(&theirs, is_final && groups::may_hide_groups(source).await?);
    remarks.values_mut().for_each(|remarks| remarks.group_conflicts.extend(unread.clone()));
    let (groups, mut view) = (join((&theirs, &source_ids), (&ours, &own_ids)), leaders_view(link).await?);
    view.retain(|log, _| image.links().partition(*log).diverged_at.is_none());
    // Without an id, the offsets may be those of a later topic until the leader has compared the records.
    let lacks_id = |log: &LogId| image.links().mirror(log.topic).is_some_and(|mirror| mirror.source.has_derived_id());
    view.retain(|log, state| state.checked_epoch.is_some() || !lacks_id(log));
    inherit(written, &groups, topics);
    let renews = is_final || written.renewed.is_none_or(|renewed| renewed.elapsed() >= RENEW_EVERY);
    let mut changed: Vec<(&str, bool, GroupOffsets)> = Vec::new();
    let mut incomplete = BTreeMap::new();
    for (name, sides) in groups.iter().filter(|(name, _)| !theirs.denied.contains_key(**name)) {
        let known = written.offsets.get(*name);
        let mut offsets = decide(name, sides, written, &view, &mut remarks);
        for topic in left_readers(sides, &view).into_iter().filter(|_| is_final) {
            remarks.entry(topic).or_default().notes.push(printable(format_args!(
                "group `{name}` has members and unread records at the source. Stop them: here it repeats what they read from now on"
            )));
        }
        let checked = if is_final { check_settled(sides, &view) } else { Ok(()) };
        if let Err(error) = checked.and_then(|()| check_members(name, sides)) {
            incomplete.extend(sides.source.keys().map(|log| (log.topic, printable(&error))));
            if is_final {
                continue;
            }
        }
        offsets.retain(|log, offset| {
            renews || !sides.here.contains_key(log) || known.and_then(|known| known.get(log)) != Some(offset)
        });
        changed.extend((!offsets.is_empty()).then_some((*name, sides.is_share_group, offsets)));
    }
    // The leader's last comparison may be older than these offsets. The last round of a promotion has just made its own.
    let logs = changed.iter().flat_map(|(.., offsets)| offsets.keys()).filter(|log| !is_final && lacks_id(log));
    let unconfirmed: BTreeSet<TopicId> = logs.map(|log| log.topic).collect();
    let doubts = replacement::doubts(link, Vec::from_iter(unconfirmed)).await;
    changed.iter_mut().for_each(|(.., offsets)| offsets.retain(|log, _| !doubts.contains_key(&log.topic)));
    let mut failures = Vec::new();
    for (mirrors, error) in write_all(link, &local, changed, written).await {
        let is_lasting = error.code().is_some() && !error.is_unavailable();
        for id in mirrors {
            incomplete.insert(id, printable(&error));
            // `link promote` reads this before it closes the source.
            let omissions = &mut remarks.entry(id).or_default().omissions;
            if is_lasting && omissions.len() < NAMED_MAX {
                omissions.push(printable(&error));
            }
        }
        failures.push(error);
    }
    // A promotion has only some of the mirrors.
    if renews && occasion == Occasion::Round {
        written.renewed = Some(Instant::now());
    }
    remarks.values_mut().flat_map(|remarks| [&mut remarks.group_conflicts, &mut remarks.notes]).for_each(shorten);
    let mut pending = BTreeMap::<_, BTreeSet<_>>::new();
    let asked = theirs.groups.iter().filter(|group| occasion == Occasion::BeforeClosing && !group.is_share_group);
    for (group, topic, partition) in groups::pending_offsets(source, asked.map(|group| group.name.as_str())).await? {
        if let Some(id) = source_ids.get(topic.as_str()) {
            pending.entry(*id).or_default().insert((group.to_owned(), partition));
        }
    }
    Ok(Copied { remarks, failures, incomplete, pending })
}

/// The id of each mirror, by its name in one of the clusters.
type Ids<'a> = BTreeMap<&'a str, TopicId>;

fn join<'a>(
    (theirs, source_ids): (&'a Survey, &Ids<'_>),
    (ours, own_ids): (&'a Survey, &Ids<'_>),
) -> BTreeMap<&'a str, Sides> {
    let by_log = |group: &Group, ids: &Ids<'_>| -> GroupOffsets {
        let log = |found: &GroupOffset| LogId { topic: ids[found.topic.as_str()], partition: found.partition };
        group.offsets.iter().map(|found| (log(found), (found.offset, found.metadata.clone()))).collect()
    };
    let mut groups = BTreeMap::<&str, Sides>::new();
    for group in &theirs.groups {
        let sides = groups.entry(&group.name).or_default();
        (sides.source, sides.is_share_group) = (by_log(group, source_ids), group.is_share_group);
        sides.has_members_at_source = theirs.members.get(&group.name) == Some(&Members::Present);
    }
    for group in &ours.groups {
        let sides = groups.entry(&group.name).or_default();
        (sides.here, sides.members) = (by_log(group, own_ids), ours.members.get(&group.name).copied());
    }
    groups
}

fn unread_groups(source: &Survey, may_hide: bool) -> Option<String> {
    let groups = match (source.denied.keys().next(), source.denied.len()) {
        (Some(first), 1) => format!("group `{first}`"),
        (Some(first), count) => format!("{count} groups, such as `{first}`"),
        (None, _) if may_hide => "any group that the source hides".to_owned(),
        (None, _) => return None,
    };
    Some(printable(format_args!(
        "the link's user lacks Describe at the source, and does not copy the offsets of {groups}"
    )))
}

/// Notes the offsets that an earlier metadata leader may have copied: those of the groups that have never had a member here.
fn inherit(written: &mut Written, groups: &BTreeMap<&str, Sides>, topics: &BTreeSet<TopicId>) {
    written.offsets.retain(|name, _| groups.contains_key(name.as_str()));
    written.inherited.retain(|name, _| groups.contains_key(name.as_str()));
    for (name, sides) in groups.iter().filter(|(_, sides)| sides.members == Some(Members::Never)) {
        for (log, offset) in sides.here.iter().filter(|(log, _)| !written.mirrors.contains(&log.topic)) {
            written.inherited.entry((*name).to_owned()).or_default().insert(*log, offset.clone());
        }
    }
    written.mirrors.extend(topics);
}

/// Checks that the copy has reached the offsets that a group can have at the source.
fn check_settled(sides: &Sides, view: &BTreeMap<LogId, PartitionState>) -> Result<(), OperationError> {
    // The high watermark of a new leader may be below that of its predecessor.
    let is_settled = |state: &PartitionState| state.source_end_offset.is_some_and(|end| end <= state.high_watermark);
    if let Some(log) = sides.source.keys().find(|log| !view.get(log).is_some_and(is_settled)) {
        return Err(OperationError::NotYet(format!("partition {} has no leader here with all records", log.partition)));
    }
    Ok(())
}

/// Returns the topics in which the members of a group at the source can still commit offsets, which no later round copies.
fn left_readers(sides: &Sides, view: &BTreeMap<LogId, PartitionState>) -> BTreeSet<TopicId> {
    let is_behind = |log: &LogId, offset: i64| view.get(log).is_some_and(|state| offset < state.high_watermark);
    let behind =
        sides.source.iter().filter(|(log, (offset, _))| sides.has_members_at_source && is_behind(log, *offset));
    behind.map(|(log, _)| log.topic).collect()
}

/// Checks that a promotion leaves the group with an offset for each partition that it has read at the source.
fn check_members(name: &str, sides: &Sides) -> Result<(), OperationError> {
    if sides.members == Some(Members::Present) && sides.source.keys().any(|log| !sides.here.contains_key(log)) {
        return Err(OperationError::NotYet(format!(
            "group `{name}` has members here and no offsets for the topic; stop them for the promotion"
        )));
    }
    Ok(())
}

/// Returns the offsets to commit for a group. Adds a remark on the first partition of each topic in which it keeps another.
fn decide(
    name: &str,
    sides: &Sides,
    written: &Written,
    view: &BTreeMap<LogId, PartitionState>,
    remarks: &mut BTreeMap<TopicId, Remarks>,
) -> GroupOffsets {
    let (mut offsets, mut conflicts, mut notes) = (GroupOffsets::new(), BTreeMap::new(), BTreeMap::new());
    for log in sides.source.keys().chain(sides.here.keys().filter(|log| !sides.source.contains_key(log))) {
        let Some(state) = view.get(log) else { continue };
        let offset = |offsets: &GroupOffsets| offsets.get(log).map(|(offset, _)| *offset);
        let position = GroupPosition {
            source: offset(&sides.source),
            here: offset(&sides.here),
            copied: written.offsets.get(name).and_then(offset),
            inherited: written.inherited.get(name).and_then(offset),
            high_watermark: state.high_watermark,
            has_members: sides.members == Some(Members::Present),
        };
        let describe = || describe(name, log.partition, position);
        match position.step() {
            GroupStep::Keep => {}
            GroupStep::Commit(offset) => _ = offsets.insert(*log, (offset, sides.source[log].1.clone())),
            GroupStep::ReadsHere => _ = notes.entry(log.topic).or_insert_with(describe),
            GroupStep::Conflict => _ = conflicts.entry(log.topic).or_insert_with(describe),
        }
    }
    conflicts.into_iter().for_each(|(topic, text)| remarks.entry(topic).or_default().group_conflicts.push(text));
    notes.into_iter().for_each(|(topic, text)| remarks.entry(topic).or_default().notes.push(text));
    offsets
}

fn describe(group: &str, partition: i32, position: GroupPosition) -> String {
    let [here, source] = [position.here, position.source]
        .map(|offset| offset.map_or("no offset".to_owned(), |offset| format!("offset {offset}")));
    let members = if position.has_members { "members and " } else { "" };
    printable(format_args!(
        "partition {partition}: group `{group}` has {members}{here} here, and {source} at the source"
    ))
}

fn shorten(sentences: &mut Vec<String>) {
    if sentences.len() > NAMED_MAX + 1 {
        let more = sentences.split_off(NAMED_MAX).len();
        sentences.push(format!("the offsets of {more} more groups differ"));
    }
}

/// Takes the name of each group, whether it is a share group, and its offsets. Returns the failures, each with its mirrors.
async fn write_all(
    link: &Link,
    local: &Cluster,
    changed: Vec<(&str, bool, GroupOffsets)>,
    written: &mut Written,
) -> Vec<(BTreeSet<TopicId>, OperationError)> {
    let write = async |(name, is_share_group, offsets): (&str, bool, GroupOffsets)| {
        // A topic that has opened meanwhile belongs to its own consumers.
        let image = link.image();
        let closed = offsets.iter().filter_map(|(log, (offset, metadata))| {
            let topic = image.topic_by_id(log.topic).filter(|topic| topic.mirror_link().is_some())?;
            Some(GroupOffset {
                topic: topic.name.to_string(),
                partition: log.partition,
                offset: *offset,
                metadata: metadata.clone(),
                lost_records: None,
            })
        });
        let copy = Group { name: name.to_owned(), is_share_group, offsets: closed.collect() };
        let result = groups::restore(local, std::slice::from_ref(&copy)).await;
        (copy.name, offsets, result)
    };
    let mut failures = Vec::new();
    let results = stream::iter(changed).map(write).buffer_unordered(PARALLEL_GROUPS).collect::<Vec<_>>().await;
    for (name, offsets, result) in results {
        match result {
            Ok(()) => written.offsets.entry(name).or_default().extend(offsets),
            Err(error) => failures.push((offsets.keys().map(|log| log.topic).collect(), error)),
        }
    }
    failures
}
