//! Backs up a cluster to an object store and restores it, as a Kafka client.
//!
//! It prints nothing and reads no arguments: a task takes options, reports to an [`Observer`], and returns its result (ADR 0039).
//! The layout of the store and the work for each batch are in [`chronik_tier::backup`], the rules in [`chronik_state::backup`].
//!
//! Modules, lowest first. Each may import only from the lines before its own:
//!
//! - `budget`, `options`, `progress`
//! - `error`
//! - `lease`, `requests`
//! - `access`, `catalogue`, `configs`
//! - `schemas`
//! - `create`, `delete`, `restore`, `verify`

mod access;
mod budget;
pub mod catalogue;
mod configs;
pub mod create;
pub mod delete;
mod error;
mod lease;
mod options;
mod progress;
mod requests;
pub mod restore;
mod schemas;
pub mod verify;

pub use error::Error;
pub use options::{CreateOptions, Part, RestoreOptions, TransferOptions};
pub use progress::{Observer, Reading};
