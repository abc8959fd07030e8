//! Reads and writes the topic of the schema registry, and keeps this node's copy of it (ADR 0054).
//!
//! ```text
//!   request ─▶ catch up ─▶ decide ─▶ answer
//!                 ▲           │
//!                 │           ▼
//!              conflict ◀─ append, if the log still ends there ─▶ committed ─▶ answer
//! ```
//! The leader of the topic's partition only reads and appends; `chronik-schema-registry` decides on the node that has the
//! request. A node loads the topic, and starts the thread that follows it, at first use.
//!
//! Modules, lowest first. Each may import only from the lines before its own:
//!
//! - `error`, `messages`, `turns`
//! - `copy`, `topic`
//! - `accepted`, `leader`
//! - `link`
//! - `follower`
//! - `store`
//! - `requests`
//! - `records`
//! - `decoder`, `values`

mod accepted;
mod copy;
mod decoder;
mod error;
mod follower;
mod leader;
mod link;
mod messages;
mod records;
mod requests;
mod store;
mod topic;
mod turns;
mod values;

pub use accepted::SchemaCheck;
pub use chronik_schema::{Format, RecordError, SchemaId};
pub use chronik_schema_registry::ApiError;
pub use chronik_schema_registry::{Naming, Relation};
pub use decoder::TopicDecoder;
pub use messages::is_log_frame;
pub use records::{Decoded, EncodeError, Part};
pub use requests::{Effect, OwnedRequest, Served, SharedRights};
pub use store::{SchemaStore, SchemaStoreHandles, Statistics};
pub use values::ValueSchemas;
