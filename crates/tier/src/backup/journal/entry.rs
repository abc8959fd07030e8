//! An entry: one line with a checksum and JSON, as in a manifest, and then its last part.

use std::collections::{BTreeMap, BTreeSet};

use chronik_state::backup::copy::Fingerprint;
use chronik_state::backup::due::DueBase;
use chronik_state::backup::exposure::AclMode;
use chronik_state::backup::journal::Head;
use serde::{Deserialize, Serialize};

use super::Digest;
use crate::backup::manifest::{AclModeName, decode_line};
use crate::backup::{BackupError, Contents, Group, checksum};

const CHECKSUM_DIGITS: usize = 32;

/// The changes since the entry before it. A *full* entry also lists everything that has not changed.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Entry {
    pub version: u64,
    #[serde(with = "HeadFields")]
    pub head: Head,
    /// The checksum of the predecessor's line.
    pub previous: String,
    /// The last time at which the cluster was found in the state of the predecessor. None from versions before 0.14.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous_ms: Option<i64>,
    /// In the memory of the writer: the last time at which it found the cluster in the state of this entry.
    #[serde(skip)]
    pub unchanged_ms: i64,
    /// The last full entry, which may be this one.
    pub full_number: u64,
    /// The longest time until the next entry of its writer. In version 0.13, the time between two points.
    pub interval_ms: i64,
    /// The time between two points, from version 0.14 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub point_interval_ms: Option<i64>,
    /// The time of the last point whose records were all copied.
    pub caught_up_ms: i64,
    /// The times of the oldest and the newest base.
    pub oldest_base_ms: Option<i64>,
    pub newest_base_ms: Option<i64>,
    /// The reason why the point is not exact.
    pub inexact: Option<String>,
    /// The IDs of the topics that were not copied up to the point, or have a partition without a leader. Versions before 0.14
    /// leave it out, and `caught_up_ms` then says whether there are any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incomplete: Option<BTreeSet<String>>,
    /// The IDs of the topics of which compaction has removed values of this point before they were copied.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub overtaken: BTreeSet<String>,
    /// The topics and groups that ACLs may hide from the writer, in words.
    pub lacks: Vec<String>,
    /// The parts that the writer leaves out. The writer of the base may have had them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub skipped: BTreeSet<String>,
    /// The records that were truncated, or deleted before they were copied, in words.
    pub gaps: Vec<String>,
    /// The last earlier entry that has gaps or new damage. Versions before 0.15 leave it out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gap_number: Option<u64>,
    /// All topics, settings, users, ACLs and quotas, without partitions and groups.
    pub definitions: Option<Contents>,
    /// A group without offsets is gone.
    pub groups: Vec<Group>,
    /// By the ID of the topic.
    pub logs: BTreeMap<String, Vec<LogChange>>,
    /// The last entry that has each deleted topic, by its name.
    pub deleted: BTreeMap<String, u64>,
    /// In a full entry that begins no history and adopts no base.
    pub digest: Option<Digest>,
    /// The last one follows the line.
    pub parts: Vec<PartName>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check: Option<Check>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub damage: Option<Damage>,
    /// In a seal: the cluster that has lost the journal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub taken_from: Option<String>,
    /// The IDs of the topics that are being deleted, and of which the last point has all records.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub drained: BTreeSet<String>,
    /// Those of them that had an open transaction when they were closed.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub undecided: BTreeSet<String>,
    /// The last of the owner's unsaved deletions that an entry has named as a gap.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deletion_number: Option<u64>,
    /// In the first entry of a history that continues a restored point.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<Origin>,
    /// Each entry repeats it, because a writer before version 0.19 would not store new definitions for a change of it.
    #[serde(default, with = "AclModeName", skip_serializing_if = "AclMode::is_unknown")]
    pub acl_mode: AclMode,
    #[serde(default, with = "DueBaseFields", skip_serializing_if = "DueBase::is_none")]
    pub due_base: DueBase,
}

/// The point from which a cluster was restored.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Origin {
    pub number: u64,
    /// That of its line.
    pub checksum: String,
    /// The ID that each restored topic had there, by its new ID.
    pub topic_ids: BTreeMap<String, String>,
}

/// The last time that the writer read the chain of its newest point, and found it intact.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Check {
    pub time_ms: i64,
    /// Until the next check.
    pub pause_ms: i64,
}

/// A damaged object in that chain. Each entry names it until one adopts a base that began after entry `number`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Damage {
    pub number: u64,
    pub cause: String,
    /// The time of the last point that does not need the object.
    pub last_good_ms: Option<i64>,
}

/// The new state of a partition. An entry may have thousands, so it is stored as an array.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(from = "LogFields", into = "LogFields")]
pub struct LogChange {
    pub index: i32,
    pub start_offset: i64,
    /// The parts have the batches from here to the end.
    pub from_offset: i64,
    pub end_offset: i64,
    pub last_batch: Option<Fingerprint>,
    /// The producer, offset and result of the last marker in each run with one result.
    pub markers: Vec<(i64, i64, bool)>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PartName {
    pub size_bytes: u64,
    pub checksum: String,
}

/// An entry with the checksum and the length of its line.
#[derive(Clone, Default)]
pub struct StoredEntry {
    pub entry: Entry,
    pub checksum: String,
    pub line_bytes: u64,
}

type LogFields = (i32, i64, i64, i64, Option<Fingerprint>, Vec<(i64, i64, bool)>);

#[derive(Serialize, Deserialize)]
#[serde(remote = "Head")]
struct HeadFields {
    journal_id: u64,
    number: u64,
    time_ms: i64,
    cluster_id: String,
    term: i32,
    writer_id: u64,
    history_number: u64,
    base_id: Option<String>,
    base_number: u64,
    adoption_number: u64,
    newest_number: Option<u64>,
    newest_ms: i64,
    exact_number: Option<u64>,
    exact_ms: i64,
    expired_number: u64,
    first_point_number: u64,
    seals: Vec<u64>,
    awaits_restore: bool,
    #[serde(default)]
    heartbeat_ms: i64,
    #[serde(default)]
    is_last: bool,
    #[serde(default)]
    metadata_index: u64,
    #[serde(default)]
    running_ms: i64,
    #[serde(default)]
    clock_steps: Vec<u64>,
    #[serde(default)]
    noted_number: u64,
    #[serde(default)]
    noted_node_id: i32,
    #[serde(default)]
    noted_disk_id: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "DueBase")]
struct DueBaseFields {
    number: u64,
    compares_chunks: bool,
}

impl Entry {
    pub const VERSION: u64 = 1;
    /// The distance between the full entries that follow the adoption of a base. Readers rely on it.
    pub const FULL_EVERY: u64 = 256;

    /// Returns the last time at which the cluster is known to have been in the state of this entry.
    pub fn known_ms(&self) -> i64 {
        self.unchanged_ms.max(self.head.time_ms)
    }

    pub fn is_full(&self) -> bool {
        self.full_number == self.head.number
    }

    /// Returns the damage that this entry is the first to name.
    pub fn new_damage(&self) -> Option<&Damage> {
        self.damage.as_ref().filter(|damage| damage.number == self.head.number)
    }

    /// Returns the entry as a reader finds it, and its object, which takes over the memory of `last_part`.
    pub(super) fn encode(mut self, mut last_part: Vec<u8>) -> (StoredEntry, Vec<u8>) {
        self.parts.push(PartName::of(&last_part));
        let json = serde_json::to_vec(&self).expect("all keys are strings");
        let checksum = checksum(&json);
        let line = [checksum.as_bytes(), b" ", &json, b"\n"].concat();
        let line_bytes = line.len();
        last_part.reserve_exact(line_bytes);
        last_part.splice(..0, line);
        (StoredEntry { entry: self, checksum, line_bytes: line_bytes as u64 }, last_part)
    }
}

impl StoredEntry {
    /// Returns an entry without changes that follows this one.
    pub fn successor(&self, head: Head) -> Entry {
        let Entry { full_number, interval_ms, caught_up_ms, oldest_base_ms, newest_base_ms, .. } = self.entry;
        let has_gap = !self.entry.gaps.is_empty() || self.entry.new_damage().is_some();
        Entry {
            version: Entry::VERSION,
            head,
            previous: self.checksum.clone(),
            previous_ms: Some(self.entry.known_ms()),
            full_number,
            interval_ms,
            caught_up_ms,
            oldest_base_ms,
            newest_base_ms,
            point_interval_ms: self.entry.point_interval_ms,
            gap_number: if has_gap { Some(self.entry.head.number) } else { self.entry.gap_number },
            check: self.entry.check,
            deletion_number: self.entry.deletion_number,
            damage: self.entry.damage.clone(),
            acl_mode: self.entry.acl_mode,
            due_base: self.entry.due_base,
            ..Entry::default()
        }
    }

    /// Decodes the line at the start of `bytes`.
    pub(super) fn decode(key: &str, number: u64, bytes: &[u8]) -> Result<StoredEntry, BackupError> {
        #[derive(Deserialize)]
        struct Versioned {
            version: u64,
        }
        let length =
            bytes.iter().position(|byte| *byte == b'\n').ok_or_else(|| BackupError::damaged(key, "it is cut short"))?;
        let decoded = decode_line::<Entry>(key, bytes, 0);
        let version = match &decoded {
            Ok(entry) => entry.version,
            Err(_) => decode_line::<Versioned>(key, bytes, 0)?.version,
        };
        if version != Entry::VERSION {
            return Err(BackupError::Version { key: key.to_owned(), version });
        }
        let entry = decoded?;
        let Head { base_number, adoption_number, expired_number, first_point_number, .. } = entry.head;
        let earlier = [entry.full_number, base_number, adoption_number, expired_number, first_point_number];
        if entry.head.number != number || earlier.iter().any(|earlier| *earlier > number) {
            return Err(BackupError::damaged(key, "it is an entry with another number"));
        }
        let checksum = String::from_utf8_lossy(&bytes[..CHECKSUM_DIGITS]).into_owned();
        Ok(StoredEntry { entry, checksum, line_bytes: length as u64 + 1 })
    }
}

impl PartName {
    pub fn of(bytes: &[u8]) -> PartName {
        PartName { size_bytes: bytes.len() as u64, checksum: checksum(bytes) }
    }
}

impl From<LogFields> for LogChange {
    fn from((index, start_offset, from_offset, end_offset, last_batch, markers): LogFields) -> LogChange {
        LogChange { index, start_offset, from_offset, end_offset, last_batch, markers }
    }
}

impl From<LogChange> for LogFields {
    fn from(change: LogChange) -> LogFields {
        (change.index, change.start_offset, change.from_offset, change.end_offset, change.last_batch, change.markers)
    }
}
