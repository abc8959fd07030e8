//! The place of each key's row in an upsert table. It is built from the table's files, and valid for one snapshot.

use std::collections::BTreeMap;
use std::collections::hash_map::Entry;
use std::hash::{BuildHasher, RandomState};

use chronik_state::ids::Offset;
use chronik_state::table::{Borrowed, KeyOrder, KeyStamp, Position, Progress, RecentKeys};
use chronik_table_rows::{RowPlace, Unchanged};
use rustc_hash::FxHashMap;

/// A map that grows needs its old and its new memory at once. Only one shard grows at a time.
const SHARDS: usize = 64;
/// The flag of a bad row, in [`Row::position`].
const BAD: u32 = 1 << 31;

/// The memory of the placeholders of one recent record.
const BORROWED_BYTES: usize = 256;
const RECENT_BYTES: usize = size_of::<(KeyHash, KeyStamp)>() * 3 / 2;
/// The records that only a change of the scope would need take at most this part of the memory for keys, which all tables share.
const ALL_RECENT_SHARE: usize = 64;
const SAMPLE_BYTES_MAX: usize = 16 << 10;

/// 96 bits of a keyed hash: a producer cannot choose two keys that collide.
pub(crate) type KeyHash = [u32; 3];

pub(crate) struct Keys {
    hashers: [RandomState; 2],
    /// One row of each key, with its partition.
    shards: Vec<FxHashMap<KeyHash, (i32, Row)>>,
    /// The rows of a key in further partitions.
    doubles: BTreeMap<(KeyHash, i32), Row>,
    /// Without the key scope `topic` these are only the deletions, which need less memory.
    recent: RecentKeys<KeyHash>,
    /// In such a scope, all recent records. A change to `topic` needs them to order the unread ones.
    all_recent: Option<RecentKeys<KeyHash>>,
    /// The placeholders of the recent records.
    borrowed: BTreeMap<KeyHash, Vec<(Unchanged, Borrowed)>>,
    files: BTreeMap<u32, FileRows>,
    /// The file that gets rows.
    current: u32,
    /// The longest key that was added: a short one fits many schemas. It shows a form of the keys that the table has not noted.
    pub(crate) sample: Option<Vec<u8>>,
    /// A key has had a row in a partition other than 0. That may be one of an earlier topic of this name.
    pub(crate) has_partitions: bool,
    /// A turn has run out of time when it read the recent records again.
    pub(crate) are_slow_to_read_again: bool,
}

/// The place of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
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
    /// Takes the progress of the table whose keys are added next.
    pub(crate) fn new(progress: &Progress) -> Keys {
        Keys {
            hashers: Default::default(),
            shards: vec![FxHashMap::default(); SHARDS],
            doubles: BTreeMap::new(),
            recent: RecentKeys::new(progress.has_recent_deletions()),
            all_recent: Some(RecentKeys::new(progress.has_recent_records())),
            borrowed: BTreeMap::new(),
            files: BTreeMap::new(),
            current: 0,
            sample: None,
            has_partitions: false,
            are_slow_to_read_again: false,
        }
    }

    /// Adds a live row of the current file, and returns the previous row of its key.
    pub(crate) fn insert(&mut self, partition: i32, key: Option<&[u8]>, position: u64, is_bad: bool) -> Option<Row> {
        assert!(position < u64::from(BAD), "a file has too many rows");
        let file = self.files.entry(self.current).or_default();
        file.live_rows += 1;
        file.bad_rows += u64::from(is_bad);
        let longer = self.sample.as_ref().map_or(0, Vec::len) + 1..=SAMPLE_BYTES_MAX;
        if let Some(key) = key.filter(|key| longer.contains(&key.len())) {
            self.sample = Some(key.to_vec());
        }
        self.has_partitions |= key.is_some() && partition != 0;
        self.put(self.hash(key?), partition, self.current_row(position, is_bad))
    }

    /// Returns a row of the current file.
    pub(crate) fn current_row(&self, position: u64, is_bad: bool) -> Row {
        Row { file: self.current, position: position as u32 | if is_bad { BAD } else { 0 } }
    }

    /// Removes a key from a partition, and returns its row.
    pub(crate) fn remove(&mut self, partition: i32, key: Option<&[u8]>) -> Option<Row> {
        let hash = self.hash(key?);
        let (first_partition, row) = *self.shards[shard(hash)].get(&hash)?;
        if first_partition != partition {
            return self.doubles.remove(&(hash, partition));
        }
        let next = self.doubled_partitions(hash).next();
        match next.and_then(|next| Some((next, self.doubles.remove(&(hash, next))?))) {
            Some(double) => self.shards[shard(hash)].insert(hash, double),
            None => self.shards[shard(hash)].remove(&hash),
        };
        Some(row)
    }

    /// Returns the partitions besides `partition` in which a key has a row.
    pub(crate) fn other_partitions(&self, partition: i32, key: &[u8]) -> Vec<i32> {
        let hash = self.hash(key);
        let first = self.shards[shard(hash)].get(&hash).map(|(partition, _)| *partition);
        first.into_iter().chain(self.doubled_partitions(hash)).filter(|other| *other != partition).collect()
    }

    pub(crate) fn doubled_rows(&self) -> u64 {
        self.doubles.len() as u64
    }

    /// Returns the places of all rows of the keys that have several. One may come twice.
    pub(crate) fn doubled_places(&self) -> impl Iterator<Item = RowPlace> {
        self.doubles.iter().flat_map(|((hash, _), row)| [self.shards[shard(*hash)][hash].1, *row]).map(Row::place)
    }

    /// Compares a record with the recent one of its key.
    pub(crate) fn order(&self, key: &[u8], stamp: KeyStamp) -> KeyOrder {
        let hash = self.hash(key);
        let has_row = || self.recent.last(&hash).is_some_and(|last| self.row(last.partition, key).is_some());
        match self.recent.order(&hash, stamp) {
            // The row has filled its placeholders in another key scope, which does not note their sources.
            KeyOrder::Overtaken if !self.borrowed.contains_key(&hash) && has_row() => KeyOrder::Unknown,
            order => order,
        }
    }

    pub(crate) fn last_recent(&self, key: &[u8]) -> Option<KeyStamp> {
        self.recent.last(&self.hash(key))
    }

    pub(crate) fn note_recent(&mut self, key: &[u8], stamp: KeyStamp) {
        self.recent.note(self.hash(key), stamp);
    }

    /// Notes any record of a table without the key scope `topic`. Returns a later one of its key in another partition.
    pub(crate) fn note_in_partition(&mut self, key: &[u8], stamp: KeyStamp) -> Option<KeyStamp> {
        let hash = self.hash(key);
        let all = self.all_recent.get_or_insert_with(|| self.recent.clone());
        all.note(hash, stamp);
        all.last(&hash).filter(|last| last.partition != stamp.partition && last.timestamp_ms > stamp.timestamp_ms)
    }

    /// Precedes each record in the key scope `topic`.
    pub(crate) fn order_by_all_records(&mut self) {
        if let Some(all) = self.all_recent.take() {
            self.recent = all;
        }
    }

    /// Returns the row of a key in a partition.
    pub(crate) fn row(&self, partition: i32, key: &[u8]) -> Option<Row> {
        let hash = self.hash(key);
        let (first_partition, row) = *self.shards[shard(hash)].get(&hash)?;
        if first_partition == partition { Some(row) } else { self.doubles.get(&(hash, partition)).copied() }
    }

    /// Takes the placeholders of the recent record of a key.
    pub(crate) fn take_borrowed(&mut self, key: &[u8]) -> Vec<(Unchanged, Borrowed)> {
        if self.borrowed.is_empty() { Vec::new() } else { self.borrowed.remove(&self.hash(key)).unwrap_or_default() }
    }

    pub(crate) fn keep_borrowed(&mut self, key: &[u8], values: Vec<(Unchanged, Borrowed)>) {
        let hash = self.hash(key);
        if self.recent.last(&hash).is_some() {
            self.borrowed.insert(hash, values);
        }
    }

    /// Forgets the records that are no longer recent, and their placeholders. See [`RecentKeys::end_turn`].
    pub(crate) fn end_turn(&mut self, positions: &[Position], written: &[Offset]) {
        self.all_recent.iter_mut().chain([&mut self.recent]).for_each(|recent| recent.end_turn(positions, written));
        self.borrowed.retain(|hash, _| self.recent.last(hash).is_some());
    }

    /// Gives up the recent records if the keys would need more memory with them.
    pub(crate) fn limit_recent(&mut self, bytes_max: usize) {
        let all_bytes = self.all_recent.as_ref().map_or(0, RecentKeys::count) * RECENT_BYTES;
        if all_bytes > 0 && (all_bytes > bytes_max / ALL_RECENT_SHARE || self.memory_bytes() > bytes_max) {
            self.all_recent = Some(RecentKeys::new(true));
        }
        if self.memory_bytes() > bytes_max {
            self.recent = RecentKeys::new(true);
            self.borrowed.clear();
        }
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
        self.shards.iter_mut().for_each(|shard| shard.retain(|_, (_, row)| self.files.contains_key(&row.file)));
        for ((hash, partition), row) in std::mem::take(&mut self.doubles) {
            if self.files.contains_key(&row.file) {
                self.put(hash, partition, row);
            }
        }
    }

    /// Returns the path and the position of a row in a finished file.
    pub(crate) fn place(&self, row: Row) -> (&str, u64) {
        (self.path(row.file), row.place().position)
    }

    /// Returns the path of the finished file with this number.
    pub(crate) fn path(&self, file: u32) -> &str {
        &self.files[&file].path
    }

    /// Returns the number of the file that gets rows. Those of finished files are lower.
    pub(crate) fn current_file(&self) -> u32 {
        self.current
    }

    pub(crate) fn files(&self) -> impl Iterator<Item = &FileRows> {
        self.files.values()
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        // A map uses seven of eight places, and has a control byte for each.
        let places: usize = self.shards.iter().map(|shard| shard.capacity() * 8 / 7).sum();
        // The nodes of a tree are two thirds full.
        (places + self.doubles.len() * 3 / 2) * (size_of::<(KeyHash, (i32, Row))>() + 1)
            + (self.recent.count() + self.all_recent.as_ref().map_or(0, RecentKeys::count)) * RECENT_BYTES
            + self.borrowed.len() * BORROWED_BYTES
    }

    fn put(&mut self, hash: KeyHash, partition: i32, row: Row) -> Option<Row> {
        match self.shards[shard(hash)].entry(hash) {
            Entry::Occupied(first) if first.get().0 != partition => self.doubles.insert((hash, partition), row),
            Entry::Occupied(mut first) => Some(first.insert((partition, row)).1),
            Entry::Vacant(place) => {
                place.insert((partition, row));
                None
            }
        }
    }

    fn doubled_partitions(&self, hash: KeyHash) -> impl Iterator<Item = i32> {
        self.doubles.range((hash, i32::MIN)..=(hash, i32::MAX)).map(|((_, partition), _)| *partition)
    }

    pub(crate) fn hash(&self, key: &[u8]) -> KeyHash {
        let [first, second] = self.hashers.each_ref().map(|hasher| hasher.hash_one(key));
        [first as u32, (first >> 32) as u32, second as u32]
    }
}

fn shard(hash: KeyHash) -> usize {
    hash[0] as usize % SHARDS
}

impl Row {
    pub(crate) fn place(self) -> RowPlace {
        RowPlace { file: self.file, position: u64::from(self.position & !BAD) }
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
        let (mut keys, key) = (Keys::new(&Progress::default()), Some(&b""[..]));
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

    #[test]
    fn the_rows_of_a_key_in_several_partitions_are_counted_and_found() {
        let (mut keys, key) = (Keys::new(&Progress::default()), &b"key"[..]);
        for partition in 0..4 {
            assert_eq!(keys.insert(partition, Some(key), 0, false), None);
            keys.finish_file(partition.to_string(), 1);
        }
        assert_eq!((keys.doubled_rows(), keys.other_partitions(1, key)), (3, vec![0, 2, 3]));
        let removed = keys.remove(0, Some(key)).unwrap();
        assert_eq!(keys.place(removed), ("0", 0));
        assert_eq!(keys.remove(0, Some(key)), None);
        keys.remove_file("1");
        keys.forget_removed_files();
        assert_eq!((keys.doubled_rows(), keys.other_partitions(0, key)), (1, vec![2, 3]));
    }
}
