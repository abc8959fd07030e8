//! The cluster at one entry, without its records: the sum of a full entry and those after it.

use std::collections::{BTreeMap, BTreeSet};

use chronik_state::backup::copy::Fingerprint;

use super::Entry;
use crate::backup::{Contents, Group, Partition};

#[derive(Default)]
pub struct Snapshot {
    /// See [`Entry::definitions`].
    pub definitions: Contents,
    pub groups: BTreeMap<String, Group>,
    /// By the ID of the topic, in the order of the partitions.
    pub logs: BTreeMap<String, Vec<Log>>,
    /// See [`Entry::deleted`].
    pub deleted: BTreeMap<String, u64>,
}

/// The copied range of a partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Log {
    pub start_offset: i64,
    pub end_offset: i64,
    /// The batch before the end, if the writer has seen it.
    pub last_batch: Option<Fingerprint>,
}

impl Snapshot {
    /// Applies the next entry, or returns the reason why it does not fit.
    pub fn apply(&mut self, entry: &Entry) -> Result<(), &'static str> {
        if entry.is_full() {
            *self = Snapshot::default();
        }
        if let Some(definitions) = &entry.definitions {
            let ids: BTreeSet<_> = definitions.topics.iter().map(|topic| &topic.id).collect();
            self.logs.retain(|id, _| ids.contains(id));
            self.definitions = definitions.clone();
        }
        self.definitions.acl_mode = entry.acl_mode;
        for group in &entry.groups {
            match group.offsets.is_empty() {
                true => self.groups.remove(&group.name),
                false => self.groups.insert(group.name.clone(), group.clone()),
            };
        }
        self.deleted.extend(entry.deleted.clone());
        for (id, changes) in &entry.logs {
            let logs = self.logs.entry(id.clone()).or_default();
            for change in changes {
                if change.index as usize == logs.len() {
                    logs.push(Log::default());
                }
                if !(0..=change.end_offset).contains(&change.start_offset) {
                    return Err("a partition ends before its start");
                }
                *logs.get_mut(change.index as usize).ok_or("it leaves out a partition")? = Log {
                    start_offset: change.start_offset,
                    end_offset: change.end_offset,
                    last_batch: change.last_batch,
                };
            }
        }
        Ok(())
    }

    /// Returns the contents of a manifest without chunks.
    pub fn into_contents(mut self) -> Contents {
        let partition =
            |Log { start_offset, end_offset, .. }| Partition { start_offset, end_offset, chunks: Vec::new() };
        for topic in &mut self.definitions.topics {
            topic.partitions = self.logs.remove(&topic.id).into_iter().flatten().map(partition).collect();
        }
        Contents { groups: self.groups.into_values().collect(), ..self.definitions }
    }
}
