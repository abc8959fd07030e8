//! Runs the continuous backup on the metadata leader, and restores an empty cluster from it (ADR 0077).
//!
//! [`chronik_backup`] does the work, as a Kafka client on local connections. A node without `backup.continuous` has no [`Journal`].
//!
//! Modules, lowest first. Each may import only from the lines before its own:
//!
//! - `journal`, `log_lines`
//! - `start`
//! - `thread`

mod journal;
mod log_lines;
mod start;
mod thread;

pub use journal::{Journal, JournalHandles};
pub use thread::spawn;
