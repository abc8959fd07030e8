//! The topology that a Kafka Streams application sends when it joins: the topics that its parts read and write.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::metadata::topic_name;

/// Each heartbeat compares the topology with the metadata, so its size is limited.
const TOPIC_REFERENCES_MAX: usize = 10_000;
/// Kafka Streams numbers its subtopologies.
pub(super) const SUBTOPOLOGY_ID_BYTES_MAX: usize = 255;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Topology {
    pub epoch: i32,
    pub subtopologies: Vec<Subtopology>,
}

/// A part of the application. It has one task for each partition of its largest input topic.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Subtopology {
    pub id: String,
    pub source_topics: Vec<String>,
    pub changelog_topics: Vec<InternalTopic>,
    pub repartition_sink_topics: Vec<String>,
    pub repartition_source_topics: Vec<InternalTopic>,
    pub copartition_groups: Vec<CopartitionGroup>,
}

/// A changelog or repartition topic, which the coordinator creates for the application.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct InternalTopic {
    pub name: String,
    /// 0: derived from the source topics.
    pub partitions: i32,
    /// 0: the default of the cluster.
    pub replication_factor: i16,
    pub configs: Vec<(String, String)>,
}

/// Topics that are joined and need equal partition counts, as indexes into the lists of their subtopology.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct CopartitionGroup {
    pub source_topics: Vec<i16>,
    pub repartition_source_topics: Vec<i16>,
}

impl Topology {
    /// Returns all topics that the application reads or writes.
    pub fn topics(&self) -> impl Iterator<Item = &str> {
        self.subtopologies.iter().flat_map(Subtopology::topics)
    }

    /// Checks what does not depend on the metadata. The error is the message of STREAMS_INVALID_TOPOLOGY.
    pub(super) fn validate(&self) -> Result<(), String> {
        let references: usize = self.subtopologies.iter().map(Subtopology::topic_references).sum();
        if references > TOPIC_REFERENCES_MAX {
            return Err(format!(
                "The topology names topics {references} times; the limit is {TOPIC_REFERENCES_MAX}. Split the application."
            ));
        }
        if self.epoch < 0 {
            return Err("The topology epoch is negative.".into());
        }
        let (mut ids, mut inputs) = (BTreeSet::new(), BTreeSet::new());
        for subtopology in &self.subtopologies {
            subtopology.validate()?;
            if !ids.insert(&subtopology.id) {
                return Err(format!("Two subtopologies have the id {}.", subtopology.id));
            }
            if let Some(topic) = subtopology.inputs().find(|topic| !inputs.insert(*topic)) {
                return Err(format!(
                    "The topology reads topic {topic} twice, but a group has one offset per partition."
                ));
            }
        }
        Ok(())
    }

    /// Returns the topology with its subtopologies in the order of their numbers.
    pub(super) fn sorted(&self) -> Topology {
        let mut sorted = self.clone();
        sorted.subtopologies.sort_by(|a, b| (a.id.len(), &a.id).cmp(&(b.id.len(), &b.id)));
        sorted
    }

    /// Returns the subtopologies by the topics that they read.
    pub(super) fn readers(&self) -> BTreeMap<&str, &Subtopology> {
        self.subtopologies.iter().flat_map(|reader| reader.inputs().map(move |topic| (topic, reader))).collect()
    }

    pub(super) fn by_id(&self) -> BTreeMap<&str, &Subtopology> {
        self.subtopologies.iter().map(|subtopology| (subtopology.id.as_str(), subtopology)).collect()
    }
}

impl Subtopology {
    /// Returns the source and repartition topics that the tasks read.
    pub(super) fn inputs(&self) -> impl Iterator<Item = &str> {
        let repartitioned = self.repartition_source_topics.iter().map(|topic| &topic.name);
        self.source_topics.iter().chain(repartitioned).map(String::as_str)
    }

    pub(super) fn internal_topics(&self) -> impl Iterator<Item = &InternalTopic> {
        self.repartition_source_topics.iter().chain(&self.changelog_topics)
    }

    pub(super) fn topics(&self) -> impl Iterator<Item = &str> {
        let changelogs = self.changelog_topics.iter().map(|topic| &topic.name);
        self.inputs().chain(changelogs.chain(&self.repartition_sink_topics).map(String::as_str))
    }

    /// Returns the names of a group's topics, or `None` if an index is out of range.
    pub(super) fn copartitioned(&self, group: &CopartitionGroup) -> Option<Vec<&str>> {
        let source = |index: &i16| Some(self.source_topics.get(usize::try_from(*index).ok()?)?.as_str());
        let repartitioned =
            |index: &i16| Some(self.repartition_source_topics.get(usize::try_from(*index).ok()?)?.name.as_str());
        group
            .source_topics
            .iter()
            .map(source)
            .chain(group.repartition_source_topics.iter().map(repartitioned))
            .collect()
    }

    fn topic_references(&self) -> usize {
        let size =
            |group: &CopartitionGroup| (group.source_topics.len() + group.repartition_source_topics.len()).max(1);
        self.topics().count() + self.copartition_groups.iter().map(size).sum::<usize>()
    }

    fn validate(&self) -> Result<(), String> {
        let id = &self.id;
        if id.len() > SUBTOPOLOGY_ID_BYTES_MAX {
            return Err(format!("A subtopology id is longer than {SUBTOPOLOGY_ID_BYTES_MAX} bytes."));
        }
        if let Some(topic) = self.topics().find(|topic| topic_name::validate(topic).is_err()) {
            return Err(format!("Topic names {} are not valid topic names.", topic_name::beginning(topic)));
        }
        if let Some(topic) = self.topics().find(|topic| topic_name::is_internal(topic)) {
            return Err(format!("Use of Kafka internal topics {topic} in a Kafka Streams topology is prohibited."));
        }
        if self.inputs().next().is_none() {
            return Err(format!("No source topics found for subtopology {id}"));
        }
        if let Some(topic) = self.changelog_topics.iter().find(|topic| topic.partitions != 0) {
            return Err(format!(
                "Changelog topic {} must have an undefined partition count, but it is set to {}.",
                topic.name, topic.partitions
            ));
        }
        if let Some(topic) = self.repartition_source_topics.iter().find(|topic| topic.partitions < 0) {
            return Err(format!("Repartition topic {} has a negative partition count.", topic.name));
        }
        if self.copartition_groups.iter().any(|group| self.copartitioned(group).is_none()) {
            return Err(format!("A copartition group refers to a topic that subtopology {id} does not read."));
        }
        Ok(())
    }
}
