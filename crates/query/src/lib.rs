//! Searches records, without I/O and without a clock.
//!
//! Modules, lowest first. Each may import only from the lines before its own:
//!
//! - `limits`, `number`, `time`, `words`
//! - `glob`, `json`
//! - `fields`, `record`
//! - `query`, `terms`
//! - `clues`, `highlight`, `matcher`, `parse`
//! - `explain`, `prefilter`, `run`

mod clues;
mod explain;
mod fields;
mod glob;
mod highlight;
mod json;
pub mod limits;
mod matcher;
mod number;
mod parse;
mod prefilter;
mod query;
mod record;
mod run;
mod terms;
mod time;
mod words;

pub use explain::Explanation;
pub use fields::{Fields, Types};
pub use highlight::{Highlight, Location};
pub use json::Scalar;
pub use parse::QueryError;
pub use query::Query;
pub use record::{Batch, Decoder, Record, SchemaUnavailable};
pub use run::{Run, RunBuilder, RunError, RunFile, RunInfo, RunOptions, RunOwner, merge_runs, runs_to_merge};
