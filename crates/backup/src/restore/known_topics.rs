//! Tells a deleted topic from one that a later cluster continues under a new ID.

use std::collections::{BTreeMap, BTreeSet};

use chronik_tier::backup::Topic;

/// The topics of some states, which come newest first.
#[derive(Default)]
pub(super) struct KnownTopics {
    ids: BTreeSet<String>,
    /// The cluster that has restored a topic, by its name and the saved ID. An earlier version has not noted that ID.
    restored: BTreeMap<(String, Option<String>), String>,
}

impl KnownTopics {
    /// Returns whether no later state has this topic of that cluster, or continues it.
    pub(super) fn insert(&mut self, cluster_id: &str, topic: &Topic) -> bool {
        // Within one cluster, the saved topic was deleted, and may have more than its restore has brought.
        let is_continued = [Some(topic.id.clone()), None]
            .into_iter()
            .any(|id| self.restored.get(&(topic.name.clone(), id)).is_some_and(|successor| successor != cluster_id));
        self.restored.entry((topic.name.clone(), topic.origin_id.clone())).or_insert_with(|| cluster_id.to_owned());
        self.ids.insert(topic.id.clone()) && !is_continued
    }

    pub(super) fn extend<'a>(&mut self, cluster_id: &str, topics: impl IntoIterator<Item = &'a Topic>) {
        topics.into_iter().for_each(|topic| _ = self.insert(cluster_id, topic));
    }

    pub(super) fn has_id(&self, topic: &Topic) -> bool {
        self.ids.contains(&topic.id)
    }
}
