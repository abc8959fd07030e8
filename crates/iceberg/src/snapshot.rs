//! One state of the rows of a table, and the branches and tags that name such states.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::data_file::{Content, DataFile};

/// The properties of a table, or the summary of a snapshot.
pub type Properties = BTreeMap<String, String>;

/// The files of a table after one commit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Snapshot {
    pub snapshot_id: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub parent_snapshot_id: Option<i64>,
    #[serde(default)]
    pub sequence_number: i64,
    pub timestamp_ms: i64,
    /// The whole URL.
    pub manifest_list: String,
    #[serde(default)]
    pub summary: Properties,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schema_id: Option<i32>,
    /// All other members, which are written back unchanged.
    #[serde(flatten)]
    pub unknown: Map<String, Value>,
}

/// A branch or a tag.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct SnapshotRef {
    pub snapshot_id: i64,
    /// `branch` or `tag`.
    #[serde(rename = "type")]
    pub kind: String,
    /// All other members, such as its retention.
    #[serde(flatten)]
    pub unknown: Map<String, Value>,
}

impl Snapshot {
    /// Returns a number of the summary, such as `total-records`.
    pub fn count(&self, name: &str) -> Option<i64> {
        self.summary.get(name)?.parse().ok()
    }
}

/// Each figure of a summary: its name, the spec's word for a decrease, and the share of a file in it.
const FIGURES: [(&str, &str, fn(&DataFile) -> i64); 6] = [
    ("data-files", "deleted", |file| i64::from(file.content == Content::Data)),
    ("records", "deleted", |file| rows_of(file, Content::Data)),
    ("delete-files", "removed", |file| i64::from(file.content != Content::Data)),
    ("position-deletes", "removed", |file| rows_of(file, Content::PositionDeletes)),
    ("equality-deletes", "removed", |file| rows_of(file, Content::EqualityDeletes)),
    ("files-size", "removed", |file| file.size_bytes),
];

/// Returns the summary of a snapshot whose `operation` is `append`, `replace`, `overwrite` or `delete`.
///
/// A total that the parent lacks is left out, because engines answer `count(*)` from it.
pub fn summary(operation: &str, parent: Option<&Snapshot>, added: &[&DataFile], removed: &[&DataFile]) -> Properties {
    let mut summary = Properties::from([("operation".to_owned(), operation.to_owned())]);
    for (name, decrease, share) in FIGURES {
        let sum = |files: &[&DataFile]| files.iter().copied().map(share).fold(0, i64::saturating_add);
        let (added, removed) = (sum(added), sum(removed));
        let before = parent.map_or(Some(0), |parent| parent.count(&format!("total-{name}")));
        let total = before.and_then(|before| before.checked_add(added)?.checked_sub(removed));
        let changes = [("added", added), (decrease, removed)].into_iter().filter(|(_, count)| *count != 0);
        let counts = changes.chain(total.filter(|total| *total >= 0).map(|total| ("total", total)));
        summary.extend(counts.map(|(word, count)| (format!("{word}-{name}"), count.to_string())));
    }
    summary
}

fn rows_of(file: &DataFile, content: Content) -> i64 {
    if file.content == content { file.record_count } else { 0 }
}
