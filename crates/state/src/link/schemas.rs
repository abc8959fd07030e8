//! The schemas of a mirror. The copy of a schema registry keeps the names of the source, and a mirror may have a prefix.

use super::mirror::Mirror;
use crate::metadata::Image;
use crate::metadata::schemas::SCHEMAS_TOPIC;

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

    /// Returns whether the IDs in the copied records of a mirror, also an opened one, may name other schemas in this cluster.
    ///
    /// A node trusts two registries to agree only if one is or was a copy of the other. Once that is opened, its new IDs follow a gap.
    pub fn has_foreign_schema_ids(&self, topic: &str) -> bool {
        let registry = self.mirror_named(SCHEMAS_TOPIC).map(|registry| &registry.source.cluster_id);
        self.mirror_named(topic)
            .is_some_and(|mirror| registry != Some(&mirror.source.cluster_id) && !mirror.source_has_registry_copy)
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
