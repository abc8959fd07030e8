//! Searches the partitions of a cluster, and builds their index ([ADR 0053](../../../docs/adr/0053-search.md)).
//!
//! The crate `query` decides which records are hits. This crate gives it the records, the index, threads and other nodes:
//!
//! ```text
//!  Search::page ──one share per leader──▶ LocalSearch ──waits for the ends──▶ Pool ──▶ PartitionSource ──▶ log, runs
//! ```
//!
//! Modules, lowest first. Each may import only from the lines before its own:
//!
//! - `error`, `pool`, `reader`
//! - `question`
//! - `index`, `messages`
//! - `follower`, `source`, `stable`
//! - `local`
//! - `search`
//! - `suggest`

mod error;
mod follower;
mod index;
mod local;
mod messages;
mod pool;
mod question;
mod reader;
mod search;
mod source;
mod stable;
mod suggest;

pub use chronik_controller::messages::Origin;
pub use chronik_query::Reason;
pub use error::{QuestionError, SearchError};
pub use follower::is_status_frame;
pub use index::{IndexLag, SharedDecoder};
pub use question::{ElasticEndpoint, Native, Question};
pub use search::{LogStatus, PageOptions, PartitionStatus, ReadableTopic, Search, SearchHandles, SearchMetrics};
pub use suggest::Answered;
