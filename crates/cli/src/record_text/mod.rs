//! Converts text to records and records to text: the work that `produce` and `consume` do for each record.

pub(crate) mod consume;
pub(crate) mod csv;
pub(crate) mod encode;
mod json;
pub(crate) mod produce;
pub(crate) mod unescape;
