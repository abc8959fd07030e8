//! Finds the restored records whose schema id names another schema in this cluster. A topic may use the subject of any other, so only
//! its records tell.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{Mutex, MutexGuard, PoisonError};

use chronik_client::Cluster;
use chronik_client::records::{Batches, Record, RecordStream};
use chronik_log::records::RESTORE_PREFIX;
use chronik_state::table::TABLE_CONFIG;
use chronik_units::text::listed;

use crate::configs;
use crate::error::Error;

/// A larger record is not examined.
const RECORD_BYTES_MAX: usize = 16 << 20;
const HEADERS_MAX: usize = 1000;
/// A number of this length often begins like an id.
const LONG_BYTES: usize = 8;

#[derive(Default)]
pub(super) struct ForeignIds {
    ids: BTreeSet<i64>,
    /// By name. The plan has reported the other topics for their subjects.
    suspects: BTreeMap<String, Suspect>,
    found: Mutex<BTreeSet<String>>,
}

/// A topic whose records are examined.
pub(super) struct Suspect {
    /// The foreign ids that its own subjects have in another context, in which they have kept their meaning.
    pub(super) own_ids: BTreeSet<i64>,
    /// A table takes a value that begins like an id for one, whatever its length.
    pub(super) has_table: bool,
}

impl ForeignIds {
    pub(super) fn new(ids: BTreeSet<i64>, suspects: BTreeMap<String, Suspect>) -> ForeignIds {
        ForeignIds { ids, suspects, found: Mutex::default() }
    }

    /// Returns whether more records of a topic have to be examined. In most restores there is no foreign id.
    pub(super) fn is_open(&self, topic: &str) -> bool {
        !self.ids.is_empty() && self.suspects.contains_key(topic) && !self.found().contains(topic)
    }

    /// Reads the `records` of a Produce request.
    pub(super) fn examine(&self, topic: &str, records: &[u8]) {
        self.examine_saved(topic, records.strip_prefix(RESTORE_PREFIX).unwrap_or(records), 0..i64::MAX);
    }

    /// Reads the saved batches that an earlier run has restored at `offsets`. Those of aborted transactions count too.
    pub(super) fn examine_saved(&self, topic: &str, batches: &[u8], offsets: Range<i64>) {
        if self.is_open(topic) && self.are_in(&self.suspects[topic], batches, offsets) {
            self.found().insert(topic.to_owned());
        }
    }

    /// Switches off the tables of the found topics, and returns a line for these. Call it before they open.
    pub(super) async fn guard(&self, cluster: &Cluster) -> Result<Option<String>, Error> {
        let found = self.found().clone();
        let changes = Vec::from_iter(found.iter().map(|name| (name.as_str(), vec![(TABLE_CONFIG, None)])));
        configs::alter(cluster, configs::TOPIC, &changes).await?;
        Ok(line(&found))
    }

    fn found(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.found.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn are_in(&self, topic: &Suspect, batches: &[u8], offsets: Range<i64>) -> bool {
        let is_foreign = |id: i64| self.ids.contains(&id) && !topic.own_ids.contains(&id);
        let batches = Batches::new(batches).map_while(Result::ok);
        let streams = batches.filter(|batch| !batch.is_control() && batch.base_offset() < offsets.end);
        streams.filter_map(|batch| RecordStream::new(batch, RECORD_BYTES_MAX, HEADERS_MAX).ok()).any(|mut records| {
            while let Ok(Some(read)) = records.next_record() {
                if offsets.contains(&read.record.offset) && ids_of(&read.record, topic.has_table).any(is_foreign) {
                    return true;
                }
            }
            false
        })
    }
}

/// Returns the line for the topics whose ids name other schemas.
pub(super) fn line(topics: &BTreeSet<String>) -> Option<String> {
    (!topics.is_empty()).then(|| {
        format!(
            "the schemas of {}, whose ids name other schemas in this cluster. Consumers may read wrong values, and no table is \
             switched on",
            listed("topic", &Vec::from_iter(topics.iter().map(String::as_str)))
        )
    })
}

/// Returns the ids in Confluent's wire format.
fn ids_of(record: &Record<'_>, has_table: bool) -> impl Iterator<Item = i64> {
    let headers =
        record.headers.iter().filter(|header| matches!(header.key, b"__key_schema_id" | b"__value_schema_id"));
    let key = record.key.filter(|key| key.len() != LONG_BYTES);
    let parts = key.into_iter().chain(record.value.filter(|value| has_table || value.len() != LONG_BYTES));
    parts.chain(headers.filter_map(|header| header.value)).filter_map(|bytes| match *bytes {
        [0, a, b, c, d, ..] => Some(i32::from_be_bytes([a, b, c, d]).into()),
        _ => None,
    })
}
