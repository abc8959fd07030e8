//! Splits the input of `produce` into records, and collects them in batches.

pub mod batches;
pub mod input;
pub mod place;
pub mod reader;
pub mod text;
