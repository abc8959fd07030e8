//! The writer's progress as JSON, in a table property and in the summary of each of its snapshots (docs/format.md).

use std::collections::BTreeMap;

use chronik_iceberg::{Properties, TableMetadata};
use chronik_runtime::ids::{format_id, parse_id};
use chronik_state::ids::TopicId;
use chronik_state::table::{
    Baseline, DeletionSpan, Found, LastRecord, Mode, Origin, Position, Progress, RecentDeletions, RecentTimes, Runs,
    Unread,
};
use serde::{Deserialize, Serialize};

pub(crate) const PROPERTY: &str = "chronik.progress";
const VERSION: u32 = 1;

#[derive(Serialize, Deserialize)]
struct Stored {
    version: u32,
    term: u64,
    sequence: i64,
    topic_id: String,
    mode: String,
    positions: Vec<(i64, i32, i64)>,
    rows: u64,
    bad_rows: u64,
    missed_offsets: u64,
    complete_ms: i64,
    changed_ms: i64,
    swept_ms: i64,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    batches_ms: Vec<i64>,
    #[serde(default, skip_serializing_if = "is_default")]
    doubled_rows: u64,
    #[serde(default, skip_serializing_if = "is_default")]
    undeleted_rows: u64,
    #[serde(default, skip_serializing_if = "is_default")]
    partial: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    counted: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    key_schemas: Vec<u32>,
    #[serde(default, skip_serializing_if = "is_default")]
    first_copy: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    guessed_order: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    unread: Vec<(i32, i64, i64)>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    record_hashes: Vec<u32>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    doubted_ends: Vec<(i32, i64)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    recent_ms: Option<Vec<(i32, i64, Option<i64>)>>,
    #[serde(default, skip_serializing_if = "is_default")]
    guessed_rows: u64,
    #[serde(default, skip_serializing_if = "is_default")]
    bad_sequence: i64,
    #[serde(default, skip_serializing_if = "is_default")]
    stale_sequence: i64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    old_rows: Option<bool>,
    #[serde(default, skip_serializing_if = "is_default")]
    json_subject: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    unclean_epochs: Option<Vec<(i32, i32)>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    runs: Vec<(i32, i32, i64, i64, i64)>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    loose_key_schemas: Vec<u32>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    key_values: Vec<u32>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    key_names: Vec<u32>,
    #[serde(default, skip_serializing_if = "is_default")]
    debezium: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    guessed_sequence: i64,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    reached_key_schemas: Vec<((usize, u8), usize)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    growth: Option<(i32, i64)>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    origins: Vec<StoredOrigin>,
    #[serde(default, skip_serializing_if = "is_default")]
    lacked_offsets: u64,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    passed_ends: Vec<i64>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    compacted_ends: Vec<i64>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    last_records: Vec<(i32, i64, i64, u32)>,
    #[serde(default, skip_serializing_if = "is_default")]
    superseded_records: u64,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    deletions: Vec<StoredSpan>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    older_deletions: Vec<StoredSpan>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    awaited_offsets: Vec<i64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    baseline: Option<StoredBaseline>,
}

/// The fields of a [`Baseline`], in their order.
type StoredBaseline = (i64, Vec<i64>, u64, u64, u64, i64, i64);

fn store_baseline(baseline: Baseline) -> StoredBaseline {
    let Baseline { sequence, offsets, bad_rows, doubled_rows, undeleted_rows, bad_sequence, stale_sequence } = baseline;
    (sequence, offsets, bad_rows, doubled_rows, undeleted_rows, bad_sequence, stale_sequence)
}

fn parse_baseline(stored: StoredBaseline) -> Baseline {
    let (sequence, offsets, bad_rows, doubled_rows, undeleted_rows, bad_sequence, stale_sequence) = stored;
    Baseline { sequence, offsets, bad_rows, doubled_rows, undeleted_rows, bad_sequence, stale_sequence }
}

/// A partition, and the fields of its [`DeletionSpan`].
type StoredSpan = (i32, i64, i64, Option<u64>);

fn store_spans(spans: &BTreeMap<i32, DeletionSpan>) -> Vec<StoredSpan> {
    spans.iter().map(|(partition, span)| (*partition, span.start, span.end, span.tombstones)).collect()
}

fn parse_spans(spans: &[StoredSpan]) -> BTreeMap<i32, DeletionSpan> {
    spans
        .iter()
        .map(|&(partition, start, end, tombstones)| (partition, DeletionSpan { start, end, tombstones }))
        .collect()
}

/// The fields of an [`Origin`], in their order.
type StoredOrigin = (String, Option<String>, Vec<i64>, Vec<i64>, Vec<i64>, bool);

fn store_origin(origin: &Origin) -> StoredOrigin {
    let Origin { topic_id, saved_id, restored_ends, read_ends, passed_ends, has_holes } = origin.clone();
    (format_id(topic_id.0), saved_id.map(|id| format_id(id.0)), restored_ends, read_ends, passed_ends, has_holes)
}

fn parse_origin(
    (topic_id, saved_id, restored_ends, read_ends, passed_ends, has_holes): StoredOrigin,
) -> Option<Origin> {
    let saved_id = match saved_id {
        Some(id) => Some(TopicId(parse_id(&id)?)),
        None => None,
    };
    let is_valid = restored_ends.iter().chain(&read_ends).all(|end| *end >= 0);
    is_valid.then_some(Origin {
        topic_id: TopicId(parse_id(&topic_id)?),
        saved_id,
        restored_ends,
        read_ends,
        passed_ends,
        has_holes,
    })
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

pub(crate) fn properties(progress: &Progress) -> Properties {
    let Progress { term, sequence, rows, bad_rows, missed_offsets, complete_ms, changed_ms, swept_ms, .. } = *progress;
    let positions = progress.positions.iter().map(|at| (at.offset, at.epoch, at.initial_end)).collect();
    let (topic_id, mode) = (format_id(progress.topic_id.0), progress.mode.name().to_owned());
    let has_batches = progress.positions.iter().any(|at| at.batch_ms != -1);
    let has_hashes = progress.positions.iter().any(|at| at.record_hash != 0);
    let recent_ms = progress.recent_times.iter().map(|(partition, it)| (*partition, it.record_ms, it.deletion_ms));
    let stored = Stored {
        version: VERSION,
        term,
        sequence,
        topic_id,
        mode,
        positions,
        rows,
        bad_rows,
        missed_offsets,
        complete_ms,
        changed_ms,
        swept_ms,
        batches_ms: progress.positions.iter().filter(|_| has_batches).map(|at| at.batch_ms).collect(),
        doubled_rows: progress.doubled_rows,
        undeleted_rows: progress.undeleted_rows,
        partial: progress.is_partial,
        counted: progress.has_counted_keys,
        key_schemas: progress.key_schemas.clone(),
        loose_key_schemas: progress.loose_key_schemas.clone(),
        key_values: progress.key_values.clone(),
        key_names: progress.key_names.clone(),
        debezium: progress.has_met_debezium,
        reached_key_schemas: Vec::from_iter(progress.reached_key_schemas.clone()),
        growth: progress.growth,
        passed_ends: progress.passed_ends.clone(),
        compacted_ends: progress.compacted_ends.clone(),
        last_records: progress
            .last_records
            .iter()
            .map(|(partition, last)| (*partition, last.offset, last.timestamp_ms, last.hash))
            .collect(),
        superseded_records: progress.superseded_records,
        deletions: store_spans(&progress.recent_deletions.newer),
        older_deletions: store_spans(&progress.recent_deletions.older),
        awaited_offsets: progress.recent_deletions.awaited.clone(),
        lacked_offsets: progress.lacked_offsets,
        origins: progress.origins.iter().map(store_origin).collect(),
        first_copy: progress.is_first_copy,
        guessed_order: progress.has_guessed_order,
        unread: progress.unread.iter().map(|(partition, gap)| (*partition, gap.end, gap.replaced_before)).collect(),
        record_hashes: progress.positions.iter().filter(|_| has_hashes).map(|at| at.record_hash).collect(),
        doubted_ends: progress.doubted_ends.iter().map(|(partition, end)| (*partition, *end)).collect(),
        recent_ms: (progress.is_partial && !progress.lacks_recent_times).then(|| recent_ms.collect()),
        guessed_rows: progress.guessed_rows,
        guessed_sequence: progress.guessed_sequence,
        bad_sequence: progress.bad_sequence,
        stale_sequence: progress.stale_sequence,
        baseline: progress.baseline.clone().map(store_baseline),
        old_rows: progress.has_old_rows,
        json_subject: progress.has_json_subject,
        unclean_epochs: progress.unclean_epochs.clone().map(Vec::from_iter),
        runs: progress
            .runs
            .iter()
            .map(|(partition, it)| (*partition, it.last_epoch, it.last_start, it.read_start, it.moved_start))
            .collect(),
    };
    Properties::from([(PROPERTY.to_owned(), serde_json::to_string(&stored).expect("it has only numbers and text"))])
}

/// Returns `None` if the property is missing, or one of both copies is unreadable.
pub(crate) fn find(metadata: &TableMetadata) -> Option<Found> {
    let snapshot = match metadata.ancestors().find_map(|snapshot| snapshot.summary.get(PROPERTY)) {
        Some(json) => Some(parse(json)?),
        None => None,
    };
    let oldest_sequence = metadata.ancestors().last().map_or(0, |oldest| oldest.sequence_number);
    Some(Found { property: parse(metadata.properties.get(PROPERTY)?)?, snapshot, oldest_sequence })
}

/// Returns whether a snapshot that has not expired shows rows of version 0.13, which stored none of the optional members.
///
/// `restored_id` is the table's topic, if that has a lineage. Version 0.13 never saw such a topic.
pub(crate) fn has_rows_of_0_13(metadata: &TableMetadata, restored_id: Option<TopicId>) -> bool {
    let of_snapshots = metadata.ancestors().filter_map(|snapshot| snapshot.summary.get(PROPERTY));
    let newest_first = metadata.properties.get(PROPERTY).into_iter().chain(of_snapshots);
    any_is_of_0_13(newest_first.filter_map(|json| parse(json)), restored_id)
}

/// A restore clears the times of batches in a later version too, and gives the table another topic.
fn any_is_of_0_13(newest_first: impl Iterator<Item = Progress>, restored_id: Option<TopicId>) -> bool {
    let all = Vec::from_iter(newest_first.map(|progress| (progress.topic_id, is_of_0_13(&progress))));
    let first_id = all.last().map(|(topic_id, _)| *topic_id).filter(|topic_id| Some(*topic_id) != restored_id);
    all.iter().any(|(topic_id, is_old)| *is_old && Some(*topic_id) == first_id)
}

fn is_of_0_13(progress: &Progress) -> bool {
    progress.rows > 0
        && progress.has_old_rows.is_none()
        && progress.positions.iter().all(|at| at.batch_ms == -1)
        && progress.key_schemas.is_empty()
        && !progress.is_first_copy
        && !progress.has_counted_keys
}

fn parse(json: &str) -> Option<Progress> {
    let stored: Stored = serde_json::from_str(json).ok()?;
    if stored.version != VERSION || stored.positions.iter().any(|(offset, ..)| *offset < 0) {
        return None;
    }
    let Stored { term, sequence, rows, bad_rows, missed_offsets, complete_ms, changed_ms, swept_ms, .. } = stored;
    let (topic_id, mode) = (TopicId(parse_id(&stored.topic_id)?), Mode::parse(&stored.mode)?);
    let batches_ms = stored.batches_ms.iter().copied().chain(std::iter::repeat(-1));
    let hashes = stored.record_hashes.iter().copied().chain(std::iter::repeat(0));
    let positions = stored.positions.iter().zip(batches_ms.zip(hashes));
    let positions = positions
        .map(|(&(offset, epoch, initial_end), (batch_ms, record_hash))| Position {
            offset,
            epoch,
            initial_end,
            batch_ms,
            record_hash,
        })
        .collect();
    let mut progress = Progress {
        term,
        sequence,
        topic_id,
        mode,
        positions,
        rows,
        bad_rows,
        missed_offsets,
        complete_ms,
        changed_ms,
        swept_ms,
        doubled_rows: stored.doubled_rows,
        undeleted_rows: stored.undeleted_rows,
        is_partial: stored.partial,
        has_counted_keys: stored.counted,
        key_schemas: stored.key_schemas,
        loose_key_schemas: stored.loose_key_schemas,
        key_values: stored.key_values,
        key_names: stored.key_names,
        has_met_debezium: stored.debezium,
        reached_key_schemas: stored.reached_key_schemas.into_iter().collect(),
        growth: stored.growth,
        passed_ends: stored.passed_ends,
        compacted_ends: stored.compacted_ends,
        last_records: stored
            .last_records
            .iter()
            .map(|&(partition, offset, timestamp_ms, hash)| (partition, LastRecord { offset, timestamp_ms, hash }))
            .collect(),
        superseded_records: stored.superseded_records,
        lacked_offsets: stored.lacked_offsets,
        origins: stored.origins.into_iter().map(parse_origin).collect::<Option<_>>()?,
        is_first_copy: stored.first_copy,
        has_guessed_order: stored.guessed_order,
        guessed_rows: stored.guessed_rows,
        guessed_sequence: stored.guessed_sequence,
        bad_sequence: stored.bad_sequence,
        stale_sequence: stored.stale_sequence,
        baseline: stored.baseline.map(parse_baseline),
        has_old_rows: stored.old_rows,
        has_json_subject: stored.json_subject,
        unclean_epochs: stored.unclean_epochs.map(|epochs| epochs.into_iter().collect()),
        lacks_recent_times: stored.partial && stored.recent_ms.is_none(),
        recent_times: stored
            .recent_ms
            .iter()
            .flatten()
            .map(|&(partition, record_ms, deletion_ms)| (partition, RecentTimes { record_ms, deletion_ms }))
            .collect(),
        recent_deletions: RecentDeletions {
            newer: parse_spans(&stored.deletions),
            older: parse_spans(&stored.older_deletions),
            awaited: stored.awaited_offsets,
        },
        doubted_ends: stored.doubted_ends.into_iter().collect(),
        runs: stored
            .runs
            .iter()
            .map(|&(partition, last_epoch, last_start, read_start, moved_start)| {
                (partition, Runs { last_epoch, last_start, read_start, moved_start })
            })
            .collect(),
        unread: stored
            .unread
            .iter()
            .map(|&(partition, end, replaced_before)| (partition, Unread { end, replaced_before }))
            .collect(),
    };
    progress.add_missing_spans();
    Some(progress)
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORED: &str = r#"{"version":1,"term":2,"sequence":3,"topic_id":"AQEBAQEBAQEBAQEBAQEBAQ","mode":"upsert","positions":[[4,5,6],[0,-1,-1]],"rows":7,"bad_rows":8,"missed_offsets":9,"complete_ms":10,"changed_ms":11,"swept_ms":12}"#;

    #[test]
    fn a_snapshot_with_counted_keys_is_not_of_0_13() {
        assert!(is_of_0_13(&parse(STORED).unwrap()));
        assert!(!is_of_0_13(&parse(&STORED.replace('}', r#","counted":true}"#)).unwrap()));
    }

    #[test]
    fn a_restored_table_of_0_14_is_not_of_0_13() {
        let (bare, restored_id) = (parse(STORED).unwrap(), TopicId([2; 16]));
        let of_0_14 = parse(&STORED.replace('}', r#","batches_ms":[13,-1]}"#)).unwrap();
        let restored = Progress { topic_id: restored_id, ..bare.clone() };
        let is_old = |all: &[&Progress]| any_is_of_0_13(all.iter().copied().cloned(), Some(restored_id));
        let restored_before = Progress { topic_id: TopicId([3; 16]), ..bare.clone() };
        assert!(!is_old(&[&restored]) && !is_old(&[&restored, &restored_before, &of_0_14]));
        assert!(is_old(&[&restored, &bare]) && is_old(&[&of_0_14, &bare]));
    }

    #[test]
    fn the_deletions_of_an_earlier_version_may_lie_at_any_offset() {
        let progress = parse(&STORED.replace('}', r#","partial":true,"recent_ms":[[0,13,13],[1,14,null]]}"#)).unwrap();
        assert_eq!(store_spans(&progress.recent_deletions.newer), [(0, 0, 4, None)]);
    }

    #[test]
    fn the_stored_form_stays_and_each_changed_byte_is_refused_or_read_whole() {
        assert_eq!(properties(&parse(STORED).unwrap())[PROPERTY], STORED);
        let newer = STORED.replace(
            '}',
            r#","batches_ms":[13,-1],"doubled_rows":14,"undeleted_rows":15,"partial":true,"counted":true,"key_schemas":[16],"first_copy":true,"guessed_order":true,"unread":[[1,17,18]]}"#,
        );
        assert_eq!(properties(&parse(&newer).unwrap())[PROPERTY], newer);
        assert!(parse(&newer).unwrap().lacks_recent_times);
        let newest = newer.replace(
            '}',
            r#","record_hashes":[19,0],"doubted_ends":[[0,20]],"recent_ms":[[1,21,null]],"guessed_rows":22,"bad_sequence":23,"stale_sequence":24,"old_rows":false,"json_subject":true,"unclean_epochs":[[1,25]],"runs":[[1,26,27,28,29]],"loose_key_schemas":[30],"key_values":[3],"key_names":[48],"debezium":true,"guessed_sequence":49,"reached_key_schemas":[[[1,2],31]],"growth":[1,32],"origins":[["AgICAgICAgICAgICAgICAg","AwMDAwMDAwMDAwMDAwMDAw",[33],[34,35],[4],true]],"lacked_offsets":36,"passed_ends":[0,37],"last_records":[[1,38,39,40]],"superseded_records":41,"deletions":[[1,42,43,44]],"older_deletions":[[0,0,45,null]],"awaited_offsets":[46,47],"baseline":[56,[50],51,52,53,54,55]}"#,
        );
        assert_eq!(properties(&parse(&newest).unwrap())[PROPERTY], newest);
        assert_eq!(parse(&STORED.replace("\"version\":1", "\"version\":2")), None);
        for (at, byte) in (0..STORED.len()).flat_map(|at| (0..128_u8).map(move |byte| (at, char::from(byte)))) {
            if let Some(read) = parse(&format!("{}{byte}{}", &STORED[..at], &STORED[at + 1..])) {
                assert_eq!(parse(&properties(&read)[PROPERTY]), Some(read));
            }
        }
    }
}
