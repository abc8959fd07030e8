//! Builds a run from the batches of a partition.

use std::collections::HashMap;
use std::convert::Infallible;
use std::ops::{ControlFlow, Range};

use super::bucket::count_terms;
use super::layout::{self, Block, COLUMNS_MAX, HASH_BITS, NO_TIMES, RunOwner};
use super::postings::{Postings, RecentTexts};
use super::write::{Column, Contents, NO_NUMBERS, widen};
use crate::fields::Types;
use crate::json::{Scalar, Walker};
use crate::limits::{FIELD_NAME_BYTES_MAX, FIELDS_MAX};
use crate::record::{self, Batch, Decoder, Place, Record};
use crate::{number, terms};

/// A builder is full at this many bytes of records, or at this many postings (24 MiB).
const RUN_BYTES: u64 = 64 << 20;
const RUN_POSTINGS: usize = 3 << 20;

/// The shape of runs. Other values than the default serve tests.
#[derive(Debug, Clone, Copy)]
pub struct RunOptions {
    /// A block ends with the batch that brings it to this size.
    pub block_bytes: u32,
    /// The bits that are stored of each hash, from 8 to 32. A run that would be too large stores fewer.
    pub hash_bits: u32,
}

impl Default for RunOptions {
    fn default() -> Self {
        Self { block_bytes: 64 << 10, hash_bits: 32 }
    }
}

/// Takes every readable batch of a range of offsets, in order, and returns their run.
pub struct RunBuilder<'a> {
    options: RunOptions,
    decoder: Option<&'a dyn Decoder>,
    /// Its offsets end after the latest batch.
    contents: Contents,
    record_bytes: u64,
    postings: Postings,
    texts: RecentTexts,
    paths: Paths,
    walker: Walker,
    buffer: Vec<u8>,
}

impl<'a> RunBuilder<'a> {
    /// Begins a run at the offset `start`.
    pub fn new(
        topic_id: [u8; 16],
        partition: i32,
        start: i64,
        decoder: Option<&'a dyn Decoder>,
        options: RunOptions,
    ) -> Self {
        let owner = RunOwner { topic_id, partition, decoder_version: decoder.map_or(0, Decoder::version) };
        let (paths, walker, buffer) = Default::default();
        Self {
            options,
            decoder,
            contents: Contents::new(owner, start..start, -1),
            record_bytes: 0,
            postings: Postings::new(),
            texts: RecentTexts::new(),
            paths,
            walker,
            buffer,
        }
    }

    /// Whether the run should be finished before the next batch.
    pub fn is_full(&self) -> bool {
        self.record_bytes >= RUN_BYTES || self.postings.count() >= RUN_POSTINGS
    }

    /// Adds the next batch. Records before the start of the run are left out.
    pub fn add(&mut self, batch: &Batch<'_>) {
        let first = self.contents.offsets.end;
        let bytes = u32::try_from(batch.records.len()).unwrap_or(u32::MAX);
        let Some(block) = self.extend_block(batch.offsets.clone(), bytes) else { return };
        let (mut at, mut records, mut timestamps) = (0, 0, NO_TIMES);
        while at < batch.records.len() {
            let Some((record, end)) = batch.body_at(at).and_then(|body| Some((batch.record(body.clone())?, body.end)))
            else {
                return self.always_read(block, true);
            };
            at = end;
            if record.offset >= first {
                records += 1;
                timestamps = layout::hull(&timestamps, &(record.timestamp..=record.timestamp));
                self.add_record(&record, block);
            }
        }
        let block = &mut self.contents.blocks[block as usize];
        block.absorb(&Block { offsets: block.offsets.clone(), timestamps, records, bytes: 0 });
    }

    /// Adds offsets whose records cannot be read. Every search tries them again, and reports them if they stay so.
    pub fn add_unreadable(&mut self, offsets: Range<i64>) {
        if let Some(block) = self.extend_block(offsets, 0) {
            self.always_read(block, true);
        }
    }

    /// Returns the file for the offsets up to before `end`, of which the last has the leader epoch `last_epoch`.
    ///
    /// # Panics
    ///
    /// `end` is not after the start, or is before the end of a batch that was added.
    pub fn finish(mut self, end: i64, last_epoch: i32) -> Vec<u8> {
        assert!(end > self.contents.offsets.start && end >= self.contents.offsets.end, "the run cannot end at {end}");
        (self.contents.offsets.end, self.contents.last_epoch) = (end, last_epoch);
        self.paths.seen.iter().for_each(|seen| self.contents.fields.add(&seen.path, seen.types));
        let parts = self.postings.sorted();
        let terms = parts.iter().map(|part| count_terms(part)).sum();
        let hash_bits = self.options.hash_bits.clamp(*HASH_BITS.start(), *HASH_BITS.end());
        let Ok(file) = self.contents.write(hash_bits, terms, |buckets| {
            parts.iter().flatten().for_each(|&posting| buckets.add((posting >> 32) as u32, posting as u32));
            Ok::<(), Infallible>(())
        });
        file
    }

    /// Returns the block that takes these offsets; `None` if none of them is new.
    fn extend_block(&mut self, offsets: Range<i64>, bytes: u32) -> Option<u32> {
        let offsets = Some(offsets.start.max(self.contents.offsets.end)..offsets.end).filter(|new| !new.is_empty())?;
        self.contents.offsets.end = offsets.end;
        self.record_bytes += u64::from(bytes);
        let added = Block { offsets, timestamps: NO_TIMES, records: 0, bytes };
        match self.contents.blocks.last_mut() {
            Some(last) if last.bytes < self.options.block_bytes => last.absorb(&added),
            _ => {
                self.contents.blocks.push(added);
                self.postings.end_block();
                self.texts.clear();
            }
        }
        Some(self.contents.blocks.len() as u32 - 1)
    }

    fn add_record(&mut self, record: &Record<'_>, block: u32) {
        let Self { contents, postings, texts, paths, walker, buffer, .. } = self;
        if contents.always_read.last() == Some(&block) {
            return;
        }
        if self.decoder.is_some_and(|decoder| decoder.claims(record) && !decoder.is_settled(record)) {
            return self.always_read(block, false);
        }
        let undecoded = record::walk(record, walker, self.decoder, |place, scalar| {
            if !matches!((place, scalar), (Place::Value(_), Scalar::Text(text)) if texts.repeats(text)) {
                terms::for_each_hash(place, scalar, buffer, |hash| postings.add(hash, block));
            }
            if let Place::Value(path) = place {
                paths.note(path, scalar, block, contents);
            }
            ControlFlow::Continue(())
        });
        if undecoded.any() || self.postings.is_block_full() {
            self.always_read(block, false);
        }
    }

    fn always_read(&mut self, block: u32, lacks_times: bool) {
        self.contents.always_read.push(block);
        self.contents.fields.is_partial = true;
        self.postings.clear_block();
        if lacks_times {
            self.contents.blocks[block as usize].timestamps = i64::MIN..=i64::MAX;
        }
    }
}

/// The paths that the records have had.
#[derive(Default)]
struct Paths {
    seen: Vec<SeenPath>,
    numbers: HashMap<Vec<u8>, usize>,
    latest: usize,
}

struct SeenPath {
    path: Vec<u8>,
    types: Types,
    column: Option<usize>,
    /// The path that followed it last time. Most records have the same fields in the same order.
    next: usize,
}

impl Paths {
    #[inline]
    fn note(&mut self, path: &[u8], scalar: Scalar<'_>, block: u32, contents: &mut Contents) {
        let expected =
            self.seen.get(self.latest).map(|latest| latest.next).filter(|&next| self.seen[next].path == path);
        let Some(index) = expected.or_else(|| self.find_or_add(path)) else {
            contents.fields.is_partial = true;
            contents.lacks_columns |= scalar.number().is_some();
            return;
        };
        self.seen[self.latest].next = index;
        self.latest = index;
        let seen = &mut self.seen[index];
        seen.types.0 |= Types::of(scalar).0;
        let Some(text) = scalar.number() else { return };
        if seen.column.is_none() && contents.columns.len() < COLUMNS_MAX {
            seen.column = Some(contents.columns.len());
            contents.columns.push(Column { path: path.to_vec(), extremes: Vec::new() });
        }
        let Some(column) = seen.column else {
            contents.lacks_columns = true;
            return;
        };
        let extremes = &mut contents.columns[column].extremes;
        extremes.resize(block as usize + 1, NO_NUMBERS);
        widen(&mut extremes[block as usize], [number::approximate(text); 2]);
    }

    fn find_or_add(&mut self, path: &[u8]) -> Option<usize> {
        if path.len() > FIELD_NAME_BYTES_MAX {
            return None;
        }
        self.numbers.get(path).copied().or_else(|| {
            let index = Some(self.seen.len()).filter(|&count| count < FIELDS_MAX)?;
            self.numbers.insert(path.to_vec(), index);
            self.seen.push(SeenPath { path: path.to_vec(), types: Types::default(), column: None, next: index });
            Some(index)
        })
    }
}
