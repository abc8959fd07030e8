//! The sparse index beside a segment: where a batch lies, by offset, by position, by time.
//!
//! An index is a cache. Each entry carries a checksum; one that is wrong makes the index be built anew from
//! the segment, never a wrong answer. The last entry of a sealed segment's index is its *seal*: its length, its
//! end, its newest timestamp.

use std::io;
use std::ops::Range;

use chronik_state::ids::{Offset, TimestampMs};

use super::page_cache::prefetch;
use crate::disk::{DiskFile, is_bad_sector};

/// Bytes of an entry on disk.
pub(crate) const ENTRY_BYTES: usize = 24;

/// A search reads the entries that are left with one request once they are so few.
const PREFETCH_ENTRIES: u64 = (64 << 10) / ENTRY_BYTES as u64;

/// It copies them with one call once they are so few.
const COPIED_ENTRIES: usize = 128;

const BATCH: u32 = 0;
const SEAL: u32 = 1;

/// One entry: a batch begins here.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct IndexEntry {
    /// Offset of the batch's first record; in a seal, one past the segment's last.
    pub(crate) offset: Offset,
    /// Where the batch begins in the segment; in a seal, the segment's length.
    pub(crate) position: u64,
    /// Newest timestamp of all batches before this position; −1 if there are none.
    pub(crate) max_timestamp_before: TimestampMs,
    pub(crate) seal: bool,
}

/// The entry is not what was written; the index must be rebuilt.
#[derive(Debug)]
pub(crate) enum IndexError {
    Damaged,
    Io(io::Error),
}

impl IndexEntry {
    pub(crate) fn encode(&self, base: Offset) -> [u8; ENTRY_BYTES] {
        let mut bytes = [0; ENTRY_BYTES];
        bytes[0..4].copy_from_slice(&((self.offset - base) as u32).to_le_bytes());
        bytes[4..8].copy_from_slice(&(self.position as u32).to_le_bytes());
        bytes[8..16].copy_from_slice(&self.max_timestamp_before.to_le_bytes());
        bytes[16..20].copy_from_slice(&(if self.seal { SEAL } else { BATCH }).to_le_bytes());
        let crc = checksum(&bytes, base);
        bytes[20..24].copy_from_slice(&crc.to_le_bytes());
        bytes
    }

    fn decode(bytes: &[u8; ENTRY_BYTES], base: Offset) -> Option<Self> {
        let u32_at = |at: usize| u32::from_le_bytes(bytes[at..at + 4].try_into().expect("4 bytes"));
        if u32_at(20) != checksum(bytes, base) || u32_at(16) > SEAL {
            return None;
        }
        Some(IndexEntry {
            offset: base + i64::from(u32_at(0)),
            position: u64::from(u32_at(4)),
            max_timestamp_before: i64::from_le_bytes(bytes[8..16].try_into().expect("8 bytes")),
            seal: u32_at(16) == SEAL,
        })
    }
}

/// The base offset is part of it, so that an entry of another segment never fits.
fn checksum(bytes: &[u8; ENTRY_BYTES], base: Offset) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&base.to_le_bytes()), &bytes[..20])
}

/// The first `length` bytes of an index file.
pub(crate) struct Index<'a> {
    pub(crate) file: &'a dyn DiskFile,
    pub(crate) base: Offset,
    pub(crate) length: u64,
    /// Bytes of the segment that count: every batch begins before.
    pub(crate) segment_length: u64,
}

impl Index<'_> {
    /// The last entry of a batch that begins at or before `offset`.
    pub(crate) fn by_offset(&self, offset: Offset) -> Result<Option<IndexEntry>, IndexError> {
        self.last_where(|entry| entry.offset <= offset)
    }

    /// The last entry at or before `position` whose batches before it all lie before `end_offset`.
    pub(crate) fn by_position(&self, position: u64, end_offset: Offset) -> Result<Option<IndexEntry>, IndexError> {
        let holds = |entry: &IndexEntry| entry.position <= position && entry.offset <= end_offset;
        // Entries lie about evenly in a segment, so one read mostly replaces the search.
        let guess = self.entries() * position.min(self.segment_length) / self.segment_length.max(1);
        self.last_near(guess, holds)?.map_or_else(|| self.last_where(holds), |entry| Ok(Some(entry)))
    }

    /// The last entry before `position`, and how long the index is up to its end.
    pub(crate) fn before(&self, position: u64) -> Result<Option<(IndexEntry, u64)>, IndexError> {
        let found = self.last_numbered(|entry| entry.position < position)?;
        Ok(found.map(|(number, entry)| (entry, (number + 1) * ENTRY_BYTES as u64)))
    }

    /// The last entry before which everything is older than `timestamp`.
    pub(crate) fn by_timestamp(&self, timestamp: TimestampMs) -> Result<Option<IndexEntry>, IndexError> {
        self.last_where(|entry| entry.max_timestamp_before < timestamp)
    }

    /// Returns the first entry of a batch that begins at or after `offset`, or else the seal.
    pub(crate) fn first_from(&self, offset: Offset) -> Result<Option<IndexEntry>, IndexError> {
        let number = self.last_numbered(|entry| entry.offset < offset)?.map_or(0, |(number, _)| number + 1);
        (number < self.entries()).then(|| self.entry(number)).transpose()
    }

    /// The seal, if the last entry is one.
    pub(crate) fn seal(&self) -> Result<Option<IndexEntry>, IndexError> {
        let Some(last) = self.entries().checked_sub(1) else { return Ok(None) };
        let entry = self.entry(last)?;
        Ok(entry.seal.then_some(entry))
    }

    fn entries(&self) -> u64 {
        self.length / ENTRY_BYTES as u64
    }

    fn last_where(&self, holds: impl Fn(&IndexEntry) -> bool) -> Result<Option<IndexEntry>, IndexError> {
        Ok(self.last_numbered(holds)?.map(|(_, entry)| entry))
    }

    /// As [`Index::last_where`], but returns none unless that entry lies close to the one numbered `guess`.
    fn last_near(&self, guess: u64, holds: impl Fn(&IndexEntry) -> bool) -> Result<Option<IndexEntry>, IndexError> {
        let first = guess.saturating_sub(COPIED_ENTRIES as u64 / 2);
        let count = (self.entries() - first).min(COPIED_ENTRIES as u64) as usize;
        let mut copy = [[0; ENTRY_BYTES]; COPIED_ENTRIES];
        self.read(first, &mut copy[..count])?;
        let found = search(0..count as u64, holds, |number, _| self.decode(&copy[number as usize]))?;
        let is_last = |number| number + 1 < count as u64 || first + count as u64 == self.entries();
        Ok(found.filter(|(number, _)| is_last(*number)).map(|(_, entry)| entry))
    }

    /// As [`search`], in all entries.
    fn last_numbered(&self, holds: impl Fn(&IndexEntry) -> bool) -> Result<Option<(u64, IndexEntry)>, IndexError> {
        let (mut copy, mut copied_from, mut is_prefetched) = ([[0; ENTRY_BYTES]; COPIED_ENTRIES], None, false);
        search(0..self.entries(), holds, |number, Range { start: low, end: high }| {
            if high - low <= PREFETCH_ENTRIES && !std::mem::replace(&mut is_prefetched, true) {
                prefetch(self.file, low * ENTRY_BYTES as u64..high * ENTRY_BYTES as u64);
            }
            if copied_from.is_none() && high - low <= COPIED_ENTRIES as u64 {
                self.read(low, &mut copy[..(high - low) as usize])?;
                copied_from = Some(low);
            }
            match copied_from {
                Some(first) => self.decode(&copy[(number - first) as usize]),
                None => self.entry(number),
            }
        })
    }

    fn entry(&self, number: u64) -> Result<IndexEntry, IndexError> {
        let mut bytes = [[0; ENTRY_BYTES]];
        self.read(number, &mut bytes)?;
        self.decode(&bytes[0])
    }

    fn read(&self, first: u64, entries: &mut [[u8; ENTRY_BYTES]]) -> Result<(), IndexError> {
        let bytes = entries.as_flattened_mut();
        let read = self.file.read_at(bytes, first * ENTRY_BYTES as u64);
        let count = read.map_err(|error| if is_bad_sector(&error) { IndexError::Damaged } else { IndexError::Io(error) })?;
        if count < bytes.len() { Err(IndexError::Damaged) } else { Ok(()) }
    }

    fn decode(&self, bytes: &[u8; ENTRY_BYTES]) -> Result<IndexEntry, IndexError> {
        let entry = IndexEntry::decode(bytes, self.base).ok_or(IndexError::Damaged)?;
        if entry.seal || entry.position < self.segment_length { Ok(entry) } else { Err(IndexError::Damaged) }
    }
}

/// Binary search; `holds` is true up to some entry and false from there on. Seals are passed over. `entry` gets the number of
/// the wanted entry, and the numbers that are still in question.
fn search(
    mut numbers: Range<u64>,
    holds: impl Fn(&IndexEntry) -> bool,
    mut entry: impl FnMut(u64, Range<u64>) -> Result<IndexEntry, IndexError>,
) -> Result<Option<(u64, IndexEntry)>, IndexError> {
    let mut found = None;
    while !numbers.is_empty() {
        let middle = numbers.start.midpoint(numbers.end);
        match entry(middle, numbers.clone())? {
            entry if !entry.seal && holds(&entry) => (numbers.start, found) = (middle + 1, Some((middle, entry))),
            _ => numbers.end = middle,
        }
    }
    Ok(found)
}

/// Decides which batches get an entry while a segment is written or scanned.
#[derive(Debug, Clone, Copy)]
pub(crate) struct IndexBuilder {
    base: Offset,
    interval_bytes: u64,
    /// Bytes since the last entry.
    since: u64,
    max_timestamp: TimestampMs,
}

impl IndexBuilder {
    /// For a segment that is written on; its next batch gets an entry.
    pub(crate) fn new(base: Offset, interval_bytes: u64, max_timestamp: TimestampMs) -> Self {
        IndexBuilder { base, interval_bytes, since: interval_bytes, max_timestamp }
    }

    /// Notes a batch; writes an entry to `out` if it is time for one.
    pub(crate) fn batch(&mut self, offset: Offset, position: u64, bytes: u64, max_timestamp: TimestampMs, out: &mut Vec<u8>) {
        if self.since >= self.interval_bytes {
            let entry = IndexEntry { offset, position, max_timestamp_before: self.max_timestamp, seal: false };
            out.extend_from_slice(&entry.encode(self.base));
            self.since = 0;
        }
        self.since += bytes;
        self.max_timestamp = self.max_timestamp.max(max_timestamp);
    }

    pub(crate) fn max_timestamp(&self) -> TimestampMs {
        self.max_timestamp
    }
}

#[cfg(test)]
mod tests {
    use std::io::IoSlice;

    use super::*;
    use crate::disk::{Disk, OpenMode, RealDisk};

    #[test]
    fn a_search_by_position_finds_the_same_entry_as_a_scan() {
        let directory = tempfile::tempdir().unwrap();
        // The guess is right for even gaps, too high after a few large batches, and too low before them.
        let gaps: [fn(u64) -> u64; 3] =
            [|_| 100, |number| if number < 9 { 9_000 } else { 70 }, |number| if number > 490 { 9_000 } else { 70 }];
        for (case, (count, gap)) in [0, 1, 128, 129, 500].into_iter().flat_map(|count| gaps.map(|gap| (count, gap))).enumerate() {
            let entry = |number: u64| {
                let position = (0..number).map(gap).sum();
                IndexEntry { offset: number as Offset, position, max_timestamp_before: -1, seal: number == count }
            };
            let entries: Vec<_> = (0..=count).map(entry).collect();
            let bytes: Vec<_> = entries.iter().flat_map(|entry| entry.encode(0)).collect();
            let file = RealDisk.open(&directory.path().join(case.to_string()), OpenMode::Write).unwrap();
            file.write_cached(&[IoSlice::new(&bytes)], 0).unwrap();
            let segment_length = entry(count).position;
            for length in [bytes.len() as u64, (bytes.len() - ENTRY_BYTES) as u64] {
                let index = Index { file: file.as_ref(), base: 0, length, segment_length };
                let positions = entries.iter().flat_map(|entry| [entry.position.saturating_sub(1), entry.position]);
                for (position, end) in positions.chain([u64::MAX]).flat_map(|at| [(at, 200), (at, Offset::MAX)]) {
                    let scanned = entries.iter().rfind(|it| !it.seal && it.position <= position && it.offset <= end);
                    assert_eq!(index.by_position(position, end).unwrap().as_ref(), scanned, "{case}: {position}");
                }
            }
        }
    }
}
