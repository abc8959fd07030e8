//! Runs the continuous backup on the metadata leader, and restores an empty cluster from it (ADR 0077).
//!
//! [`chronik_backup`] does the work, as a Kafka client on local connections. A node without `backup.continuous` or
//! `backup.restore_from` has no [`Journal`].
//!
//! Modules, lowest first. Each may import only from the lines before its own:
//!
//! - `faults`
//! - `journal`, `log_lines`
//! - `former`
//! - `age`, `notes`, `start`
//! - `thread`

mod age;
mod faults;
mod former;
mod journal;
mod log_lines;
mod notes;
mod start;
mod thread;

pub use chronik_operations::status::backup::is_failing;
pub use faults::RestoreFaults;
pub use journal::{Journal, JournalHandles, LAST_POINT_TIMEOUT_IN_CLUSTER, warn_of_last_point};
pub use thread::spawn;
