//! The way from a record to a Parquet file of an Iceberg table. The crate does no I/O: files are bytes in memory.
//!
//! ```text
//! schema ──> evolve ──> Mapping (the table's columns) and Step (the column of each field)
//! record ──> the format's decoder ──> shred ──> one Chunk per column ──> file
//! files ───> input ──> merge ─────────────────> one Chunk at a time ───> file
//! ```
//!
//! Modules, lowest first. Each may import only from the lines before its own:
//!
//! - `error`, `limits`, `numbers`, `record`, `span`
//! - `checksum`, `layout`, `mapping`
//! - `chunk`, `identity`, `paths`, `step`
//! - `inherited`
//! - `arrange`, `convert`, `input`, `placeholder`, `row_group`, `statistics`
//! - `debezium`
//! - `evolve`, `file`, `keys`, `shred`
//! - `versions`
//! - `lineage`, `retired`
//! - `deletes`, `merge`, `plans`
//! - `complete`, `writer`

mod arrange;
mod checksum;
mod chunk;
mod complete;
mod convert;
mod debezium;
mod deletes;
mod error;
mod evolve;
mod file;
mod identity;
mod inherited;
mod input;
mod keys;
mod layout;
mod limits;
mod lineage;
mod mapping;
mod merge;
mod numbers;
mod paths;
mod placeholder;
mod plans;
mod record;
mod retired;
mod row_group;
mod shred;
mod span;
mod statistics;
mod step;
mod versions;
mod writer;

pub use complete::{Completer, RowPlace, Stub};
pub use deletes::{read_deletes, write_deletes};
pub use error::{FileError, MappingError};
pub use file::ParquetFile;
pub use input::check_file;
pub use keys::{RowKey, read_keys};
pub use limits::HEADERS_MAX;
pub use mapping::{ERROR_FIELD_ID, MAPPING_PROPERTY, Mapping, TIMESTAMP_FIELD_ID};
pub use merge::Merger;
pub use placeholder::Unchanged;
pub use record::{Record, Registered, SchemaOwner, Schemas, Unavailable};
pub use writer::{Options, Pushed, RowWriter};
