//! The bytes of a key identify its row, so an upsert table stops when the schema of its keys changes.
//!
//! Several producers may use several schemas on purpose, so an accepted one stays accepted. Debezium has one at a time: its
//! return to an earlier schema, as after a migration that was rolled back, doubles rows like any other change.

use super::{Cause, Mode, Progress, Reading, Stop};
use crate::ids::{Offset, TimestampMs};
use crate::rule::{Rule, upheld};

/// A topic with so many schemas of keys has them on purpose.
const KEY_SCHEMAS_MAX: usize = 16;

/// The fingerprint of keys without a schema.
pub const NO_KEY_SCHEMA: u32 = 0;
/// The same, for numbers that begin with the ID of a schema, and are no records of it.
pub const NUMBER_KEYS: u32 = u32::MAX;

/// The fingerprint of a key's schema, with the place and the time of its record.
#[derive(Debug, Clone, Copy, Default)]
pub struct KeySchema {
    pub fingerprint: u32,
    /// It belongs to [`Progress::loose_key_schemas`]. Such keys also count as having no schema, as before version 0.19.
    pub is_loose: bool,
    pub partition: usize,
    pub offset: Offset,
    pub timestamp_ms: TimestampMs,
    /// An earlier key of this turn has changed the known schemas.
    pub follows_change: bool,
}

/// Returns whether a fingerprint is that of keys without a schema.
pub fn is_plain_key(fingerprint: u32) -> bool {
    matches!(fingerprint, NO_KEY_SCHEMA | NUMBER_KEYS)
}

impl Progress {
    /// Returns whether a key changes nothing. A schema whose return was accepted alternates with others on purpose, as when
    /// Debezium routes several tables to one topic.
    pub fn expects_key_schema(&self, key: KeySchema) -> bool {
        let known = self.known_key_schemas(key);
        match known.iter().filter(|known| **known == key.fingerprint).count() {
            _ if known.len() >= KEY_SCHEMAS_MAX => true,
            0 => false,
            1 if self.mode == Mode::Debezium && upheld(Rule::ReturningKeySchemasStopTables) => {
                known.last().is_some_and(|last| key.has_bytes_of(*last))
            }
            _ => true,
        }
    }

    /// Notes the schema of a key. The present one is the last of the known ones.
    pub fn pass_key_schema(&mut self, key: KeySchema, reading: Reading) -> Result<(), Stop> {
        if self.expects_key_schema(key) {
            return Ok(());
        }
        let (KeySchema { partition, offset, .. }, known) = (key, self.known_key_schemas(key));
        let is_new = !known.contains(&key.fingerprint);
        let is_harmless = known.is_empty() || (is_new && known.iter().any(|known| key.has_bytes_of(*known)));
        if !is_harmless && !reading.accepted.has(Cause::OtherKeySchema) {
            return Err(Stop::OtherKeySchema { partition, offset });
        }
        // A table that catches up meets the same change again in each partition. At equal times, the newer schema is the later.
        // The first change of a turn always counts, so that no wrong clock repeats a stop.
        let mut others = self.positions.iter().enumerate().filter(|(index, _)| *index != partition);
        let is_outdated = others.any(|(_, position)| (position.batch_ms, !is_new) > (key.timestamp_ms, false));
        let known = if key.is_loose { &mut self.loose_key_schemas } else { &mut self.key_schemas };
        if !is_outdated || !key.follows_change {
            known.push(key.fingerprint);
        } else if is_new {
            known.insert(0, key.fingerprint);
        }
        Ok(())
    }

    fn known_key_schemas(&self, key: KeySchema) -> &[u32] {
        if key.is_loose { &self.loose_key_schemas } else { &self.key_schemas }
    }
}

impl KeySchema {
    fn has_bytes_of(self, other: u32) -> bool {
        self.fingerprint == other || (is_plain_key(self.fingerprint) && is_plain_key(other))
    }
}
