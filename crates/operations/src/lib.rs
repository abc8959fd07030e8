//! The Kafka requests that inspect and change a cluster, for commands, the HTTP API, backups and links.
//!
//! It prints nothing, and knows neither exit codes nor HTTP. Each caller translates an [`OperationError`] for its users.
//!
//! Modules, lowest first. Each may import only from the lines before its own:
//!
//! - `partitions`, `patterns`, `position`
//! - `error`
//! - `requests`
//! - `acls`, `activity`, `backup_query`, `clients`, `configs`, `credentials`, `epochs`, `links`, `old_kafka`, `quotas`, `sizes`
//! - `groups`, `moves`, `samples`, `settings`, `status`, `teams`, `topics`, `transactions`

pub mod acls;
pub mod activity;
pub mod backup_query;
pub mod clients;
pub mod configs;
pub mod credentials;
pub mod epochs;
mod error;
pub mod groups;
pub mod links;
pub mod moves;
pub mod old_kafka;
pub mod partitions;
pub mod patterns;
pub mod position;
pub mod quotas;
mod requests;
pub mod samples;
pub mod settings;
pub mod sizes;
pub mod status;
pub mod teams;
pub mod topics;
pub mod transactions;

pub use error::{ErrorKind, OperationError, Subject, check, refusal};
pub use requests::{Answers, MayPass, ask_coordinators, if_served, offsets, patiently, timeout_ms};
