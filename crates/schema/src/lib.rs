//! Avro, Protobuf and JSON schemas: parsing, printing, comparing, and the conversion of records to and from JSON.
//!
//! Each format has one decoder, which reports values to a [`Visitor`]. JSON is one visitor, and a table's columns another.
//!
//! The crate does no I/O. The caller passes every schema that a schema refers to, so nothing is fetched or read from a
//! file because a schema names it. Work is limited by counted steps, not by a clock.
//!
//! Modules, lowest first. Each may import only from the lines before its own:
//!
//! - `limits`, `source`, `framing`
//! - `error`
//! - `binary`, `comparison`, `json`, `visitor`
//! - `calendar`, `json_reader`, `json_writer`, `tags`
//! - `types`, `proposal`
//! - `connect`, `typed_json`
//! - `avro`, `json_schema`, `protobuf`
//! - `schema`
//! - `compatibility`

mod avro;
mod binary;
mod calendar;
mod comparison;
mod compatibility;
mod connect;
mod error;
mod framing;
mod json;
mod json_reader;
mod json_schema;
mod json_writer;
pub mod limits;
mod proposal;
mod protobuf;
mod schema;
mod source;
mod tags;
mod typed_json;
mod types;
mod visitor;

pub use avro::decimal_text;
pub use calendar::Notation;
pub use comparison::{Incompatibility, TooComplex};
pub use compatibility::{CompatibilityCheck, Level, UnknownLevel};
pub use connect::ConnectSchema;
pub use error::{Place, RecordError, SchemaError};
pub use framing::{Framed, Guid, InvalidGuid, KEY_HEADER, MessageIndexes, SchemaId, VALUE_HEADER};
pub use json_reader::unscaled;
pub use proposal::Proposal;
pub use schema::{Format, Payload, Schema, UnknownFormat};
pub use source::{Dependency, Validation};
pub use tags::{Entity, EntityKind, EntityTags};
pub use typed_json::visit_json;
pub use types::{Field, Meaning, Primitive, Struct, Type};
pub use visitor::{Container, Scalar, Visitor};
