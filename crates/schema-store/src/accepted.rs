//! The ids that the topics with `chronik.schema.validate` accept. Produce reads them without the lock of the copy.

use std::sync::Arc;

use chronik_log::batch::BatchView;
use chronik_log::records::{AcceptedIds, FaultKind, Rules, SchemaId, check_with_ids};
use chronik_schema_registry::{Registry, Subject};
use chronik_state::ids::TopicId;
use chronik_state::metadata::Image;
use chronik_state::metadata::configs::TopicSettings;
use parking_lot::RwLock;
use rustc_hash::FxHashMap;

/// The leader's check of schema ids, for a caller that needs the result before it produces.
pub struct SchemaCheck(pub(crate) Arc<AcceptedIds>);

impl SchemaCheck {
    /// Returns `key` or `value` if that part of a record in the uncompressed `batch` lacks an accepted id.
    pub fn refused_part(&self, batch: &[u8]) -> Option<&'static str> {
        let rules = Rules { timestamps: i64::MIN..=i64::MAX, key_required: false, unpacked_bytes_max: batch.len() };
        let checked = check_with_ids(&BatchView::parse(batch).ok()?, &rules, &self.0).ok()?;
        let FaultKind::Schema { is_key, .. } = checked.faults.named.first()?.kind else { return None };
        Some(if is_key { "key" } else { "value" })
    }
}

/// A topic, and whether it validates keys and values.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Demand(TopicId, bool, bool);

impl Demand {
    pub(crate) fn of(topic: TopicId, settings: &TopicSettings) -> Self {
        Demand(topic, settings.validates_keys, settings.validates_values)
    }
}

/// The topics to which clients have produced through this node. A topic has no ids until the next [`Accepted::update`].
#[derive(Default)]
pub(crate) struct Accepted(RwLock<FxHashMap<Demand, Option<Arc<AcceptedIds>>>>);

impl Accepted {
    pub(crate) fn find(&self, demand: Demand) -> Option<Arc<AcceptedIds>> {
        self.0.read().get(&demand)?.clone()
    }

    pub(crate) fn want(&self, demand: Demand) {
        self.0.write().entry(demand).or_default();
    }

    /// Computes the ids that are missing, or all if the registry `has_changed`. Without a registry no topic has ids.
    pub(crate) fn update(&self, image: &Image, registry: Option<&Registry>, has_changed: bool) {
        let due: Vec<Demand> = {
            let topics = self.0.read();
            let is_deleted = |demand: &Demand| image.topic_by_id(demand.0).is_none();
            let due = topics.iter().filter(|(demand, ids)| has_changed || ids.is_none() || is_deleted(demand));
            due.map(|(demand, _)| *demand).collect()
        };
        for demand @ Demand(topic, keys, values) in due {
            let Some(topic) = image.topic_by_id(topic) else {
                self.0.write().remove(&demand);
                continue;
            };
            let ids = registry.map(|registry| {
                let of = |part: &str| {
                    let names = [&*topic.name].into_iter().chain(image.subject_alias(&topic.name));
                    ids_of(registry, names.map(|name| format!("{name}-{part}")))
                };
                Arc::new(AcceptedIds { keys: keys.then(|| of("key")), values: values.then(|| of("value")) })
            });
            self.0.write().insert(demand, ids);
        }
    }
}

fn ids_of(registry: &Registry, subjects: impl Iterator<Item = String>) -> Vec<SchemaId> {
    let ids = subjects.filter_map(|name| Subject::parse(&name).ok()).flat_map(|subject| registry.ids(&subject));
    let convert = |id| match id {
        chronik_schema::SchemaId::Id(id) => SchemaId::Id(id),
        chronik_schema::SchemaId::Guid(guid) => SchemaId::Guid(guid.0),
    };
    let mut ids: Vec<SchemaId> = ids.map(convert).collect();
    ids.sort_unstable();
    ids
}
