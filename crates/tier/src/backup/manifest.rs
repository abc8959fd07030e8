//! The object that describes a backup. It is written last, so a backup exists whole or not at all.
//!
//! It has two lines, [`Summary`] and [`Contents`]. Each is a checksum, a space, and JSON.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine};
use chronik_state::backup::Series;
use chronik_state::backup::anonymous::AnonymousAccess;
use chronik_state::backup::exposure::AclMode;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{BackupError, Chunk, checksum};

pub type Configs = BTreeMap<String, String>;

pub struct Manifest {
    pub summary: Summary,
    pub contents: Contents,
}

/// The part that a listing reads.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Summary {
    pub version: u64,
    pub id: String,
    /// The backup has every record that was acknowledged before this time.
    pub point_ms: i64,
    pub cluster_id: String,
    /// The names and patterns that chose the topics; empty for all.
    pub selection: Vec<String>,
    /// The arguments of `--skip`.
    pub skipped: Vec<String>,
    /// The parts of the selection that the backup lacks or may lack, in words.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lacks: Vec<String>,
    /// The reason why transactions may be restored in part, or disagree with the offsets of groups. None for an exact point.
    #[serde(default = "made_without_hold")]
    pub inexact: Option<String>,
    /// Marks a base: the last entry of the journal before it began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub journal_number: Option<u64>,
    /// The journal that has made this base, and expires it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub journal_id: Option<u64>,
    /// The running time of that journal when the base began, by which it expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub journal_running_ms: Option<i64>,
    /// The IDs of earlier backups with compacted or given-up records that the cluster had lost by this one, while they exist. Compaction may have removed all other traces.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub diverges_from: Vec<String>,
    /// The offsets that `repair` has given up and this backup lacks, each after the ID of its topic. They are not reported again.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub given_up: Vec<String>,
    pub topics: usize,
    /// Of all chunks, including those that other backups share.
    pub size_bytes: u64,
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Contents {
    pub topics: Vec<Topic>,
    pub groups: Vec<Group>,
    pub settings: Vec<Settings>,
    pub users: Vec<Credential>,
    pub acls: Vec<Acl>,
    /// Versions before 0.19 ignore it.
    #[serde(default, with = "AclModeName", skip_serializing_if = "AclMode::is_unknown")]
    pub acl_mode: AclMode,
    /// The access without a login. Versions up to 0.20.5 ignore it.
    #[serde(default, with = "anonymous_fields", skip_serializing_if = "Option::is_none")]
    pub anonymous: Option<AnonymousAccess>,
    pub quotas: Vec<Quota>,
    #[serde(default, skip_serializing_if = "ServerState::is_empty")]
    pub state: ServerState,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "AclMode", rename_all = "snake_case")]
pub(super) enum AclModeName {
    Disabled,
    LogOnly,
    Open,
    Enforced,
    Closed,
    #[serde(other)]
    Unknown,
}

/// A value of a later version counts as unknown.
mod anonymous_fields {
    use chronik_state::backup::anonymous::{AnonymousAccess, Served};
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    #[derive(Serialize, Deserialize)]
    struct Fields {
        requests: String,
        is_super_user: bool,
    }

    pub(super) fn serialize<S: Serializer>(access: &Option<AnonymousAccess>, out: S) -> Result<S::Ok, S::Error> {
        access
            .map(|it| Fields { requests: it.served.name().to_owned(), is_super_user: it.is_super_user })
            .serialize(out)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(input: D) -> Result<Option<AnonymousAccess>, D::Error> {
        let Fields { requests, is_super_user } = Fields::deserialize(input)?;
        Ok(Served::parse(&requests).map(|served| AnonymousAccess { served, is_super_user }))
    }
}

/// The metadata of links and tables. Versions before 0.14 ignore it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ServerState {
    /// Tells whether the records have changed in more than their progress.
    pub fingerprint: u64,
    /// The place of the tables; empty if that was a node's data directory.
    pub tables_url: String,
    pub records: Vec<StateRecord>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct StateRecord {
    /// `mirror`, `partition`, `acl`, `quota` or `table`.
    pub kind: String,
    /// Empty for an ACL or a quota.
    pub topic: String,
    /// As it stands in the metadata log.
    #[serde(serialize_with = "to_base64", deserialize_with = "from_base64")]
    pub record: Vec<u8>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Topic {
    pub name: String,
    /// In hexadecimal.
    pub id: String,
    /// The ID of the saved topic that it was restored from, or else its own. Earlier versions leave it out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin_id: Option<String>,
    pub replication_factor: i16,
    /// Those that are set on the topic.
    pub configs: Configs,
    /// The values in effect of the configs that delete records. They may come from the nodes' files. A backup of
    /// another broker also has those that decide which records a topic accepts.
    pub retention: Configs,
    /// The configs that close the topic to producers, or name a link's source. They are apart, because versions before 0.14
    /// could not restore them.
    #[serde(default, skip_serializing_if = "Configs::is_empty")]
    pub link_configs: Configs,
    /// In the order of their indexes.
    pub partitions: Vec<Partition>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Partition {
    pub start_offset: i64,
    /// Exclusive.
    pub end_offset: i64,
    pub chunks: Vec<Chunk>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Group {
    pub name: String,
    /// The offsets of a share group are its start offsets.
    pub is_share_group: bool,
    pub offsets: Vec<GroupOffset>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct GroupOffset {
    pub topic: String,
    pub partition: i32,
    pub offset: i64,
    pub metadata: String,
    /// The records that were deleted before a share group had finished them, unless an operator has accepted that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_records: Option<i64>,
}

/// The dynamic configs of a broker, of all brokers, of a group, or of a client metrics subscription.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Settings {
    pub resource_type: i8,
    pub name: String,
    pub configs: Configs,
}

/// A SCRAM credential as a server stores it (RFC 5802).
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct Credential {
    pub user: String,
    pub mechanism: i32,
    pub iterations: u32,
    pub salt: Vec<u8>,
    pub stored_key: Vec<u8>,
    pub server_key: Vec<u8>,
    /// Whether the saved cluster gave the user all rights. Versions up to 0.20.5 ignore it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub is_super_user: Option<bool>,
}

/// With the numbers of CreateAcls.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Acl {
    pub resource_type: i8,
    pub resource_name: String,
    pub pattern_type: i8,
    pub principal: String,
    pub host: String,
    pub operation: i8,
    pub permission_type: i8,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Quota {
    /// Names by entity type; none for the default entity.
    pub entity: BTreeMap<String, Option<String>>,
    pub values: BTreeMap<String, f64>,
}

impl Manifest {
    pub fn encode(&self) -> Vec<u8> {
        let lines = [serde_json::to_string(&self.summary), serde_json::to_string(&self.contents)];
        let lines = lines.map(|json| json.expect("all keys are strings"));
        lines.map(|json| format!("{} {json}\n", checksum(json.as_bytes()))).concat().into_bytes()
    }

    pub(super) fn decode(key: &str, bytes: &[u8]) -> Result<Manifest, BackupError> {
        Ok(Manifest { summary: Summary::decode(key, bytes)?, contents: decode_line(key, bytes, 1)? })
    }
}

impl Summary {
    pub const VERSION: u64 = 1;

    /// Returns the backups that this one replaces, and those that replace it.
    pub fn series(&self) -> Series<(&str, &[String], &[String], bool)> {
        let job = (&*self.cluster_id, &*self.selection, &*self.skipped, self.journal_number.is_some());
        Series { job, is_complete: self.lacks.is_empty() }
    }

    pub(super) fn decode(key: &str, bytes: &[u8]) -> Result<Summary, BackupError> {
        #[derive(Deserialize)]
        struct Head {
            version: u64,
        }
        match decode_line(key, bytes, 0)? {
            Head { version: Summary::VERSION } => decode_line(key, bytes, 0),
            Head { version } => Err(BackupError::Version { key: key.to_owned(), version }),
        }
    }
}

impl Topic {
    pub fn is_compacted(&self) -> bool {
        self.retention.get("cleanup.policy").is_some_and(|policy| policy.contains("compact"))
    }

    /// Returns all chunks with their partitions.
    pub fn chunks(&self) -> impl Iterator<Item = (i32, &Chunk)> {
        (0..)
            .zip(&self.partitions)
            .flat_map(|(index, partition)| partition.chunks.iter().map(move |chunk| (index, chunk)))
    }

    pub fn size_bytes(&self) -> u64 {
        self.chunks().map(|(_, chunk)| chunk.size_bytes).sum()
    }
}

impl ServerState {
    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }
}

fn to_base64<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&BASE64_STANDARD.encode(bytes))
}

fn from_base64<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
    BASE64_STANDARD.decode(String::deserialize(deserializer)?).map_err(serde::de::Error::custom)
}

fn made_without_hold() -> Option<String> {
    Some("a version before 0.13 has made the backup".to_owned())
}

pub(super) fn decode_line<T: DeserializeOwned>(key: &str, bytes: &[u8], index: usize) -> Result<T, BackupError> {
    match bytes.split(|byte| *byte == b'\n').nth(index).and_then(|line| line.split_at_checked(32)) {
        Some((stored, [b' ', json @ ..])) if stored == checksum(json).as_bytes() => {
            serde_json::from_slice(json).map_err(|error| BackupError::damaged(key, error))
        }
        _ => Err(BackupError::damaged(key, "its checksum does not match")),
    }
}
