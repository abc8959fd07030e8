//! The Kafka requests behind an operator's tasks, for the command line and the HTTP API. It prints nothing and parses no
//! arguments. The parts of [`chronik_command`] are imported here under their own names.
//!
//! Modules, lowest first. Each may import only from the lines before its own:
//!
//! - `request`
//! - `acls`, `activity`, `credentials`, `links`, `partitions`, `quotas`, `sizes`
//! - `groups`, `moves`, `status`, `topics`, `transactions`

pub mod acls;
pub mod activity;
pub mod credentials;
pub mod groups;
pub mod links;
pub mod moves;
pub mod partitions;
pub mod quotas;
pub mod request;
pub mod sizes;
pub mod status;
pub mod topics;
pub mod transactions;

use chronik_command::{broker_error, connection, exit, patterns, position, print, text};
