//! Compares the last exact point with the newest one, for the restore of some topics. Other topics may have made that inexact.

use std::collections::BTreeMap;

use chronik_operations::patterns::Patterns;
use chronik_state::backup::reach::Shortfall;
use chronik_tier::backup::{Manifest, Topic};

use super::tail::Tail;
use crate::point::parse_id;

/// The wanted topics at the newest point.
pub(super) struct Later {
    pub(super) has_more: bool,
    /// They differ from the exact point in anything, such as a config, a start offset, or the offset of a group.
    pub(super) has_changes: bool,
    /// A transaction has ended in the added records, and may be there in part. So may one that has moved a group, and whose
    /// marker is not there yet.
    pub(super) has_markers: bool,
    /// The point has all their records up to its time.
    pub(super) is_complete: bool,
    /// It is the last point of one of them before its deletion.
    pub(super) is_last: bool,
}

pub(super) fn compare(
    wanted: &[String],
    exact: &Manifest,
    (newest, tail): (&Manifest, &Tail),
    interval_ms: i64,
) -> Later {
    let before: BTreeMap<&str, &Topic> = exact.contents.topics.iter().map(|topic| (&*topic.id, topic)).collect();
    let patterns = Patterns::new(wanted);
    let is_wanted = |name: &str| !patterns.choose([name.to_owned()].into_iter(), |_| false).names.is_empty();
    let is_caught_up = Shortfall::is_recent(tail.caught_up_ms, newest.summary.point_ms, interval_ms);
    let [saved, changed] = [exact, newest].map(|point| state(point, &is_wanted));
    let (has_new_offsets, has_changes) = (saved.0 != changed.0, saved != changed);
    let mut later = Later { has_more: false, has_changes, has_markers: false, is_complete: true, is_last: false };
    let mut is_transactional = false;
    for topic in newest.contents.topics.iter().filter(|topic| is_wanted(&topic.name)) {
        let before = before.get(&*topic.id);
        later.is_complete &= is_caught_up || tail.incomplete.as_ref().is_some_and(|ids| !ids.contains(&topic.id));
        later.is_complete &= !tail.overtaken.contains(&topic.id);
        later.is_last |= tail.drained.contains(&topic.id);
        later.has_more |= before.is_none_or(|before| before.partitions.len() != topic.partitions.len());
        for (index, partition) in (0..).zip(&topic.partitions) {
            let end =
                before.and_then(|before| before.partitions.get(index as usize)).map_or(0, |before| before.end_offset);
            let mut markers =
                tail.logs.get(&(parse_id(&topic.id), index)).into_iter().flat_map(|log| log.markers.iter()).peekable();
            later.has_more |= partition.end_offset != end;
            is_transactional |= markers.peek().is_some();
            later.has_markers |= markers.any(|(_, offset, _)| offset >= end)
                || partition.chunks.iter().any(|chunk| chunk.end_offset > end && !chunk.first_markers.is_empty());
        }
    }
    later.has_markers |= is_transactional && has_new_offsets && !later.has_more;
    later
}

/// Gives the consumer groups of the `newest` point their offsets of the `exact` one, if any topic has had a transaction since. That transaction
/// may have committed those offsets, and its output may be missing. Returns whether an offset in a wanted topic goes back.
pub(super) fn keep_exact_offsets(wanted: &[String], exact: &Manifest, (newest, tail): (&mut Manifest, &Tail)) -> bool {
    if !compare(&[], exact, (newest, tail), 0).has_markers {
        return false;
    }
    let patterns = Patterns::new(wanted);
    let is_wanted = |name: &str| patterns.covers(name);
    let has_moved = state(exact, &is_wanted).0 != state(newest, &is_wanted).0;
    let groups = &mut newest.contents.groups;
    groups.retain(|group| group.is_share_group);
    groups.extend(exact.contents.groups.iter().filter(|group| !group.is_share_group).cloned());
    has_moved
}

/// Returns the offsets of groups in the wanted topics, and these topics without the places of their records.
pub(super) fn state<'a>(
    point: &'a Manifest,
    is_wanted: &dyn Fn(&str) -> bool,
) -> (impl PartialEq + use<'a>, impl PartialEq + use<'a>) {
    let topics = point.contents.topics.iter().filter(|topic| is_wanted(&topic.name)).map(|topic| {
        let bounds = Vec::from_iter(topic.partitions.iter().map(|saved| saved.start_offset..saved.end_offset));
        (
            &topic.name,
            (&topic.id, topic.replication_factor, [&topic.configs, &topic.retention, &topic.link_configs], bounds),
        )
    });
    let topics = BTreeMap::from_iter(topics);
    let offsets =
        point.contents.groups.iter().flat_map(|group| group.offsets.iter().map(move |offset| (&group.name, offset)));
    (Vec::from_iter(offsets.filter(|(_, offset)| topics.contains_key(&offset.topic))), topics)
}

#[cfg(test)]
mod tests {
    use chronik_tier::backup::{Configs, Contents, Group, GroupOffset, Partition, Summary};

    use super::*;

    fn point(point_ms: i64, end_offset: i64) -> Manifest {
        let topic = Topic {
            name: "orders".to_owned(),
            id: "1".to_owned(),
            replication_factor: 1,
            configs: Configs::new(),
            retention: Configs::new(),
            origin_id: None,
            link_configs: Configs::new(),
            partitions: vec![Partition { end_offset, ..Partition::default() }],
        };
        let inexact = Some("other-0 has no confirmed leader".to_owned());
        let contents = Contents { topics: vec![topic], ..Contents::default() };
        Manifest { summary: Summary { point_ms, inexact, ..Summary::default() }, contents }
    }

    #[test]
    fn a_topic_without_new_records_may_have_other_changes() {
        let has_changes = |change: &dyn Fn(&mut Contents)| {
            let mut newest = point(1, 5);
            change(&mut newest.contents);
            compare(&["orders".to_owned()], &point(0, 5), (&newest, &Tail::default()), 1_000).has_changes
        };
        assert!(has_changes(&|contents| contents.topics[0].partitions[0].start_offset = 1));
        assert!(has_changes(&|contents| _ = contents.topics[0].configs.insert("retention.ms".into(), "-1".into())));
        for topic in ["orders", "other"] {
            let offsets =
                vec![GroupOffset { topic: topic.to_owned(), partition: 0, offset: 1, ..GroupOffset::default() }];
            let group = Group { name: "billing".to_owned(), is_share_group: false, offsets };
            assert_eq!(has_changes(&|contents| contents.groups.push(group.clone())), topic == "orders");
        }
    }

    #[test]
    fn a_point_that_compaction_has_overtaken_is_not_complete() {
        let mut tail = Tail::default();
        for id in ["2", "1"] {
            tail.overtaken.insert(id.to_owned());
            assert_eq!(
                compare(&["orders".to_owned()], &point(0, 5), (&point(1, 9), &tail), 1_000).is_complete,
                id == "2"
            );
        }
    }

    #[test]
    fn the_offline_partition_of_another_topic_hides_no_backlog() {
        let found = [Some(&["2"][..]), Some(&["1", "2"][..]), None].map(|ids| {
            let mut tail = Tail::default();
            tail.incomplete = ids.map(|ids| ids.iter().map(|id| (*id).to_owned()).collect());
            let later = compare(&["orders".to_owned()], &point(0, 5), (&point(60_000, 9), &tail), 1_000);
            (later.has_more, later.is_complete)
        });
        assert_eq!(found, [(true, true), (true, false), (true, false)]);
    }
}
