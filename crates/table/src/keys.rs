//! The place of each key's row in an upsert table. It is built from the table's files, and valid for one snapshot.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};

use rustc_hash::FxHashMap;

/// A map that grows needs its old and its new memory at once. Only one shard grows at a time.
const SHARDS: usize = 64;
/// The flag of a bad row, in [`Row::position`].
const BAD: u32 = 1 << 31;

/// 128 bits of a keyed hash: a producer cannot choose two keys that collide.
type KeyHash = (u64, u64);

pub(crate) struct Keys {
    hashers: [RandomState; 2],
    shards: Vec<FxHashMap<KeyHash, Row>>,
    files: BTreeMap<u32, FileRows>,
    /// The file that gets rows.
    current: u32,
}

/// The place of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Row {
    file: u32,
    position: u32,
}

#[derive(Default)]
pub(crate) struct FileRows {
    pub(crate) path: String,
    pub(crate) rows: u64,
    pub(crate) live_rows: u64,
    pub(crate) bad_rows: u64,
}

impl Keys {
    pub(crate) fn new() -> Keys {
        Keys {
            hashers: Default::default(),
            shards: vec![FxHashMap::default(); SHARDS],
            files: BTreeMap::new(),
            current: 0,
        }
    }

    /// Adds a live row of the current file, and returns the previous row of its key.
    pub(crate) fn insert(&mut self, partition: i32, key: Option<&[u8]>, position: u64, is_bad: bool) -> Option<Row> {
        assert!(position < u64::from(BAD), "a file has too many rows");
        let file = self.files.entry(self.current).or_default();
        file.live_rows += 1;
        file.bad_rows += u64::from(is_bad);
        let row = Row { file: self.current, position: position as u32 | if is_bad { BAD } else { 0 } };
        let (shard, hash) = self.shard(partition, key?);
        shard.insert(hash, row)
    }

    /// Removes a key, and returns its row.
    pub(crate) fn remove(&mut self, partition: i32, key: Option<&[u8]>) -> Option<Row> {
        let (shard, hash) = self.shard(partition, key?);
        shard.remove(&hash)
    }

    /// Counts a row as dead. The caller writes its position delete.
    pub(crate) fn count_dead(&mut self, row: Row) {
        let file = self.files.get_mut(&row.file).expect("a file is removed only after its keys have moved");
        file.live_rows -= 1;
        file.bad_rows -= u64::from(row.position & BAD != 0);
    }

    /// Names the current file, and begins the next.
    pub(crate) fn finish_file(&mut self, path: String, rows: u64) {
        let file = self.files.entry(self.current).or_default();
        (file.path, file.rows) = (path, rows);
        self.current += 1;
    }

    /// Removes a file. The caller inserts its live rows again, or calls [`Keys::forget_removed_files`].
    pub(crate) fn remove_file(&mut self, path: &str) {
        self.files.retain(|_, file| file.path != path);
    }

    /// Removes the keys whose rows were in removed files.
    pub(crate) fn forget_removed_files(&mut self) {
        self.shards.iter_mut().for_each(|shard| shard.retain(|_, row| self.files.contains_key(&row.file)));
    }

    /// Returns the path and the position of a row in a finished file.
    pub(crate) fn place(&self, row: Row) -> (&str, u64) {
        (&self.files[&row.file].path, u64::from(row.position & !BAD))
    }

    pub(crate) fn files(&self) -> impl Iterator<Item = &FileRows> {
        self.files.values()
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        // A map uses seven of eight places, and has a control byte for each.
        let places: usize = self.shards.iter().map(|shard| shard.capacity() * 8 / 7).sum();
        places * (size_of::<(KeyHash, Row)>() + 1)
    }

    fn shard(&mut self, partition: i32, key: &[u8]) -> (&mut FxHashMap<KeyHash, Row>, KeyHash) {
        let [first, second] = self.hashers.each_ref().map(|hasher| hasher.hash_one((partition, key)));
        (&mut self.shards[first as usize % SHARDS], (first, second))
    }
}

impl FileRows {
    pub(crate) fn dead_rows(&self) -> u64 {
        self.rows.saturating_sub(self.live_rows)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_is_identified_by_partition_and_key() {
        let (mut keys, key) = (Keys::new(), Some(&b""[..]));
        for (position, (partition, key)) in (0..).zip([(0, None), (0, None), (1, key), (0, key)]) {
            assert_eq!(keys.insert(partition, key, position, true), None);
        }
        keys.finish_file("a".into(), 4);
        let replaced = keys.insert(0, key, 0, false).unwrap();
        keys.count_dead(replaced);
        keys.finish_file("b".into(), 1);
        let removed = keys.remove(0, key).unwrap();
        assert_eq!([keys.place(replaced), keys.place(removed)], [("a", 3), ("b", 0)]);
        assert_eq!(Vec::from_iter(keys.files().map(|file| (file.dead_rows(), file.bad_rows))), [(1, 3), (0, 0)]);
    }
}
