//! Compares a topology with the topics of the cluster: the partition counts of its internal topics, and its tasks.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::message::{Status, StatusCode};
use super::topology::{InternalTopic, Subtopology, Topology};
use crate::metadata::Image;

/// The assignment of a group is written as one batch.
const TASKS_MAX: i64 = 40_000;
/// How many topics a status names.
const NAMED_MAX: usize = 3;

/// The partition count of every topic of a topology whose topics all exist.
pub(super) struct Layout<'a> {
    pub(super) topology: &'a Topology,
    partitions: BTreeMap<&'a str, i32>,
}

/// The reason why a topology has no tasks.
pub(super) enum LayoutError {
    /// The message of STREAMS_INVALID_TOPOLOGY.
    Invalid(String),
    /// The topics have to change first.
    NotReady { status: Status, missing: Vec<InternalTopic> },
}

impl<'a> Layout<'a> {
    pub(super) fn resolve(topology: &'a Topology, image: &Image) -> Result<Self, LayoutError> {
        let mut layout = Layout { topology, partitions: BTreeMap::new() };
        layout.add_given_counts(image)?;
        let given = layout.partitions.clone();
        layout.derive_repartition_counts()?;
        layout.copartition(&given)?;
        layout.derive_changelog_counts()?;
        layout.check_internal_topics(image)?;
        Ok(layout)
    }

    /// Returns 0 for a topic without a count.
    pub(super) fn partitions(&self, topic: &str) -> i32 {
        self.partitions.get(topic).copied().unwrap_or(0)
    }

    pub(super) fn task_count(&self, subtopology: &Subtopology) -> i32 {
        subtopology.inputs().map(|topic| self.partitions(topic)).max().unwrap_or(0)
    }

    /// Adds the source topics, and the repartition topics whose count the application has set.
    fn add_given_counts(&mut self, image: &Image) -> Result<(), LayoutError> {
        let mut missing = Vec::new();
        for subtopology in &self.topology.subtopologies {
            for name in &subtopology.source_topics {
                match partition_count(image, name) {
                    Some(count) => _ = self.partitions.insert(name, count),
                    None => missing.push(name.clone()),
                }
            }
            let fixed = subtopology.repartition_source_topics.iter().filter(|topic| topic.partitions > 0);
            self.partitions.extend(fixed.map(|topic| (topic.name.as_str(), topic.partitions)));
        }
        if missing.is_empty() {
            return Ok(());
        }
        let detail = format!("Source topics {} are missing.", summary(missing.into_iter()));
        Err(not_ready(StatusCode::MissingSourceTopics, detail))
    }

    /// A repartition topic is as large as the largest known input of its writer. A writer does not wait for all of
    /// its inputs, because a foreign-key join is a cycle.
    fn derive_repartition_counts(&mut self) -> Result<(), LayoutError> {
        let subtopologies = &self.topology.subtopologies;
        let mut readers = BTreeMap::new();
        for (index, subtopology) in subtopologies.iter().enumerate() {
            readers.extend(subtopology.inputs().map(|topic| (topic, index)));
        }
        let mut waiting = BTreeSet::new();
        let mut queue: BTreeSet<usize> = (0..subtopologies.len()).collect();
        while let Some(index) = queue.pop_first() {
            let count = self.task_count(&subtopologies[index]);
            if count == 0 {
                waiting.insert(index);
                continue;
            }
            for sink in &subtopologies[index].repartition_sink_topics {
                self.partitions.entry(sink).or_insert(count);
                queue.extend(readers.get(sink.as_str()).and_then(|reader| waiting.take(reader)));
            }
        }
        match readers.keys().find(|topic| self.partitions(topic) == 0) {
            Some(topic) => Err(LayoutError::Invalid(format!(
                "Repartition topic {topic} has no partition count, because no path leads to it from a source topic."
            ))),
            None => Ok(()),
        }
    }

    /// Derived counts follow the `given` count in their copartition group, or else the largest one.
    fn copartition(&mut self, given: &BTreeMap<&str, i32>) -> Result<(), LayoutError> {
        let mut groups = Vec::new();
        for subtopology in &self.topology.subtopologies {
            groups.extend(subtopology.copartition_groups.iter().filter_map(|group| subtopology.copartitioned(group)));
        }
        for topics in &groups {
            let largest = topics.iter().map(|topic| self.partitions(topic)).max().unwrap_or(0);
            let count = topics.iter().find_map(|topic| given.get(topic).copied()).unwrap_or(largest);
            let derived = topics.iter().filter(|topic| !given.contains_key(**topic));
            self.partitions.extend(derived.map(|topic| (*topic, count)));
        }
        for pair in groups.iter().flat_map(|topics| topics.windows(2)) {
            let (left, right) = (self.partitions(pair[0]), self.partitions(pair[1]));
            if left != right {
                let detail = format!(
                    "Following topics do not have the same number of partitions: [{{{}={left}, {}={right}}}]. Repartition one of them.",
                    pair[0], pair[1]
                );
                return Err(not_ready(StatusCode::IncorrectlyPartitionedTopics, detail));
            }
        }
        Ok(())
    }

    fn derive_changelog_counts(&mut self) -> Result<(), LayoutError> {
        let mut tasks = 0;
        for subtopology in &self.topology.subtopologies {
            let count = self.task_count(subtopology);
            tasks += i64::from(count);
            for topic in &subtopology.changelog_topics {
                // A table may use its source topic as its changelog.
                self.partitions.entry(&topic.name).or_insert(count);
            }
        }
        if tasks > TASKS_MAX {
            let message = format!("The topology has {tasks} tasks; the limit is {TASKS_MAX}. Split the application.");
            return Err(LayoutError::Invalid(message));
        }
        Ok(())
    }

    fn check_internal_topics(&self, image: &Image) -> Result<(), LayoutError> {
        let mut missing = BTreeMap::new();
        for topic in self.topology.subtopologies.iter().flat_map(Subtopology::internal_topics) {
            let (name, partitions) = (&topic.name, self.partitions(&topic.name));
            match partition_count(image, name) {
                None => _ = missing.insert(name, InternalTopic { partitions, ..topic.clone() }),
                Some(found) if found != partitions => {
                    let detail = format!(
                        "Internal topic {name} has {found} partitions, but the topology needs {partitions}. Reset the application."
                    );
                    return Err(not_ready(StatusCode::IncorrectlyPartitionedTopics, detail));
                }
                Some(_) => {}
            }
        }
        if missing.is_empty() {
            return Ok(());
        }
        let detail = format!("Internal topics are missing: {}", summary(missing.keys().copied().cloned()));
        let status = Status { code: StatusCode::MissingInternalTopics, detail };
        Err(LayoutError::NotReady { status, missing: missing.into_values().collect() })
    }
}

pub(super) fn partition_count(image: &Image, topic: &str) -> Option<i32> {
    image.topic(topic).map(|topic| topic.partitions.len() as i32)
}

fn not_ready(code: StatusCode, detail: String) -> LayoutError {
    LayoutError::NotReady { status: Status { code, detail }, missing: Vec::new() }
}

fn summary(names: impl ExactSizeIterator<Item = String>) -> String {
    let more = names.len().saturating_sub(NAMED_MAX);
    let named = names.take(NAMED_MAX).collect::<Vec<_>>().join(", ");
    if more == 0 { named } else { format!("{named} and {more} more") }
}
