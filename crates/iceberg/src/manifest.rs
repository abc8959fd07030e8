//! A manifest: files of a table with their statistics. The numbers in this file are the field IDs of the spec.

use std::collections::BTreeMap;

use crate::avro::{self, Encoder, Record, Value, id_map, list, optional, record, required};
use crate::data_file::{ColumnStatistics, Content, DataFile};
use crate::error::FormatError;
use crate::manifest_list::{ManifestContent, ManifestFile};
use crate::schema::Schema;

/// The most memory for the entries of one manifest.
const ENTRIES_BYTES_MAX: usize = 256 << 20;

/// The change of a file in the snapshot that wrote the manifest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryStatus {
    Existing = 0,
    Added = 1,
    Deleted = 2,
}

/// One file of a manifest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ManifestEntry {
    pub status: EntryStatus,
    /// The snapshot that added the file, or that deleted it.
    pub snapshot_id: i64,
    /// The age of the rows. Position deletes apply to data files with the same or a lower number.
    pub sequence_number: i64,
    /// Of the snapshot that added the file.
    pub file_sequence_number: i64,
    pub file: DataFile,
}

/// The place of a manifest in its table.
#[derive(Clone, Copy, Debug)]
pub struct NewManifest<'a> {
    /// The whole URL.
    pub path: &'a str,
    pub schema: &'a Schema,
    /// Of a spec without fields.
    pub partition_spec_id: i32,
    pub content: ManifestContent,
    pub snapshot_id: i64,
    pub sequence_number: i64,
}

impl ManifestEntry {
    pub fn added(file: DataFile, snapshot_id: i64, sequence_number: i64) -> ManifestEntry {
        let status = EntryStatus::Added;
        ManifestEntry { status, snapshot_id, sequence_number, file_sequence_number: sequence_number, file }
    }

    /// Tells whether the file belongs to the snapshots that have the manifest.
    pub fn is_live(&self) -> bool {
        self.status != EntryStatus::Deleted
    }
}

/// Returns the file, and its entry in the manifest list.
pub fn write_manifest(new: &NewManifest<'_>, entries: &[ManifestEntry]) -> (Vec<u8>, ManifestFile) {
    let columns = serde_json::to_string(new.schema).expect("all keys are strings");
    let (schema_id, spec_id) = (new.schema.id.to_string(), new.partition_spec_id.to_string());
    let headers = [
        ("format-version", "2"),
        ("content", if new.content == ManifestContent::Data { "data" } else { "deletes" }),
        ("schema", columns.as_str()),
        ("schema-id", schema_id.as_str()),
        ("partition-spec", "[]"),
        ("partition-spec-id", spec_id.as_str()),
    ];
    let bytes = avro::write(new.path, &schema(), &headers, entries, encode_entry);
    let with = |status| entries.iter().filter(move |entry| entry.status == status);
    let files = |status| with(status).count() as i32;
    let rows = |status| with(status).map(|entry| entry.file.record_count).fold(0, i64::saturating_add);
    let live = entries.iter().filter(|entry| entry.is_live());
    let listed = ManifestFile {
        path: new.path.to_owned(),
        length_bytes: bytes.len() as i64,
        partition_spec_id: new.partition_spec_id,
        content: new.content,
        sequence_number: new.sequence_number,
        min_sequence_number: live.map(|entry| entry.sequence_number).min().unwrap_or(new.sequence_number),
        added_snapshot_id: new.snapshot_id,
        added_files: files(EntryStatus::Added),
        existing_files: files(EntryStatus::Existing),
        deleted_files: files(EntryStatus::Deleted),
        added_rows: rows(EntryStatus::Added),
        existing_rows: rows(EntryStatus::Existing),
        deleted_rows: rows(EntryStatus::Deleted),
        key_metadata: None,
    };
    (bytes, listed)
}

/// Parses the manifest of any writer. Entries without a snapshot or sequence number inherit those of `listed`.
///
/// # Errors
/// It is damaged or too large, has partitions, or has fewer live files than `listed` says.
pub fn read_manifest(bytes: &[u8], listed: &ManifestFile) -> Result<Vec<ManifestEntry>, FormatError> {
    let mut memory_bytes = 0;
    let entries = avro::read(bytes, |record| {
        let entry = decode_entry(record, listed)?;
        memory_bytes += entry.file.memory_bytes();
        let fits = memory_bytes <= ENTRIES_BYTES_MAX;
        fits.then_some(entry).ok_or_else(|| FormatError::new("a manifest needs more than 256 MiB of memory"))
    })?;
    // An Avro file that was cut between two blocks is valid. The files in its lost part would seem unused.
    let expected = i64::from(listed.added_files) + i64::from(listed.existing_files);
    match entries.iter().filter(|entry| entry.is_live()).count() as i64 {
        found if found < expected => Err(FormatError::new(format!("a manifest has {found} of its {expected} files"))),
        _ => Ok(entries),
    }
}

fn schema() -> serde_json::Value {
    let file = [
        required(134, "content", "int"),
        required(100, "file_path", "string"),
        required(101, "file_format", "string"),
        required(102, "partition", record("r102", &[])),
        required(103, "record_count", "long"),
        required(104, "file_size_in_bytes", "long"),
        optional(108, "column_sizes", id_map(117, "long")),
        optional(109, "value_counts", id_map(119, "long")),
        optional(110, "null_value_counts", id_map(121, "long")),
        optional(137, "nan_value_counts", id_map(138, "long")),
        optional(125, "lower_bounds", id_map(126, "bytes")),
        optional(128, "upper_bounds", id_map(129, "bytes")),
        optional(131, "key_metadata", "bytes"),
        optional(132, "split_offsets", list(133, "long")),
        optional(135, "equality_ids", list(136, "int")),
        optional(140, "sort_order_id", "int"),
        optional(143, "referenced_data_file", "string"),
    ];
    let entry = [
        required(0, "status", "int"),
        optional(1, "snapshot_id", "long"),
        optional(3, "sequence_number", "long"),
        optional(4, "file_sequence_number", "long"),
        required(2, "data_file", record("r2", &file)),
    ];
    record("manifest_entry", &entry)
}

fn encode_entry(out: &mut Encoder, entry: &ManifestEntry) {
    out.long(entry.status as i32);
    for number in [entry.snapshot_id, entry.sequence_number, entry.file_sequence_number] {
        out.optional(Some(number), Encoder::long);
    }
    let file = &entry.file;
    out.long(file.content as i32);
    out.bytes(&file.path);
    out.bytes(&file.format);
    out.long(file.record_count);
    out.long(file.size_bytes);
    encode_statistic(out, file, |column| column.size_bytes, Encoder::long);
    encode_statistic(out, file, |column| column.value_count, Encoder::long);
    encode_statistic(out, file, |column| column.null_count, Encoder::long);
    encode_statistic(out, file, |column| column.nan_count, Encoder::long);
    encode_statistic(out, file, |column| column.lower_bound.as_ref(), Encoder::bytes);
    encode_statistic(out, file, |column| column.upper_bound.as_ref(), Encoder::bytes);
    out.optional(file.key_metadata.as_ref(), Encoder::bytes);
    out.optional_list(&file.split_offsets, Encoder::long);
    out.optional_list(&file.equality_ids, Encoder::long);
    out.optional(file.sort_order_id, Encoder::long);
    out.optional(file.referenced_data_file.as_ref(), Encoder::bytes);
}

fn encode_statistic<'a, T: Copy>(
    out: &mut Encoder,
    file: &'a DataFile,
    select: fn(&'a ColumnStatistics) -> Option<T>,
    write: fn(&mut Encoder, T),
) {
    let pairs: Vec<(i32, T)> = file.columns.iter().filter_map(|(id, column)| Some((*id, select(column)?))).collect();
    out.optional_list(&pairs, |out, (id, value)| {
        out.long(id);
        write(out, value);
    });
}

fn decode_entry(record: &Record<'_>, listed: &ManifestFile) -> Result<ManifestEntry, FormatError> {
    let statuses = [EntryStatus::Existing, EntryStatus::Added, EntryStatus::Deleted];
    let status = record.required(0, |code| code.one_of(&statuses))?;
    // With a newer number than its own, an existing file would escape its deletes.
    let sequence_number = match status {
        EntryStatus::Existing => record.required(3, Value::long)?,
        _ => record.optional(3, Value::long)?.unwrap_or(listed.sequence_number),
    };
    let inherited = if status == EntryStatus::Added { listed.sequence_number } else { sequence_number };
    Ok(ManifestEntry {
        status,
        snapshot_id: record.optional(1, Value::long)?.unwrap_or(listed.added_snapshot_id),
        sequence_number,
        file_sequence_number: record.optional(4, Value::long)?.unwrap_or(inherited),
        file: decode_file(record.required(2, Value::record)?)?,
    })
}

fn decode_file(record: &Record<'_>) -> Result<DataFile, FormatError> {
    if record.optional(102, Value::record)?.is_some_and(|partition| !partition.is_empty()) {
        return Err(FormatError::partitioned());
    }
    let contents = [Content::Data, Content::PositionDeletes, Content::EqualityDeletes];
    let count = |value: &Value<'_>| value.long().filter(|count| *count >= 0);
    Ok(DataFile {
        content: record.required(134, |code| code.one_of(&contents))?,
        path: record.required(100, Value::text)?,
        format: record.required(101, Value::text)?.to_ascii_uppercase(),
        record_count: record.required(103, count)?,
        size_bytes: record.required(104, count)?,
        columns: decode_statistics(record)?,
        split_offsets: record.list(132, Value::long)?,
        equality_ids: record.list(135, Value::int)?,
        sort_order_id: record.optional(140, Value::int)?,
        key_metadata: record.optional(131, Value::bytes)?,
        referenced_data_file: record.optional(143, Value::text)?,
    })
}

fn decode_statistics(file: &Record<'_>) -> Result<BTreeMap<i32, ColumnStatistics>, FormatError> {
    let statistics: [(i32, i32, fn(&mut ColumnStatistics, &Value<'_>)); 6] = [
        (108, 117, |column, value| column.size_bytes = value.long()),
        (109, 119, |column, value| column.value_count = value.long()),
        (110, 121, |column, value| column.null_count = value.long()),
        (137, 138, |column, value| column.nan_count = value.long()),
        (125, 126, |column, value| column.lower_bound = value.bytes()),
        (128, 129, |column, value| column.upper_bound = value.bytes()),
    ];
    let mut columns = BTreeMap::new();
    for (map_id, key_id, set) in statistics {
        for pair in file.list(map_id, Value::record)? {
            if let Some(value) = pair.optional(key_id + 1, Some)? {
                set(columns.entry(pair.required(key_id, Value::int)?).or_default(), value);
            }
        }
    }
    Ok(columns)
}
