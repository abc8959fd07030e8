//! The schemas of a mirror. The copy of a schema registry keeps the names of the source, and a mirror may have a prefix.

use alloc::vec::Vec;

use super::mirror::{LinkRecord, Mirror};
use super::topics::SourceTopic;
use super::{MIRROR_CONFIG, ORIGIN_CONFIG};
use crate::backup::RESTORE_CONFIG;
use crate::metadata::Image;
use crate::metadata::record::Record;
use crate::metadata::schemas::SCHEMAS_TOPIC;
use crate::table::has_foreign_ids_mark;

impl Image {
    /// Returns the name under which the registry has the subjects of a mirror's source, if that is not the topic's own name.
    pub fn subject_alias(&self, topic: &str) -> Option<&str> {
        let (mirror, registry) = (self.mirror_named(topic)?, self.mirror_named(SCHEMAS_TOPIC)?);
        let is_renamed = mirror.source.cluster_id == registry.source.cluster_id && mirror.source.topic != topic;
        is_renamed.then_some(mirror.source.topic.as_str())
    }

    /// Returns the topic whose [`subject_alias`](Image::subject_alias) this is.
    pub fn topic_with_subject_alias(&self, alias: &str) -> Option<&str> {
        let copies = self.links().mirrors().filter(|(_, mirror)| mirror.source.topic == alias);
        let mut names = copies.filter_map(|(id, _)| Some(&*self.topic_by_id(id)?.name));
        names.find(|name| self.subject_alias(name).is_some())
    }

    /// Returns whether the IDs in the copied records of a restored topic or a mirror, also an opened one, may name other schemas in this cluster.
    ///
    /// A node trusts two registries to agree only if one is or was a copy of the other. Once that is opened, its new IDs follow a gap.
    pub fn has_foreign_schema_ids(&self, topic: &str) -> bool {
        let registry = self.mirror_named(SCHEMAS_TOPIC).map(|registry| &registry.source.cluster_id);
        let is_marked = self.topic(topic).is_some_and(|topic| has_foreign_ids_mark(&topic.configs));
        is_marked
            || self.mirror_named(topic).is_some_and(|mirror| {
                mirror.has_foreign_ids
                    || (registry != Some(&mirror.source.cluster_id) && !mirror.source_has_registry_copy)
            })
    }

    /// Returns whether a source has another registry than the one that this cluster copies from it. A restored one counts as the same.
    pub(super) fn has_replaced_registry(&self, cluster_id: &str, registry: &SourceTopic) -> bool {
        let copy = self
            .mirror_named(SCHEMAS_TOPIC)
            .filter(|copy| copy.source.cluster_id == cluster_id && !copy.phase.is_open());
        copy.is_some_and(|copy| !copy.source.accepts_id(registry.id.0)) && !registry.own.contains_key(RESTORE_CONFIG)
    }

    /// Returns the records that mark the IDs in all copies from such a source as foreign, also in the opened ones.
    pub(super) fn distrust_ids_of(&self, cluster_id: &str) -> Vec<Record> {
        let copies = self.links().mirrors().filter(|(_, mirror)| mirror.source.cluster_id == cluster_id);
        let trusted = copies.filter(|(_, mirror)| !mirror.has_foreign_ids && mirror.source.topic != SCHEMAS_TOPIC);
        let distrusted = |mirror: &Mirror| Some(Mirror { has_foreign_ids: true, ..mirror.clone() });
        trusted.map(|(topic, mirror)| Record::Link(LinkRecord::Mirror { topic, mirror: distrusted(mirror) })).collect()
    }

    /// Returns whether a source has opened `topic` from a cluster of whose registry its own `registry` is no copy.
    ///
    /// A closed mirror does not show its source, and counts as a copy. So does the original of this cluster's registry.
    pub(super) fn has_third_registry(&self, topic: &SourceTopic, registry: &SourceTopic) -> bool {
        let is_copy =
            |origin| registry.own.contains_key(MIRROR_CONFIG) || registry.own.get(ORIGIN_CONFIG) == Some(origin);
        topic.own.get(ORIGIN_CONFIG).is_some_and(|origin| !is_copy(origin) && self.cluster_id() != Some(origin))
    }

    /// Returns the link that may still bring schemas for the records of a topic. It copies the registry and the topic independently,
    /// and either can be opened first.
    pub fn link_of_schemas(&self, topic: &str) -> Option<&str> {
        let mirror = self.mirror_named(topic)?;
        let is_copied = match self.topic(SCHEMAS_TOPIC) {
            Some(registry) => registry.mirror_link() == Some(&mirror.source.link),
            None => !mirror.phase.is_open(),
        };
        is_copied.then_some(&mirror.source.link)
    }

    fn mirror_named(&self, topic: &str) -> Option<&Mirror> {
        self.links().mirror(self.topic(topic)?.id).map(|mirror| &**mirror)
    }
}
