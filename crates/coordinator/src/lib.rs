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
//! - `lifecycle`
//! - `testing`

pub(crate) mod error;
pub(crate) mod fields;
pub(crate) mod group_config;
pub(crate) mod groups;
pub(crate) mod internal_topic;
pub(crate) mod lifecycle;
pub(crate) mod pattern;
pub(crate) mod runtime;
pub(crate) mod share;
#[cfg(any(test, feature = "harness"))]
pub(crate) mod testing;
pub(crate) mod thread;
pub(crate) mod transaction;
