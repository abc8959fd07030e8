//! The fuzz targets: each passes untrusted bytes to one part of the server, as deep as they go, and panics when a
//! check fails. An engine drives them (`cargo xtask fuzz`), or a replay of what it found.

mod archive;
pub mod batches;
pub mod config;
mod forge;
mod lives;
pub mod logins;
mod memory;
pub mod principals;
pub mod queries;
mod random;
pub mod replay;
mod seeds;
pub mod requests;
pub mod runs;
pub mod sasl;
pub mod schemas;
pub mod segments;
mod storage;
pub mod wal;

pub use memory::{Limits, count_panics, within_bounds};

/// A target: its name, what it may allocate, and what it does with an input.
pub struct Target {
    /// As on the command line, and of its corpus.
    pub name: &'static str,
    /// Memory that one input may take.
    pub limits: Limits,
    /// Panics if an input breaks a promise.
    pub run: fn(&[u8]),
    /// Inputs to begin with.
    pub seeds: fn() -> Vec<(String, Vec<u8>)>,
}

/// All of them.
pub const TARGETS: &[Target] = &[
    Target { name: "requests", limits: requests::LIMITS, run: requests::run, seeds: requests::seeds },
    Target { name: "batches", limits: batches::LIMITS, run: batches::run, seeds: batches::seeds },
    Target { name: "wal", limits: wal::LIMITS, run: wal::run, seeds: wal::seeds },
    Target { name: "segments", limits: segments::LIMITS, run: segments::run, seeds: segments::seeds },
    Target { name: "config", limits: config::LIMITS, run: config::run, seeds: config::seeds },
    Target { name: "logins", limits: logins::LIMITS, run: logins::run, seeds: logins::seeds },
    Target { name: "sasl", limits: sasl::LIMITS, run: sasl::run, seeds: sasl::seeds },
    Target { name: "principals", limits: principals::LIMITS, run: principals::run, seeds: principals::seeds },
    Target { name: "schemas", limits: schemas::LIMITS, run: schemas::run, seeds: schemas::seeds },
    Target { name: "queries", limits: queries::LIMITS, run: queries::run, seeds: queries::seeds },
    Target { name: "runs", limits: runs::LIMITS, run: runs::run, seeds: runs::seeds },
];

/// The engine's own mutation of `size` bytes in a buffer of `size_max`: the new size is returned.
pub type Plain = fn(&mut [u8], usize, usize) -> usize;
