//! Chooses records and turns them into bytes.

use std::collections::{BinaryHeap, VecDeque};
use std::ops::ControlFlow;
use std::sync::Arc;

use chronik_client::consumer::Fetched;
use chronik_client::records::{BatchError, Record};
use chronik_query::legible;
use chronik_schema::SchemaId;
use memchr::memmem::Finder;

use super::decode::{Decoder, Unavailable};
use super::format::{Format, Style};
use crate::record_text::json;

/// A printed record and its timestamp.
pub(crate) type Kept = (i64, Vec<u8>);

/// The records that are printed, and how.
pub(crate) struct Lines {
    /// None for documents.
    format: Option<Format>,
    style: Style,
    key: Option<Vec<u8>>,
    /// `key` as a number, if it is written as an integer key is displayed.
    integer_key: Option<i64>,
    text: Option<Finder<'static>>,
    /// With one, records are chosen and printed as it returns them.
    decoder: Option<Box<Decoder>>,
}

impl Lines {
    /// Chooses the records that have `key` and contain `text`. Without a `format`, they are written as JSON.
    pub(crate) fn new(format: Option<Format>, style: Style, key: Option<&str>, text: Option<&str>) -> Lines {
        let text = text.map(|text| Finder::new(text).into_owned());
        let integer_key = key.and_then(|key| key.parse::<i64>().ok().filter(|number| number.to_string() == key));
        Lines { format, style, key: key.map(Vec::from), integer_key, text, decoder: None }
    }

    pub(crate) fn with_decoder(self, decoder: Option<Decoder>) -> Lines {
        Lines { decoder: decoder.map(Box::new), ..self }
    }

    /// Appends the chosen records of `fetched` to `kept`, and keeps the last `count` of all.
    /// The inner error says that a schema could not be fetched.
    pub(crate) fn append_last(
        &mut self,
        fetched: &Fetched,
        kept: &mut VecDeque<Kept>,
        count: usize,
    ) -> Result<Result<(), Unavailable>, BatchError> {
        let mut outcome = Ok(());
        fetched.visit(|record| {
            let mut line = Vec::new();
            match self.append(&mut line, &fetched.topic, fetched.partition, record) {
                Ok(true) => {
                    kept.push_back((record.timestamp_ms, line));
                    keep_last(kept, count);
                }
                Ok(false) => {}
                Err(unavailable) => outcome = Err(unavailable),
            }
            if outcome.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        Ok(outcome)
    }

    /// Appends the record to `out` if it is chosen, and returns whether it is.
    #[inline]
    pub(super) fn append(
        &mut self,
        out: &mut Vec<u8>,
        topic: &Arc<str>,
        partition: i32,
        record: &Record<'_>,
    ) -> Result<bool, Unavailable> {
        if self.decoder.is_some() {
            return self.append_decoded(out, topic, partition, record);
        }
        let is_chosen = self.chooses(record);
        if is_chosen {
            self.write(out, topic, partition, record, [None; 2]);
        }
        Ok(is_chosen)
    }

    #[inline(never)]
    fn append_decoded(
        &mut self,
        out: &mut Vec<u8>,
        topic: &Arc<str>,
        partition: i32,
        record: &Record<'_>,
    ) -> Result<bool, Unavailable> {
        // The result borrows from the decoder while the other fields are in use.
        let mut decoder = self.decoder.take().expect("the caller has looked");
        let is_chosen = decoder.decode(topic, partition, record).map(|decoded| {
            let is_chosen = self.chooses(&decoded.record);
            if is_chosen {
                self.write(out, topic, partition, &decoded.record, decoded.ids);
            }
            is_chosen
        });
        self.decoder = Some(decoder);
        is_chosen
    }

    fn chooses(&self, record: &Record<'_>) -> bool {
        let has_key = self.key.as_deref().is_none_or(|key| record.key == Some(key))
            || (self.integer_key.is_some() && record.key.and_then(legible::integer) == self.integer_key);
        let value = record.value.unwrap_or_default();
        has_key
            && self.text.as_ref().is_none_or(|text| {
                text.find(value).is_some()
                    || legible::unescaped(value).is_some_and(|shown| text.find(shown.as_bytes()).is_some())
            })
    }

    /// Appends the record to `out` without choosing. `ids` are the schemas by which its key and its value were decoded.
    #[inline]
    pub(crate) fn write(
        &self,
        out: &mut Vec<u8>,
        topic: &str,
        partition: i32,
        record: &Record<'_>,
        ids: [Option<SchemaId>; 2],
    ) {
        match &self.format {
            Some(format) => format.write(out, &self.style, topic, partition, record),
            None => json::write(out, topic, partition, record, ids),
        }
    }
}

/// Removes all records except the last `count`.
pub(crate) fn keep_last(records: &mut VecDeque<Kept>, count: usize) {
    records.drain(..records.len().saturating_sub(count));
}

/// Takes the latest records from the ends of the partitions, so that the order within each stays as it is.
pub(crate) fn merge(mut partitions: Vec<VecDeque<Kept>>, count: usize) -> Vec<Vec<u8>> {
    let end = |records: &VecDeque<Kept>, index: usize| records.back().map(|(timestamp_ms, _)| (*timestamp_ms, index));
    let mut ends: BinaryHeap<_> =
        partitions.iter().zip(0..).filter_map(|(records, index)| end(records, index)).collect();
    let mut latest = Vec::new();
    while latest.len() < count
        && let Some((_, index)) = ends.pop()
    {
        latest.extend(partitions[index].pop_back().map(|(_, line)| line));
        ends.extend(end(&partitions[index], index));
    }
    latest.reverse();
    latest
}
