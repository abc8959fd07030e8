//! Warns of input that is sent, but perhaps not as the user expects. Each warning is given once.

use std::collections::BTreeMap;

use super::place::Place;
use crate::record_text::json::Document;

pub(super) const INCOMPLETE: &str = "the export says here that it lacks records; those that it has are sent";
pub(super) const REPEATED_HEADER: &str = "rows that repeat the header are skipped";
pub(super) const CSV_AS_LINES: &str = "each line is sent as a value, also a header; --csv reads the columns";
pub(super) const EXPORT_AS_LINES: &str = "each line of this export is sent as a value; --json reads its records";
const REVERSED: &str = "a newer record of this partition came first, and records are sent in the order of the input; \
    to keep their original order, export the oldest first";
/// The partitions whose order is watched, and the length of a topic's name.
const PARTITIONS_MAX: usize = 10_000;
const TOPIC_BYTES_MAX: usize = 249;

pub(crate) struct Warnings {
    print: Box<dyn Fn(Place, &str) + Send>,
    given: Vec<&'static str>,
    last_offsets: BTreeMap<(String, Option<i32>), i64>,
}

impl Warnings {
    pub(crate) fn new(print: impl Fn(Place, &str) + Send + 'static) -> Warnings {
        Warnings { print: Box::new(print), given: Vec::new(), last_offsets: BTreeMap::new() }
    }

    pub(super) fn give(&mut self, place: Place, text: &'static str) {
        if !self.given.contains(&text) {
            self.given.push(text);
            (self.print)(place, text);
        }
    }

    /// A search lists the newest record first. In that order, a compacted topic would keep the oldest value of each key.
    pub(super) fn watch_order(&mut self, place: Place, document: &Document) {
        let Some((topic, offset)) = document.origin.clone().filter(|(topic, _)| topic.len() <= TOPIC_BYTES_MAX) else {
            return;
        };
        if self.last_offsets.len() >= PARTITIONS_MAX {
            self.last_offsets.clear();
        }
        if self.last_offsets.insert((topic, document.partition), offset).is_some_and(|last| last > offset) {
            self.give(place, REVERSED);
        }
    }
}
