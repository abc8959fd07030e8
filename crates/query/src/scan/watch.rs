//! Finds out whether any searched record has the fields that a query names, and collects names to suggest.
//!
//! The matcher cannot tell, because most records never reach it. Usually the first record has all the fields, and the
//! watch then costs nothing. Until then it has a prefilter of its own, for their names.

use std::ops::{ControlFlow, Range};

use crate::clues::{self, Tree};
use crate::fields::{Fields, Types};
use crate::json::Walker;
use crate::prefilter::{NOWHERE, Prefilter};
use crate::query::Field;
use crate::record::{self, Batch, Decoder, Place, Record};
use crate::request::Request;
use crate::run::{Run, RunError};

/// While a field is unseen, the first record of this many batches gives names to suggest.
const SAMPLES: usize = 32;
/// The names of a path that the prefilter looks for.
const SEGMENTS: usize = 4;

pub(super) struct FieldWatch {
    /// Each with its index in `Query::paths`.
    unseen: Vec<(u32, Field)>,
    /// For `unseen`; `None` after that has changed.
    prefilter: Option<Prefilter>,
    fields: Fields,
    lists_fields: bool,
    samples: usize,
    walker: Walker,
}

impl FieldWatch {
    pub(super) fn new(request: &Request) -> Self {
        let unseen = (0..).zip(request.query.paths()).collect();
        let (fields, walker) = Default::default();
        Self { unseen, prefilter: None, fields, lists_fields: request.lists_fields, samples: 0, walker }
    }

    pub(super) fn look_at_run(&mut self, run: &Run) -> Result<(), RunError> {
        if self.lists_fields || !self.unseen.is_empty() {
            let fields = run.fields()?;
            let may_have = |field: &Field| fields.iter().any(|(name, _)| field.contains(Place::Value(name.as_bytes())));
            self.unseen.retain(|(_, field)| !fields.is_partial && !may_have(field));
            self.fields.merge(&fields);
            self.prefilter = None;
        }
        Ok(())
    }

    #[inline]
    pub(super) fn look_at_hit(&mut self, record: &Record<'_>, decoder: Option<&dyn Decoder>) {
        if self.lists_fields {
            self.look_at(record, decoder, true);
        }
    }

    #[inline]
    pub(super) fn look_at_batch(&mut self, batch: &Batch<'_>, offsets: &Range<i64>, decoder: Option<&dyn Decoder>) {
        if !self.unseen.is_empty() {
            self.search_batch(batch, offsets, decoder);
        }
    }

    /// Returns the indices of the unseen fields, and the names that were collected.
    pub(super) fn finish(self) -> (Vec<u32>, Fields) {
        (self.unseen.into_iter().map(|(index, _)| index).collect(), self.fields)
    }

    fn search_batch(&mut self, batch: &Batch<'_>, offsets: &Range<i64>, decoder: Option<&dyn Decoder>) {
        let names = || Tree::any(self.unseen.iter().map(|(_, field)| clues::needles_of_name(field, SEGMENTS)));
        let mut prefilter = self.prefilter.take().unwrap_or_else(|| Prefilter::new(&names()));
        let unseen_before = self.unseen.len();
        prefilter.reset();
        let mut is_sample = self.samples < SAMPLES;
        self.samples += 1;
        let mut at = 0;
        while let Some(body) = batch.body_at(at).filter(|_| !self.unseen.is_empty()) {
            at = body.end;
            let candidate = prefilter.next(batch.records, body.start, body.end);
            if candidate == NOWHERE && decoder.is_none() && !is_sample {
                break;
            }
            let Some(record) = batch.record(body).filter(|record| offsets.contains(&record.offset)) else { continue };
            if is_sample || candidate < at || decoder.is_some_and(|decoder| decoder.claims(&record)) {
                self.look_at(&record, decoder, std::mem::take(&mut is_sample));
            }
        }
        self.prefilter = (self.unseen.len() == unseen_before).then_some(prefilter);
    }

    fn look_at(&mut self, record: &Record<'_>, decoder: Option<&dyn Decoder>, collects: bool) {
        // A record without its schema is reported as missing, and is not searched.
        record::walk(record, &mut self.walker, decoder, |place, scalar| {
            self.unseen.retain(|(_, field)| !field.contains(place));
            if let (Place::Value(path), true) = (place, collects) {
                self.fields.add(path, Types::of(scalar));
            }
            ControlFlow::Continue(())
        });
    }
}
