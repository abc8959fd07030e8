//! Finds the restored records whose schema id names another schema in this cluster. A topic may use the subject of any other, so only
//! its records tell.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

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
    /// The topics that the plan has named for their subjects.
    reported: BTreeSet<String>,
    found: Mutex<BTreeSet<String>>,
}

impl ForeignIds {
    pub(super) fn new(ids: BTreeSet<i64>, reported: BTreeSet<String>) -> ForeignIds {
        ForeignIds { ids, reported, found: Mutex::default() }
    }

    /// Reads the `records` of a Produce request. Without such ids, as in most restores, it does nothing.
    pub(super) fn examine(&self, topic: &str, records: &[u8]) {
        if self.ids.is_empty() || self.reported.contains(topic) {
            return;
        }
        let mut found = self.found.lock().unwrap_or_else(PoisonError::into_inner);
        if !found.contains(topic) && self.are_in(records.strip_prefix(RESTORE_PREFIX).unwrap_or(records)) {
            found.insert(topic.to_owned());
        }
    }

    /// Switches off the tables of the found topics, and returns a line for these. Call it before they open.
    pub(super) async fn guard(&self, cluster: &Cluster) -> Result<Option<String>, Error> {
        let found = self.found.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let changes = Vec::from_iter(found.iter().map(|name| (name.as_str(), vec![(TABLE_CONFIG, None)])));
        configs::alter(cluster, configs::TOPIC, &changes).await?;
        Ok(line(&found))
    }

    fn are_in(&self, batches: &[u8]) -> bool {
        let streams = Batches::new(batches).map_while(Result::ok).filter(|batch| !batch.is_control());
        streams.filter_map(|batch| RecordStream::new(batch, RECORD_BYTES_MAX, HEADERS_MAX).ok()).any(|mut records| {
            while let Ok(Some(read)) = records.next_record() {
                if ids_of(&read.record).any(|id| self.ids.contains(&id)) {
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
fn ids_of(record: &Record<'_>) -> impl Iterator<Item = i64> {
    let headers =
        record.headers.iter().filter(|header| matches!(header.key, b"__key_schema_id" | b"__value_schema_id"));
    let parts = [record.key, record.value].into_iter().flatten().filter(|bytes| bytes.len() != LONG_BYTES);
    parts.chain(headers.filter_map(|header| header.value)).filter_map(|bytes| match *bytes {
        [0, a, b, c, d, ..] => Some(i32::from_be_bytes([a, b, c, d]).into()),
        _ => None,
    })
}
