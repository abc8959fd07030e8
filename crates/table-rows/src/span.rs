//! The versions of a Protobuf message in which a number means one field. Once a version has dropped the field, a later one may
//! give its number to another.

use std::cmp::Ordering;

use serde::{Deserialize, Serialize};

/// Schema IDs: the highest that is known to have the field, and the nearest around it that are known to lack it.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Span {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) before: Option<i32>,
    pub(crate) last: i32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    after: Option<i32>,
}

impl Span {
    pub(crate) fn at(schema_id: i32) -> Self {
        Self { before: None, last: schema_id, after: None }
    }

    pub(crate) fn contains(self, schema_id: i32) -> bool {
        self.before.is_none_or(|before| before < schema_id) && self.after.is_none_or(|after| schema_id < after)
    }

    /// Returns whether no schema between the span and this one is known to lack the field.
    pub(crate) fn reaches(self, schema_id: i32) -> bool {
        self.contains(schema_id) || self.before == Some(schema_id) || self.after == Some(schema_id)
    }

    /// Returns the span that contains no other schema, whether its ID is higher or lower.
    pub(crate) fn ended(self) -> Self {
        self.without_field(self.last.saturating_sub(1)).without_field(self.last.saturating_add(1))
    }

    /// A field that returns after a gap begins a new span, because its number may have had other fields until then.
    pub(crate) fn with_field(self, schema_id: i32) -> Self {
        if self.after.is_some_and(|after| after < schema_id) {
            return Self::at(schema_id).without_field(schema_id - 1);
        }
        self.before.into_iter().chain(self.after).fold(Self::at(self.last.max(schema_id)), Self::without_field)
    }

    pub(crate) fn without_field(self, schema_id: i32) -> Self {
        match schema_id.cmp(&self.last) {
            Ordering::Less => Self { before: self.before.max(Some(schema_id)), ..self },
            Ordering::Equal => self,
            Ordering::Greater => Self { after: Some(self.after.unwrap_or(schema_id).min(schema_id)), ..self },
        }
    }
}
