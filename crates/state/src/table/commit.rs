//! The rules that give each record exactly one row, with several writers, lost responses and other programs.
//!
//! Files and offsets change in one commit, which succeeds only on the version that the writer has loaded. Each file name has the
//! *term* of that version. A sweep commits a higher term: from then on no file of an earlier term can join the table, and those
//! without a reference can be deleted.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::key_schemas::KEY_SCHEMAS_MAX;
use super::{
    Baseline, Cause, LastRecord, Mode, Origin, Phase, Position, Reading, RecentDeletions, RecentTimes, Runs, Table,
    Unread,
};
use crate::ids::{LeaderEpoch, Offset, TimestampMs, TopicId};
use crate::rule::{Rule, upheld};

/// The writer's state, which each commit stores in its snapshot and in a table property.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Progress {
    pub term: u64,
    /// The sequence number of the snapshot; 0 before the first.
    pub sequence: i64,
    pub topic_id: TopicId,
    pub mode: Mode,
    /// By partition.
    pub positions: Vec<Position>,
    pub rows: u64,
    pub bad_rows: u64,
    pub missed_offsets: u64,
    /// The rows of an upsert table whose key has another row, in another partition.
    pub doubled_rows: u64,
    /// The records that may have left a stale row of their key in another partition.
    pub undeleted_rows: u64,
    /// The last turn did not read all that the partitions had, so unread records may be older than some rows.
    pub is_partial: bool,
    /// `doubled_rows` was measured when the table had caught up, and ever since.
    pub has_counted_keys: bool,
    /// The table has never been complete.
    pub is_first_copy: bool,
    /// The first copy had only timestamps, or not all records, to order the records of a key in several partitions.
    /// Or two such records had the same timestamp.
    pub has_guessed_order: bool,
    /// The rows that this may concern, at most. `u64::MAX` means all. A rebuilt table begins with the
    /// [doubtful ones](Table::doubtful_rows) of the old one.
    pub guessed_rows: u64,
    /// No later snapshot has added a guess; 0 if an earlier version has stored the progress.
    pub guessed_sequence: i64,
    /// See [`Flaws`](super::Flaws).
    pub bad_sequence: i64,
    pub stale_sequence: i64,
    pub baseline: Option<Baseline>,
    /// The same; `None` until a writer of version 0.15 has looked.
    pub has_old_rows: Option<bool>,
    /// By partition, while `is_partial`. Without the key scope `topic`, versions up to 0.20.5 counted only deletions.
    pub recent_times: BTreeMap<i32, RecentTimes>,
    /// While `is_partial`: the offsets of those deletions.
    pub recent_deletions: RecentDeletions,
    /// A writer of version 0.14 has read recent records, and did not store their times.
    pub lacks_recent_times: bool,
    /// By partition, in an upsert table.
    pub unread: BTreeMap<i32, Unread>,
    /// By partition, with the key scope `topic`: a missed record of another partition may have replaced the rows before it.
    pub doubted_ends: BTreeMap<i32, Offset>,
    /// By partition, in an upsert table whose topic may have lost records.
    pub runs: BTreeMap<i32, Runs>,
    /// The fingerprints of the schemas that the keys of an upsert table have had.
    pub key_schemas: Vec<u32>,
    /// The same for the schemas in a header or by a GUID, and in JSON that Connect would spell differently.
    pub loose_key_schemas: Vec<u32>,
    /// The same for the forms of Debezium's keys that are single values.
    pub key_values: Vec<u32>,
    /// The same for the further names in those that read `Struct{…}`.
    pub key_names: Vec<u32>,
    /// An upsert table that does not unwrap has had a record of Debezium.
    pub has_met_debezium: bool,
    /// While `is_partial`, by partition and [list](super::KeyList): the index of the schema that it has reached. Without
    /// an entry, that is the last.
    pub reached_key_schemas: BTreeMap<(usize, u8), usize>,
    /// In an upsert table: the first of the last added partitions, and the time at which the writer has found them.
    pub growth: Option<(i32, TimestampMs)>,
    /// The JSON Schema of the topic's subject has typed the last value without a schema ID.
    pub has_json_subject: bool,
    /// The unclean epochs of the partitions that had one at the last commit; `None` until a writer has looked at this topic.
    pub unclean_epochs: Option<BTreeMap<i32, LeaderEpoch>>,
    /// The part of `missed_offsets` that deleted topics have left, and that a restore can bring back.
    pub lacked_offsets: u64,
    /// By partition: the log start offset at which the table has begun, or to which it had to go on.
    pub passed_ends: Vec<Offset>,
    /// By partition: the end of the last offsets that compaction had left without records. An upsert table forgets it when it has
    /// caught up.
    pub compacted_ends: Vec<Offset>,
    /// By partition, in a mirror.
    pub last_records: BTreeMap<i32, LastRecord>,
    /// With the key scope `topic`: the records that one in another partition has replaced or deleted. Compaction never removes them.
    /// See also [`Progress::keep_doubts`].
    pub superseded_records: u64,
    /// The last topics of the table, with the present one; empty while that is its first, and was not restored.
    pub origins: Vec<Origin>,
    /// The table has all records that were committed before this time. Until it first has, the time of its creation.
    pub complete_ms: TimestampMs,
    /// The time of the last commit that was no sweep.
    pub changed_ms: TimestampMs,
    pub swept_ms: TimestampMs,
}

/// The progress in a loaded table.
#[derive(Debug, Clone)]
pub struct Found {
    /// A rollback does not change the property.
    pub property: Progress,
    /// That of the newest snapshot of the main branch that has one.
    pub snapshot: Option<Progress>,
    /// The sequence number of the oldest snapshot of that branch that has not expired; 0 without snapshots.
    pub oldest_sequence: i64,
}

/// The reason why a table needs an operator.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Stop {
    #[error(
        "the table belongs to an earlier topic of this name. `table rebuild` replaces its rows; `table resume` keeps them, \
         and adds all records of the new topic, also those that a link has copied a second time"
    )]
    OtherTopic,
    #[error(
        "another program has rolled the table back. `table resume` adds the records after its present snapshot again; \
         `table rebuild` replaces all rows"
    )]
    RolledBack,
    #[error(
        "another program has rolled the table back to a snapshot without offsets. `table rebuild` replaces all rows"
    )]
    OffsetsLost,
    #[error(
        "partition {partition} has lost its records from offset {offset} on, and the table has rows of them. \
         If this cluster runs on a copy of another's data, first give it another `tables.url`. \
         `table resume` keeps these rows, and an upsert table their updates and deletions. It adds the records that get these \
         offsets next, also those that the link of a mirror copies again. `table rebuild` writes a new table"
    )]
    Truncated { partition: usize, offset: Offset },
    #[error(
        "partition {partition} no longer has all records from offset {offset} on, so the table may keep rows of deleted \
         keys. `table rebuild` replaces all rows; `table resume` keeps them"
    )]
    MissedTombstone { partition: usize, offset: Offset },
    #[error(
        "the key at offset {offset} of partition {partition} has another schema than earlier keys, or other columns, \
         or has gained or lost a schema. Its bytes identify a row, so it would not replace the older row of its key. \
         `table resume` goes on, and keeps such rows. After {KEY_SCHEMAS_MAX} schemas of its keys, a table stops for no further one"
    )]
    OtherKeySchema { partition: usize, offset: Offset },
    #[error(
        "the subject whose JSON Schema has typed the values was deleted or lost, so the record at offset {offset} of partition \
         {partition} would get nulls in its columns. Register the schema again, and run `table resume`. Without the schema, \
         `table resume` writes the values into `_text`"
    )]
    LostSubject { partition: usize, offset: Offset },
    #[error(
        "an unclean election, a recovery or an older disk may have given up records of partition {partition} before the table \
         got them. Their number is unknown. `table resume` acknowledges that, and keeps all rows"
    )]
    GivenUp { partition: i32 },
    #[error(
        "the restore may have brought back records before offset {offset} of partition {partition} that the table has passed, \
         because they were deleted or compacted, or an earlier restore lacked them. `table rebuild` writes a new table with all records of \
         the topic; `table resume` goes on without them"
    )]
    PassedRecords { partition: usize, offset: Offset },
}

/// The permission to delete unused files.
#[derive(Debug, Clone, Copy)]
pub struct Sweep {
    term: u64,
}

impl Found {
    /// Returns the progress from which the writer continues. `record` was read before the table.
    pub fn continuation(self, record: &Table, topic_id: TopicId) -> Result<Progress, Stop> {
        let Found { property, snapshot, oldest_sequence } = self;
        let is_resuming = record.phase == Phase::Resuming;
        let mut progress = match snapshot {
            _ if !upheld(Rule::RollbacksStopTables) => property.clone(),
            Some(snapshot) => Progress { term: property.term, ..snapshot },
            // Other programs have committed since, and expired the writer's snapshots.
            None if property.sequence == 0 || oldest_sequence > property.sequence => property.clone(),
            None => return Err(Stop::OffsetsLost),
        };
        if progress.sequence < property.sequence.max(record.head.sequence) && !is_resuming {
            return Err(Stop::RolledBack);
        }
        if is_resuming && progress.sequence == record.head.sequence && !progress.has_passed_over(record.head.topic_id) {
            // The record has the ends that shortened logs had at the stop. They may have grown again in the same leader epoch.
            for (partition, (own, &offset)) in progress.positions.iter_mut().zip(&record.head.offsets).enumerate() {
                if offset < own.offset && !record.accepted().has(Cause::Truncated) {
                    return Err(Stop::Truncated { partition, offset });
                }
                own.offset = own.offset.min(offset);
            }
        }
        if progress.has_guessed_order && progress.guessed_sequence == 0 {
            progress.guessed_sequence = progress.sequence;
        }
        if progress.sequence == record.head.sequence {
            // `table resume` acknowledges it in the record.
            progress.has_guessed_order &= record.head.totals.has_guessed_order;
        }
        if !upheld(Rule::TablesKeepTheirOffsets) {
            progress.positions.iter_mut().zip(&record.head.offsets).for_each(|(own, offset)| own.offset = *offset);
        }
        match progress.topic_id == topic_id || !upheld(Rule::TablesKeepTheirTopic) {
            true => Ok(progress),
            false if record.accepted().has(Cause::OtherTopic) => {
                progress.leave_for(topic_id, record);
                let (positions, unread, doubted_ends) = (Vec::new(), BTreeMap::new(), BTreeMap::new());
                let (has_json_subject, unclean_epochs, runs) = (false, None, BTreeMap::new());
                Ok(Progress {
                    topic_id,
                    positions,
                    unread,
                    doubted_ends,
                    has_json_subject,
                    unclean_epochs,
                    runs,
                    reached_key_schemas: BTreeMap::new(),
                    last_records: BTreeMap::new(),
                    superseded_records: 0,
                    ..progress
                })
            }
            false => Err(Stop::OtherTopic),
        }
    }
}

impl Progress {
    /// Returns whether files that continue this progress may be committed to the table as it was loaded after a failed commit.
    /// Position deletes may not: another program may have rewritten their rows.
    pub fn may_commit_again(&self, reloaded: &Progress) -> bool {
        (!self.mode.is_upsert() || !upheld(Rule::UpsertsAreNotCommittedAgain))
            && (self.positions == reloaded.positions || !upheld(Rule::RetriesNeedTheSameOffsets))
            && (self.term == reloaded.term || !upheld(Rule::RetriesNeedTheSameTerm))
    }

    /// Notes whether the topic's subject has a JSON Schema for the value at `offset`, or has no schema at all.
    pub fn pass_subject(
        &mut self,
        has_json: bool,
        partition: usize,
        offset: Offset,
        reading: Reading,
    ) -> Result<(), Stop> {
        if self.has_json_subject
            && !has_json
            && !reading.accepted.has(Cause::LostSubject)
            && upheld(Rule::LostSubjectsStopTables)
        {
            return Err(Stop::LostSubject { partition, offset });
        }
        self.has_json_subject = has_json;
        Ok(())
    }

    /// Returns the progress that a sweep commits.
    #[must_use]
    pub fn next_term(&self, now_ms: TimestampMs) -> Progress {
        Progress { term: self.term.saturating_add(1), swept_ms: now_ms, ..self.clone() }
    }

    /// Returns the time of the next sweep; `None` once an idle table has only the files of its last snapshot.
    pub fn sweep_due_ms(&self, snapshot_retention_ms: i64) -> Option<TimestampMs> {
        let is_clean = self.swept_ms > self.changed_ms.saturating_add(snapshot_retention_ms);
        (!is_clean).then(|| self.swept_ms.saturating_add(snapshot_retention_ms / 6))
    }
}

impl Sweep {
    /// Returns the permission after a successful commit, if the metadata leader has accepted that too. The store alone does not
    /// suffice: a paused writer succeeds in writing a version that was deleted long ago.
    pub fn after(committed: &Progress, is_accepted: bool) -> Option<Sweep> {
        (is_accepted || !upheld(Rule::OnlyAcceptedCommitsDelete)).then_some(Sweep { term: committed.term })
    }

    /// `term` is `None` for the file of another program. References are those of all snapshots of the committed version.
    pub fn deletes(self, term: Option<u64>, is_referenced: bool) -> bool {
        term.map_or(!upheld(Rule::SweepsSpareForeignFiles), |term| {
            term < self.term || !upheld(Rule::SweepsSpareTheirTerm)
        }) && (!is_referenced || !upheld(Rule::ReferencedFilesStay))
    }
}
