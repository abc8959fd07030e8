//! Compares the saved schema registry with the one that the cluster keeps. A restore cannot write to that one.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use bytes::Bytes;
use chronik_client::messages::fetch_request::{FetchPartition, FetchTopic};
use chronik_client::messages::{FetchRequest, FetchResponse};
use chronik_client::{Cluster, To, Uuid, message};
use chronik_log::batch::batches;
use chronik_log::records::{decompress, read_from};
use chronik_operations::old_kafka::FETCH_BY_ID;
use chronik_state::backup::RESTORE_CONFIG;
use chronik_state::metadata::schemas::SCHEMAS_TOPIC;
use chronik_state::table::TABLE_CONFIG;
use chronik_tier::backup::journal::slices;
use chronik_tier::backup::{BackupError, Repository, Topic};
use chronik_units::text::{harmless, listed};
use serde_json::Value;
use tokio::time::timeout;

use super::tail::Tail;
use crate::chain::Chain;
use crate::error::Error;
use crate::point::parse_id;
use crate::progress::Observer;
use crate::requests::{check, not_yet, patiently};

const UNKNOWN: &str = "any schemas that were deleted since";
const UNASKED_TIMEOUT: Duration = Duration::from_secs(3);
const FETCH_BYTES: i32 = 1 << 20;
/// Twice the largest batch that the registry writes.
const UNPACKED_BYTES_MAX: usize = 16 << 20;

/// The subject, the id, and a hash of the text.
type Schema = (String, i64, u64);

/// The versions that the records before `next_offset` leave in a registry, by their keys.
#[derive(Default)]
struct Versions {
    by_key: BTreeMap<Vec<u8>, Schema>,
    next_offset: i64,
}

/// Returns a line for the schemas of `saved` that the cluster lacks under their subjects and ids.
pub(super) async fn lacks(
    cluster: &Cluster,
    repository: &Repository,
    saved: &Topic,
    tail: &Tail,
) -> Result<Option<String>, Error> {
    let live = match read_live(cluster).await {
        Err(Error::Cluster(error)) if error.is_denied() => {
            return Ok(Some(format!("{UNKNOWN}: the check needs Read on {SCHEMAS_TOPIC}")));
        }
        live => live?,
    };
    let saved = read_saved(repository, saved, tail).await?;
    cluster.restart_deadline();
    let subjects = saved.subjects_missing_in(&live);
    Ok((!subjects.is_empty()).then(|| {
        format!(
            "schemas of {}, which the registry of the cluster no longer has. To bring them back under their ids, restore \
             {SCHEMAS_TOPIC} into an empty node, and run `chronik-server schema import` here with the URL of that node",
            listed("subject", &subjects)
        )
    }))
}

/// Warns of the lost schemas in a restore that is not asked for them, so a failed comparison does not stop it.
pub(super) async fn warn(
    cluster: &Cluster,
    has_registry: bool,
    repository: &Repository,
    (saved, tail): (&Topic, &Tail),
    observer: &dyn Observer,
) {
    let lost = match has_registry {
        true => match timeout(UNASKED_TIMEOUT, lacks(cluster, repository, saved, tail)).await {
            Ok(Ok(lost)) => lost,
            Ok(Err(error)) => Some(format!("{UNKNOWN}: the check has failed: {error}")),
            Err(_) => {
                Some(format!("{UNKNOWN}: the check takes too long; with --include schemas the restore waits for it"))
            }
        },
        false => Some("the schema registry, which the cluster no longer has: add --include schemas".to_owned()),
    };
    cluster.restart_deadline();
    if let Some(lost) = lost {
        observer.remark(&harmless(&format!("warning: the restore does not bring back {lost}")));
    }
}

/// Switches off the tables of the `topics` whose schema ids name other schemas in this cluster, which would type their records at
/// once, or all if the registries cannot be compared. Returns a line for these topics.
pub(super) async fn guard_other_meanings(
    cluster: &Cluster,
    repository: &Repository,
    (saved, tail): (&Topic, &Tail),
    topics: &mut [Topic],
) -> Option<String> {
    let (live, saved) = (read_live(cluster).await, read_saved(repository, saved, tail).await);
    cluster.restart_deadline();
    let (live, saved) = match (live, saved) {
        (Ok(live), Ok(saved)) => (live, saved),
        (Err(error), _) | (_, Err(error)) => return guard_all(topics, &error),
    };
    let subjects = saved.subjects_with_other_meanings(&live);
    let mut names = Vec::new();
    for topic in topics {
        let saved_name =
            topic.configs.get(RESTORE_CONFIG).and_then(|label| label.split(' ').next()).unwrap_or_default();
        // The name of a record has no hyphen, so `TOPIC-eu-value` belongs to another topic.
        if subjects.iter().any(|subject| subject.rsplit_once('-').is_some_and(|(name, _)| name == saved_name)) {
            topic.configs.remove(TABLE_CONFIG);
            names.push(topic.name.as_str());
        }
    }
    (!names.is_empty()).then(|| {
        format!(
            "the schemas of {}, whose ids name other schemas in this cluster. Consumers would read wrong values, and no table is \
             switched on",
            listed("topic", &names)
        )
    })
}

fn guard_all(topics: &mut [Topic], error: &Error) -> Option<String> {
    let mut names = Vec::new();
    for topic in topics {
        if topic.configs.remove(TABLE_CONFIG).is_some_and(|mode| mode != "none") {
            names.push(topic.name.as_str());
        }
    }
    (!names.is_empty()).then(|| {
        format!(
            "the table of {}, because the saved schemas cannot be compared with those of this cluster ({error}). Set {TABLE_CONFIG} \
             again if their ids are equal",
            listed("topic", &names)
        )
    })
}

async fn read_saved(repository: &Repository, saved: &Topic, tail: &Tail) -> Result<Versions, Error> {
    let (mut versions, id) = (Versions::default(), parse_id(&saved.id));
    let end_offset = saved.partitions.first().map_or(0, |partition| partition.end_offset);
    for (index, chunk) in saved.chunks() {
        let key = chunk.key(tail.chunk_id(saved), index);
        let bytes = repository.read_chunk(&key, chunk).await?;
        versions.add(&bytes, end_offset).map_err(|why| BackupError::damaged(&key, why))?;
    }
    let chain = Chain::new(repository);
    for place in tail.parts_of(saved) {
        let part = chain.journal.read_part(place).await?;
        for slice in slices(&part).ok_or_else(|| BackupError::damaged(&place.key, "it ends inside a slice"))? {
            if tail.new_ids.get(&slice.topic_id).copied().unwrap_or(slice.topic_id) == id {
                versions.add(slice.batches, end_offset).map_err(|why| BackupError::damaged(&place.key, why))?;
            }
        }
    }
    Ok(versions)
}

async fn read_live(cluster: &Cluster) -> Result<Versions, Error> {
    let (mut versions, mut end_offset) = (Versions::default(), i64::MAX);
    let topic_id = cluster.topic(SCHEMAS_TOPIC).await?.id;
    while versions.next_offset < end_offset {
        let offset = versions.next_offset;
        let (bytes, high_watermark) = patiently(cluster, async || fetch(cluster, topic_id, offset).await).await?;
        end_offset = end_offset.min(high_watermark);
        let unreadable = |reason| Error::UnreadableBatch { partition: format!("{SCHEMAS_TOPIC}-0"), offset, reason };
        versions.add(&bytes, end_offset).map_err(unreadable)?;
        if versions.next_offset == offset && offset < end_offset {
            return Err(unreadable("the response has no whole batch".to_owned()));
        }
    }
    Ok(versions)
}

/// Returns batches and the high watermark.
async fn fetch(cluster: &Cluster, topic_id: Uuid, fetch_offset: i64) -> Result<(Bytes, i64), Error> {
    let partitions = vec![message!(FetchPartition { partition: 0, fetch_offset, partition_max_bytes: FETCH_BYTES })];
    let topics = vec![message!(FetchTopic { topic_id, partitions })];
    let request =
        message!(FetchRequest { replica_id: -1, max_wait_ms: 500, min_bytes: 1, max_bytes: FETCH_BYTES, topics });
    let code = |response: &FetchResponse| {
        let found = response.responses.first().and_then(|topic| topic.partitions.first());
        found.map_or(response.error_code, |found| found.error_code)
    };
    let leader = To::Leader { topic: SCHEMAS_TOPIC, partition: 0 };
    let mut response = cluster.ask(leader, &request, FETCH_BY_ID, code).await?;
    check(&format!("read {SCHEMAS_TOPIC}"), code(&response), None)?;
    let silent = || not_yet(&format!("the leader of {SCHEMAS_TOPIC} returns no records at offset {fetch_offset}"));
    let found = response.responses.pop().and_then(|mut topic| topic.partitions.pop()).ok_or_else(silent)?;
    let records = found.records.unwrap_or_default();
    match records.is_empty() && fetch_offset < found.high_watermark {
        true => Err(silent()),
        false => Ok((records, found.high_watermark)),
    }
}

impl Versions {
    /// Applies the records up to `end_offset`. A response may end inside a batch.
    fn add(&mut self, bytes: &[u8], end_offset: i64) -> Result<(), String> {
        for batch in batches(bytes).map_while(Result::ok) {
            if !batch.is_control() && batch.record_count() > 0 {
                let unpacked = decompress(&batch, UNPACKED_BYTES_MAX).map_err(|error| error.to_string())?;
                for record in read_from(&batch, &unpacked) {
                    let record = record.map_err(|error| error.to_string())?;
                    if (self.next_offset..end_offset).contains(&record.offset) {
                        self.apply(record.key.unwrap_or_default(), record.value);
                    }
                }
            }
            self.next_offset = self.next_offset.max(batch.last_offset().saturating_add(1));
        }
        Ok(())
    }

    fn apply(&mut self, key: &[u8], value: Option<&[u8]>) {
        match value.and_then(schema_of) {
            Some(schema) => self.by_key.insert(key.to_vec(), schema),
            None => self.by_key.remove(key),
        };
    }

    fn subjects_with_other_meanings(&self, other: &Versions) -> BTreeSet<&str> {
        let ids = BTreeSet::from_iter(other.by_key.values().map(|(_, id, _)| *id));
        let meanings = BTreeSet::from_iter(other.by_key.values().map(|(_, id, text)| (*id, *text)));
        let differing =
            self.by_key.values().filter(|(_, id, text)| ids.contains(id) && !meanings.contains(&(*id, *text)));
        differing.map(|(subject, ..)| subject.as_str()).collect()
    }

    fn subjects_missing_in(&self, other: &Versions) -> Vec<&str> {
        let present = BTreeSet::from_iter(other.by_key.values());
        let missing = self.by_key.values().filter(|schema| !present.contains(*schema));
        Vec::from_iter(BTreeSet::from_iter(missing.map(|schema| schema.0.as_str())))
    }
}

/// Returns none for the other values of the registry's topic.
fn schema_of(value: &[u8]) -> Option<Schema> {
    let (version, mut hasher) = (serde_json::from_slice::<Value>(value).ok()?, DefaultHasher::new());
    version.get("schema")?.as_str()?.hash(&mut hasher);
    Some((version.get("subject")?.as_str()?.to_owned(), version.get("id")?.as_i64()?, hasher.finish()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn registry(records: &[(&str, Option<(i64, &str)>)]) -> Versions {
        let mut versions = Versions::default();
        for (subject, schema) in records {
            let value = schema
                .map(|(id, text)| serde_json::json!({ "subject": subject, "id": id, "schema": text }).to_string());
            versions.apply(subject.as_bytes(), value.as_deref().map(str::as_bytes));
        }
        versions
    }

    #[test]
    fn a_schema_needs_its_subject_id_and_text() {
        let saved =
            registry(&[("a", Some((1, "x"))), ("b", Some((2, "x"))), ("c", Some((3, "x"))), ("d", Some((4, "x")))]);
        let live =
            [("a", Some((1, "x"))), ("b", Some((9, "x"))), ("c", Some((3, "y"))), ("d", Some((4, "x"))), ("d", None)];
        assert_eq!(saved.subjects_missing_in(&registry(&live)), ["b", "c", "d"]);
    }
}
