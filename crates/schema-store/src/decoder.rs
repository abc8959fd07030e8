//! Gives search the fields of values that were written with a schema.
//!
//! All readers of a topic share its index, so the index has only the fields of the topic's own schemas. It leaves a value with
//! another schema to the scan, which has the rights of one client.

use std::cell::{OnceCell, RefCell};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use chronik_query::{Decoder, Record, Scalar, SchemaUnavailable, ValueWalker};
use chronik_schema::{Framed, Schema, SchemaId, VALUE_HEADER};
use chronik_state::ids::TopicId;
use rustc_hash::FxHashMap;

use crate::records::{LOAD_TIMEOUT, last_header};
use crate::store::SchemaStore;
use crate::topic;

/// The ids that one decoder remembers. Binary values can look like millions of ids.
const CACHED_MAX: usize = 32;
/// The buffer for JSON that one thread keeps.
const KEPT_BYTES_MAX: usize = 1 << 20;
/// The rules of decoding. Another number makes the nodes build their search indexes again.
const VERSION: u32 = 2;

thread_local!(static BUFFERS: RefCell<(String, ValueWalker)> = RefCell::default());

/// Whether a client may read the schemas of a topic.
type MayRead<'a> = Box<dyn Fn(&str) -> bool + 'a>;

/// Decodes the values that one topic had when the decoder was created.
pub struct TopicDecoder<'a> {
    store: &'a SchemaStore,
    /// Its subject chooses between the contexts that have an id.
    topic: Arc<str>,
    may_read: Option<MayRead<'a>>,
    /// The last ticket before the creation. A round with a later one has the ids of all these values.
    last_ticket: u64,
    caught_up: OnceCell<Result<(), SchemaUnavailable>>,
    /// `None` for an id that the registry lacks, or that the client may not read.
    schemas: RefCell<FxHashMap<SchemaId, Option<Arc<Schema>>>>,
}

impl SchemaStore {
    /// Returns a decoder for the values that `topic` has at present. Without `may_read`, it uses only the schemas of that topic.
    pub fn decoder<'a>(&'a self, topic: Arc<str>, may_read: Option<MayRead<'a>>) -> TopicDecoder<'a> {
        let last_ticket = self.0.follower.last_ticket();
        TopicDecoder {
            store: self,
            topic,
            may_read,
            last_ticket,
            caught_up: OnceCell::new(),
            schemas: RefCell::default(),
        }
    }
}

impl TopicDecoder<'_> {
    fn schema(&self, id: SchemaId) -> Result<Option<Arc<Schema>>, SchemaUnavailable> {
        let mut schemas = self.schemas.borrow_mut();
        if let Some(known) = schemas.get(&id) {
            return Ok(known.clone());
        }
        let mut schema = None;
        if topic::exists(&self.store.0.handles.metadata.image()) {
            let subject = format!("{}-value", self.topic);
            let may_read = |topic: &str| self.may_read.as_ref().is_some_and(|may_read| may_read(topic));
            schema = self.store.find_schema(id, &subject, &may_read);
            if schema.is_none() {
                let caught_up = *self.caught_up.get_or_init(|| self.catch_up());
                schema = self.store.find_schema(id, &subject, &may_read);
                if schema.is_none() {
                    caught_up?;
                }
            }
        }
        if schemas.len() >= CACHED_MAX {
            schemas.clear();
        }
        schemas.insert(id, schema.clone());
        Ok(schema)
    }

    /// Blocks the thread. After a failed round it does not wait: the follower keeps trying by itself.
    fn catch_up(&self) -> Result<(), SchemaUnavailable> {
        let (shared, began, mut has_asked) = (&self.store.0, Instant::now(), false);
        while began.elapsed() < LOAD_TIMEOUT && !shared.handles.shutdown.is_stopping() {
            let round = shared.follower.rounds.borrow().clone();
            if round.ticket > self.last_ticket || (round.has_ended && round.result.is_err()) {
                return round.result.map_err(|_| SchemaUnavailable);
            }
            if !std::mem::replace(&mut has_asked, true) {
                shared.follower.take_ticket();
            }
            std::thread::sleep(Duration::from_micros(200));
        }
        Err(SchemaUnavailable)
    }
}

impl Decoder for TopicDecoder<'_> {
    fn version(&self) -> u32 {
        VERSION
    }

    fn claims(&self, record: &Record<'_>) -> bool {
        framed(record).is_some()
    }

    fn is_settled(&self, record: &Record<'_>) -> bool {
        framed(record).is_none_or(|framed| self.may_read.is_none() && matches!(self.schema(framed.id), Ok(Some(_))))
    }

    /// A value with an unknown id, or one that does not fit its schema, is searched like a value without a schema.
    fn walk(
        &self,
        record: &Record<'_>,
        visit: &mut dyn FnMut(&[u8], Scalar<'_>) -> ControlFlow<()>,
    ) -> Result<(), SchemaUnavailable> {
        let (Some(value), Some(framed)) = (record.value, framed(record)) else { return Ok(()) };
        let schema = self.schema(framed.id)?;
        BUFFERS.with_borrow_mut(|buffers| {
            let (json, walker) = buffers;
            json.clear();
            let is_decoded = schema.is_some_and(|schema| schema.decode(&framed, json).is_ok());
            walker.walk(if is_decoded { json.as_bytes() } else { value }, visit);
            if json.capacity() > KEPT_BYTES_MAX {
                *buffers = Default::default();
            }
        });
        Ok(())
    }
}

/// Without a topic, no schema is used.
impl Decoder for SchemaStore {
    fn version(&self) -> u32 {
        VERSION
    }

    fn for_topic(&self, topic_id: [u8; 16]) -> Option<Box<dyn Decoder + '_>> {
        let topic = Arc::clone(&self.0.handles.metadata.image().topic_by_id(TopicId(topic_id))?.name);
        Some(Box::new(self.decoder(topic, None)))
    }

    fn for_reader<'a>(
        &'a self,
        topic_id: [u8; 16],
        may_read: &'a dyn Fn(&str) -> bool,
    ) -> Option<Box<dyn Decoder + 'a>> {
        let topic = Arc::clone(&self.0.handles.metadata.image().topic_by_id(TopicId(topic_id))?.name);
        Some(Box::new(self.decoder(topic, Some(Box::new(may_read)))))
    }

    fn claims(&self, record: &Record<'_>) -> bool {
        framed(record).is_some()
    }

    fn is_settled(&self, _: &Record<'_>) -> bool {
        false
    }

    fn walk(
        &self,
        record: &Record<'_>,
        visit: &mut dyn FnMut(&[u8], Scalar<'_>) -> ControlFlow<()>,
    ) -> Result<(), SchemaUnavailable> {
        self.decoder("".into(), None).walk(record, visit)
    }
}

/// Small big-endian numbers look like the id 0, which the registry never gives.
#[inline]
fn framed<'a>(record: &Record<'a>) -> Option<Framed<'a>> {
    let framed = Framed::read(record.value?, last_header(record.headers(), VALUE_HEADER))?;
    (!matches!(framed.id, SchemaId::Id(..=0))).then_some(framed)
}
