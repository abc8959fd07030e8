//! Copies the offsets of groups and share groups on the mirrors of a link.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use chronik_client::{Cluster, To, Topics};
use chronik_state::ids::{LogId, TopicId};
use chronik_state::link::copied_group_offset;
use chronik_state::metadata::Topic;
use chronik_transfer::TransferError;
use chronik_transfer::groups::{self, Group, GroupOffset, Wanted};
use chronik_wire::links::{LinkQuery, PartitionState};
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use tokio::time::{Instant, timeout};

use crate::link::Link;

/// Unchanged offsets are committed again at this interval, so that they do not expire here.
const RENEW_EVERY: Duration = Duration::from_secs(3600);
/// A node that is slower has no leader whose partitions count.
const REPORT_WITHIN: Duration = Duration::from_secs(2);
const PARALLEL_GROUPS: usize = 8;

/// The offsets that the link has committed, by group and partition.
#[derive(Default)]
pub(crate) struct Written {
    offsets: BTreeMap<String, BTreeMap<LogId, (i64, String)>>,
    since: Option<Instant>,
}

/// Returns the state of the mirror partitions, from their leaders.
pub(crate) async fn leaders_view(link: &Link) -> Result<BTreeMap<LogId, PartitionState>, TransferError> {
    let local = link.local.cluster().await?;
    let nodes = local.metadata(Topics::None).await?.brokers.into_keys();
    let ask =
        |id| timeout(REPORT_WITHIN, chronik_transfer::links::report(&local, To::Broker(id), LinkQuery::default()));
    let reports = join_all(nodes.map(ask)).await.into_iter().flatten().flatten().flatten();
    let mut view = BTreeMap::<LogId, PartitionState>::new();
    for topic in reports.flat_map(|report| report.topics) {
        let Ok(id) = topic.topic_id.try_into().map(TopicId) else { continue };
        for state in topic.partitions.into_iter().filter(|state| state.opened_epoch.is_none()) {
            // A deposed leader may still report.
            let log = LogId { topic: id, partition: state.index };
            if view.get(&log).is_none_or(|known| known.high_watermark <= state.high_watermark) {
                view.insert(log, state);
            }
        }
    }
    Ok(view)
}

/// Copies the offsets that have changed, on these mirrors. With `is_final` they have to be decided, and none may be left out.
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
    if written.since.is_none_or(|since| since.elapsed() >= RENEW_EVERY) {
        *written = Written { offsets: BTreeMap::new(), since: Some(Instant::now()) };
    }
    let read = groups::read(source, Wanted { topic: &|name| mirrors.contains_key(name), is_stable: is_final }).await?;
    let (view, local) = (leaders_view(link).await?, link.local.cluster().await?);
    let names: BTreeSet<&String> = read.iter().map(|group| &group.name).collect();
    written.offsets.retain(|name, _| names.contains(name));
    let mut changed = Vec::new();
    for group in &read {
        let mut offsets = BTreeMap::new();
        for found in &group.offsets {
            let log = LogId { topic: mirrors[found.topic.as_str()].id, partition: found.partition };
            let state = view.get(&log).filter(|_| image.links().partition(log).diverged_at.is_none());
            if state.is_none() && is_final {
                return Err(TransferError::NotYet(format!("partition {} has no leader here", log.partition)));
            }
            let offset =
                state.map(|state| (copied_group_offset(found.offset, state.high_watermark), found.metadata.clone()));
            let known = written.offsets.get(&group.name).and_then(|known| known.get(&log));
            offsets.extend(offset.filter(|offset| known != Some(offset)).map(|offset| (log, offset)));
        }
        changed.extend((!offsets.is_empty()).then_some((group, offsets)));
    }
    let write = async |(group, offsets): (&Group, BTreeMap<LogId, (i64, String)>)| {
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
        let own = Group { name: group.name.clone(), is_share_group: group.is_share_group, offsets: closed.collect() };
        let result = groups::restore(&local, std::slice::from_ref(&own)).await;
        (own.name, offsets, result)
    };
    let mut notes = Vec::new();
    for (name, offsets, result) in
        stream::iter(changed).map(write).buffer_unordered(PARALLEL_GROUPS).collect::<Vec<_>>().await
    {
        match result {
            Ok(()) => written.offsets.entry(name).or_default().extend(offsets),
            Err(TransferError::HasMembers(_)) => {
                notes.push(format!("group `{name}` keeps its own offsets, because it has members here"))
            }
            Err(error) if is_final => return Err(error),
            Err(error) => notes.push(error.to_string()),
        }
    }
    Ok(notes)
}
