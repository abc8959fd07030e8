//! Finds the Protobuf numbers that the values of a column show in two ways, so that a query for one of them misses rows.
//!
//! A column follows the rename of its field. Nothing follows that of an enum value, or of a field within JSON text.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// Of each kind, for a table.
const NUMBERS_MAX: usize = 1024;
/// Stands for all numbers beyond that limit.
const FURTHER_NUMBERS: u32 = 0;

/// The numbers within the values of a row, or of all rows of a table.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Numbers {
    /// The hash of a column, a message or enum, and a number, with that of each name under which the column has it.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    names: BTreeSet<(u32, u32)>,
    /// The [`number_hash`] of the fields that JSON text lacks, because the schema of its record lacked them.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    undeclared: BTreeSet<u32>,
}

/// Stands in the place of a hashed name for a Protobuf field that the schema of its record lacks.
pub(crate) fn number_hash(message: &str, number: u64) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(message.as_bytes());
    hasher.update(&number.to_be_bytes());
    hasher.finalize()
}

impl Numbers {
    pub(crate) fn is_empty(&self) -> bool {
        self.names.is_empty() && self.undeclared.is_empty()
    }

    /// Notes a name in a row. A row keeps more names than a table, so that [`Numbers::add`] sees an excess.
    pub(crate) fn note_name(&mut self, column_id: i32, owner: &str, number: i64, name: &str) {
        if self.names.len() <= 2 * NUMBERS_MAX {
            let mut hasher = crc32fast::Hasher::new_with_initial(number_hash(owner, number as u64));
            hasher.update(&column_id.to_be_bytes());
            self.names.insert((hasher.finalize(), crc32fast::hash(name.as_bytes())));
        }
    }

    pub(crate) fn note_undeclared(&mut self, hash: u32) {
        if self.undeclared.len() < NUMBERS_MAX {
            self.undeclared.insert(hash);
        }
    }

    /// Adds the numbers of a row to those of its table. Beyond the limit, each schema counts as another name.
    pub(crate) fn add(&mut self, row: &Numbers, schema_id: i32) {
        row.undeclared.iter().for_each(|hash| self.note_undeclared(*hash));
        for &(number, name) in &row.names {
            let is_noted = || self.names.range((number, 0)..=(number, u32::MAX)).next().is_some();
            let has_room = self.names.len() < NUMBERS_MAX || is_noted();
            if self.names.len() < 2 * NUMBERS_MAX {
                self.names.insert(if has_room { (number, name) } else { (FURTHER_NUMBERS, schema_id as u32) });
            }
        }
    }

    /// Counts the second names of numbers, and the undeclared fields that have a column. `declared` are the messages and
    /// the numbers of all columns.
    pub(crate) fn splits<'a>(&self, declared: impl Iterator<Item = (&'a String, &'a u32)>) -> usize {
        let second_names = self.names.iter().zip(self.names.iter().skip(1)).filter(|(one, next)| one.0 == next.0);
        let is_undeclared =
            |(message, number): &(&String, &u32)| self.undeclared.contains(&number_hash(message, (**number).into()));
        second_names.count()
            + declared.filter(is_undeclared).count()
            + usize::from(self.undeclared.len() >= NUMBERS_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn beyond_the_limit_a_second_schema_is_reported() {
        let (mut table, mut row) = (Numbers::default(), Numbers::default());
        (0..5000).for_each(|number| row.note_name(12, "E", number, ""));
        let splits = [1, 1, 2].map(|schema_id| {
            table.add(&row, schema_id);
            table.splits(std::iter::empty())
        });
        assert_eq!(splits, [0, 0, 1]);
    }
}
