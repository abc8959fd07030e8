//! Converts lines to records and records to lines: the work that `produce` and `consume` do for each record.
//!
//! A release build optimises this crate for speed, and `chronik-cli` for size. A generic function is compiled in the
//! crate that calls it, so the public functions that loop over records have no type parameters.
//!
//! Modules, lowest first. Each may import only from the lines before its own:
//!
//! - `encode`, `suggest`, `timestamp`, `unescape`
//! - `record_json`
//! - `consume`, `produce`

pub mod consume;
pub mod encode;
pub mod produce;
mod record_json;
pub mod suggest;
pub mod timestamp;
pub mod unescape;
