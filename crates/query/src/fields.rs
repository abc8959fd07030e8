//! The names and types of the fields of values.

use std::collections::BTreeMap;

use chronik_units::suggest::levenshtein;

use crate::json::Scalar;
use crate::limits::{FIELD_NAME_BYTES_MAX, FIELDS_MAX};
use crate::number;

/// The types that a field has had. Null is none of them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Types(pub(crate) u8);

impl Types {
    /// A text.
    pub const TEXT: Self = Self(1);
    /// A number without a fraction or an exponent.
    pub const INTEGER: Self = Self(2);
    /// Another number.
    pub const FLOAT: Self = Self(4);
    /// `true` or `false`.
    pub const BOOLEAN: Self = Self(8);

    /// Whether the field has had this type.
    pub fn contains(self, other: Self) -> bool {
        self.0 & other.0 != 0
    }

    #[inline]
    pub(crate) fn of(scalar: Scalar<'_>) -> Self {
        match scalar {
            Scalar::Text(_) => Self::TEXT,
            Scalar::Number(text) if number::is_integer(text) => Self::INTEGER,
            Scalar::Number(_) => Self::FLOAT,
            Scalar::Bool(_) => Self::BOOLEAN,
            Scalar::Null => Self(0),
        }
    }
}

/// A list of fields, in the order of their names.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Fields {
    pub(crate) types: BTreeMap<String, Types>,
    /// Whether a field was left out because of a limit.
    pub(crate) is_partial: bool,
}

impl Fields {
    /// Returns the paths with their types.
    pub fn iter(&self) -> impl Iterator<Item = (&str, Types)> {
        self.types.iter().map(|(name, types)| (name.as_str(), *types))
    }

    /// Adds the fields of another list, as far as the limit allows.
    pub fn merge(&mut self, other: &Self) {
        self.is_partial |= other.is_partial;
        other.iter().for_each(|(name, types)| self.add(name.as_bytes(), types));
    }

    pub(crate) fn add(&mut self, path: &[u8], types: Types) {
        if path.len() > FIELD_NAME_BYTES_MAX {
            self.is_partial = true;
            return;
        }
        // No query can name a path that is empty or not UTF-8.
        let Some(name) = str::from_utf8(path).ok().filter(|name| !name.is_empty()) else { return };
        if let Some(known) = self.types.get_mut(name) {
            known.0 |= types.0;
        } else if self.types.len() < FIELDS_MAX {
            self.types.insert(name.to_owned(), types);
        } else {
            self.is_partial = true;
        }
    }

    /// Returns the field that was probably meant: one that differs by case, by its parents or children, or by a typo.
    pub(crate) fn similar_to(&self, written: &str) -> Option<&str> {
        let written = written.to_lowercase();
        let (as_child, as_parent) = (format!(".{written}"), format!("{written}."));
        let distances = self.types.keys().map(|name| match name.to_lowercase() {
            folded if folded.ends_with(&as_child) || folded.starts_with(&as_parent) => (1, name),
            folded if folded.len().abs_diff(written.len()) > 3 => (usize::MAX, name),
            folded => (levenshtein(&written, &folded), name),
        });
        distances
            .filter(|(distance, _)| *distance <= (written.len() / 3).clamp(1, 3))
            .min()
            .map(|(_, name)| name.as_str())
    }
}
