//! A node's member of the Raft group for metadata: stores its log, vote and snapshots before it sends messages.
//!
//! Only this crate may carry out the rounds of a member (`chronik-consensus`), so that the server and the simulator do it in the same
//! order. It has no clock, no network, no threads and no runtime: time is an argument, messages go to the caller's outbox.
//!
//! ```text
//!   events ──▶ MetadataRaft ──▶ messages                docs/format.md has the bytes
//!                │  ├────▶ journal.rs: entries           the log LogId::METADATA
//!                │  ├────▶ the vote                      metadata/vote
//!                │  └────▶ snapshot.rs                   metadata/*.snapshot
//!                ▼
//!             Applied, decision by decision
//! ```
//!
//! Modules, lowest first. Each may import only from the lines before its own:
//!
//! - `codec`, `lost_entry`, `order`
//! - `decision`, `error`
//! - `journal`
//! - `snapshot`
//! - `raft`
//! - `membership`, `open`

pub mod codec;
pub mod decision;
mod error;
mod journal;
pub mod lost_entry;
mod membership;
mod open;
pub mod order;
mod raft;
pub mod snapshot;

pub use codec::CodecError;
pub use error::{JournalError, OpenError};
pub use journal::{Journal, each_record, index_at, offset_of};
pub use open::{RaftOptions, Saved, check_whole, founded_alone, saved};
pub use raft::{Applied, Change, MetadataRaft, MetadataRaftError, StepError};
