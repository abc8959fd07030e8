//! The rules of topics that are copied into Apache Iceberg tables (ADR 0080).
//!
//! ```text
//!  load the table ─▶ read from its offsets ─▶ write files ─▶ conditional commit ─▶ metadata record ─▶ delete
//!   `commit`          `position`               `upkeep`       `commit`              `record`           `commit`
//! ```
//! The table alone says how far it is. Its metadata record publishes the newest version, and makes retention wait (`hold`).
//! Upserts and merges follow the rules of `deletes`, and a key in several partitions those of `moved_keys`. `topic_changes` has
//! the records that go with the growth or the deletion of a topic, and `placeholders` finds the values that a change event lacks.
//! `flaws` decides which wrong rows are a problem of the cluster, and `heartbeat` whether a node is the clone of another.
//! `reason` has the kinds of a trouble and the causes that `table resume` lets pass, and `rebuild` keeps replaced rows.
//! `losses` finds the places at which a log may lack records, and `inherited` keeps the files of a clone's original.
//! `key_schemas` stops a table whose keys change their bytes. `restored` and `origins` move a table to a restored topic.
//! `recopy` lets the table of a mirror wait for the records that its link copies again. `older_rows` tells whether a new table would lack rows.
//! `doubted_rows` finds the new rows whose key one of the `recent_deletions` has deleted. `baseline` ends the report of mended rows.

mod baseline;
mod commit;
mod configs;
mod deletes;
mod doubted_rows;
mod flaws;
mod heartbeat;
mod hold;
mod inherited;
mod key_schemas;
mod losses;
mod moved_keys;
mod older_rows;
mod origins;
mod placeholders;
mod position;
mod reason;
mod rebuild;
mod recent_deletions;
mod recopy;
mod record;
mod restored;
#[cfg(test)]
mod tests;
mod topic_changes;
mod upkeep;

pub use baseline::{Baseline, RowFlaw};
pub use commit::{Found, Progress, Stop, Sweep};
pub use configs::{
    FOREIGN_IDS_MARK, INTERVAL_CONFIG, KEY_SCOPE_CONFIG, KeyScope, Mode, RETENTION_CONFIG, SUBJECTS_CONFIG,
    TABLE_CONFIG, TableSettings, UNWRAP_CONFIG, has_foreign_ids_mark, subject_topic, subjects,
};
pub(crate) use configs::{LEVEL_12_CONFIGS, check_table_configs, guards_rows};
pub use deletes::{DeadRows, are_keys_current, remaining_deletes, take_merged_deletes};
pub use doubted_rows::DoubtedRows;
pub(crate) use flaws::OUTSIDE_URL;
pub use flaws::{Flaws, OpenFlaws};
pub(crate) use heartbeat::CLONE_HAS_RUN;
pub use heartbeat::{Beat, Heartbeat, Standing, is_appended_by_copy};
pub use hold::{HOLD_MS, Hold};
pub use inherited::{FileHold, LastMachine};
pub use key_schemas::{KeyList, KeySchema, NO_KEY_SCHEMA, NUMBER_KEYS, is_plain_key};
pub use losses::{LogHistory, Runs, SetBack};
pub use moved_keys::{KeyOrder, KeyStamp, RecentKeys, RecentTimes, have_reached};
pub use origins::{Origin, Restore};
pub use placeholders::{Borrowed, Doubt, Unread};
pub use position::{Gap, Position, Reading};
pub use reason::{Accepted, Cause, Kind, Reason};
pub use rebuild::{Probation, is_written_since};
pub use recent_deletions::{DeletionSpan, RecentDeletions, SpanRecords};
pub use recopy::{LastRecord, PartedLog, Recopy};
pub(crate) use record::UNCHECKED;
pub use record::{Command, Head, Phase, Report, Table, TableRecord, Tables, Totals};
pub use topic_changes::{LACKS_DELETED_TOPIC, TopicEnds};
pub use upkeep::{FILES_PER_MERGE, FileFacts, FilePolicy, SnapshotFacts, expired_snapshots};

/// The level of `chronik.version` that tables need.
pub const LEVEL: i16 = 11;
