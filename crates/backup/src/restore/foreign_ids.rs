//! Finds the restored records whose schema id names another schema in this cluster. A topic may use the subject of any other, so only
//! its records tell.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{Mutex, MutexGuard, PoisonError};

use chronik_client::Cluster;
use chronik_client::records::{Batches, Record, RecordStream};
use chronik_log::records::RESTORE_PREFIX;
use chronik_state::table::TABLE_CONFIG;
use chronik_tier::backup::Topic;
use chronik_units::text::listed;

use crate::configs;
use crate::error::Error;
use crate::progress::Observer;

/// A larger record is not examined.
const RECORD_BYTES_MAX: usize = 16 << 20;
const HEADERS_MAX: usize = 1000;
/// A number of this length often begins like an id.
const LONG_BYTES: usize = 8;

#[derive(Default)]
pub(super) struct ForeignIds {
    ids: BTreeSet<i64>,
    /// The topics whose tables the plan has left off.
    reported: BTreeSet<String>,
    /// By name. Most restores have none.
    suspects: BTreeMap<String, Suspect>,
    found: Mutex<BTreeSet<String>>,
    /// The reason why the registries were not compared. Any id then counts.
    uncompared: Option<String>,
    /// The ids that only this cluster has. A saved record with one had a schema that was deleted. They count for tables.
    unsaved_ids: BTreeSet<i64>,
}

/// A topic whose records are examined.
#[derive(Default)]
pub(super) struct Suspect {
    /// The foreign ids that its own subjects have in another context, in which they have kept their meaning.
    pub(super) own_ids: BTreeSet<i64>,
    /// The ids for which this cluster prefers another schema, because its subject has the name of the topic.
    pub(super) shadowed_ids: BTreeSet<i64>,
    /// The mode of its table. A table takes a value that begins like an id for one, whatever its length.
    pub(super) table: Option<String>,
    /// A link has copied its records, and not their registry. Any id then counts.
    pub(super) is_of_other_registry: bool,
}

impl ForeignIds {
    pub(super) fn new(ids: BTreeSet<i64>, reported: BTreeSet<String>, suspects: BTreeMap<String, Suspect>) -> Self {
        ForeignIds { ids, reported, suspects, ..Self::default() }
    }

    pub(super) fn uncompared(reason: String, suspects: BTreeMap<String, Suspect>) -> Self {
        ForeignIds { suspects, uncompared: Some(reason), ..Self::default() }
    }

    pub(super) fn with_unsaved(self, unsaved_ids: BTreeSet<i64>) -> Self {
        ForeignIds { unsaved_ids, ..self }
    }

    pub(super) fn add_of_other_registry(&mut self, topic: &str, table: &str) {
        let suspect = self.suspects.entry(topic.to_owned()).or_default();
        (suspect.table, suspect.is_of_other_registry) = (Some(table.to_owned()), true);
    }

    /// Keeps off the tables that the plan has since taken from its `topics`.
    pub(super) fn forget_tables(&mut self, topics: &[Topic]) {
        for topic in topics.iter().filter(|topic| !topic.configs.contains_key(TABLE_CONFIG)) {
            self.suspects.entry(topic.name.clone()).and_modify(|suspect| suspect.table = None);
        }
    }

    /// Names the tables whose fate the records decide. A dry run does not read these.
    pub(super) fn announce(&self, observer: &dyn Observer) {
        let held = Vec::from_iter(self.held_tables());
        if !held.is_empty() {
            observer.remark(&format!(
                "note: the table of {} stays off until the restore has checked the schema ids of all records, and for good if one \
                 may name another schema here",
                listed("topic", &held)
            ));
        }
    }

    /// Switches off the doubtful tables before the first record, because an operator may open an unfinished topic. An earlier
    /// run may have switched on the reported ones.
    pub(super) async fn hold_tables(&self, cluster: &Cluster) -> Result<(), Error> {
        let names = self.reported.iter().map(String::as_str).chain(self.held_tables());
        configs::alter(cluster, configs::TOPIC, &Vec::from_iter(names.map(|name| (name, vec![(TABLE_CONFIG, None)]))))
            .await
    }

    fn held_tables(&self) -> impl Iterator<Item = &str> {
        self.suspects.iter().filter(|(_, topic)| topic.table.is_some()).map(|(name, _)| name.as_str())
    }

    /// Returns whether more records of a topic have to be examined.
    pub(super) fn is_open(&self, topic: &str) -> bool {
        self.suspects.contains_key(topic) && !self.found().contains(topic)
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

    /// Switches on the tables of the topics without a foreign id, and returns a line for the other topics.
    pub(super) async fn release_tables(&self, cluster: &Cluster) -> Result<Option<String>, Error> {
        let found = self.found().clone();
        let clean = self.suspects.iter().filter(|(name, topic)| topic.table.is_some() && !found.contains(*name));
        let changes = clean.map(|(name, topic)| (name.as_str(), vec![(TABLE_CONFIG, topic.table.as_deref())]));
        configs::alter(cluster, configs::TOPIC, &Vec::from_iter(changes)).await?;
        let names = Vec::from_iter(found.iter().map(String::as_str));
        Ok(self.uncompared.as_ref().map_or_else(|| line(&found), |reason| uncompared_line(&names, reason)))
    }

    /// Returns the topics whose ids are known to be those of another registry. Call it after the last record.
    pub(super) fn proven(&self) -> BTreeSet<String> {
        let is_proven = |name: &&String| self.uncompared.is_none() || self.suspects[*name].is_of_other_registry;
        self.found().iter().filter(is_proven).chain(&self.reported).cloned().collect()
    }

    fn found(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.found.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn are_in(&self, topic: &Suspect, batches: &[u8], offsets: Range<i64>) -> bool {
        let is_foreign = |id: i64| {
            self.uncompared.is_some()
                || topic.is_of_other_registry
                || topic.shadowed_ids.contains(&id)
                || (self.ids.contains(&id) && !topic.own_ids.contains(&id))
                || (self.unsaved_ids.contains(&id) && topic.table.is_some())
        };
        let batches = Batches::new(batches).map_while(Result::ok);
        let streams = batches.filter(|batch| !batch.is_control() && batch.base_offset() < offsets.end);
        streams.filter_map(|batch| RecordStream::new(batch, RECORD_BYTES_MAX, HEADERS_MAX).ok()).any(|mut records| {
            while let Ok(Some(read)) = records.next_record() {
                if offsets.contains(&read.record.offset) && ids_of(&read.record, topic.table.is_some()).any(is_foreign)
                {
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

fn uncompared_line(topics: &[&str], reason: &str) -> Option<String> {
    (!topics.is_empty()).then(|| {
        format!(
            "the table of {}, because the saved schemas cannot be compared with those of this cluster ({reason}). Set \
             {TABLE_CONFIG} again if their ids are equal",
            listed("topic", topics)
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
