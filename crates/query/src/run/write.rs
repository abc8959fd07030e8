//! Encodes a run, for the builder and for a merge.

use std::ops::Range;

use super::bucket::{Code, Posting, posting};
use super::layout::{
    self, BUCKET_BITS_MAX, Block, CHECKSUM_BYTES, HASH_BITS, Header, NO_TIMES, PAGE_BLOCKS, RunInfo, RunOwner,
};
use crate::fields::Fields;

/// The terms of a bucket, at most, on average.
const BUCKET_TERMS: u64 = 256;
/// A run takes at most this share of the size of its records.
const SIZE_PERCENT_MAX: u64 = 10;
/// A smaller run may be as large as one for this many bytes. Bits that it lost would be lost for every merge.
const SMALL_RUN_BYTES: u64 = 1 << 20;

/// The lowest and the highest number of a field in a block.
pub(super) type Extremes = [f64; 2];
pub(super) const NO_NUMBERS: Extremes = [f64::INFINITY, f64::NEG_INFINITY];

pub(super) fn widen(extremes: &mut Extremes, [low, high]: Extremes) {
    *extremes = [extremes[0].min(low), extremes[1].max(high)];
}

pub(super) struct Column {
    pub(super) path: Vec<u8>,
    /// Blocks after the last entry have no number.
    pub(super) extremes: Vec<Extremes>,
}

/// All of a run except its terms.
pub(super) struct Contents {
    pub(super) owner: RunOwner,
    pub(super) offsets: Range<i64>,
    pub(super) last_epoch: i32,
    pub(super) blocks: Vec<Block>,
    /// The blocks that nothing excludes; may repeat.
    pub(super) always_read: Vec<u32>,
    pub(super) columns: Vec<Column>,
    /// Whether a field without a column may have numbers.
    pub(super) lacks_columns: bool,
    pub(super) fields: Fields,
}

impl Contents {
    pub(super) fn new(owner: RunOwner, offsets: Range<i64>, last_epoch: i32) -> Self {
        let (blocks, always_read, columns, fields) = Default::default();
        Self { owner, offsets, last_epoch, blocks, always_read, columns, lacks_columns: false, fields }
    }

    /// Returns the run with the most bits per hash that fits its share. `feed` adds all postings in the order of their
    /// buckets, once for each attempt. `terms` is about the number of distinct hashes.
    pub(super) fn write<E>(
        mut self,
        mut hash_bits: u32,
        terms: u64,
        mut feed: impl FnMut(&mut Buckets) -> Result<(), E>,
    ) -> Result<Vec<u8>, E> {
        let bytes_max = self.record_bytes().max(SMALL_RUN_BYTES) / 100 * SIZE_PERCENT_MAX;
        // Names of fields are the only part whose size does not follow the number of blocks.
        let mut fields_bytes = 0;
        self.fields.types.retain(|name, _| {
            fields_bytes += 2 + name.len() as u64;
            fields_bytes <= bytes_max / 4
        });
        self.fields.is_partial |= fields_bytes > bytes_max / 4;
        let (summary, fields) = (self.summary_section(), self.fields_section());
        loop {
            let bucket_bits = (terms.min(1 << hash_bits).div_ceil(BUCKET_TERMS)).next_power_of_two().ilog2();
            let code =
                Code { hash_bits, bucket_bits: bucket_bits.min(BUCKET_BITS_MAX), blocks: self.blocks.len() as u32 };
            let mut buckets = Buckets { code, open: Vec::new(), starts: vec![0], bytes: Vec::new(), terms: 0 };
            feed(&mut buckets)?;
            buckets.close_before(1 << code.bucket_bits);
            let header = self.header(&buckets, &summary, &fields);
            let excess = header.buckets().end.saturating_sub(bytes_max);
            if excess == 0 || hash_bits == *HASH_BITS.start() {
                return Ok(self.assemble(&header, &summary, &fields, buckets));
            }
            // Each bit less saves about a bit per term.
            let fewer = (8 * excess).div_ceil(buckets.terms.max(1)).min(8) as u32;
            hash_bits = hash_bits.saturating_sub(fewer).max(*HASH_BITS.start());
        }
    }

    fn record_bytes(&self) -> u64 {
        self.blocks.iter().map(|block| u64::from(block.bytes)).sum()
    }

    fn header(&self, buckets: &Buckets, summary: &[u8], fields: &[u8]) -> Header {
        let info = RunInfo {
            owner: self.owner,
            offsets: self.offsets.clone(),
            last_epoch: self.last_epoch,
            timestamps: self.blocks.iter().fold(NO_TIMES, |times, block| layout::hull(&times, &block.timestamps)),
            record_bytes: self.record_bytes(),
            terms: buckets.terms,
            blocks: buckets.code.blocks,
            hash_bits: buckets.code.hash_bits,
        };
        Header {
            info,
            bucket_bits: buckets.code.bucket_bits,
            columns: self.columns.len() as u32,
            summary_bytes: (summary.len() + CHECKSUM_BYTES) as u32,
            fields_bytes: (fields.len() + CHECKSUM_BYTES) as u32,
            buckets_bytes: buckets.bytes.len() as u32,
        }
    }

    fn summary_section(&self) -> Vec<u8> {
        let mut out = vec![0; 1 + self.blocks.len().div_ceil(8)];
        out[0] = self.lacks_columns.into();
        self.always_read.iter().for_each(|block| out[1 + *block as usize / 8] |= 1 << (block % 8));
        for column in &self.columns {
            out.push(column.path.len() as u8);
            out.extend(&column.path);
        }
        out
    }

    fn fields_section(&self) -> Vec<u8> {
        let mut out = vec![self.fields.is_partial.into()];
        for (name, types) in self.fields.iter() {
            out.extend([types.0, name.len() as u8]);
            out.extend_from_slice(name.as_bytes());
        }
        out
    }

    fn assemble(&self, header: &Header, summary: &[u8], fields: &[u8], buckets: Buckets) -> Vec<u8> {
        let mut out = header.write();
        let seed = layout::seed_of(&out);
        let mut section = |write: &dyn Fn(&mut Vec<u8>)| {
            let start = out.len();
            write(&mut out);
            out.extend(layout::checksum(seed, !(start as u64), &out[start..]));
        };
        section(&|out| out.extend(summary));
        section(&|out| out.extend(fields));
        for page in self.blocks.chunks(PAGE_BLOCKS as usize) {
            section(&|out| page.iter().for_each(|block| block.write(out)));
        }
        for column in &self.columns {
            let extremes = |block| column.extremes.get(block).copied().unwrap_or(NO_NUMBERS);
            section(&|out| out.extend((0..self.blocks.len()).flat_map(extremes).flat_map(f64::to_le_bytes)));
        }
        out.extend(buckets.starts.iter().flat_map(|start| start.to_le_bytes()));
        let mut bytes = buckets.bytes;
        for (number, ends) in buckets.starts.windows(2).enumerate() {
            let bucket = &mut bytes[ends[0] as usize..ends[1] as usize];
            let (code, checksum) = bucket.split_at_mut(bucket.len() - CHECKSUM_BYTES);
            checksum.copy_from_slice(&layout::checksum(seed, number as u64, code));
        }
        // The buckets are most of a run: the rest moves in front of them, so that they are not held twice.
        bytes.reserve_exact(out.len());
        bytes.splice(..0, out);
        bytes
    }
}

/// Collects postings in the order of their buckets, and encodes one bucket at a time.
pub(super) struct Buckets {
    code: Code,
    open: Vec<Posting>,
    starts: Vec<u32>,
    /// With room for the checksums.
    bytes: Vec<u8>,
    terms: u64,
}

impl Buckets {
    /// Returns the highest hash of each bucket.
    pub(super) fn last_hashes(&self) -> impl Iterator<Item = u32> + use<> {
        let bits = self.code.bucket_bits;
        (1..=1_u64 << bits).map(move |end| ((end << (32 - bits)) - 1) as u32)
    }

    #[inline(always)]
    pub(super) fn add(&mut self, hash: u32, block: u32) {
        let bucket = self.code.bucket_of(hash) as usize;
        if bucket >= self.starts.len() {
            self.close_before(bucket);
        }
        // Few bits make many postings equal. Dropping them before the buffer grows keeps it small.
        if self.open.len() == self.open.capacity() && self.open.len() >= 1 << 16 {
            self.sort();
            self.open.reserve(self.open.len());
        }
        self.open.push(posting(self.code.cut(hash), block));
    }

    fn close_before(&mut self, bucket: usize) {
        while self.starts.len() <= bucket {
            self.sort();
            self.terms += self.code.write(&self.open, &mut self.bytes);
            self.open.clear();
            self.bytes.extend([0; CHECKSUM_BYTES]);
            self.starts.push(self.bytes.len() as u32);
        }
    }

    fn sort(&mut self) {
        self.open.sort_unstable();
        self.open.dedup();
    }
}
