//! The index. A *block* is whole batches with at least 64 KiB of records. A *run* is an immutable file that says, for
//! consecutive blocks of one partition, which blocks cannot contain a hit.
//!
//! A run names offsets, never byte positions, so it stays valid after compaction and tiering. `docs/format.md` has the
//! byte map.

mod bits;
mod block_set;
mod bucket;
mod build;
mod layout;
mod merge;
mod postings;
mod read;
mod write;

pub(crate) use self::block_set::BlockSet;
pub use self::build::{RunBuilder, RunOptions};
pub(crate) use self::layout::{Block, PAGE_BLOCKS};
pub use self::layout::{RunError, RunInfo, RunOwner};
pub use self::merge::{merge_runs, runs_to_merge};
pub use self::read::{Run, RunFile};
