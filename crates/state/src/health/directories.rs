//! The problems of single directories.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::problems::{bytes_text, some_partitions};
use super::{Examination, LostRecords, Problem, Severity, Shortage};
use crate::ids::BrokerId;

/// The trouble of one directory of `data_dirs`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DirectoryFault {
    Offline {
        reason: String,
    },
    /// A write does not end, and the directory is not offline yet. The node leads so many of the partitions in it.
    Hangs {
        silent_ms: u64,
        leaders: usize,
    },
    /// It takes no records. The node leads so many of the partitions in it.
    Full {
        free_bytes: u64,
        leaders: usize,
        /// It has the metadata of the node, and its space [is scarce](Shortage::is_scarce).
        stops_metadata: bool,
        /// The deletion of records would free space there.
        has_replicas: bool,
    },
    /// So many replicas do not catch up, because it is nearly full. `example` names one.
    PausedReplicas {
        count: usize,
        example: String,
    },
    /// It keeps so many old copies of moved or rebuilt replicas, one of them at the path `example`.
    OldCopies {
        count: usize,
        example: String,
    },
    /// Only of `data_dir`.
    LostRecords(LostRecords),
}

impl DirectoryFault {
    /// Returns the fault of the full directory at `path`, after the name of the directory that needs space.
    /// The node has so many `replicas` there, and leads so many.
    pub fn full(
        path: String,
        shortage: Shortage,
        (replicas, leaders): (usize, usize),
        is_data_dir: bool,
    ) -> (String, Self) {
        let Shortage { free_bytes, reserve_bytes, is_wal_disk } = shortage;
        let is_wal_dir = is_wal_disk && free_bytes < reserve_bytes.max(1);
        let (stops_metadata, has_replicas) = (is_data_dir && shortage.is_scarce(), replicas > 0 && !is_wal_dir);
        (
            if is_wal_dir { "`wal_dir`".into() } else { path },
            DirectoryFault::Full { free_bytes, leaders, stops_metadata, has_replicas },
        )
    }
}

impl Examination {
    /// A node reports a fault of one of its directories.
    pub fn directory(&mut self, node: BrokerId, path: &str, fault: &DirectoryFault) {
        let (severity, code, state, fix) = match fault {
            DirectoryFault::Offline { reason } => (
                Severity::Degraded,
                "DISK_OFFLINE",
                format!("is offline: {reason}"),
                format!(
                    "a disk that has stalled while the node ran returns by itself. Otherwise mount, repair or replace \
                     that disk, and restart node {node} (docs/operate/disks.md). Its replicas are copied to the \
                     node's other disks meanwhile; a last copy waits for this one"
                ),
            ),
            DirectoryFault::Hangs { silent_ms, leaders } => {
                let effect = some_partitions(*leaders).map(|led| format!(": produce requests for {led} wait"));
                (
                    if *leaders > 0 { Severity::Unavailable } else { Severity::Degraded },
                    "DISK_HANGS",
                    format!("has not answered a write for {} s{}", silent_ms / 1000, effect.unwrap_or_default()),
                    "the system's log (dmesg) says what the device waits for. The directory goes offline after `disk_timeout`".into(),
                )
            }
            DirectoryFault::Full { free_bytes, leaders, stops_metadata, has_replicas } => {
                let shrink = if *has_replicas { ", delete topics or shorten their retention" } else { " or enlarge it" };
                let refuses_topics = *stops_metadata && self.metadata_leader == Some(node);
                let topics = if refuses_topics { "; no topic can be created" } else { "" };
                let records = match some_partitions(*leaders) {
                    Some(led) => format!(": produce requests for {led} are rejected"),
                    None => ", and accepts no records".into(),
                };
                (
                    if *leaders > 0 || refuses_topics { Severity::Unavailable } else { Severity::Degraded },
                    "DISK_FULL",
                    format!("has only {} free, or too few inodes{records}{topics}", bytes_text(*free_bytes)),
                    format!(
                        "free space or inodes on that disk{shrink}; it recovers by itself. The node's log says if the disk of \
                         `wal_dir` is the full one"
                    ),
                )
            }
            DirectoryFault::PausedReplicas { count, example } => (
                Severity::Degraded,
                "CATCH_UP_PAUSED",
                format!("is nearly full, so replicas do not catch up there: {count}, such as {example}"),
                "free space or inodes on that disk, shorten the retention of its topics, or give these replicas to another node \
                 with chronik-server cluster move; they go on by themselves"
                    .into(),
            ),
            DirectoryFault::OldCopies { count, example } => (
                Severity::Note,
                "OLD_COPIES_KEPT",
                format!(
                    "keeps old copies of moved or rebuilt replicas, which may have records that the present copies \
                     lack: {count}, such as {example}"
                ),
                format!(
                    "restart node {node}, which deletes those that are no longer needed. docs/operate/disks.md says how \
                     to get the records of the others back, or to give them up"
                ),
            ),
            DirectoryFault::LostRecords(lost) => return self.lost_records(node, *lost),
        };
        let title = format!("the directory {path} of node {node} {state}").replace(char::is_control, " ");
        let examples = Vec::from([format!("node {node}")]);
        self.directories.push((node, Problem { severity, code, title, fix, count: 1, examples }));
    }

    /// A node reports that all its directories are cordoned.
    pub fn cordoned(&mut self, node: BrokerId) {
        let problem = Problem {
            severity: Severity::Note,
            code: "NODE_CORDONED",
            title: format!(
                "all online directories of node {node} are cordoned: a topic that needs this node cannot be created"
            ),
            fix: format!(
                "when its disks may take replicas again: chronik-server setting unset --broker {node} cordoned.log.dirs"
            ),
            count: 1,
            examples: Vec::from([format!("node {node}")]),
        };
        self.directories.push((node, problem));
    }

    pub(super) fn has_full_directory(&self, node: BrokerId) -> bool {
        self.directories
            .iter()
            .any(|(id, problem)| *id == node && matches!(problem.code, "DISK_FULL" | "CATCH_UP_PAUSED"))
    }

    /// Returns the advice for nodes that are to copy replicas, if one of them has an offline disk.
    pub(super) fn disk_obstacle(&self, nodes: &BTreeSet<BrokerId>) -> Option<String> {
        let (id, _) =
            self.directories.iter().find(|(id, problem)| nodes.contains(id) && problem.code == "DISK_OFFLINE")?;
        Some(format!(
            "bring back the offline disk of node {id}: until then, its replicas catch up only on its other disks, if it has any"
        ))
    }

    pub(super) fn has_directory_fault(&self, node: BrokerId) -> bool {
        self.directories
            .iter()
            .any(|(id, problem)| *id == node && matches!(problem.code, "DISK_OFFLINE" | "DISK_HANGS" | "DISK_FULL"))
    }
}
