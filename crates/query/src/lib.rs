//! Searches records, without I/O and without a clock.
//!
//! Modules, lowest first. Each may import only from the lines before its own:
//!
//! - `limits`, `number`, `time`, `words`
//! - `glob`, `json`
//! - `record`
//! - `query`
//! - `parse`

mod glob;
mod json;
pub mod limits;
mod number;
mod parse;
mod query;
mod record;
mod time;
mod words;

pub use json::Scalar;
pub use parse::QueryError;
pub use query::Query;
pub use record::{Batch, Decoder, Record, SchemaUnavailable};
