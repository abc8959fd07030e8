//! Copies the offsets of groups and share groups on the mirrors of a link.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use chronik_client::{Cluster, To, Topics};
use chronik_state::ids::{LogId, TopicId};
use chronik_state::link::copied_group_offset;
use chronik_state::metadata::{Image, Topic};
use chronik_transfer::TransferError;
use chronik_transfer::groups::{self, Group, GroupOffset, Wanted};
use chronik_wire::links::{LinkQuery, PartitionState};
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use tokio::time::{Instant, timeout};

use crate::link::{GroupOffsets, Link, Written};

/// Unchanged offsets are committed again at this interval, so that they do not expire here.
const RENEW_EVERY: Duration = Duration::from_secs(3600);
/// A node that is slower has no leader whose partitions count.
const REPORT_WITHIN: Duration = Duration::from_secs(2);
const PARALLEL_GROUPS: usize = 8;

/// Returns the state of the mirror partitions, from their leaders.
pub(crate) async fn leaders_view(link: &Link) -> Result<BTreeMap<LogId, PartitionState>, TransferError> {
    let local = link.local.cluster().await?;
    let nodes = local.metadata(Topics::None).await?.brokers.into_keys();
    let ask =
        |id| timeout(REPORT_WITHIN, chronik_transfer::links::report(&local, To::Broker(id), LinkQuery::default()));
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

/// Copies the offsets that have changed, on these mirrors. With `is_final` it copies all, and fails unless each group has one.
/// Returns a sentence for each group that keeps its own offsets.
pub(crate) async fn copy(
    link: &Link,
    source: &Cluster,
    topics: &BTreeSet<TopicId>,
    written: &mut Written,
    is_final: bool,
) -> Result<Vec<String>, TransferError> {
    let (image, config) = (link.image(), link.config());
    let mirrors = image.mirrors_of(&config.name).filter(|(topic, _)| topics.contains(&topic.id));
    let mirrors: BTreeMap<&str, &Topic> =
        mirrors.map(|(topic, mirror)| (mirror.source.topic.as_str(), topic)).collect();
    if !config.has_groups || mirrors.is_empty() {
        return Ok(Vec::new());
    }
    let renews = written.renewed.is_none_or(|renewed| renewed.elapsed() >= RENEW_EVERY);
    let wanted = Wanted { topic: &|name| mirrors.contains_key(name), is_stable: is_final, skips_denied: true };
    let (read, view) = (groups::read(source, wanted).await?, leaders_view(link).await?);
    let names: BTreeSet<&String> = read.iter().map(|group| &group.name).collect();
    written.offsets.retain(|name, _| names.contains(name));
    let mut changed = Vec::new();
    for group in &read {
        let mut offsets = within_copy(group, &mirrors, &view, &image, is_final)?;
        let known = written.offsets.get(&group.name).filter(|_| !renews && !is_final);
        offsets.retain(|log, offset| known.and_then(|known| known.get(log)) != Some(offset));
        changed.extend((!offsets.is_empty()).then_some((group, offsets)));
    }
    let notes = if changed.is_empty() { Vec::new() } else { write_all(link, changed, written, is_final).await? };
    if renews && !is_final {
        written.renewed = Some(Instant::now());
    }
    Ok(notes)
}

/// Returns the offsets that a group of the source gets here.
fn within_copy(
    group: &Group,
    mirrors: &BTreeMap<&str, &Topic>,
    view: &BTreeMap<LogId, PartitionState>,
    image: &Image,
    is_final: bool,
) -> Result<GroupOffsets, TransferError> {
    // The high watermark of a new leader may be below that of its predecessor.
    let is_settled = |state: &PartitionState| state.source_end_offset.is_some_and(|end| end <= state.high_watermark);
    let mut offsets = GroupOffsets::new();
    for found in &group.offsets {
        let log = LogId { topic: mirrors[found.topic.as_str()].id, partition: found.partition };
        let state = view.get(&log).filter(|_| image.links().partition(log).diverged_at.is_none());
        if is_final && !state.is_some_and(is_settled) {
            return Err(TransferError::NotYet(format!(
                "partition {} has no leader here with all records",
                log.partition
            )));
        }
        offsets.extend(
            state.map(|state| (log, (copied_group_offset(found.offset, state.high_watermark), found.metadata.clone()))),
        );
    }
    Ok(offsets)
}

async fn write_all(
    link: &Link,
    mut changed: Vec<(&Group, GroupOffsets)>,
    written: &mut Written,
    is_final: bool,
) -> Result<Vec<String>, TransferError> {
    let (local, image, mut own) = (link.local.cluster().await?, link.image(), BTreeMap::new());
    let is_mirror = |name: &str| image.topic(name).is_some_and(|topic| topic.mirror_link().is_some());
    for group in groups::read(&local, Wanted { topic: &is_mirror, ..Wanted::ALL }).await? {
        let offsets = group.offsets.iter().filter_map(|found| {
            Some((LogId { topic: image.topic(&found.topic)?.id, partition: found.partition }, found.offset))
        });
        own.insert(group.name.clone(), offsets.collect::<BTreeMap<_, _>>());
    }
    let own_offset = |name: &str, log: &LogId| own.get(name).and_then(|offsets| offsets.get(log)).copied();
    // A group that has read further here than at the source is not set back.
    for (group, offsets) in &mut changed {
        let copied =
            |log: &LogId| written.offsets.get(&group.name).and_then(|known| known.get(log)).map(|(offset, _)| *offset);
        offsets.retain(|log, (offset, _)| {
            own_offset(&group.name, log).is_none_or(|own| own <= *offset || Some(own) == copied(log))
        });
    }
    let write = async |(group, offsets): (&Group, GroupOffsets)| {
        // A topic that has opened meanwhile belongs to its own consumers.
        let image = link.image();
        let closed = offsets.iter().filter_map(|(log, (offset, metadata))| {
            let topic = image.topic_by_id(log.topic).filter(|topic| topic.mirror_link().is_some())?;
            Some(GroupOffset {
                topic: topic.name.to_string(),
                partition: log.partition,
                offset: *offset,
                metadata: metadata.clone(),
            })
        });
        let copy = Group { name: group.name.clone(), is_share_group: group.is_share_group, offsets: closed.collect() };
        let result = groups::restore(&local, std::slice::from_ref(&copy)).await;
        (copy.name, offsets, result)
    };
    let (mut notes, mut failure) = (Vec::new(), None);
    for (name, offsets, result) in
        stream::iter(changed).map(write).buffer_unordered(PARALLEL_GROUPS).collect::<Vec<_>>().await
    {
        match result {
            Ok(()) => written.offsets.entry(name).or_default().extend(offsets),
            Err(TransferError::HasMembers(_))
                if is_final && offsets.keys().any(|log| own_offset(&name, log).is_none()) =>
            {
                let what = format!(
                    "group `{name}` has members here and no offsets for the topic; stop them for the promotion"
                );
                failure = Some(TransferError::NotYet(what));
            }
            Err(TransferError::HasMembers(_)) => {
                notes.push(format!("group `{name}` keeps its own offsets, because it has members here"))
            }
            Err(error) if is_final => failure = Some(error),
            Err(error) => notes.push(error.to_string()),
        }
    }
    failure.map_or(Ok(notes), Err)
}
