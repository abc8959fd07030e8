//! Converts the keys and values of records to JSON and back, for search and the HTTP API.

use std::cell::RefCell;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use chronik_query::{Decoder, Record, Scalar, SchemaUnavailable, ValueWalker};
use chronik_schema::{Format, Framed, KEY_HEADER, RecordError, Schema, SchemaId, VALUE_HEADER};
use chronik_schema_registry::{ApiError, Code, Subject};
use rustc_hash::FxHashMap;
use tokio::time::Instant;

use crate::error::StoreError;
use crate::requests::REQUEST_TIMEOUT;
use crate::store::SchemaStore;
use crate::topic;

/// The longest time that a reader of records waits for the registry.
const LOAD_TIMEOUT: Duration = Duration::from_secs(2);
/// For this long after a round, an id that the copy lacks counts as unknown. Binary values can look like millions of ids.
const CURRENT_FOR: Duration = Duration::from_millis(20);
/// The ids that one thread remembers.
const CACHED_MAX: usize = 256;
/// The buffer for JSON that one thread keeps.
const KEPT_BYTES_MAX: usize = 1 << 20;

/// The key or the value of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    Key,
    Value,
}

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

/// The state of a thread that searches. A scan takes no lock for a record.
#[derive(Default)]
struct Scan {
    generation: u64,
    schemas: FxHashMap<SchemaId, Option<Arc<Schema>>>,
    json: String,
    walker: ValueWalker,
}

thread_local!(static SCAN: RefCell<Scan> = RefCell::default());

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
    pub fn decode<'a>(
        &self,
        topic: &str,
        part: Part,
        data: &'a [u8],
        headers: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
    ) -> Option<Decoded> {
        let (header, suffix) = if part == Part::Key { (KEY_HEADER, "key") } else { (VALUE_HEADER, "value") };
        let framed = Framed::read(data, last_header(headers, header))?;
        let schema = self.find_schema(framed.id, &format!("{topic}-{suffix}"))?;
        let mut json = String::new();
        schema.decode(&framed, &mut json).ok()?;
        Some(Decoded { id: framed.id, format: schema.format(), json })
    }

    /// `subject` chooses between the contexts that have the id.
    fn find_schema(&self, id: SchemaId, subject: &str) -> Option<Arc<Schema>> {
        self.0.follower.copy.read().as_ref()?.registry.schema(id, &Subject::parse(subject).ok()?).ok()
    }

    /// Returns `None` for an id that the registry does not have.
    fn schema_for_scan(&self, scan: &mut Scan, id: SchemaId) -> Result<Option<Arc<Schema>>, SchemaUnavailable> {
        let generation = self.0.follower.generation.load(Ordering::Acquire);
        if scan.generation != generation || scan.schemas.len() >= CACHED_MAX {
            scan.schemas.clear();
            scan.generation = generation;
        }
        if let Some(known) = scan.schemas.get(&id) {
            return Ok(known.clone());
        }
        if !topic::exists(&self.0.handles.metadata.image()) {
            return Ok(None);
        }
        let mut schema = self.find_schema(id, "");
        if schema.is_none() {
            let result = self.block_until_current();
            schema = self.find_schema(id, "");
            result.or_else(|error| schema.as_ref().map(|_| ()).ok_or(error))?;
        }
        scan.schemas.insert(id, schema.clone());
        Ok(schema)
    }

    /// After a failure it does not wait again: the follower keeps trying by itself.
    fn block_until_current(&self) -> Result<(), SchemaUnavailable> {
        let follower = &self.0.follower;
        let last = follower.rounds.borrow().clone();
        if last.ended.is_some_and(|ended| last.result.is_err() || ended.elapsed() < CURRENT_FOR) {
            return last.result.map_err(|_| SchemaUnavailable);
        }
        let (ticket, began) = (follower.take_ticket(), std::time::Instant::now());
        while began.elapsed() < LOAD_TIMEOUT && !self.0.handles.shutdown.is_stopping() {
            let round = follower.rounds.borrow().clone();
            if round.ticket >= ticket {
                return round.result.map_err(|_| SchemaUnavailable);
            }
            std::thread::sleep(Duration::from_micros(200));
        }
        Err(SchemaUnavailable)
    }
}

impl Decoder for SchemaStore {
    fn version(&self) -> u32 {
        1
    }

    fn claims(&self, record: &Record<'_>) -> bool {
        framed(record).is_some()
    }

    fn is_settled(&self, record: &Record<'_>) -> bool {
        let Some(framed) = framed(record) else { return true };
        SCAN.with_borrow_mut(|scan| matches!(self.schema_for_scan(scan, framed.id), Ok(Some(_))))
    }

    /// A value with an unknown id, or one that does not fit its schema, is searched like a value without a schema.
    fn walk(
        &self,
        record: &Record<'_>,
        visit: &mut dyn FnMut(&[u8], Scalar<'_>) -> ControlFlow<()>,
    ) -> Result<(), SchemaUnavailable> {
        let (Some(value), Some(framed)) = (record.value, framed(record)) else { return Ok(()) };
        SCAN.with_borrow_mut(|scan| {
            let schema = self.schema_for_scan(scan, framed.id)?;
            scan.json.clear();
            let is_decoded = schema.is_some_and(|schema| schema.decode(&framed, &mut scan.json).is_ok());
            scan.walker.walk(if is_decoded { scan.json.as_bytes() } else { value }, visit);
            if scan.json.capacity() > KEPT_BYTES_MAX {
                (scan.json, scan.walker) = Default::default();
            }
            Ok(())
        })
    }
}

/// Small big-endian numbers look like the id 0, which the registry never gives.
#[inline]
fn framed<'a>(record: &Record<'a>) -> Option<Framed<'a>> {
    let framed = Framed::read(record.value?, last_header(record.headers(), VALUE_HEADER))?;
    (!matches!(framed.id, SchemaId::Id(..=0))).then_some(framed)
}

#[inline]
fn last_header<'a>(headers: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>, name: &str) -> Option<&'a [u8]> {
    headers.filter(|(found, _)| *found == name.as_bytes()).last()?.1
}
