//! The bytes of a key identify its row, so an upsert table stops when the schema of its keys changes.
//!
//! Several producers may use several schemas on purpose, so an accepted one stays accepted. Debezium has one at a time: its
//! return to an earlier schema, as after a migration that was rolled back, doubles rows like any other change. A table
//! that catches up meets each change once in every partition, so it notes how far each has come.

use alloc::collections::BTreeSet;

use super::{Cause, Mode, Position, Progress, Reading, Stop};
use crate::ids::{Offset, TimestampMs};
use crate::rule::{Rule, upheld};

/// A topic with so many schemas of keys has them on purpose.
pub(super) const KEY_SCHEMAS_MAX: usize = 16;

/// The fingerprint of keys without a schema.
pub const NO_KEY_SCHEMA: u32 = 0;
/// The same, for numbers that begin with the ID of a schema, and are no records of it.
pub const NUMBER_KEYS: u32 = u32::MAX;

/// A list of fingerprints in [`Progress`]. A finer comparison gets a list of its own, so that earlier versions can use theirs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum KeyList {
    #[default]
    Schemas = 0,
    /// Such keys also count as having no schema.
    Loose = 1,
    Values = 2,
    Names = 3,
}

/// The fingerprint of a key's schema, with the place and the time of its record.
#[derive(Debug, Clone, Copy, Default)]
pub struct KeySchema {
    pub fingerprint: u32,
    pub list: KeyList,
    pub partition: usize,
    pub offset: Offset,
    pub timestamp_ms: TimestampMs,
}

/// Returns whether a fingerprint is that of keys without a schema.
pub fn is_plain_key(fingerprint: u32) -> bool {
    matches!(fingerprint, NO_KEY_SCHEMA | NUMBER_KEYS)
}

impl Progress {
    /// Returns whether the keys are the primary keys of a database's table, which have one form at a time.
    pub fn has_primary_keys(&self) -> bool {
        self.mode == Mode::Debezium || self.has_met_debezium
    }

    /// Notes that a record shows Debezium as its producer. Returns whether that changes the check of the keys.
    pub fn note_debezium(&mut self) -> bool {
        let is_news = self.mode.is_upsert() && !self.has_primary_keys();
        self.has_met_debezium |= is_news;
        is_news
    }

    /// Returns whether a key changes nothing. A schema whose return was accepted alternates with others on purpose, as when
    /// Debezium routes several tables to one topic.
    pub fn expects_key_schema(&self, key: KeySchema) -> bool {
        let known = self.known_key_schemas(key);
        let is_expected = match known.iter().filter(|known| **known == key.fingerprint).count() {
            0 => false,
            1 if self.has_primary_keys() && upheld(Rule::ReturningKeySchemasStopTables) => {
                self.next_key_schema(key).is_some()
            }
            _ => true,
        };
        is_expected || BTreeSet::from_iter(known).len() >= KEY_SCHEMAS_MAX
    }

    /// Notes the schema of a key. The present one is the last of the known ones.
    pub fn pass_key_schema(&mut self, key: KeySchema, reading: Reading) -> Result<(), Stop> {
        let KeySchema { fingerprint, list, partition, offset, timestamp_ms } = key;
        if self.expects_key_schema(key) {
            if let Some(index) = self.next_key_schema(key) {
                self.reached_key_schemas.entry((partition, list as u8)).and_modify(|reached| *reached = index);
            }
            return Ok(());
        }
        let has_primary_keys = self.has_primary_keys();
        let known = match list {
            KeyList::Schemas => &mut self.key_schemas,
            KeyList::Loose => &mut self.loose_key_schemas,
            KeyList::Values => &mut self.key_values,
            KeyList::Names => &mut self.key_names,
        };
        let has_same_bytes = !known.contains(&fingerprint) && known.iter().any(|known| key.has_bytes_of(*known));
        if !known.is_empty() && !has_same_bytes && !reading.accepted.has(Cause::OtherKeySchema) {
            return Err(Stop::OtherKeySchema { partition, offset });
        }
        if let Some(present) = known.len().checked_sub(1).filter(|_| has_primary_keys) {
            for other in 0..self.positions.len() {
                self.reached_key_schemas.entry((other, list as u8)).or_insert(present);
            }
            // A first copy may have begun with a partition that has only the later schema.
            let is_later =
                |(index, position): (usize, &Position)| index != partition && position.batch_ms > timestamp_ms;
            if self.is_first_copy && !known.contains(&fingerprint) && self.positions.iter().enumerate().any(is_later) {
                known.insert(present, fingerprint);
                return Ok(());
            }
            self.reached_key_schemas.remove(&(partition, list as u8));
        }
        known.push(fingerprint);
        Ok(())
    }

    /// Returns the index of a key's schema among those that its partition has not left behind.
    fn next_key_schema(&self, key: KeySchema) -> Option<usize> {
        let known = self.known_key_schemas(key);
        let reached = self.reached_key_schemas.get(&(key.partition, key.list as u8)).copied();
        (reached.or(known.len().checked_sub(1))?..known.len()).find(|index| key.has_bytes_of(known[*index]))
    }

    fn known_key_schemas(&self, key: KeySchema) -> &[u32] {
        match key.list {
            KeyList::Schemas => &self.key_schemas,
            KeyList::Loose => &self.loose_key_schemas,
            KeyList::Values => &self.key_values,
            KeyList::Names => &self.key_names,
        }
    }
}

impl KeySchema {
    fn has_bytes_of(self, other: u32) -> bool {
        self.fingerprint == other || (is_plain_key(self.fingerprint) && is_plain_key(other))
    }
}
