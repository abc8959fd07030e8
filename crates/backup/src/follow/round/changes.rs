//! Compares a point with the last entry, and writes the difference into the next.

use std::collections::{BTreeMap, BTreeSet};

use chronik_tier::backup::journal::{Entry, Snapshot};
use chronik_tier::backup::{Contents, Group, Topic};

use crate::follow::log_copy::LogCopy;
use crate::point::{Point, id_of, parse_id};

/// Returns the groups of a point. Those that could not be read keep their stored offsets, unless their topic was deleted since.
pub(super) fn groups(stored: &Snapshot, point: &Point, shares: Option<Vec<Group>>) -> BTreeMap<String, Group> {
    let has_shares = shares.is_some();
    let kept =
        stored.groups.values().filter(|group| !if group.is_share_group { has_shares } else { point.has_all_groups });
    let is_gone = |saved: &&Topic| point.metadata.topics.get(&saved.name).map(id_of) != Some(parse_id(&saved.id));
    let deleted = BTreeSet::from_iter(stored.definitions.topics.iter().filter(is_gone).map(|saved| &saved.name));
    let kept = kept.cloned().map(|mut group| {
        group.offsets.retain(|offset| !deleted.contains(&offset.topic));
        group
    });
    let all = kept.chain(point.groups.iter().cloned()).chain(shares.into_iter().flatten());
    all.filter(|group| !group.offsets.is_empty()).map(|group| (group.name.clone(), group)).collect()
}

pub(super) fn exist(
    stored: &Snapshot,
    definitions: &Contents,
    groups: &BTreeMap<String, Group>,
    copies: &[LogCopy<'_>],
) -> bool {
    copies.iter().any(has_changed) || stored.groups != *groups || stored.definitions != *definitions
}

/// Returns whether a topic is no longer compacted. A restore would then keep the copied records that compaction has removed.
pub(super) fn ends_compaction(stored: &Snapshot, definitions: &Contents) -> bool {
    let compacted = stored.definitions.topics.iter().filter(|topic| topic.is_compacted());
    let ids = BTreeSet::from_iter(compacted.map(|topic| &topic.id));
    definitions.topics.iter().any(|topic| ids.contains(&topic.id) && !topic.is_compacted())
}

pub(super) fn enter(
    entry: &mut Entry,
    stored: &Snapshot,
    definitions: &Contents,
    groups: BTreeMap<String, Group>,
    copies: &[LogCopy<'_>],
) {
    let is_full = entry.is_full();
    entry.acl_mode = definitions.acl_mode;
    if is_full {
        entry.deleted.extend(stored.deleted.clone());
        entry.deleted.retain(|_, number| *number >= entry.head.first_point_number);
    }
    if is_full || stored.definitions != *definitions {
        let ids: BTreeSet<_> = definitions.topics.iter().map(|topic| &topic.id).collect();
        let deleted = stored.definitions.topics.iter().filter(|topic| !ids.contains(&topic.id));
        entry.deleted.extend(deleted.map(|topic| (topic.name.clone(), entry.head.number - 1)));
        entry.definitions = Some(definitions.clone());
    }
    let gone = stored.groups.values().filter(|group| !groups.contains_key(&group.name));
    entry.groups = gone.map(|group| Group { offsets: Vec::new(), ..group.clone() }).collect();
    entry.groups.extend(groups.into_values().filter(|group| is_full || stored.groups.get(&group.name) != Some(group)));
    for of_topic in copies.chunk_by(|one, next| one.key.0 == next.key.0) {
        let changes: Vec<_> =
            of_topic.iter().filter(|copy| is_full || has_changed(copy)).map(LogCopy::change).collect();
        if !changes.is_empty() {
            entry.logs.insert(format!("{:032x}", of_topic[0].key.0), changes);
        }
    }
}

fn has_changed(copy: &LogCopy<'_>) -> bool {
    copy.before != Some(copy.log)
}

#[cfg(test)]
mod tests {
    use chronik_tier::backup::{Configs, GroupOffset};

    use super::*;

    #[test]
    fn an_unread_group_keeps_no_offset_of_a_deleted_topic() {
        let mut stored = Snapshot::default();
        let offset = GroupOffset { topic: "orders".to_owned(), partition: 0, offset: 50, ..GroupOffset::default() };
        let group = Group { name: "billing".to_owned(), is_share_group: false, offsets: vec![offset] };
        stored.groups.insert(group.name.clone(), group);
        assert_eq!(groups(&stored, &Point::default(), None), stored.groups);
        stored.definitions.topics.push(Topic {
            name: "orders".to_owned(),
            id: "1".to_owned(),
            replication_factor: 1,
            configs: Configs::new(),
            retention: Configs::new(),
            origin_id: None,
            link_configs: Configs::new(),
            partitions: Vec::new(),
        });
        assert!(groups(&stored, &Point::default(), None).is_empty());
    }
}
