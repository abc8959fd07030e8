//! The record of a table.

use std::sync::Arc;

use chronik_state::table::{self as state, Flaws, Head, Mode, Phase, TableRecord, Totals};
use prost::Message;

use super::{CodecError, topic};

/// A phase is stored as its index.
const PHASES: [Phase; 4] = [Phase::Running, Phase::Stopped, Phase::Resuming, Phase::Deleting];

#[derive(Clone, PartialEq, Message)]
pub(super) struct Table {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(fixed64, tag = "2")]
    id: u64,
    #[prost(uint32, tag = "3")]
    phase: u32,
    #[prost(string, optional, tag = "4")]
    trouble: Option<String>,
    #[prost(uint64, tag = "5")]
    acknowledged_offsets: u64,
    /// Absent if the table is removed.
    #[prost(message, optional, tag = "6")]
    head: Option<TableHead>,
    /// From level 13 on.
    #[prost(int64, tag = "7")]
    acknowledged_sequence: i64,
    #[prost(bool, tag = "8")]
    was_off: bool,
    #[prost(bool, tag = "9")]
    has_unseen_stale_rows: bool,
    /// From level 14 on.
    #[prost(bool, tag = "10")]
    has_older_rows: bool,
}

/// The encoding of a table's newest commit, which its writer also sends to the metadata leader.
#[derive(Clone, PartialEq, Message)]
pub struct TableHead {
    #[prost(string, tag = "1")]
    directory: String,
    #[prost(string, tag = "2")]
    metadata_location: String,
    #[prost(uint64, tag = "3")]
    version: u64,
    #[prost(int64, tag = "4")]
    sequence: i64,
    #[prost(bytes = "vec", tag = "5")]
    topic_id: Vec<u8>,
    #[prost(string, tag = "6")]
    mode: String,
    #[prost(int64, repeated, tag = "7")]
    offsets: Vec<i64>,
    #[prost(uint64, tag = "8")]
    rows: u64,
    #[prost(uint64, tag = "9")]
    bad_rows: u64,
    #[prost(uint64, tag = "10")]
    files: u64,
    #[prost(uint64, tag = "11")]
    bytes: u64,
    #[prost(uint64, tag = "12")]
    missed_offsets: u64,
    #[prost(int64, tag = "13")]
    committed_ms: i64,
    #[prost(int64, tag = "14")]
    complete_ms: i64,
    /// A node of level 11 skips this and the later ones, and then only lacks the figure.
    #[prost(uint64, tag = "15")]
    stale_rows: u64,
    #[prost(bool, tag = "16")]
    has_counted_keys: bool,
    #[prost(bool, tag = "17")]
    has_guessed_order: bool,
    /// From level 13 on, as are the later ones.
    #[prost(int64, tag = "18")]
    bad_sequence: i64,
    #[prost(int64, tag = "19")]
    stale_sequence: i64,
    #[prost(uint64, tag = "20")]
    guessed_rows: u64,
    #[prost(bool, tag = "21")]
    has_old_rows: bool,
    #[prost(uint64, tag = "22")]
    mixed_columns: u64,
    #[prost(uint64, tag = "23")]
    split_columns: u64,
}

impl From<&TableRecord> for Table {
    fn from(record: &TableRecord) -> Self {
        let name = record.name.clone();
        let Some(table) = &record.table else { return Table { name, ..Table::default() } };
        Table {
            name,
            id: table.id,
            phase: PHASES.iter().position(|phase| *phase == table.phase).expect("all phases are listed") as u32,
            trouble: table.trouble.clone(),
            acknowledged_offsets: table.acknowledged_offsets,
            acknowledged_sequence: table.acknowledged_sequence,
            was_off: table.was_off,
            has_older_rows: table.has_older_rows,
            has_unseen_stale_rows: table.has_unseen_stale_rows,
            head: Some(table.head.clone().into()),
        }
    }
}

impl TryFrom<Table> for TableRecord {
    type Error = CodecError;

    fn try_from(table: Table) -> Result<Self, CodecError> {
        let Table {
            name,
            id,
            phase,
            trouble,
            acknowledged_offsets,
            acknowledged_sequence,
            was_off,
            has_older_rows,
            has_unseen_stale_rows,
            head,
        } = table;
        let phase = *PHASES.get(phase as usize).ok_or(CodecError::UnknownKind)?;
        let head = head.map(Head::try_from).transpose()?;
        Ok(TableRecord {
            name,
            table: head.map(|head| {
                Arc::new(state::Table {
                    id,
                    phase,
                    trouble,
                    acknowledged_offsets,
                    acknowledged_sequence,
                    has_unseen_stale_rows,
                    was_off,
                    has_older_rows,
                    head,
                })
            }),
        })
    }
}

impl From<Head> for TableHead {
    fn from(head: Head) -> Self {
        let Head {
            directory,
            metadata_location,
            version,
            sequence,
            topic_id,
            mode,
            offsets,
            totals,
            committed_ms,
            complete_ms,
        } = head;
        let Totals {
            rows,
            bad_rows,
            files,
            bytes,
            missed_offsets,
            stale_rows,
            has_counted_keys,
            has_guessed_order,
            flaws,
        } = totals;
        let Flaws { bad_sequence, stale_sequence, guessed_rows, has_old_rows, mixed_columns, split_columns } = flaws;
        let (topic_id, mode) = (topic_id.0.to_vec(), mode.name().to_owned());
        TableHead {
            directory,
            metadata_location,
            version,
            sequence,
            topic_id,
            mode,
            offsets,
            rows,
            bad_rows,
            files,
            bytes,
            missed_offsets,
            stale_rows,
            has_counted_keys,
            has_guessed_order,
            bad_sequence,
            stale_sequence,
            guessed_rows,
            has_old_rows,
            mixed_columns,
            split_columns,
            committed_ms,
            complete_ms,
        }
    }
}

impl TryFrom<TableHead> for Head {
    type Error = CodecError;

    fn try_from(head: TableHead) -> Result<Self, CodecError> {
        let TableHead {
            rows,
            bad_rows,
            files,
            bytes,
            missed_offsets,
            stale_rows,
            has_counted_keys,
            has_guessed_order,
            ..
        } = head;
        let TableHead {
            bad_sequence, stale_sequence, guessed_rows, has_old_rows, mixed_columns, split_columns, ..
        } = head;
        let flaws = Flaws { bad_sequence, stale_sequence, guessed_rows, has_old_rows, mixed_columns, split_columns };
        let totals = Totals {
            rows,
            bad_rows,
            files,
            bytes,
            missed_offsets,
            stale_rows,
            has_counted_keys,
            has_guessed_order,
            flaws,
        };
        let (topic_id, mode) = (topic(&head.topic_id)?, Mode::parse(&head.mode).ok_or(CodecError::UnknownKind)?);
        let TableHead { directory, metadata_location, version, sequence, offsets, committed_ms, complete_ms, .. } =
            head;
        Ok(Head {
            directory,
            metadata_location,
            version,
            sequence,
            topic_id,
            mode,
            offsets,
            totals,
            committed_ms,
            complete_ms,
        })
    }
}

#[cfg(test)]
mod tests {
    use chronik_state::ids::TopicId;
    use chronik_state::metadata::record::Record;

    use super::*;
    use crate::codec::{decode, encode};

    #[test]
    fn every_field_of_a_table_is_stored() {
        let head = Head {
            directory: "d".into(),
            metadata_location: "m".into(),
            version: 1,
            sequence: 2,
            topic_id: TopicId([3; 16]),
            mode: Mode::Debezium,
            offsets: vec![0, 4],
            totals: Totals {
                rows: 5,
                bad_rows: 6,
                files: 7,
                bytes: 8,
                missed_offsets: 9,
                stale_rows: 14,
                has_counted_keys: true,
                has_guessed_order: true,
                flaws: Flaws {
                    bad_sequence: 15,
                    stale_sequence: 16,
                    guessed_rows: 17,
                    has_old_rows: true,
                    mixed_columns: 18,
                    split_columns: 19,
                },
            },
            committed_ms: 10,
            complete_ms: 11,
        };
        let table = |phase| state::Table {
            id: 12,
            phase,
            trouble: Some("t".into()),
            acknowledged_offsets: 13,
            acknowledged_sequence: 18,
            has_unseen_stale_rows: true,
            was_off: true,
            has_older_rows: true,
            head: head.clone(),
        };
        for table in PHASES.map(table).map(Arc::new).map(Some).into_iter().chain([None]) {
            let (record, mut bytes) = (Record::Table(TableRecord { name: "n".into(), table }), Vec::new());
            encode(&record, &mut bytes);
            assert_eq!(decode(&bytes), Ok(record));
        }
    }
}
