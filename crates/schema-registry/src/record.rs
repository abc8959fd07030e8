//! The records of the registry's topic. Keys and values are JSON, in Confluent's form except for `HIGHEST_ID`.
//!
//! The state depends only on the last value of each key, never on the order of different keys. Compaction therefore
//! cannot change it. A key must always be encoded to the same bytes, or its tombstone would not replace it.

use std::borrow::Cow;
use std::sync::Arc;

use chronik_schema::{EntityTags, Format, Guid, MessageIndexes};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::by_name;
use crate::content::{Content, Reference, Version, VersionKey};
use crate::contract::{Metadata, RuleSet};
use crate::settings::{Config, Mode};
use crate::subject::Subject;

/// The name differs from Confluent's `_schemas`, which another registry on the same cluster may own.
pub const TOPIC: &str = "__schemas";

/// A record as the topic stores it. Without a value, it is a tombstone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    pub key: Vec<u8>,
    pub value: Option<Vec<u8>>,
}

/// A record that the registry of this version cannot have written.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the record at offset {offset} of {TOPIC} is not valid: {cause}; restore the topic from a backup")]
pub struct InvalidRecord {
    pub offset: i64,
    pub cause: String,
}

impl InvalidRecord {
    /// Quotes nothing of the record: the status of the cluster shows this error to users without a right to any subject.
    pub(crate) fn undecodable(offset: i64, error: &(dyn std::error::Error + 'static)) -> Self {
        let cause = match error.downcast_ref::<serde_json::Error>() {
            Some(error) if error.is_data() => "a field of its key or value is missing or wrong",
            Some(_) => "its key or value is not JSON",
            None => "its subject is malformed",
        };
        Self { offset, cause: cause.to_owned() }
    }
}

/// The new value of one key. `None` removes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    Version(VersionKey, Option<Version>),
    /// All versions of the subject up to this one are soft-deleted.
    DeletedUpTo(Subject, Option<i32>),
    Config(Subject, Option<Box<Config>>),
    Mode(Subject, Option<Mode>),
    /// Whether a context other than the default one exists.
    Context(Arc<str>, bool),
    /// The highest id that a context has given. It outlives the versions, so that no id is given twice.
    HighestId(Arc<str>, Option<i32>),
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "keytype", rename_all = "SCREAMING_SNAKE_CASE")]
enum Key {
    Schema {
        subject: String,
        version: i32,
        magic: u8,
    },
    DeleteSubject {
        subject: String,
        magic: u8,
    },
    Config {
        subject: Option<String>,
        magic: u8,
    },
    Mode {
        subject: Option<String>,
        magic: u8,
    },
    Context {
        tenant: String,
        context: String,
        magic: u8,
    },
    HighestId {
        context: String,
        magic: u8,
    },
    #[serde(other)]
    Unknown,
}

/// A version in the topic, and in the answers of the API.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct VersionJson<'a> {
    pub(crate) subject: String,
    pub(crate) version: i32,
    pub(crate) id: i32,
    #[serde(default, with = "by_name")]
    pub(crate) guid: Option<Guid>,
    #[serde(default, with = "by_name")]
    pub(crate) schema_type: Option<Format>,
    #[serde(default, skip_serializing_if = "<[_]>::is_empty")]
    pub(crate) references: Cow<'a, [Reference]>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) metadata: Option<Cow<'a, Metadata>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rule_set: Option<Cow<'a, RuleSet>>,
    pub(crate) schema: Cow<'a, str>,
    /// Confluent's registry lacks this key. A record without it counts in the descriptor.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) message_indexes: Option<MessageIndexes>,
    /// Only in an answer.
    #[serde(skip_deserializing, skip_serializing_if = "Vec::is_empty")]
    pub(crate) schema_tags: Vec<EntityTags>,
    #[serde(default)]
    pub(crate) ts: i64,
    #[serde(default)]
    pub(crate) deleted: bool,
}

#[derive(Deserialize)]
struct Watermark {
    version: i32,
}

#[derive(Deserialize)]
struct ModeValue {
    mode: Mode,
}

#[derive(Deserialize)]
struct HighestId {
    id: i32,
}

impl Change {
    pub(crate) fn encode(&self) -> Record {
        let scope = |subject: &Subject| Some(subject.to_string()).filter(|name| !name.is_empty());
        let (key, value) = match self {
            Self::Version((subject, number), version) => (
                Key::Schema { subject: subject.to_string(), version: *number, magic: 1 },
                version.as_ref().map(|version| to_json(&VersionJson::of(subject, *number, version))),
            ),
            Self::DeletedUpTo(subject, number) => (
                Key::DeleteSubject { subject: subject.to_string(), magic: 0 },
                number.map(|number| to_json(&json!({ "subject": subject, "version": number }))),
            ),
            Self::Config(subject, config) => {
                (Key::Config { subject: scope(subject), magic: 0 }, config.as_ref().map(to_json))
            }
            Self::Mode(subject, mode) => {
                (Key::Mode { subject: scope(subject), magic: 0 }, mode.map(|mode| to_json(&json!({ "mode": mode }))))
            }
            Self::Context(context, exists) => (
                Key::Context { tenant: "default".to_owned(), context: context.to_string(), magic: 0 },
                exists.then(|| to_json(&json!({ "tenant": "default", "context": **context }))),
            ),
            Self::HighestId(context, id) => {
                (Key::HighestId { context: context.to_string(), magic: 0 }, id.map(|id| to_json(&json!({ "id": id }))))
            }
        };
        Record { key: to_json(&key).into_bytes(), value: value.map(String::into_bytes) }
    }

    /// Returns `Ok(None)` for a type of key that this version does not know. No rule of the API is checked, because
    /// compaction removes the steps that led to a value.
    pub(crate) fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Option<Self>, Box<dyn std::error::Error>> {
        let scope = |subject: Option<String>| Subject::parse(&subject.unwrap_or_default());
        Ok(Some(match serde_json::from_slice(key)? {
            Key::Schema { subject, version, .. } => {
                Self::Version((Subject::parse(&subject)?, version), parse(value)?.map(VersionJson::into_version))
            }
            Key::DeleteSubject { subject, .. } => {
                Self::DeletedUpTo(Subject::parse(&subject)?, parse(value)?.map(|Watermark { version }| version))
            }
            Key::Config { subject, .. } => Self::Config(scope(subject)?, parse(value)?),
            Key::Mode { subject, .. } => Self::Mode(scope(subject)?, parse(value)?.map(|ModeValue { mode }| mode)),
            Key::Context { context, .. } => Self::Context(context.into(), value.is_some()),
            Key::HighestId { context, .. } => Self::HighestId(context.into(), parse(value)?.map(|HighestId { id }| id)),
            Key::Unknown => return Ok(None),
        }))
    }
}

impl<'a> VersionJson<'a> {
    pub(crate) fn of(subject: &Subject, number: i32, version: &'a Version) -> Self {
        let content = &version.content;
        Self {
            subject: subject.to_string(),
            version: number,
            id: version.id,
            guid: Some(version.guid),
            schema_type: Some(content.format),
            references: Cow::Borrowed(&content.references),
            metadata: content.metadata.as_deref().map(Cow::Borrowed),
            rule_set: content.rule_set.as_deref().map(Cow::Borrowed),
            schema: Cow::Borrowed(&content.text),
            message_indexes: content.stated_indexes(),
            schema_tags: Vec::new(),
            ts: version.created_ms,
            deleted: version.is_deleted,
        }
    }

    fn into_version(self) -> Version {
        let content = Content {
            format: self.schema_type.unwrap_or_default(),
            text: self.schema.into_owned(),
            counts_in_text: self.message_indexes == Some(MessageIndexes::Text),
            references: self.references.into_owned(),
            metadata: self.metadata.map(|metadata| Box::new(metadata.into_owned())),
            rule_set: self.rule_set.map(|rule_set| Box::new(rule_set.into_owned())),
        };
        let guid = self.guid.unwrap_or_else(|| content.digest());
        Version { id: self.id, guid, content: Arc::new(content), created_ms: self.ts, is_deleted: self.deleted }
    }
}

pub(crate) fn to_json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("all keys are strings")
}

fn parse<T: DeserializeOwned>(value: Option<&[u8]>) -> serde_json::Result<Option<T>> {
    value.map(serde_json::from_slice).transpose()
}
