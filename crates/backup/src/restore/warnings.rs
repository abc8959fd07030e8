//! Warns of the consequences of a restore that its plan alone shows.

use std::collections::BTreeSet;

use chronik_client::Metadata;
use chronik_operations::configs::GROUP;
use chronik_tier::backup::{Contents, Group, Repository, Summary, Topic};
use chronik_units::text::{harmless, listed};
use chronik_units::time::rfc3339;

use super::tail::Tail;
use crate::chain::Chain;
use crate::options::{Part, RestoreOptions};
use crate::point::parse_id;
use crate::progress::Observer;
use crate::schemas;

/// Names the journal of a cluster that has gone on after the backup which an operator has chosen.
pub(super) async fn of_later_journal(repository: &Repository, backup: &Summary, observer: &dyn Observer) {
    let Ok((_, last)) = Chain::new(repository).last_readable().await else { return };
    let head = &last.entry.head;
    if head.cluster_id == backup.cluster_id && head.time_ms > backup.point_ms {
        observer.remark(&format!(
            "warning: the journal of this backup's cluster goes on until {}, and the restore lacks the records and revocations of that \
             time. Without --backup it takes the journal",
            rfc3339(head.time_ms)
        ));
    }
}

pub(super) fn of_other_clients(options: &RestoreOptions, contents: &Contents, observer: &dyn Observer) {
    let parts = [
        (Part::Acls, contents.acls.len(), "ACLs", "lock out"),
        (Part::Quotas, contents.quotas.len(), "quotas", "slow"),
    ];
    for (_, _, name, effect) in parts.into_iter().filter(|(part, count, ..)| *count > 0 && options.restores(*part)) {
        observer.remark(&format!(
            "warning: the restore adds the saved {name} that the cluster lacks, which can {effect} clients of its other topics"
        ));
    }
}

/// A point is exact only as a whole. A renamed copy takes no part in the work of applications.
pub(super) fn of_other_transactions(
    topics: &[Topic],
    renamed: &BTreeSet<String>,
    tail: &Tail,
    observer: &dyn Observer,
) {
    let has_markers = |topic: &&Topic| {
        let id = parse_id(&topic.id);
        topic.chunks().any(|(_, chunk)| !chunk.first_markers.is_empty())
            || tail.logs.range((id, 0)..=(id, i32::MAX)).any(|(_, log)| log.markers.iter().next().is_some())
    };
    let kept = topics.iter().filter(|topic| !renamed.contains(&topic.id) && !schemas::is_registry(topic));
    let names = Vec::from_iter(kept.filter(has_markers).map(|topic| topic.name.as_str()));
    if !names.is_empty() {
        observer.remark(&format!(
            "warning: {}: the other topics and the offsets that its transactions have written stay as they are. If they have \
             gone on since --until, later transactions are there only in part",
            listed("topic", &names)
        ));
    }
}

pub(super) fn of_emptied(topics: Vec<&Topic>, observer: &dyn Observer) {
    let names = Vec::from_iter(topics.iter().map(|topic| topic.name.as_str()));
    if !names.is_empty() {
        observer
            .remark(&format!("warning: {}: all records in the backup are later than --until", listed("topic", &names)));
    }
}

/// A share group without its configs discards its dead letters, and may deliver aborted records.
pub(super) fn of_group_configs(
    options: &RestoreOptions,
    contents: &Contents,
    is_same_cluster: bool,
    observer: &dyn Observer,
) {
    let keeps_names = options.prefix_of_groups().is_empty();
    let is_chosen = options.restores(Part::Settings) || options.transfer.skip.contains(&Part::Settings);
    if is_chosen || (is_same_cluster && keeps_names) {
        return;
    }
    let restored = BTreeSet::from_iter(contents.groups.iter().map(|group| group.name.as_str()));
    let configured = contents.settings.iter().filter(|saved| saved.resource_type == GROUP && !saved.configs.is_empty());
    let names = Vec::from_iter(configured.map(|saved| saved.name.as_str()).filter(|name| restored.contains(name)));
    if !names.is_empty() {
        observer.remark(&harmless(&format!(
            "warning: the restore leaves out the configs of {}, such as a dead-letter topic. Set them before the consumers start, \
             or add --include settings",
            listed("group", &names)
        )));
    }
}

pub(super) fn of_earlier_backup(
    options: &RestoreOptions,
    summary: &Summary,
    topics: &[Topic],
    observer: &dyn Observer,
) {
    let names = Vec::from_iter(topics.iter().map(|topic| topic.name.as_str()));
    if !names.is_empty() && options.until_ms.is_some_and(|time_ms| time_ms > summary.point_ms) {
        observer.remark(&format!("warning: {}: the backup is older than --until", listed("topic", &names)));
    }
}

/// The topics of an earlier run keep their replicas, whichever nodes run now.
pub(super) fn of_fewer_replicas(topics: &[Topic], live: &Metadata, observer: &dyn Observer) {
    let (mut new, mut begun) = (Vec::new(), Vec::new());
    for topic in topics.iter().filter(|topic| !schemas::is_registry(topic)) {
        let found =
            live.topics.get(&topic.name).and_then(|found| found.partitions.iter().map(|it| it.replicas.len()).min());
        if found.unwrap_or(live.brokers.len()) < topic.replication_factor.max(0) as usize {
            if found.is_some() { &mut begun } else { &mut new }.push(topic.name.as_str());
        }
    }
    let texts = [
        (new, "the cluster has fewer nodes than the backup has replicas"),
        (begun, "it exists with fewer replicas than the backup has, and this run adds none"),
    ];
    for (names, text) in texts.into_iter().filter(|(names, _)| !names.is_empty()) {
        observer.remark(&format!("warning: {}: {text}", listed("topic", &names)));
    }
}

/// Takes the topics as they were saved, before `--set`.
pub(super) fn of_compacted_values(
    options: &RestoreOptions,
    summary: &Summary,
    topics: &[Topic],
    observer: &dyn Observer,
) {
    let names = Vec::from_iter(topics.iter().filter(|topic| topic.is_compacted()).map(|topic| topic.name.as_str()));
    if !names.is_empty() && options.until_ms.is_some_and(|time_ms| time_ms < summary.point_ms) {
        let names = listed("topic", &names);
        observer.remark(&format!("warning: {names}: compaction may have removed values that were current at --until"));
    }
}

/// A restored share group has only its start offsets.
pub(super) fn of_share_groups(groups: &[Group], observer: &dyn Observer) {
    let names = |applies: &dyn Fn(&Group) -> bool| {
        let names = Vec::from_iter(groups.iter().filter(|group| applies(group)).map(|group| group.name.as_str()));
        (!names.is_empty()).then(|| harmless(&listed("share group", &names)))
    };
    if let Some(names) = names(&|group| group.is_share_group) {
        observer.remark(&format!("note: {names}: acknowledged records after the start offsets are delivered again"));
    }
    if let Some(names) = names(&|group| group.offsets.iter().any(|saved| saved.lost_records.is_some())) {
        let offsets = groups.iter().flat_map(|group| &group.offsets);
        let count = offsets.filter_map(|saved| saved.lost_records).fold(0, i64::saturating_add);
        observer.remark(&format!(
            "warning: {names}: unfinished records were deleted before the backup ({count}), and no operator had accepted \
             that loss. The restored group does not count them: produce these jobs again if they are needed"
        ));
    }
}

/// The registry of another cluster gives its own meanings to the ids in the records that this cluster has already.
pub(super) fn of_other_registry(live: &Metadata, restored: &[Topic], observer: &dyn Observer) {
    let restored = BTreeSet::from_iter(restored.iter().map(|topic| &topic.name));
    let others = live.topics.values().filter(|topic| !topic.is_internal && !restored.contains(&topic.name));
    let names = Vec::from_iter(others.map(|topic| topic.name.as_str()));
    if !names.is_empty() {
        observer.remark(&format!(
            "warning: the cluster gets the schemas of the backup. If the records of {} have schema ids of an earlier registry, \
             consumers and tables read them by other schemas from now on",
            listed("topic", &names)
        ));
    }
}
