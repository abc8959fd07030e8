//! Avro, Protobuf and JSON schemas: parsing, printing, comparing, and the conversion of records to and from JSON.
//!
//! The crate does no I/O. The caller passes every schema that a schema refers to, so nothing is fetched or read from a
//! file because a schema names it. Work is limited by counted steps, not by a clock.
//!
//! Modules, lowest first. Each may import only from the lines before its own:
//!
//! - `limits`, `source`, `framing`
//! - `error`
//! - `binary`, `comparison`, `json`
//! - `calendar`, `tags`
//! - `avro`, `json_schema`, `protobuf`
//! - `schema`
//! - `compatibility`

mod avro;
mod binary;
mod calendar;
mod comparison;
mod compatibility;
mod error;
mod framing;
mod json;
mod json_schema;
pub mod limits;
mod protobuf;
mod schema;
mod source;
mod tags;

pub use comparison::{Incompatibility, TooComplex};
pub use compatibility::{CompatibilityCheck, Level, UnknownLevel};
pub use error::{Place, RecordError, SchemaError};
pub use framing::{Framed, Guid, InvalidGuid, KEY_HEADER, MessageIndexes, SchemaId, VALUE_HEADER};
pub use schema::{Format, Schema, UnknownFormat};
pub use source::{Dependency, Validation};
pub use tags::{Entity, EntityKind, EntityTags};
