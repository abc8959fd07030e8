//! Chooses records and turns them into bytes.

use std::collections::{BinaryHeap, VecDeque};
use std::ops::ControlFlow;

use chronik_client::consumer::Fetched;
use chronik_client::records::{BatchError, Record};
use memchr::memmem::Finder;

use super::format::{Format, Style};
use crate::record_json;

/// A printed record and its timestamp.
pub type Kept = (i64, Vec<u8>);

/// The records that are printed, and how.
#[derive(Clone, Debug)]
pub struct Lines {
    /// None for documents.
    format: Option<Format>,
    style: Style,
    key: Option<Vec<u8>>,
    text: Option<Finder<'static>>,
}

impl Lines {
    /// Chooses the records that have `key` and contain `text`. Without a `format`, they are written as JSON.
    pub fn new(format: Option<Format>, style: Style, key: Option<&str>, text: Option<&str>) -> Lines {
        Lines { format, style, key: key.map(Vec::from), text: text.map(|text| Finder::new(text).into_owned()) }
    }

    /// Appends the chosen records of `fetched` to `kept`, and keeps the last `count` of all.
    pub fn append_last(&self, fetched: &Fetched, kept: &mut VecDeque<Kept>, count: usize) -> Result<(), BatchError> {
        fetched.visit(|record| {
            if self.chooses(record) {
                let mut line = Vec::new();
                self.write(&mut line, &fetched.topic, fetched.partition, record);
                kept.push_back((record.timestamp_ms, line));
                keep_last(kept, count);
            }
            ControlFlow::Continue(())
        })
    }

    pub(super) fn chooses(&self, record: &Record<'_>) -> bool {
        let has_key = self.key.as_deref().is_none_or(|key| record.key == Some(key));
        has_key && self.text.as_ref().is_none_or(|text| text.find(record.value.unwrap_or_default()).is_some())
    }

    /// Appends the record to `out`.
    pub(super) fn write(&self, out: &mut Vec<u8>, topic: &str, partition: i32, record: &Record<'_>) {
        match &self.format {
            Some(format) => format.write(out, &self.style, topic, partition, record),
            None => record_json::write(out, topic, partition, record),
        }
    }
}

/// Removes all records except the last `count`.
pub fn keep_last(records: &mut VecDeque<Kept>, count: usize) {
    records.drain(..records.len().saturating_sub(count));
}

/// Takes the latest records from the ends of the partitions, so that the order within each stays as it is.
pub fn merge(mut partitions: Vec<VecDeque<Kept>>, count: usize) -> Vec<Vec<u8>> {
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
