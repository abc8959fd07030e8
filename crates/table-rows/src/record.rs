//! The inputs of a writer: records, and their schemas.

use std::sync::Arc;

use chronik_schema::{Schema, SchemaId};

#[derive(Clone, Copy, Debug, Default)]
pub struct Record<'a> {
    pub partition: i32,
    pub offset: i64,
    /// Milliseconds since 1970, -1 for none.
    pub timestamp_ms: i64,
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    pub headers: &'a [(&'a [u8], Option<&'a [u8]>)],
}

impl Record<'_> {
    /// Returns the reasons why a row lacks a part of the record besides its value.
    pub(crate) fn flaws(&self) -> [Option<String>; 2] {
        let time_ms = self.timestamp_ms;
        let reason = || format!("the record's timestamp, {time_ms} ms, is outside the range of `_timestamp`");
        let has_binary_key = self.headers.iter().any(|(key, _)| str::from_utf8(key).is_err());
        [
            time_ms.checked_mul(1000).is_none().then(reason),
            has_binary_key.then(|| "the key of a header is not UTF-8, so `_headers` has U+FFFD in it".to_owned()),
        ]
    }
}

/// A schema of the registry.
#[derive(Clone, Debug)]
pub struct Registered {
    /// A schema with a higher ID counts as newer.
    pub id: i32,
    pub schema: Arc<Schema>,
}

/// The topic that the closest subject of a schema names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SchemaOwner {
    /// An operator has named the subject with its context.
    Chosen,
    ThisTopicOrNone,
    OtherTopic,
}

/// The registry cannot be read at present.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unavailable;

/// The registry, as one topic sees it. A writer keeps the answers.
pub trait Schemas {
    /// Returns `None` only if the registry certainly lacks the ID: that makes the record a bad row for good.
    fn by_id(&mut self, id: SchemaId) -> Result<Option<Registered>, Unavailable>;

    /// Returns the IDs of the versions of a schema's subject, the oldest first.
    fn versions(&mut self, id: i32) -> Result<Vec<i32>, Unavailable>;

    /// Returns those of the versions that are not deleted. The registry has compared each with the one before it.
    fn live_versions(&mut self, id: i32) -> Result<Vec<i32>, Unavailable>;

    /// Returns those of the versions that may not follow the one before them: a version in between is gone, or one of the two was
    /// deleted and registered again. With true, that holds only for their imports.
    fn breaks(&mut self, id: i32) -> Result<Vec<(i32, bool)>, Unavailable>;

    /// Tells whose subjects have a schema. An unknown one has no topic.
    fn owner(&mut self, id: SchemaId) -> Result<SchemaOwner, Unavailable>;

    /// Returns the latest version of the subject for the topic's values.
    fn latest(&mut self) -> Result<Option<Registered>, Unavailable>;
}
