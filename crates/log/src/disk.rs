//! The disk below the log, for the crates that use the log.

pub use chronik_disk::*;
