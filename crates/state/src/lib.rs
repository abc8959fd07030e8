//! Every rule that can lose data or divide a cluster, as machines without I/O, clock, randomness or threads.
//!
//! Time is an argument, maps are ordered, nothing is logged. The broker drives these machines; the
//! simulator drives the very same code through bad days.
#![cfg_attr(not(test), no_std)]
extern crate alloc;

pub mod access;
pub mod backup;
pub mod clients;
pub mod clock;
pub mod discovery;
pub mod disk;
pub mod fetch_session;
pub mod group;
pub mod health;
pub mod ids;
pub mod link;
pub mod metadata;
pub mod partition;
pub mod pattern;
pub mod progress;
pub mod rule;
pub mod share;
mod snapshot;
pub mod stores;
pub mod table;
pub mod team;
pub mod tier;
pub mod transaction;

pub use snapshot::SnapshotError;
