//! Backups in a store: their layout (docs/format.md), and the work for each batch. The command line talks to the cluster.

mod chunk;
pub mod journal;
mod lease;
mod manifest;
mod pin;
mod replay;
mod repository;
#[cfg(test)]
mod tests;

pub use chunk::{CHUNK_BYTES, Chunk, ChunkWriter, LastBatch};
pub use lease::{LEASE_DURATION, Lease, Purpose};
pub use manifest::{
    Acl, Configs, Contents, Credential, Group, GroupOffset, Manifest, Partition, Quota, ServerState, Settings,
    StateRecord, Summary, Topic,
};
pub use pin::{BACKUP_PIN_MS, Pin, PinListing, Pinned};
pub use replay::{Replay, first_after, has_earlier, has_marker_at};
pub use repository::{Inventory, Repository, is_id};

use crate::StoreError;

/// Why a backup cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("the object {0} is missing")]
    Missing(String),
    #[error("the object {key} is damaged: {why}")]
    Damaged { key: String, why: String },
    #[error("the object {key} has format version {version}, which this program cannot read")]
    Version { key: String, version: u64 },
    #[error("another backup command uses the store: {0}")]
    Busy(String),
    #[error("the command could not renew its lease {0} in time")]
    LeaseExpired(String),
}

impl BackupError {
    pub fn damaged(key: &str, why: impl ToString) -> BackupError {
        BackupError::Damaged { key: key.to_owned(), why: why.to_string() }
    }
}

/// Returns the XXH3 of `bytes` in 32 hexadecimal digits.
fn checksum(bytes: &[u8]) -> String {
    format!("{:032x}", twox_hash::XxHash3_128::oneshot(bytes))
}
