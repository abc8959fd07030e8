//! Reads and writes times, durations, sizes and names for people, and suggests the name that was meant.
//!
//! Modules, lowest first. Each may import only from the lines before its own:
//!
//! - `quantity`, `suggest`, `text`
//! - `time`

pub mod quantity;
pub mod suggest;
pub mod text;
pub mod time;
