//! Replaces keys and values that name a schema by their JSON.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_client::records::Record;
use chronik_schema::{Framed, KEY_HEADER, Schema, SchemaId, VALUE_HEADER};

/// The cache is emptied at this size. Bytes of another format may look like a different id in every record.
const SCHEMAS_MAX: usize = 4096;

/// The registry, as the decoder uses it.
pub(crate) trait Schemas: Send + Sync {
    /// Fetches a schema, and blocks meanwhile. `subject` selects the context of the id.
    fn fetch(&self, id: SchemaId, subject: &str) -> Result<Schema, FetchError>;

    /// Reports a key or value that names a schema, and is printed as it is stored.
    fn report(&self, undecoded: &Undecoded<'_>);
}

#[derive(Debug)]
pub(crate) enum FetchError {
    /// The registry has no usable schema with this id. Other records can be decoded.
    Unusable(String),
    /// The registry does not answer, or denies access. The implementation keeps the reason.
    Unavailable,
}

/// Printing has to stop, because a schema could not be fetched.
#[derive(Debug)]
pub(crate) struct Unavailable;

#[derive(Debug)]
pub(crate) struct Undecoded<'a> {
    pub(crate) topic: &'a str,
    pub(crate) partition: i32,
    pub(crate) offset: i64,
    /// `key` or `value`.
    pub(crate) part: &'static str,
    pub(crate) cause: &'a str,
}

pub(crate) struct Decoder {
    key: Option<Part>,
    value: Option<Part>,
    schemas: Arc<dyn Schemas>,
}

/// A record whose key or value may be JSON in the place of the stored bytes.
pub(super) struct Decoded<'a> {
    pub(super) record: Record<'a>,
    /// The schemas of the key and of the value, where they were decoded.
    pub(super) ids: [Option<SchemaId>; 2],
}

/// Decodes all keys, or all values.
struct Part {
    name: &'static str,
    header: &'static str,
    /// By topic and id: the schema, or the reason why there is none.
    known: BTreeMap<(Arc<str>, SchemaId), Result<Schema, String>>,
    /// The last result.
    json: String,
}

impl Decoder {
    pub(crate) fn new(schemas: Arc<dyn Schemas>, decodes_keys: bool, decodes_values: bool) -> Decoder {
        let part = |name, header| Part { name, header, known: BTreeMap::new(), json: String::new() };
        Decoder {
            key: decodes_keys.then(|| part("key", KEY_HEADER)),
            value: decodes_values.then(|| part("value", VALUE_HEADER)),
            schemas,
        }
    }

    /// Bytes in another format than Confluent's stay as they are. A header that named a decoded schema is left out.
    pub(super) fn decode<'a>(
        &'a mut self,
        topic: &Arc<str>,
        partition: i32,
        stored: &Record<'a>,
    ) -> Result<Decoded<'a>, Unavailable> {
        let (mut data, mut ids, mut headers) = ([stored.key, stored.value], [None; 2], stored.headers.clone());
        for (index, part) in [&mut self.key, &mut self.value].into_iter().enumerate() {
            let (Some(part), Some(bytes)) = (part, data[index]) else { continue };
            let header = stored.headers.iter().rfind(|header| header.key == part.header.as_bytes());
            let Some(framed) = Framed::read(bytes, header.and_then(|header| header.value)) else { continue };
            match part.decode(&*self.schemas, topic, &framed)? {
                Ok(()) => {
                    headers.retain(|header| header.key != part.header.as_bytes());
                    (data[index], ids[index]) = (Some(part.json.as_bytes()), Some(framed.id));
                }
                Err(cause) => {
                    let offset = stored.offset;
                    self.schemas.report(&Undecoded { topic, partition, offset, part: part.name, cause: &cause });
                }
            }
        }
        let [key, value] = data;
        let record = Record { offset: stored.offset, timestamp_ms: stored.timestamp_ms, key, value, headers };
        Ok(Decoded { record, ids })
    }
}

impl Part {
    /// Leaves the result in `json`. The inner error says why there is none.
    fn decode(
        &mut self,
        schemas: &dyn Schemas,
        topic: &Arc<str>,
        framed: &Framed<'_>,
    ) -> Result<Result<(), String>, Unavailable> {
        let (id, key) = (framed.id, (Arc::clone(topic), framed.id));
        if !self.known.contains_key(&key) {
            if self.known.len() >= SCHEMAS_MAX {
                self.known.clear();
            }
            let schema = match schemas.fetch(id, &format!("{topic}-{}", self.name)) {
                Ok(schema) => Ok(schema),
                Err(FetchError::Unusable(cause)) => Err(cause),
                Err(FetchError::Unavailable) => return Err(Unavailable),
            };
            self.known.insert(key.clone(), schema);
        }
        self.json.clear();
        Ok(match &self.known[&key] {
            Ok(schema) => schema
                .decode_exactly(framed, &mut self.json)
                .map_err(|error| format!("it does not fit schema {id}: {error}")),
            Err(cause) => Err(cause.clone()),
        })
    }
}
