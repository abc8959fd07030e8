//! Collects the postings of a new run, and sorts them.

use twox_hash::XxHash3_64;

use super::bucket::{Posting, posting};

/// The highest byte of a hash chooses its part. A part is sorted within the processor's cache.
const PARTS: usize = 256;
/// A smaller part is sorted by comparisons.
const RADIX_POSTINGS_MIN: usize = 512;
/// The postings of one block, which may be a single huge batch. A block with more is always read.
const BLOCK_POSTINGS_MAX: usize = 1 << 20;
const RECENT_POSTINGS: usize = 1 << 13;
const RECENT_TEXTS: usize = 1 << 10;
/// A shorter text has few words, and a longer one is seldom repeated.
const RECENT_TEXT_BYTES: std::ops::RangeInclusive<usize> = 9..=160;

pub(super) struct Postings {
    /// Those of the earlier blocks. Each part is in the order of its blocks until it is sorted.
    parts: Box<[Vec<Posting>; PARTS]>,
    count_in_parts: usize,
    /// Those of the last block are the first `count_in_block`.
    block: Vec<Posting>,
    count_in_block: usize,
    /// Postings by the low bits of their hashes. Most repetitions within a block end here, the others after the sort.
    recent: Box<[Posting; RECENT_POSTINGS]>,
}

impl Postings {
    pub(super) fn new() -> Self {
        Self {
            parts: Box::new([const { Vec::new() }; PARTS]),
            count_in_parts: 0,
            block: Vec::new(),
            count_in_block: 0,
            recent: Box::new([Posting::MAX; RECENT_POSTINGS]),
        }
    }

    pub(super) fn count(&self) -> usize {
        self.count_in_parts + self.count_in_block
    }

    /// Whether the last block takes no further term.
    pub(super) fn is_block_full(&self) -> bool {
        self.count_in_block == BLOCK_POSTINGS_MAX
    }

    /// Adds a term to the last block.
    #[inline(always)]
    pub(super) fn add(&mut self, hash: u32, block: u32) {
        if self.count_in_block == self.block.len() && !self.grow_block() {
            return;
        }
        // The processor cannot predict whether a term is new, so no branch depends on that.
        let posting = posting(hash, block);
        self.block[self.count_in_block] = posting;
        let before = std::mem::replace(&mut self.recent[hash as usize % RECENT_POSTINGS], posting);
        self.count_in_block += usize::from(before != posting);
    }

    #[cold]
    fn grow_block(&mut self) -> bool {
        self.block.resize((2 * self.block.len()).clamp(256, BLOCK_POSTINGS_MAX), 0);
        !self.is_block_full()
    }

    /// Removes the postings of the last block.
    pub(super) fn clear_block(&mut self) {
        self.count_in_block = 0;
    }

    pub(super) fn end_block(&mut self) {
        for &posting in &self.block[..self.count_in_block] {
            self.parts[(posting >> 56) as usize].push(posting);
        }
        self.count_in_parts += std::mem::take(&mut self.count_in_block);
    }

    /// Returns the parts in order, each sorted.
    pub(super) fn sorted(&mut self) -> &[Vec<Posting>] {
        self.end_block();
        let mut spare = Vec::new();
        for part in self.parts.iter_mut() {
            if part.len() < RADIX_POSTINGS_MIN {
                part.sort_unstable();
                continue;
            }
            spare.resize(part.len(), 0);
            sort_by_byte(part, &mut spare, 32);
            sort_by_byte(&spare, part, 40);
            sort_by_byte(part, &mut spare, 48);
            part.copy_from_slice(&spare);
        }
        &self.parts[..]
    }
}

/// One pass of a radix sort. It keeps the order of postings with the same byte, and so that of their blocks.
fn sort_by_byte(from: &[Posting], to: &mut [Posting], shift: u32) {
    let (byte, mut next) = (|posting: Posting| usize::from((posting >> shift) as u8), [0_u32; 256]);
    from.iter().for_each(|&posting| next[byte(posting)] += 1);
    next.iter_mut().fold(0, |start, slot| start + std::mem::replace(slot, start));
    for &posting in from {
        let slot = &mut next[byte(posting)];
        to[*slot as usize] = posting;
        *slot += 1;
    }
}

/// Some of the texts whose terms the last block has. Records repeat many of their values.
pub(super) struct RecentTexts {
    /// By the hash of a text, its start and end in `bytes`.
    places: Box<[[u16; 2]; RECENT_TEXTS]>,
    bytes: Vec<u8>,
}

impl RecentTexts {
    pub(super) fn new() -> Self {
        Self { places: Box::new([[0; 2]; RECENT_TEXTS]), bytes: Vec::new() }
    }

    /// Begins a block.
    pub(super) fn clear(&mut self) {
        self.places.fill([0; 2]);
        self.bytes.clear();
    }

    /// Notes `text`, and returns true only if it was noted before.
    #[inline]
    pub(super) fn repeats(&mut self, text: &[u8]) -> bool {
        if !RECENT_TEXT_BYTES.contains(&text.len()) {
            return false;
        }
        let place = &mut self.places[XxHash3_64::oneshot(text) as usize % RECENT_TEXTS];
        if self.bytes[usize::from(place[0])..usize::from(place[1])] == *text {
            return true;
        }
        if let Ok(end) = u16::try_from(self.bytes.len() + text.len()) {
            *place = [self.bytes.len() as u16, end];
            self.bytes.extend_from_slice(text);
        }
        false
    }
}
