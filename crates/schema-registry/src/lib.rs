//! The schema registry without I/O: its state, the records of its topic, and Confluent's REST API as a function.
//!
//! The registry has no leader. Each node applies the topic to its own [`Registry`], and any node writes: it reads to the
//! end, decides, and appends the records only if the log still ends there. Of two nodes that decide on the same state,
//! one appends and the other decides again, so no id is given twice.
//!
//! Modules, lowest first. Each may import only from the lines before its own:
//!
//! - `by_name`, `error`, `options`
//! - `contract`, `subject`
//! - `content`, `rights`, `settings`
//! - `index`, `record`
//! - `message`, `state`
//! - `gap`, `parsed`, `resolve`
//! - `breaks`, `decide`, `topic_subjects`
//! - `api`
//! - `registry`

mod api;
mod breaks;
mod by_name;
mod content;
mod contract;
mod decide;
mod error;
mod gap;
mod index;
mod message;
mod options;
mod parsed;
mod record;
mod registry;
mod resolve;
mod rights;
mod settings;
mod state;
mod subject;
mod topic_subjects;

pub use api::{Access, ROUTES, Route, Target};
pub use error::{ApiError, Code};
pub use message::{Outcome, Request, Response};
pub use options::Options;
pub use parsed::REFERENCES_MAX;
pub use record::{InvalidRecord, Record, TOPIC};
pub use registry::{BATCH_BYTES_MAX, Registry};
pub use rights::{Operation, Resource, Rights};
pub use subject::Subject;
pub use topic_subjects::{Naming, Relation, TopicSubjects};
