//! Copies topics into Apache Iceberg tables, and keeps these in order (ADR 0080). The rules are in [`chronik_state::table`].
//!
//! The leader of a topic's partition 0 writes its table. The thread `tables` starts with the node's first table, and has one
//! task for each. Tables take turns; between two turns the log is the only buffer.
//!
//! Modules, lowest first. Each may import only from the lines before its own:
//!
//! - `budget`, `catalog`, `key_columns`, `keys`, `progress`, `source`
//! - `error`, `names`
//! - `registry`, `requests`
//! - `key_schemas`, `tables`
//! - `context`, `drain`, `mirror`, `replaceable`, `status`
//! - `inherited`, `set_back`, `strangers`
//! - `replaced`
//! - `restored`
//! - `convert`, `heartbeat`, `open`
//! - `doubted_rows`, `owner`, `recopy`
//! - `commit`, `compare`, `lost`, `scan`
//! - `complete`, `mended`
//! - `ingest`, `rewrite`, `scrub`, `sweep`, `verify`
//! - `writer`
//! - `thread`

mod budget;
pub mod catalog;
mod commit;
mod compare;
mod complete;
mod context;
mod convert;
mod doubted_rows;
mod drain;
mod error;
mod heartbeat;
mod ingest;
mod inherited;
mod key_columns;
mod key_schemas;
mod keys;
mod lost;
mod mended;
mod mirror;
mod names;
mod open;
mod owner;
mod progress;
mod recopy;
mod registry;
mod replaceable;
mod replaced;
mod requests;
mod restored;
mod rewrite;
mod scan;
mod scrub;
mod set_back;
mod source;
mod status;
mod strangers;
mod sweep;
mod tables;
mod thread;
mod verify;
mod writer;

pub use chronik_state::table::Command;
pub use error::TableError;
pub use requests::is_table_frame;
pub use status::TableStatus;
pub use tables::{TableHandles, Tables};
