//! The newest offset of each key in the dirty range, within a fixed amount of memory.
//!
//! A key is known by 104 bits of a hash with a random seed. The index consists of many small tables that grow one at a time, so
//! its memory follows the number of keys and never doubles.

use chronik_state::ids::Offset;
use twox_hash::XxHash3_128;

/// A slot has 16 bytes, a table is at least 60 % full, and the sorted offsets take 4 bytes.
const BYTES_PER_KEY: usize = 32;
const TABLES: usize = 256;

pub(super) struct KeyIndex {
    base_offset: Offset,
    seed: u64,
    keys_left: usize,
    tables: Vec<Table>,
}

/// Open addressing with linear probing. A slot has 96 bits of the hash above 32 bits of position; 0 is an empty slot.
#[derive(Default, Clone)]
struct Table {
    slots: Vec<u128>,
    keys: usize,
}

/// The offsets in an index, ascending.
pub(super) struct NewestOffsets {
    base_offset: Offset,
    positions: Vec<u32>,
}

impl KeyIndex {
    /// Returns an index for offsets from `base_offset` on.
    pub(super) fn new(base_offset: Offset, bytes_max: usize, seed: u64) -> Self {
        let keys_left = (bytes_max / BYTES_PER_KEY).max(1);
        KeyIndex { base_offset, seed, keys_left, tables: vec![Table::default(); TABLES] }
    }

    pub(super) fn hash(&self, key: &[u8]) -> u128 {
        XxHash3_128::oneshot_with_seed(self.seed, key)
    }

    /// Notes hashes with their offsets, which ascend. Returns the first offset that did not fit.
    pub(super) fn insert(&mut self, records: &[(u128, Offset)]) -> Option<Offset> {
        // These loads do not depend on each other, so their cache misses overlap.
        let first_slot = |hash: u128| {
            let table = &self.tables[hash as usize % TABLES];
            table.slots.get(table.home(hash)).copied().unwrap_or(0)
        };
        std::hint::black_box(records.iter().fold(0, |sum, (hash, _)| sum ^ first_slot(*hash)));
        records.iter().find(|(hash, offset)| !self.insert_one(*hash, *offset)).map(|(_, offset)| *offset)
    }

    pub(super) fn contains(&self, key: &[u8]) -> bool {
        let hash = self.hash(key);
        let table = &self.tables[hash as usize % TABLES];
        table.keys > 0 && table.slots[table.find(hash)] != 0
    }

    pub(super) fn newest_offsets(&self) -> NewestOffsets {
        let mut positions = Vec::with_capacity(self.tables.iter().map(|table| table.keys).sum());
        positions
            .extend(self.tables.iter().flat_map(|table| &table.slots).filter_map(|slot| (*slot as u32).checked_sub(1)));
        positions.sort_unstable();
        NewestOffsets { base_offset: self.base_offset, positions }
    }

    fn insert_one(&mut self, hash: u128, offset: Offset) -> bool {
        let Ok(position) = u32::try_from(offset - self.base_offset + 1) else { return false };
        let table = &mut self.tables[hash as usize % TABLES];
        if (table.keys + 1) * 5 > table.slots.len() * 4 {
            table.grow();
        }
        let index = table.find(hash);
        if table.slots[index] == 0 {
            if self.keys_left == 0 {
                return false;
            }
            self.keys_left -= 1;
            table.keys += 1;
        }
        table.slots[index] = (hash >> 32 << 32) | u128::from(position);
        true
    }
}

impl NewestOffsets {
    /// Returns those from `first` to `last`.
    pub(super) fn between(&self, first: Offset, last: Offset) -> impl Iterator<Item = Offset> {
        let offset = |position: &u32| self.base_offset + i64::from(*position);
        let start = self.positions.partition_point(|position| offset(position) < first);
        self.positions[start..].iter().map(offset).take_while(move |offset| *offset <= last)
    }
}

impl Table {
    fn home(&self, hash: u128) -> usize {
        (((hash >> 64) * self.slots.len() as u128) >> 64) as usize
    }

    /// Returns the slot of `hash`, or the empty one that it would get.
    fn find(&self, hash: u128) -> usize {
        let mut index = self.home(hash);
        while self.slots[index] != 0 && (self.slots[index] ^ hash) >> 32 != 0 {
            index = if index + 1 == self.slots.len() { 0 } else { index + 1 };
        }
        index
    }

    fn grow(&mut self) {
        let larger = vec![0; self.slots.len() / 3 * 4 + 4];
        for slot in std::mem::replace(&mut self.slots, larger).into_iter().filter(|slot| *slot != 0) {
            let index = self.find(slot);
            self.slots[index] = slot;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_index_is_within_its_memory_and_still_takes_known_keys() {
        let mut index = KeyIndex::new(7, 1 << 20, 1);
        let records: Vec<_> = (7..50_000_i64).map(|offset| (index.hash(&offset.to_be_bytes()), offset)).collect();
        assert_eq!(index.insert(&records), Some(7 + 32_768));
        let slots: usize = index.tables.iter().map(|table| table.slots.capacity()).sum();
        assert!(slots * 16 + index.newest_offsets().positions.capacity() * 4 <= 1 << 20);
        assert_eq!(index.insert(&[(records[1].0, 60_000), (records[2].0, 1 << 33)]), Some(1 << 33));
        assert!(index.newest_offsets().between(0, 10).eq([7, 9, 10]));
        assert!(index.contains(&8_i64.to_be_bytes()) && !index.contains(&49_000_i64.to_be_bytes()));
    }
}
