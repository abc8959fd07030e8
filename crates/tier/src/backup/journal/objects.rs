//! The objects of the journal. Their order comes from their numbers; a listing is only a place to begin.

use std::cell::Cell;
use std::time::Duration;

use bytes::Bytes;
use chronik_state::backup::journal::Head;

use super::{Digest, Entry, PartName, StoredEntry};
use crate::backup::repository::missing;
use crate::backup::{BackupError, checksum};
use crate::{ErrorKind, Store, StoreError};

const JOURNAL: &str = "backups/journal";
const CONDITION_CHECK: &str = "backups/condition-check";
const DISPUTES: &str = "backups/disputes";
const SUCCESSORS: &str = "backups/successors";
const SUCCESSORS_MAX: usize = 16;
const NOTE_BYTES_MAX: u64 = 1024;
/// One page of a listing finds the last directory, and another its last entry.
const ENTRIES_PER_DIRECTORY: u64 = 1000;
const NUMBER_DIGITS: usize = 15;
const LINE_BYTES_MIN: u64 = 16 << 10;
/// Bounds the memory for an object without a line break.
const LINE_BYTES_MAX: u64 = 256 << 20;

pub struct Journal<'a> {
    store: &'a Store,
    /// The range that a read of a line asks for first. It follows the lines that were read.
    expected_line_bytes: Cell<u64>,
}

/// The object and the range of a part.
#[derive(Clone, Debug)]
pub struct PartPlace {
    /// That of its entry.
    pub number: u64,
    pub key: String,
    position: u64,
    pub name: PartName,
}

impl<'a> Journal<'a> {
    /// The directory in which `config check --online` tries the requests of a journal.
    pub const CHECK_DIRECTORY: &'static str = "backups/journal/check";

    pub fn new(store: &'a Store) -> Journal<'a> {
        Journal { store, expected_line_bytes: Cell::new(LINE_BYTES_MIN) }
    }

    pub fn key(number: u64) -> String {
        format!("{JOURNAL}/{:012}/{number:0NUMBER_DIGITS$}", number / ENTRIES_PER_DIRECTORY)
    }

    /// Fails for a store in which two writers could take the same number.
    pub async fn check_store(&self) -> Result<(), StoreError> {
        self.store.require_conditional_puts(CONDITION_CHECK).await
    }

    /// Notes that the journal exists. From now on, no write goes to a directory that lacks it.
    pub fn anchor(&self) {
        self.store.anchor(JOURNAL);
    }

    /// Returns the number of the last entry, or 0.
    pub async fn last_number(&self) -> Result<u64, StoreError> {
        let mut number = self.listed_before(u64::MAX).await?.unwrap_or(0);
        // A listing may be late. The bound ends the pursuit of a writer that is as fast as these requests.
        let (mut step, bound) = (1, number + ENTRIES_PER_DIRECTORY);
        while step > 0 && number < bound {
            (number, step) =
                if self.has(number + step).await? { (number + step, 2 * step) } else { (number, step / 2) };
        }
        Ok(number)
    }

    /// Returns the last listed entry before `end_number`.
    pub async fn listed_before(&self, end_number: u64) -> Result<Option<u64>, StoreError> {
        for (_, directory) in self.directories().await?.iter().rev().filter(|(first, _)| *first < end_number) {
            let objects = self.store.list(directory).await?;
            let entries = objects
                .iter()
                .filter_map(|object| number_of(&object.key).filter(|number| Self::key(*number) == object.key));
            if let Some(number) = entries.filter(|number| *number < end_number).max() {
                return Ok(Some(number));
            }
        }
        Ok(None)
    }

    pub async fn has(&self, number: u64) -> Result<bool, StoreError> {
        match self.store.head(&Self::key(number)).await {
            Err(error) if error.kind == ErrorKind::NotFound => Ok(false),
            result => result.map(|_| true),
        }
    }

    /// Returns how many parts of entry `number` are stored. They show a living writer whose entry takes long.
    pub async fn count_parts(&self, number: u64) -> Result<usize, StoreError> {
        let key = Self::key(number);
        let objects = self.store.list(key.rsplit_once('/').map_or(JOURNAL, |(directory, _)| directory)).await?;
        Ok(objects.iter().filter(|object| object.key.starts_with(&key)).count())
    }

    /// Notes that a running cluster has lost the journal. The note holds until the next seal; the first one stays.
    pub async fn write_dispute(&self, head: &Head, claim: String) -> Result<(), StoreError> {
        self.write_note(&dispute_key(head), claim).await.map(drop)
    }

    /// Returns the claim against the present owner. The text is untrusted.
    pub async fn read_dispute(&self, head: &Head) -> Result<Option<String>, StoreError> {
        self.read_note(&dispute_key(head)).await
    }

    /// Notes a URL at which the cluster, or a copy of it, has gone on after this entry.
    pub async fn write_successor(&self, head: &Head, url: &str) -> Result<(), StoreError> {
        for key in successor_keys(head) {
            if self.write_note(&key, url.to_owned()).await? {
                break;
            }
        }
        Ok(())
    }

    /// Returns these URLs. The texts are untrusted.
    pub async fn read_successors(&self, head: &Head) -> Result<Vec<String>, StoreError> {
        let mut urls = Vec::new();
        for key in successor_keys(head) {
            let Some(url) = self.read_note(&key).await? else { break };
            urls.push(url);
        }
        Ok(urls)
    }

    /// Returns false if the key has another text.
    async fn write_note(&self, key: &str, text: String) -> Result<bool, StoreError> {
        match self.store.put_new(key, text.into()).await {
            Err(error) if error.kind == ErrorKind::AlreadyExists => Ok(false),
            result => result.map(|()| true),
        }
    }

    async fn read_note(&self, key: &str) -> Result<Option<String>, StoreError> {
        match self.store.read_range(key, 0..NOTE_BYTES_MAX).await {
            Err(error) if error.kind == ErrorKind::NotFound => Ok(None),
            read => Ok(Some(String::from_utf8_lossy(&read?).into_owned())),
        }
    }

    /// Reads an entry without its parts.
    pub async fn read(&self, number: u64) -> Result<StoredEntry, BackupError> {
        let (key, mut wanted_bytes) = (Self::key(number), self.expected_line_bytes.get());
        loop {
            let bytes = self.read_range(&key, 0, wanted_bytes).await?;
            if bytes.contains(&b'\n') || (bytes.len() as u64) < wanted_bytes || wanted_bytes >= LINE_BYTES_MAX {
                let stored = StoredEntry::decode(&key, number, &bytes)?;
                if !stored.entry.is_full() {
                    self.expected_line_bytes
                        .update(|bytes| (bytes * 7 / 8).max(stored.line_bytes * 5 / 4).max(LINE_BYTES_MIN));
                }
                return Ok(stored);
            }
            wanted_bytes = (8 * wanted_bytes).min(LINE_BYTES_MAX);
        }
    }

    /// Reads a part, and compares it with its checksum.
    pub async fn read_part(&self, place: &PartPlace) -> Result<Bytes, BackupError> {
        let bytes = self.read_range(&place.key, place.position, place.name.size_bytes).await?;
        match checksum(&bytes) == place.name.checksum {
            true => Ok(bytes),
            false => Err(BackupError::damaged(&place.key, "the checksum of its records does not match")),
        }
    }

    /// Writes a part of entry `number`. Equal keys have equal contents, so two writers cannot replace each other's.
    pub async fn write_part(&self, number: u64, name: &PartName, bytes: Bytes) -> Result<(), StoreError> {
        self.store.put_same(&part_key(number, name), bytes).await
    }

    /// Writes an entry whose other parts are stored. Fails with [`ErrorKind::AlreadyExists`] if its number is taken.
    /// `last_part` is empty afterwards, and may have kept its memory.
    pub async fn append(&self, entry: Entry, last_part: &mut Vec<u8>) -> Result<StoredEntry, StoreError> {
        let (stored, object) = entry.encode(std::mem::take(last_part));
        let mut object = Bytes::from(object);
        self.store.put_new(&Self::key(stored.entry.head.number), object.clone()).await?;
        object.clear();
        *last_part = object.into();
        Ok(stored)
    }

    /// Deletes the entries that a head has given up, with their parts and those of failed attempts.
    pub async fn delete_expired(&self, head: &Head) -> Result<(), StoreError> {
        for (_, directory) in self.directories().await?.iter().filter(|(first, _)| *first <= head.expired_number) {
            let keys = self.store.list(directory).await?.into_iter().map(|object| object.key);
            let expired: Vec<_> =
                keys.filter(|key| number_of(key).is_some_and(|number| head.is_expired(number))).collect();
            self.store.delete_all(&expired).await?;
        }
        Ok(())
    }

    /// Deletes the objects that killed writers have begun in a directory at least `age` ago.
    pub(in crate::backup) async fn delete_unfinished(&self, age: Duration) -> Result<(), StoreError> {
        // The names of notes and checks begin with 16 hexadecimal digits.
        let has_id = |key: &str| {
            let id = key.rsplit('/').next().and_then(|name| name.get(..16));
            id.is_some_and(|id| id.bytes().all(|byte| byte.is_ascii_hexdigit()))
        };
        for directory in [DISPUTES, SUCCESSORS, Self::CHECK_DIRECTORY] {
            self.store.delete_unfinished(directory, age, has_id).await?;
        }
        self.store.delete_unfinished(JOURNAL, age, |key| number_of(key).is_some()).await
    }

    /// Deletes the parts that failed attempts have left at the number of a stored entry.
    pub async fn delete_unused_parts(&self, stored: &StoredEntry) -> Result<(), StoreError> {
        let (number, key) = (stored.entry.head.number, Self::key(stored.entry.head.number));
        let objects = self.store.list(key.rsplit_once('/').map_or(JOURNAL, |(directory, _)| directory)).await?;
        let is_used = |found: &str| found == key || stored.part_places().any(|place| place.key == found);
        let keys = objects.into_iter().map(|object| object.key);
        let unused: Vec<_> = keys.filter(|found| number_of(found) == Some(number) && !is_used(found)).collect();
        self.store.delete_all(&unused).await
    }

    /// Returns the first number and the key of each directory.
    async fn directories(&self) -> Result<Vec<(u64, String)>, StoreError> {
        let own = |name: String| {
            Some((name.parse::<u64>().ok()?.checked_mul(ENTRIES_PER_DIRECTORY)?, format!("{JOURNAL}/{name}")))
        };
        Ok(self.store.directories(JOURNAL).await?.into_iter().filter_map(own).collect())
    }

    async fn read_range(&self, key: &str, position: u64, bytes: u64) -> Result<Bytes, BackupError> {
        let read = |store: Store| async move { store.read_range(key, position..position.saturating_add(bytes)).await };
        match read(self.store.with_patience(std::time::Duration::ZERO)).await {
            Ok(bytes) => return Ok(bytes),
            Err(error) if error.kind == ErrorKind::NotFound => return Err(missing(key, error)),
            Err(_) => {}
        }
        // The refusal of a range after the end of the object looks like an outage of some stores.
        if self.store.head(key).await.map_err(|error| missing(key, error))?.size_bytes <= position {
            return Err(BackupError::damaged(key, "it is cut short"));
        }
        read(self.store.clone()).await.map_err(|error| missing(key, error))
    }
}

impl StoredEntry {
    /// Returns its parts that have records, in their order.
    pub fn part_places(&self) -> impl Iterator<Item = PartPlace> {
        places(self.entry.head.number, self.line_bytes, &self.entry.parts)
    }
}

impl Digest {
    /// Returns the parts of its entries that have records, in their order.
    pub fn part_places(&self) -> impl Iterator<Item = PartPlace> {
        self.parts.iter().flat_map(|(number, line_bytes, parts)| places(*number, *line_bytes, parts))
    }
}

fn places(number: u64, line_bytes: u64, parts: &[PartName]) -> impl Iterator<Item = PartPlace> {
    parts.iter().enumerate().filter(|(_, name)| name.size_bytes > 0).map(move |(index, name)| {
        let (key, position) =
            if index + 1 == parts.len() { (Journal::key(number), line_bytes) } else { (part_key(number, name), 0) };
        PartPlace { number, key, position, name: name.clone() }
    })
}

fn dispute_key(head: &Head) -> String {
    format!("{DISPUTES}/{:016x}-{}", head.journal_id, head.seals.last().unwrap_or(&0))
}

fn successor_keys(head: &Head) -> impl Iterator<Item = String> {
    (1..=SUCCESSORS_MAX).map(|count| format!("{SUCCESSORS}/{:016x}-{}-{count}", head.journal_id, head.number))
}

fn part_key(number: u64, name: &PartName) -> String {
    format!("{}-{}", Journal::key(number), name.checksum)
}

/// Returns the number in the key of an entry or a part; none for an object of another program.
fn number_of(key: &str) -> Option<u64> {
    let number = key.rsplit('/').next()?.get(..NUMBER_DIGITS)?.parse().ok()?;
    let is_checksum = |text: &str| text.len() == 32 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let rest = key.strip_prefix(&Journal::key(number))?;
    (rest.is_empty() || rest.strip_prefix('-').is_some_and(is_checksum)).then_some(number)
}
