//! Splits the input of `produce` into records, and collects them in batches.

pub(crate) mod batches;
pub(crate) mod input;
pub(crate) mod place;
pub(crate) mod reader;
pub(crate) mod text;
pub(crate) mod warnings;
