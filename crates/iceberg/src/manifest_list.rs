//! The list of the manifests of a snapshot. The numbers in this file are the field IDs of the spec.

use crate::avro::{self, Encoder, Record, Value, list, optional, record, required};
use crate::error::FormatError;
use crate::snapshot::Snapshot;

const MANIFESTS_MAX: usize = 100_000;

/// A manifest has either data files or delete files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ManifestContent {
    #[default]
    Data = 0,
    Deletes = 1,
}

/// A manifest as a manifest list describes it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ManifestFile {
    /// The whole URL.
    pub path: String,
    pub length_bytes: i64,
    pub partition_spec_id: i32,
    pub content: ManifestContent,
    /// Of the snapshot that added the manifest.
    pub sequence_number: i64,
    /// The lowest of its live entries.
    pub min_sequence_number: i64,
    pub added_snapshot_id: i64,
    pub added_files: i32,
    pub existing_files: i32,
    pub deleted_files: i32,
    pub added_rows: i64,
    pub existing_rows: i64,
    pub deleted_rows: i64,
    pub key_metadata: Option<Vec<u8>>,
}

/// Returns the file that belongs at `snapshot.manifest_list`.
pub fn write_manifest_list(snapshot: &Snapshot, manifests: &[ManifestFile]) -> Vec<u8> {
    let parent = snapshot.parent_snapshot_id.map_or("null".to_owned(), |id| id.to_string());
    let (id, sequence_number) = (snapshot.snapshot_id.to_string(), snapshot.sequence_number.to_string());
    let headers = [
        ("format-version", "2"),
        ("snapshot-id", id.as_str()),
        ("parent-snapshot-id", parent.as_str()),
        ("sequence-number", sequence_number.as_str()),
    ];
    avro::write(&snapshot.manifest_list, &schema(), &headers, manifests, encode)
}

/// Parses the manifest list of any writer.
///
/// # Errors
/// It is damaged or too large, or one of its manifests has partitions.
pub fn read_manifest_list(bytes: &[u8]) -> Result<Vec<ManifestFile>, FormatError> {
    let mut count = 0;
    avro::read(bytes, |record| {
        count += 1;
        if count > MANIFESTS_MAX {
            return Err(FormatError::new(format!("a snapshot has more than {MANIFESTS_MAX} manifests")));
        }
        decode(record)
    })
}

impl Snapshot {
    /// Checks its manifest list against its summary, since an Avro file that was cut between two blocks is valid.
    ///
    /// # Errors
    /// The manifests have fewer files than the summary counts.
    pub fn check_manifests(&self, manifests: &[ManifestFile]) -> Result<(), FormatError> {
        let found: i64 = manifests.iter().map(|it| i64::from(it.added_files) + i64::from(it.existing_files)).sum();
        let totals = ["total-data-files", "total-delete-files"].into_iter().filter_map(|name| self.count(name));
        match totals.fold(0, i64::saturating_add) {
            expected if found < expected => {
                Err(FormatError::new(format!("{:.300} lists {found} of {expected} files", self.manifest_list)))
            }
            _ => Ok(()),
        }
    }
}

fn schema() -> serde_json::Value {
    let partition = [
        required(509, "contains_null", "boolean"),
        optional(518, "contains_nan", "boolean"),
        optional(510, "lower_bound", "bytes"),
        optional(511, "upper_bound", "bytes"),
    ];
    let fields = [
        required(500, "manifest_path", "string"),
        required(501, "manifest_length", "long"),
        required(502, "partition_spec_id", "int"),
        required(517, "content", "int"),
        required(515, "sequence_number", "long"),
        required(516, "min_sequence_number", "long"),
        required(503, "added_snapshot_id", "long"),
        required(504, "added_files_count", "int"),
        required(505, "existing_files_count", "int"),
        required(506, "deleted_files_count", "int"),
        required(512, "added_rows_count", "long"),
        required(513, "existing_rows_count", "long"),
        required(514, "deleted_rows_count", "long"),
        optional(507, "partitions", list(508, record("r508", &partition))),
        optional(519, "key_metadata", "bytes"),
    ];
    record("manifest_file", &fields)
}

fn encode(out: &mut Encoder, manifest: &ManifestFile) {
    out.bytes(&manifest.path);
    out.long(manifest.length_bytes);
    out.long(manifest.partition_spec_id);
    out.long(manifest.content as i32);
    out.long(manifest.sequence_number);
    out.long(manifest.min_sequence_number);
    out.long(manifest.added_snapshot_id);
    out.long(manifest.added_files);
    out.long(manifest.existing_files);
    out.long(manifest.deleted_files);
    out.long(manifest.added_rows);
    out.long(manifest.existing_rows);
    out.long(manifest.deleted_rows);
    // An empty list of partitions.
    out.optional(Some(0), Encoder::long);
    out.optional(manifest.key_metadata.as_ref(), Encoder::bytes);
}

fn decode(record: &Record<'_>) -> Result<ManifestFile, FormatError> {
    if !record.list(507, Value::record)?.is_empty() {
        return Err(FormatError::partitioned());
    }
    let contents = [ManifestContent::Data, ManifestContent::Deletes];
    Ok(ManifestFile {
        path: record.required(500, Value::text)?,
        length_bytes: record.required(501, Value::long)?,
        partition_spec_id: record.required(502, Value::int)?,
        content: record.required(517, |code| code.one_of(&contents))?,
        sequence_number: record.required(515, Value::long)?,
        min_sequence_number: record.required(516, Value::long)?,
        added_snapshot_id: record.required(503, Value::long)?,
        added_files: record.required(504, Value::int)?,
        existing_files: record.required(505, Value::int)?,
        deleted_files: record.required(506, Value::int)?,
        added_rows: record.required(512, Value::long)?,
        existing_rows: record.required(513, Value::long)?,
        deleted_rows: record.required(514, Value::long)?,
        key_metadata: record.optional(519, Value::bytes)?,
    })
}
