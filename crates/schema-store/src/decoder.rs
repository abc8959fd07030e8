//! Gives search the JSON of keys and values that were written with a schema.
//!
//! All readers of a topic share its index, so the index has only the fields of the topic's own schemas. It leaves a value with
//! another schema to the scan, which has the rights of one client.

use std::cell::{OnceCell, RefCell};
use std::sync::Arc;
use std::time::{Duration, Instant};

use chronik_query::{Decoder, Decoding, Part, Record};
use chronik_schema::{Framed, KEY_HEADER, Schema, SchemaId};
use chronik_state::ids::TopicId;
use rustc_hash::FxHashMap;

use crate::records::{LOAD_TIMEOUT, last_header, names_of};
use crate::store::SchemaStore;
use crate::topic;

/// The ids that one decoder remembers. Binary values can look like millions of ids.
const CACHED_MAX: usize = 32;
/// Registries count their ids upwards, and stay far below this one.
const PLAUSIBLE_ID_END: i32 = 1 << 24;
/// The rules of decoding. Another number makes the nodes build their search indexes again.
const VERSION: u32 = 4;

/// The registry cannot be read at present.
#[derive(Clone, Copy)]
struct SchemaUnavailable;

/// `None` for an id that the registry lacks, or that the client may not read.
type Found = Option<Arc<Schema>>;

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
    schemas: RefCell<FxHashMap<(SchemaId, Part), Found>>,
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
    fn schema(&self, id: SchemaId, part: Part) -> Result<Found, SchemaUnavailable> {
        let mut schemas = self.schemas.borrow_mut();
        if let Some(known) = schemas.get(&(id, part)) {
            return Ok(known.clone());
        }
        let mut schema = None;
        if topic::exists(&self.store.0.handles.metadata.image()) {
            let subject = self.subject(part);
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
        schemas.insert((id, part), schema.clone());
        Ok(schema)
    }

    fn subject(&self, part: Part) -> String {
        format!("{}-{}", self.topic, names_of(part).1)
    }

    /// Whether a client with the right to all schemas could decode the key.
    fn fits_any_schema(&self, key: &Framed<'_>) -> bool {
        let schema = self.store.find_schema(key.id, &self.subject(Part::Key), &|_| true);
        schema.is_some_and(|schema| schema.decode(key, &mut String::new()).is_ok())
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
        has_framing(record)
    }

    fn is_settled(&self, record: &Record<'_>) -> bool {
        let is_settled = |part| {
            framed(record, part).is_none_or(|framed| match self.schema(framed.id, part) {
                Ok(Some(_)) => true,
                Ok(None) => is_plain_key(record, part, framed.id) && !self.fits_any_schema(&framed),
                Err(SchemaUnavailable) => false,
            })
        };
        self.may_read.is_none() && is_settled(Part::Key) && is_settled(Part::Value)
    }

    fn decode(&self, record: &Record<'_>, part: Part, json: &mut String) -> Decoding {
        let Some(framed) = framed(record, part) else { return Decoding::Plain };
        match self
            .schema(framed.id, part)
            .map(|schema| schema.is_some_and(|schema| schema.decode(&framed, json).is_ok()))
        {
            Ok(true) => Decoding::Json,
            Ok(false) if is_plain_key(record, part, framed.id) => Decoding::Plain,
            Ok(false) => Decoding::Failed,
            Err(SchemaUnavailable) => Decoding::Unavailable,
        }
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
        has_framing(record)
    }

    fn is_settled(&self, _: &Record<'_>) -> bool {
        false
    }

    fn decode(&self, record: &Record<'_>, part: Part, json: &mut String) -> Decoding {
        self.decoder("".into(), None).decode(record, part, json)
    }
}

#[inline]
fn has_framing(record: &Record<'_>) -> bool {
    framed(record, Part::Value).is_some() || framed(record, Part::Key).is_some()
}

/// Small big-endian numbers look like the id 0, which the registry never gives.
#[inline]
fn framed<'a>(record: &Record<'a>, part: Part) -> Option<Framed<'a>> {
    let data = if part == Part::Key { record.key } else { record.value }?;
    let framed = Framed::read(data, last_header(record.headers(), names_of(part).0))?;
    (!matches!(framed.id, SchemaId::Id(..=0))).then_some(framed)
}

/// Whether a part that no schema decodes is a key that only looks framed: a long, a UUID or a hash that begins with 0 or 1.
/// Otherwise a topic with such keys would have neither an index nor a complete answer.
fn is_plain_key(record: &Record<'_>, part: Part, id: SchemaId) -> bool {
    part == Part::Key
        && last_header(record.headers(), KEY_HEADER).is_none()
        && (matches!(record.key.map(<[u8]>::len), Some(8 | 16)) || !matches!(id, SchemaId::Id(..PLAUSIBLE_ID_END)))
}
