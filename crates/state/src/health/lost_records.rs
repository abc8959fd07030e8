//! A start has given up the end of a write-ahead log. The status reports that until an operator deletes a file (ADR 0120).

use alloc::format;
use alloc::vec::Vec;

use super::{Examination, Problem, Severity};
use crate::ids::BrokerId;
use crate::metadata::{Image, Partition};

const CODE: &str = "RECORDS_LOST";

/// The other copies of the lost records, as the node knew them at that start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LostRecords {
    /// A partition had no other replica in sync.
    LastCopy,
    Replicated,
}

impl LostRecords {
    /// The worse one comes first.
    pub const ALL: [LostRecords; 2] = [LostRecords::LastCopy, LostRecords::Replicated];

    /// Judges the loss of a broker by the metadata that it had before its start.
    pub fn of(image: &Image, broker: BrokerId) -> LostRecords {
        LostRecords::in_partitions(image.topics().flat_map(|topic| topic.partitions.values()), broker)
    }

    /// The same for a loss in these partitions only.
    pub fn in_partitions<'a>(partitions: impl Iterator<Item = &'a Partition>, broker: BrokerId) -> LostRecords {
        let mut own = partitions.filter(|partition| partition.replicas.contains(&broker));
        let has_last_copy = own.any(|partition| partition.in_sync.iter().all(|id| *id == broker));
        if has_last_copy { LostRecords::LastCopy } else { LostRecords::Replicated }
    }

    /// Returns the name of its file in `data_dir`.
    pub fn file(self) -> &'static str {
        match self {
            LostRecords::LastCopy => "records-lost",
            LostRecords::Replicated => "records-lost-here",
        }
    }
}

impl Examination {
    /// A node reports the loss. A second node with one may have had the other copy.
    pub(super) fn lost_records(&mut self, node: BrokerId, lost: LostRecords) {
        let is_only_node = self.directories.iter().all(|(_, problem)| problem.code != CODE);
        let (severity, effect, steps) = if lost == LostRecords::Replicated && is_only_node {
            (Severity::Note, "it depends on other nodes for the committed records of that end", "")
        } else {
            (
                Severity::Degraded,
                "partitions may lack acknowledged records",
                " Produce the missing records again. In a cluster, first reset the groups whose offsets were beyond the new ends, \
                 and run chronik-server transaction list --hanging. On a single node, restart the consumers and transactional \
                 producers, and repeat the last deletions, and changes of configs, users and ACLs: its retention and compaction wait for that.",
            )
        };
        let title = format!(
            "a start of node {node} has found the end of a write-ahead log missing, unreadable or given up: {effect}"
        );
        let fix = format!(
            "read the log of that start, and check the disk.{steps} Then delete the file {} in the node's data_dir",
            lost.file()
        );
        let examples = Vec::from([format!("node {node}")]);
        self.directories.push((node, Problem { severity, code: CODE, title, fix, count: 1, examples }));
    }
}
