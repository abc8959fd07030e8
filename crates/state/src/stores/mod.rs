//! A node with several disks: which directory is which store, and which store has which replica (ADR 0075).
//!
//! The node keeps both in a [`Ledger`] beside its metadata, so a disk that is missing, empty or old never passes for
//! the logs that it had. The cluster learns only that a replica is offline (`metadata/offline.rs`).

mod catch_up;
mod claims;
mod identify;
mod mount;
mod moves;
mod place;
mod stall;
#[cfg(test)]
mod tests;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;

pub use catch_up::{CatchUp, next_relocation, reserve_for_catch_up_bytes};
pub use claims::{Claim, StartId};
pub use identify::{Contents, Label, Rejection, Verdict};
pub use mount::{DataDisk, DiskFacts, MountEvidence, Unmounted, UnmountedUse};
pub use moves::{HeldCopy, has_caught_up, may_close, may_close_on_full_disk, may_reopen};
pub use place::{OnlineStore, Step};
pub use stall::{Stall, may_return};

use crate::ids::LogId;

/// The identity of a store. It moves with the disk, whatever its path.
pub type StoreId = [u8; 16];

/// The store in `data_dir`, which has the ledger and needs no label.
pub const FIRST_STORE_ID: StoreId = [0; 16];

/// A node's record of its stores and its replicas.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Ledger {
    /// Counts the saves of the ledger. It is durable before a label has it.
    pub generation: u32,
    /// The directories beside `data_dir` at the last start.
    pub paths: BTreeSet<String>,
    /// The first store is listed only for its path.
    pub stores: BTreeMap<StoreId, KnownStore>,
    /// The store of each replica. An entry is durable before its replica confirms a record.
    pub replicas: BTreeMap<LogId, StoreId>,
    /// The starts whose numbers the labels may have, oldest first.
    pub claims: Vec<Claim>,
    /// The generation before the first claim. A version without claims saves the ledger without both.
    pub unclaimed_until: Option<u32>,
    /// The stalled stores whose replicas are not rebuilt yet. It is not saved.
    pub awaited: BTreeSet<StoreId>,
    /// The stores that have returned from a stall since the start. It is not saved.
    pub returned: BTreeSet<StoreId>,
    /// The replica that is closed to change its store. It is not saved.
    pub switching: Option<LogId>,
}

/// A store as the node last saw it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KnownStore {
    pub path: String,
    /// Its label has had this stamp, durably.
    pub stamp: Stamp,
}

/// The age of a store. A running node raises it every second.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Stamp {
    /// See [`Ledger::generation`].
    pub generation: u32,
    pub count: u32,
}

impl Ledger {
    /// Returns whether `data_dir` lacks replicas, so that it must not be opened without the ledger.
    pub fn is_needed(&self) -> bool {
        self.replicas.values().any(|id| *id != FIRST_STORE_ID)
    }
}
