//! Backs up a cluster to an object store and restores it, as a Kafka client.
//!
//! It prints nothing and reads no arguments: a task takes options, reports to an [`Observer`], and returns its result (ADR 0039).
//! The layout of the store and the work for each batch are in [`chronik_tier::backup`], the rules in [`chronik_state::backup`].
//!
//! Modules, lowest first. Each may import only from the lines before its own:
//!
//! - `options`, `progress`
//! - `budget`, `error`
//! - `lease`, `requests`
//! - `access`, `catalogue`, `chain`, `clocks`, `configs`, `point`, `protection`, `server_state`
//! - `dispute`, `divergence`, `gains`, `hidden`, `mount`, `repairs`, `schemas`, `successor`
//! - `left_behind`
//! - `create`, `delete`, `restore`, `verify`
//! - `follow`, `takeover`

mod access;
mod budget;
pub mod catalogue;
pub mod chain;
mod clocks;
mod configs;
pub mod create;
pub mod delete;
pub mod dispute;
mod divergence;
mod error;
pub mod follow;
mod gains;
mod hidden;
mod lease;
mod left_behind;
mod mount;
mod options;
mod point;
mod progress;
mod protection;
mod repairs;
mod requests;
pub mod restore;
mod schemas;
mod server_state;
pub mod successor;
pub mod takeover;
pub mod verify;

pub use error::Error;
pub use options::{CreateOptions, FollowOptions, Part, RestoreOptions, TransferOptions};
pub use progress::{Observer, Reading};
