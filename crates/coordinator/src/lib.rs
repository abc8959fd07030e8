//! Runs the coordinators of groups, transactions and share groups, and delivers records to the members of share groups.
//!
//! A coordinator is a state machine of `chronik_state` whose decisions are records of an internal topic. This crate knows no client
//! connection and no request handler.
//!
//! Modules, lowest first. Each may import only from the lines before its own:
//!
//! - `error`, `fields`, `group_config`, `internal_topic`, `pattern`, `thread`
//! - `runtime`
//! - `transaction`
//! - `groups`
//! - `share`
//! - `after_loss`, `lifecycle`
//! - `testing`

pub mod after_loss;
pub mod error;
pub(crate) mod fields;
pub mod group_config;
pub mod groups;
pub mod internal_topic;
pub mod lifecycle;
pub mod pattern;
pub mod runtime;
pub mod share;
#[cfg(any(test, feature = "harness"))]
pub mod testing;
pub mod thread;
pub mod transaction;
