//! Converts the keys and values of records to JSON and back, for the HTTP API.

use std::sync::Arc;
use std::time::Duration;

pub use chronik_query::Part;
use chronik_schema::{Format, Framed, KEY_HEADER, RecordError, Schema, SchemaId, VALUE_HEADER};
use chronik_schema_registry::{ApiError, Code, Subject};
use tokio::time::Instant;

use crate::error::StoreError;
use crate::requests::REQUEST_TIMEOUT;
use crate::store::SchemaStore;
use crate::topic;

/// The longest time that a reader of records waits for the registry.
pub(crate) const LOAD_TIMEOUT: Duration = Duration::from_secs(2);

/// A key or value that was written with a schema.
pub struct Decoded {
    pub id: SchemaId,
    pub format: Format,
    pub json: String,
}

/// The reason why JSON was not encoded.
#[derive(Debug, thiserror::Error)]
pub enum EncodeError {
    #[error(transparent)]
    Registry(#[from] ApiError),
    #[error("the JSON does not fit the schema: {0}")]
    Record(#[from] RecordError),
}

impl EncodeError {
    /// Returns the HTTP status.
    pub fn status(&self) -> u16 {
        match self {
            EncodeError::Registry(error) => error.status(),
            EncodeError::Record(_) => 400,
        }
    }
}

impl SchemaStore {
    /// Returns the key or value for `json`, with the id of a version of `subject`, or of the latest one. `message` names a
    /// Protobuf message other than the first. `may_read` gets the topic whose ACLs apply.
    pub async fn encode(
        &self,
        subject: &str,
        version: Option<i32>,
        message: Option<&str>,
        json: String,
        may_read: impl Fn(&str) -> bool,
    ) -> Result<Vec<u8>, EncodeError> {
        let subject = Subject::parse(subject)?;
        if !may_read(subject.topic()) {
            let text =
                format!("The subject '{subject}' needs the right Read or Write on the topic '{}'.", subject.topic());
            return Err(Code::Forbidden.because(text).into());
        }
        self.catch_up(Instant::now() + REQUEST_TIMEOUT).await.map_err(ApiError::from)?;
        let message = message.map(str::to_owned);
        let encoded = self.with_copy(move |copy| -> Result<Vec<u8>, EncodeError> {
            let (id, schema) = copy.registry.version(&subject, version)?;
            Ok(schema.encode(SchemaId::Id(id), &json, message.as_deref())?)
        });
        encoded.await.ok_or_else(|| ApiError::from(StoreError::unavailable("__schemas was replaced")))?
    }

    /// Brings the copy up to date for [`SchemaStore::decode`], as far as that succeeds in a short time.
    pub async fn prepare_decoding(&self) {
        if topic::exists(&self.0.handles.metadata.image()) {
            let _ = self.0.follower.catch_up(Instant::now() + LOAD_TIMEOUT).await;
        }
    }

    /// Returns the JSON of a key or value of `topic`. `None` if it has no id, or the copy lacks the schema, or it does not fit.
    /// The same if the schema belongs neither to `topic` nor to a topic for which `may_read` holds.
    pub fn decode<'a>(
        &self,
        topic: &str,
        part: Part,
        data: &'a [u8],
        headers: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
        may_read: &dyn Fn(&str) -> bool,
    ) -> Option<Decoded> {
        let (header, suffix) = names_of(part);
        let framed = Framed::read(data, last_header(headers, header))?;
        let schema = self.find_schema(framed.id, &format!("{topic}-{suffix}"), may_read)?;
        let mut json = String::new();
        schema.decode(&framed, &mut json).ok()?;
        Some(Decoded { id: framed.id, format: schema.format(), json })
    }

    /// `subject` chooses between the contexts that have the id.
    pub(crate) fn find_schema(
        &self,
        id: SchemaId,
        subject: &str,
        may_read: &dyn Fn(&str) -> bool,
    ) -> Option<Arc<Schema>> {
        let find = |subject: &str| {
            self.0.follower.copy.read().as_ref()?.registry.schema(id, &Subject::parse(subject).ok()?, may_read).ok()
        };
        // A mirror with a prefix also has the schemas of its source.
        find(subject).or_else(|| {
            let ((topic, part), image) = (subject.rsplit_once('-')?, self.0.handles.metadata.image());
            find(&format!("{}-{part}", image.subject_alias(topic)?))
        })
    }
}

/// Returns the header that names the schema of a part, and the end of the name of its subject.
#[inline]
pub(crate) fn names_of(part: Part) -> (&'static str, &'static str) {
    if part == Part::Key { (KEY_HEADER, "key") } else { (VALUE_HEADER, "value") }
}

#[inline]
pub(crate) fn last_header<'a>(
    headers: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
    name: &str,
) -> Option<&'a [u8]> {
    headers.filter(|(found, _)| *found == name.as_bytes()).last()?.1
}
