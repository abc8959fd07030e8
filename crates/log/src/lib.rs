//! The storage engine: a node's partition segments, write-ahead log and metadata files.
//!
//! A [`Storage`] holds all logs of a node; each [`PartitionLog`] appends through the one write-ahead log and
//! reads from its segments and its tail. It has no work of its own accord: the node's threads call `commit`,
//! `upkeep` and `retention`.
//!
//! Modules, lowest first. Each may import only from the lines before its own:
//!
//! - `batch`, `disk`, `large_copy`, `mutation`
//! - `chunk`, `committed`, `damage`, `disk_probe`, `errors`, `identity`, `mark`, `records`, `run_files`, `snapshot`, `torn`, `vote`, `write_back`
//! - `gather`, `wal`
//! - `checkpoint`, `options`
//! - `copies`, `partition`, `wal_directory`
//! - `storage`
//! - `directories`, `guard`

pub mod batch;
mod checkpoint;
mod chunk;
pub mod committed;
mod copies;
mod damage;
pub mod directories;
pub mod disk;
mod disk_probe;
mod errors;
mod gather;
mod guard;
mod identity;
mod large_copy;
pub mod mark;
mod mutation;
mod options;
mod partition;
pub mod records;
pub mod run_files;
pub mod snapshot;
mod storage;
pub mod torn;
pub mod vote;
mod wal;
mod wal_directory;
mod write_back;

pub use chunk::ChunkSlice;
pub use copies::{CopyEvent, CopyingDisk};
pub use damage::DamagedSegment;
pub use disk_probe::{DATA_PROBE, WAL_PROBE, probe_disk};
pub use errors::{AppendError, CutError, Fatal, ReadError, StorageError, UpkeepError, WalDirectoryError};
pub use guard::GuardedDisk;
pub use options::StorageOptions;
pub use partition::{Admission, MemoryRead, NonEmptyBatches, first_in_batch};
pub use partition::{Append, Appended, Behind, Checked, FileRange, LogConfig, MendError, PartitionLog, Piece, Place, ReadOutcome, ReadRequest, Replicate, TimestampOffset};
pub use partition::{Compact, CompactError, Compacted, Discarder, Inspected, RepairTerms, SegmentCopy, Throttle};
#[cfg(feature = "mutations")]
pub use mutation::Mutation;
pub use storage::{CopyStep, LogCopy, LogCopyError, Pressure, Recovered, Storage, wal_file_bytes};
pub use wal::commit::{Begun, Commit, OpenCommit};
pub use wal::recover::{AcceptedLoss, WalEnd, WalLoss};
pub use wal::{Lsn, SyncClass};
pub use wal_directory::{WalMove, find_wal_directory, preview_wal_directory, vacated_wal_directory};
pub use identity::{Identity, IdentityError};
