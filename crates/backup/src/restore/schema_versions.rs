//! Reads the versions of a schema registry from the records of its topic, and compares two registries.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};

use chronik_log::batch::batches;
use chronik_log::records::{decompress, read_from};
use serde_json::Value;

/// Twice the largest batch that the registry writes.
const UNPACKED_BYTES_MAX: usize = 16 << 20;

/// The versions that the records before `next_offset` leave in a registry, by their keys.
#[derive(Default)]
pub(super) struct Versions {
    by_key: BTreeMap<Vec<u8>, Schema>,
    pub(super) next_offset: i64,
    /// The time of the first batch.
    pub(super) first_ms: Option<i64>,
}

struct Schema {
    subject: String,
    version: i64,
    id: i64,
    /// A hash.
    text: u64,
    /// Each subject with its version.
    references: Vec<(String, i64)>,
    is_json: bool,
    is_deleted: bool,
}

#[derive(Default)]
pub(super) struct LiveSubject {
    pub(super) ids: BTreeSet<i64>,
    /// A version is a JSON Schema, which also types values without an id.
    pub(super) is_json: bool,
}

/// The ids of a registry with their meanings: all, and by the topic that their subjects name.
pub(super) struct Meanings<'a> {
    all: BTreeSet<(i64, u64)>,
    by_topic: BTreeMap<&'a str, BTreeSet<(i64, u64)>>,
}

impl<'a> Meanings<'a> {
    pub(super) fn of(versions: &'a Versions) -> Meanings<'a> {
        let mut meanings = Meanings { all: BTreeSet::new(), by_topic: BTreeMap::new() };
        for (subject, id, meaning) in versions.meanings() {
            meanings.all.insert((id, meaning));
            if let Some(topic) = topic_of(subject) {
                meanings.by_topic.entry(topic).or_default().insert((id, meaning));
            }
        }
        meanings
    }

    /// Returns the ids that the subjects of a topic's old or new name have in `live`, with another schema than the topic had.
    /// Each context counts its own ids, and a table prefers these subjects in any.
    pub(super) fn shadowed_ids(&self, live: &Meanings<'_>, old_name: &str, new_name: &str) -> BTreeSet<i64> {
        let is_other = |(id, meaning): &&(i64, u64)| {
            let has_id = |set: &&BTreeSet<(i64, u64)>| set.range((*id, 0)..=(*id, u64::MAX)).next().is_some();
            let saved = self.by_topic.get(old_name).into_iter().chain([&self.all]).find(has_id);
            saved.is_some_and(|saved| !saved.contains(&(*id, *meaning)))
        };
        let preferred = [old_name, new_name].into_iter().filter_map(|name| live.by_topic.get(name)).flatten();
        preferred.filter(is_other).map(|(id, _)| *id).collect()
    }
}

/// The name of a record has no hyphen, so `TOPIC-eu-value` belongs to another topic.
pub(super) fn topic_of(subject: &str) -> Option<&str> {
    let plain = subject.strip_prefix(":.").and_then(|rest| rest.split_once(':')).map_or(subject, |(_, plain)| plain);
    plain.rsplit_once('-').map(|(topic, _)| topic)
}

impl Versions {
    /// Applies the records up to `end_offset`. A response may end inside a batch.
    pub(super) fn add(&mut self, bytes: &[u8], end_offset: i64) -> Result<(), String> {
        for batch in batches(bytes).map_while(Result::ok) {
            if !batch.is_control() && batch.record_count() > 0 {
                self.first_ms.get_or_insert(batch.max_timestamp());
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

    /// Returns the subject and the id of each version.
    pub(super) fn ids(&self) -> impl Iterator<Item = (&str, i64)> {
        self.by_key.values().map(|schema| (schema.subject.as_str(), schema.id))
    }

    /// Returns the subjects that have a version which is not deleted.
    pub(super) fn live_subjects(&self) -> BTreeMap<&str, LiveSubject> {
        let mut subjects = BTreeMap::<&str, LiveSubject>::new();
        for schema in self.by_key.values().filter(|schema| !schema.is_deleted) {
            let subject = subjects.entry(&schema.subject).or_default();
            subject.ids.insert(schema.id);
            subject.is_json |= schema.is_json;
        }
        subjects
    }

    pub(super) fn id_set(&self) -> BTreeSet<i64> {
        self.ids().map(|(_, id)| id).collect()
    }

    /// Returns the subjects with an id that names another schema in `other`, and those ids.
    pub(super) fn other_meanings(&self, other: &Versions) -> (BTreeSet<&str>, BTreeSet<i64>) {
        let theirs = BTreeSet::from_iter(other.meanings().map(|(_, id, meaning)| (id, meaning)));
        let has_id = |id: i64| theirs.range((id, 0)..=(id, u64::MAX)).next().is_some();
        let differing = self.meanings().filter(|(_, id, meaning)| has_id(*id) && !theirs.contains(&(*id, *meaning)));
        differing.map(|(subject, id, _)| (subject, id)).collect()
    }

    /// Returns the subjects with a schema that `other` lacks under that subject and its id.
    pub(super) fn subjects_missing_in(&self, other: &Versions) -> Vec<&str> {
        let present = BTreeSet::from_iter(other.meanings());
        let missing = self.meanings().filter(|schema| !present.contains(schema));
        Vec::from_iter(BTreeSet::from_iter(missing.map(|(subject, ..)| subject)))
    }

    /// Returns the subject and the id of each version, and a hash of its text and of all that it refers to.
    fn meanings(&self) -> impl Iterator<Item = (&str, i64, u64)> {
        let places =
            BTreeMap::from_iter(self.by_key.values().map(|schema| ((&*schema.subject, schema.version), schema)));
        self.by_key.values().map(move |schema| {
            let (mut hasher, mut seen, mut open) = (DefaultHasher::new(), BTreeSet::new(), vec![schema]);
            while let Some(next) = open.pop() {
                next.text.hash(&mut hasher);
                let referred = next.references.iter().map(|(subject, version)| (subject.as_str(), *version));
                open.extend(
                    referred.filter(|place| seen.insert(*place)).filter_map(|place| places.get(&place).copied()),
                );
            }
            (schema.subject.as_str(), schema.id, hasher.finish())
        })
    }
}

/// Returns none for the other values of the registry's topic.
fn schema_of(value: &[u8]) -> Option<Schema> {
    let (json, mut hasher) = (serde_json::from_slice::<Value>(value).ok()?, DefaultHasher::new());
    let place = |json: &Value| Some((json["subject"].as_str()?.to_owned(), json["version"].as_i64().unwrap_or(0)));
    json["schema"].as_str()?.hash(&mut hasher);
    let ((subject, version), references) = (place(&json)?, json["references"].as_array().into_iter().flatten());
    let references = references.filter_map(place).collect();
    let (is_json, is_deleted) = (json["schemaType"] == "JSON", json["deleted"] == true);
    Some(Schema { subject, version, id: json["id"].as_i64()?, text: hasher.finish(), references, is_json, is_deleted })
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

    #[test]
    fn a_subject_with_the_name_of_a_topic_shadows_an_id_of_another_context() {
        let saved = registry(&[(":.eu:orders-value", Some((1, "x"))), ("people-value", Some((1, "y")))]);
        let live = registry(&[("Order", Some((1, "x"))), (":.us:orders-value", Some((1, "z")))]);
        let (saved, live) = (Meanings::of(&saved), Meanings::of(&live));
        assert_eq!(saved.shadowed_ids(&saved, "orders", "old.orders"), [].into());
        assert_eq!(saved.shadowed_ids(&saved, "orders", "people"), [1].into());
        assert_eq!(saved.shadowed_ids(&live, "orders", "old.orders"), [1].into());
        assert_eq!(saved.shadowed_ids(&live, "people", "people"), [].into());
    }

    #[test]
    fn an_id_has_another_meaning_if_a_schema_that_it_refers_to_differs() {
        let with_part = |id: i64, text: &str| {
            let mut versions = registry(&[("part", Some((id, text)))]);
            let whole = serde_json::json!({"subject": "whole", "id": 9, "schema": "w", "references": [{"subject": "part", "version": 0}]});
            versions.apply(b"whole", Some(whole.to_string().as_bytes()));
            versions
        };
        let saved = with_part(1, "price");
        assert_eq!(saved.other_meanings(&with_part(2, "price")), ([].into(), [].into()));
        assert_eq!(saved.other_meanings(&with_part(2, "age")), (["whole"].into(), [9].into()));
    }
}
