//! Hands the metadata of links and tables to a backup, and takes it from a restore (ADR 0083).

use std::hash::{DefaultHasher, Hash, Hasher};

use chronik_controller::metadata::Metadata;
use chronik_metadata_raft::codec;
use chronik_runtime::config::Config;
use chronik_runtime::config::tables::TablesPlace;
use chronik_state::link::{LinkRecord, MirrorPartition};
use chronik_state::metadata::record::Record;
use chronik_state::metadata::{Controller, Decision, Image, MetadataError};
use chronik_state::table::TableRecord;
use chronik_wire::links::{LinkCommand, SavedRecord, SavedState};

/// Leaves the records out if their fingerprint is `known`.
pub(crate) fn describe(
    config: &Config,
    metadata: &Metadata,
    known: u64,
    sees_topic: &dyn Fn(&str) -> bool,
) -> SavedState {
    let (metadata_index, image) = (metadata.applied_index(), metadata.image());
    let all = image.saved_records();
    let named = all.iter().filter_map(|record| Some((record, kind_and_topic(&image, record)?)));
    let seen = Vec::from_iter(named.filter(|(_, (_, topic))| topic.is_empty() || sees_topic(topic)));
    let store = config.tables.store.as_ref().filter(|_| config.tables.place != TablesPlace::DataDirectory);
    let (tables_url, mut hasher) =
        (store.map(|store| store.location.to_string()).unwrap_or_default(), DefaultHasher::new());
    tables_url.hash(&mut hasher);
    seen.iter().for_each(|(record, _)| hash_without_progress(&image, record, &mut hasher));
    let fingerprint = hasher.finish().max(1);
    let records = seen.into_iter().filter(|_| fingerprint != known).map(|(record, (kind, topic))| SavedRecord {
        kind: kind.to_owned(),
        topic: topic.to_owned(),
        record: encoded(record),
    });
    let (records, predecessors) = (records.collect(), image.predecessors().map(str::to_owned).collect());
    SavedState { fingerprint, metadata_index, can_restore: image.is_level_12(), tables_url, records, predecessors }
}

/// Decides the command of a restore. All of its records are taken, or none.
pub(crate) fn restore(controller: &Controller, command: &LinkCommand) -> Decision<Vec<Result<bool, MetadataError>>> {
    // The restore has had no topics.
    if command.reports.is_empty() && !command.dry_run {
        return Decision { reply: vec![Ok(false)], records: Vec::from_iter(controller.image().mark_restore()) };
    }
    let saved: Result<Vec<_>, _> = command.reports.iter().map(|report| codec::decode(&report.record)).collect();
    let unreadable = |_| MetadataError::InvalidRequest("The state of a mirror or table is of a later version.".into());
    let names = command.topics.iter().map(|topic| topic.name.as_str()).collect();
    // A dry run comes before the topics exist.
    let is_checked = |record: &Record| !command.dry_run || matches!(record, Record::Table(_));
    let checked = |saved: Vec<Record>| saved.into_iter().filter(is_checked).collect();
    match saved.map_err(unreadable).and_then(|saved| controller.restore_state(&names, checked(saved))) {
        Ok(_) if command.dry_run => Decision { reply: vec![Ok(false)], records: Vec::new() },
        Ok(records) => Decision { reply: vec![Ok(!records.is_empty())], records },
        Err(error) => Decision { records: Vec::new(), reply: vec![Err(error)] },
    }
}

fn kind_and_topic<'a>(image: &'a Image, record: &'a Record) -> Option<(&'static str, &'a str)> {
    let name = |id| image.topic_by_id(id).map(|topic| &*topic.name);
    match record {
        Record::Link(LinkRecord::Mirror { topic, .. }) => Some((SavedRecord::MIRROR, name(*topic)?)),
        Record::Link(LinkRecord::Partition { log, .. }) => Some((SavedRecord::PARTITION, name(log.topic)?)),
        Record::Link(LinkRecord::Acl { .. }) => Some((SavedRecord::ACL, "")),
        Record::Link(LinkRecord::Quota { .. }) => Some((SavedRecord::QUOTA, "")),
        Record::Table(table) => Some((SavedRecord::TABLE, &table.name)),
        _ => None,
    }
}

/// A restore needs no current progress: a table has its own, and an older time only makes a mirror more careful.
fn hash_without_progress(image: &Image, record: &Record, hasher: &mut DefaultHasher) {
    match record {
        Record::Link(LinkRecord::Partition { log, partition: Some(partition) }) => {
            let partition = Some(MirrorPartition { revision: 0, complete_ms: 0, ..partition.clone() });
            encoded(&Record::Link(LinkRecord::Partition { log: *log, partition })).hash(hasher);
        }
        Record::Table(TableRecord { name, table: Some(table) }) if image.tables().is_enabled(name) => {
            (name, table.id, table.phase as u8, table.acknowledged_offsets, table.head.topic_id.0).hash(hasher);
            table.has_older_rows.hash(hasher);
        }
        record => encoded(record).hash(hasher),
    }
}

fn encoded(record: &Record) -> Vec<u8> {
    let mut bytes = Vec::new();
    codec::encode(record, &mut bytes);
    bytes
}
