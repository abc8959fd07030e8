//! Decodes the keys and values of one page of hits. Ten stored bytes can stand for megabytes of JSON, so a page has a budget,
//! and its further records are shown as they are stored.

use std::sync::Arc;
use std::time::{Duration, Instant};

use chronik_node::{Caller, Gateway};
use chronik_query::{Hit, Record};
use chronik_schema_store::{Decoded, Part, TopicDecoder};
use chronik_state::access::acl::{Operation, Resource};

use crate::api::Request;

/// A record that fails to decode has cost time, but no bytes.
const TIME_MAX: Duration = Duration::from_secs(10);

/// The schemas that the caller of a request may read.
#[derive(Clone)]
pub(in crate::api) struct SchemaReader {
    gateway: Gateway,
    caller: Caller,
}

impl SchemaReader {
    pub(in crate::api) fn of(request: &Request) -> SchemaReader {
        SchemaReader { gateway: request.gateway().clone(), caller: request.caller().clone() }
    }

    pub(super) fn decoder(&self, topic: Arc<str>) -> TopicDecoder<'_> {
        self.gateway.schemas().decoder(topic, Some(Box::new(|topic: &str| self.may_read(topic))))
    }

    fn may_read(&self, topic: &str) -> bool {
        let allows = |operation| self.gateway.allows(&self.caller, operation, Resource::Topic(topic));
        allows(Operation::Read) || allows(Operation::Write)
    }
}

pub(in crate::api) struct Decoding {
    schemas: SchemaReader,
    bytes_left: usize,
    time_left: Duration,
}

impl Decoding {
    /// Loads the schemas if a hit may name one. `bytes_max` limits the JSON of all hits.
    pub(in crate::api) async fn prepare(schemas: &SchemaReader, hits: &[Hit], bytes_max: usize) -> Decoding {
        let may_have_schema = |hit: &Hit| {
            let record = hit.record();
            [record.key, record.value].into_iter().flatten().any(|bytes| matches!(bytes.first(), Some(0 | 1)))
                || record.headers().any(|(name, _)| name.ends_with(b"_schema_id"))
        };
        if hits.iter().any(may_have_schema) {
            schemas.gateway.schemas().prepare_decoding().await;
        }
        Decoding { schemas: schemas.clone(), bytes_left: bytes_max, time_left: TIME_MAX }
    }

    /// Returns `None` if the part is null or has no usable schema, or if the budget is spent.
    pub(in crate::api) fn decode(&mut self, topic: &str, part: Part, record: &Record<'_>) -> Option<Decoded> {
        if self.bytes_left == 0 || self.time_left.is_zero() {
            return None;
        }
        let (bytes, began) = (if part == Part::Key { record.key } else { record.value }?, Instant::now());
        let may_read = |topic: &str| self.schemas.may_read(topic);
        let decoded = self.schemas.gateway.schemas().decode(topic, part, bytes, record.headers(), &may_read);
        self.time_left = self.time_left.saturating_sub(began.elapsed());
        let decoded = decoded?;
        let left = self.bytes_left.checked_sub(decoded.json.len());
        self.bytes_left = left.unwrap_or(0);
        left.map(|_| decoded)
    }
}
