//! Turns fetched batches into Parquet files and position deletes. It computes, and so runs beside the event loop.

use std::collections::BTreeMap;
use std::ops::Range;

use chronik_client::consumer::Aborted;
use chronik_client::records::{Batch, BatchError, Batches, RecordStream, Streamed};
use chronik_state::ids::Offset;
use chronik_state::table::{
    Borrowed, Cause, DoubtedRows, Gap, KeyOrder, KeyScope, KeyStamp, Kind, LastRecord, LogHistory, Position, Progress,
    Reading, Reason, Unread,
};
use chronik_table_rows::{
    FileError, HEADERS_MAX, ParquetFile, Pushed, Record, RowPlace, RowWriter, Stub, Unchanged, write_deletes,
};
use chronik_wire::messages::fetch_response::PartitionData;
use twox_hash::XxHash32;

use crate::budget::Budget;
use crate::error::Trouble;
use crate::key_schemas;
use crate::keys::{KeyHash, Keys, Row};
use crate::names::{self, FileKind};
use crate::registry::{CONNECT_JSON, Registry};

/// Each change of the columns ends a file.
const FILES_PER_COMMIT: usize = 16;
/// The memory of one position delete while its file is written.
const DELETE_BYTES: usize = 32;
/// The memory of one row with placeholders until it is complete.
const STUB_BYTES: usize = 256;

/// The memory of one doubted row.
const DOUBT_BYTES: usize = 64;

/// The rows of the next commit.
pub(crate) struct Converter {
    pub(crate) budget: Budget,
    pub(crate) directory_url: String,
    pub(crate) reading: Reading,
    pub(crate) delete_retention_ms: i64,
    pub(crate) is_compacted: bool,
    pub(crate) is_mirror: bool,
    /// The source of the copied records was compacted once.
    pub(crate) was_compacted: bool,
    /// See [`Table::was_off`](chronik_state::table::Table::was_off).
    pub(crate) was_off: bool,
    /// By partition.
    pub(crate) histories: Vec<LogHistory>,
    /// `Partition` only if the topic and the rows of the table have one partition.
    pub(crate) key_scope: KeyScope,
    /// The ends of the partitions when the turn began, with open transactions if they are known.
    pub(crate) ends: Vec<Offset>,
    pub(crate) registry: Registry,
    pub(crate) rows: RowWriter,
    /// Its positions cover exactly the converted records.
    pub(crate) progress: Progress,
    pub(crate) keys: Option<Keys>,
    pub(crate) output: Output,
}

#[derive(Default)]
pub(crate) struct Output {
    /// With their URLs.
    pub(crate) files: Vec<(String, ParquetFile)>,
    pub(crate) deletes: Option<ParquetFile>,
    /// The rows that have to be written again with the values for their placeholders. `deletes` has them.
    pub(crate) stubs: Vec<(Stub, Vec<Borrowed>)>,
    pub(crate) doubted: DoubtedRows<KeyHash>,
    /// One of the `stubs` is a row of an earlier commit.
    pub(crate) has_changed_rows: bool,
    dead: Vec<Row>,
    /// The hash of the last record of the current batch, once it is converted.
    last_hash: u32,
    /// The live rows with placeholders.
    unchanged: BTreeMap<Row, Vec<Lacked>>,
}

/// A placeholder, and the row that has its value so far.
struct Lacked {
    value: Unchanged,
    source: Option<RowPlace>,
    search: Borrowed,
    /// The next record of the key may take the value. That of a deleted row is not.
    is_lent: bool,
}

impl Converter {
    /// Returns whether the output has to be committed before the next record.
    pub(crate) fn is_full(&self) -> bool {
        let Output { files, dead, unchanged, doubted, .. } = &self.output;
        let bytes = files.iter().map(|(_, file)| file.bytes.len()).sum::<usize>()
            + dead.len() * DELETE_BYTES
            + doubted.count() * DOUBT_BYTES
            + unchanged.len() * STUB_BYTES;
        files.len() >= FILES_PER_COMMIT || bytes >= self.budget.file_bytes / 2
    }

    /// Converts the batches before `end`. Later ones may have schemas that were unknown earlier in this turn.
    pub(crate) fn convert(&mut self, partition: usize, fetched: &PartitionData, end: Offset) -> Result<(), Trouble> {
        let aborted = fetched.aborted_transactions.iter().flatten();
        let mut aborted = Aborted::new(&Vec::from_iter(aborted.map(|found| (found.producer_id, found.first_offset))));
        let damaged = |error| Trouble::Wait(format!("partition {partition} cannot be read: {error}"));
        for batch in Batches::new(fetched.records.as_deref().unwrap_or_default()) {
            let (batch, position) = (batch.map_err(damaged)?, self.progress.positions[partition]);
            if position.offset >= end || self.is_full() {
                break;
            }
            let has_rows = !aborted.contains(&batch).map_err(damaged)? && !batch.is_control();
            let mut offsets = batch.base_offset().max(position.offset)..batch.next_offset();
            if offsets.is_empty() {
                continue;
            }
            self.progress.pass_epoch(partition, &self.histories[partition], batch.leader_epoch());
            if batch.record_count() == 0 {
                offsets.start = self.histories[partition].skip_missed(offsets.start, offsets.end);
            }
            if offsets.start > position.offset {
                self.progress.pass_gap(
                    partition,
                    Gap::Deleted(offsets.start.abs_diff(position.offset)),
                    self.reading,
                )?;
                self.pass_unread(partition, offsets.start, Offset::MAX);
            }
            // One header beyond the limit makes the row bad.
            let next_offset =
                match has_rows.then(|| RecordStream::new(batch, self.budget.record_bytes, HEADERS_MAX + 1)) {
                    Some(Ok(records)) => {
                        self.convert_records(partition, &batch, records, offsets, fetched.high_watermark)?
                    }
                    Some(Err(error @ BatchError::Checksum { .. })) => return Err(damaged(error)),
                    Some(Err(error)) => self.convert_unreadable(partition, &batch, offsets, &error)?,
                    None => offsets.end,
                };
            let batch_ms = if batch.record_count() > 0 { batch.max_timestamp_ms().max(-1) } else { -1 };
            let record_hash = std::mem::take(&mut self.output.last_hash);
            self.progress.positions[partition] =
                Position { batch_ms, record_hash, ..position.moved_to(next_offset, batch.leader_epoch()) };
        }
        Ok(())
    }

    /// Completes the output.
    pub(crate) fn finish(&mut self) -> Result<(), Trouble> {
        self.finish_file()?;
        if let Some(keys) = &mut self.keys {
            for (row, values) in std::mem::take(&mut self.output.unchanged) {
                keys.count_dead(row);
                self.output.dead.push(row);
                let (values, searches) = values.into_iter().map(|it| ((it.value, it.source), it.search)).unzip();
                self.output.stubs.push((Stub { row: row.place(), values }, searches));
            }
            self.output.deletes =
                write_deletes(&mut Vec::from_iter(self.output.dead.iter().map(|row| keys.place(*row))))?;
        }
        Ok(())
    }

    /// Returns the next offset. It lies within the batch if the output is full.
    fn convert_records(
        &mut self,
        partition: usize,
        batch: &Batch<'_>,
        mut records: RecordStream<'_>,
        offsets: Range<Offset>,
        high_watermark: Offset,
    ) -> Result<Offset, Trouble> {
        let (mut next_offset, mut converted) = (offsets.start, 0);
        let is_copy = self.histories[partition].is_copied(batch.leader_epoch());
        let may_be_compacted = !batch.is_marker_filler();
        let gaps_are_removals = (self.is_compacted || !is_copy) && may_be_compacted;
        // A topic may have been compacted for a time while its table was off, and have been restored since.
        let gaps_were_removals = (self.was_compacted || self.was_off) && may_be_compacted;
        let pass_compacted = |converter: &mut Converter, compacted: Range<Offset>| {
            if !compacted.is_empty() && gaps_are_removals {
                converter.pass_removed(partition, compacted.end, high_watermark);
            } else if !compacted.is_empty() && gaps_were_removals {
                converter.pass_unread(partition, compacted.end, high_watermark);
            }
        };
        if !self.is_mirror {
            self.progress.last_records.remove(&(partition as i32));
        }
        let mut unread = batch.record_count();
        while next_offset < offsets.end && !self.is_full() {
            unread = unread.saturating_sub(1);
            match records.next_record() {
                Ok(Some(read)) if read.record.offset < offsets.start => {}
                Ok(Some(read)) => {
                    pass_compacted(self, next_offset..read.record.offset);
                    self.convert_record(partition as i32, &read, is_copy)?;
                    if read.record.offset == offsets.end - 1 {
                        self.output.last_hash = record_hash(&read);
                    }
                    if self.is_mirror && (unread == 0 || self.is_full()) {
                        self.progress.last_records.insert(partition as i32, last_record(&read));
                    }
                    (next_offset, converted) = (read.record.offset.saturating_add(1).min(offsets.end), converted + 1);
                }
                Ok(None) => {
                    pass_compacted(self, next_offset..offsets.end);
                    next_offset = offsets.end;
                }
                Err(error) => return self.convert_unreadable(partition, batch, next_offset..offsets.end, &error),
            }
        }
        let count = next_offset.abs_diff(offsets.start).saturating_sub(converted);
        if count > 0 && is_copy {
            self.progress.pass_hole();
        }
        if count > 0 && (gaps_are_removals || gaps_were_removals) {
            let is_copy = is_copy && !self.was_off;
            let gap = Gap::Compacted { count, delete_retention_ms: self.delete_retention_ms, is_copy };
            self.progress.pass_gap(partition, gap, self.reading)?;
            self.progress.pass_compacted(partition, next_offset);
        }
        Ok(next_offset)
    }

    /// Notes offsets without records. Unlike compaction, a repair leaves no later record of their keys.
    fn pass_removed(&mut self, partition: usize, end: Offset, high_watermark: Offset) {
        self.pass_unread(partition, end, high_watermark);
        if !self.is_compacted {
            let moving_ends: &[Offset] = if self.key_scope == KeyScope::Topic { &self.ends } else { &[] };
            self.progress.begin_run(partition, end, moving_ends);
        }
    }

    /// Notes offsets whose records the table never gets. See [`Unread`].
    pub(crate) fn pass_unread(&mut self, partition: usize, end: Offset, replaced_before: Offset) {
        self.progress.note_unread(partition, Unread { end, replaced_before });
        if replaced_before == Offset::MAX && self.key_scope == KeyScope::Topic {
            self.progress.doubt_other_partitions(partition, &self.ends);
        }
        self.progress.guess_after_gap(self.key_scope);
    }

    /// Notes the offsets before the `starts` of a first copy. One of them may have changed the value of a key from another partition.
    pub(crate) fn pass_deleted_starts(&mut self, starts: &[Offset]) {
        let moves_keys = self.key_scope == KeyScope::Topic;
        for (partition, end) in starts.iter().copied().enumerate().filter(|(_, start)| moves_keys && *start > 0) {
            self.progress.note_unread(partition, Unread { end, replaced_before: Offset::MAX });
        }
    }

    fn convert_record(&mut self, partition: i32, read: &Streamed<'_>, is_copy: bool) -> Result<(), Trouble> {
        let headers = Vec::from_iter(read.record.headers.iter().map(|header| (header.key, header.value)));
        let chronik_client::records::Record { offset, timestamp_ms, key, value, .. } = read.record;
        let record = Record { partition, offset, timestamp_ms, key, value, headers: &headers };
        if is_copy {
            self.registry.check_copied(&record)?;
        }
        if is_copy && self.registry.may_be_behind && value.is_some_and(needs_latest_schema) {
            return Err(Trouble::LacksSchemas);
        }
        self.check_key(&record)?;
        if !read.is_cut {
            return self.push(&record, |rows, registry| rows.push(&record, registry));
        }
        let reason = format!(
            "the record has more than {} MiB, so only the topic has its value and headers",
            self.budget.record_bytes >> 20
        );
        self.push(&record, |rows, _| rows.push_unreadable(&record, &reason))
    }

    fn check_key(&mut self, record: &Record<'_>) -> Result<(), Trouble> {
        let Some(Keys { sample, .. }) = &mut self.keys else { return Ok(()) };
        key_schemas::check(record, sample, &mut self.progress, &mut self.registry, self.reading)
    }

    /// Gives each record of a damaged batch a bad row without its bytes. Returns the next offset.
    fn convert_unreadable(
        &mut self,
        partition: usize,
        batch: &Batch<'_>,
        offsets: Range<Offset>,
        error: &BatchError,
    ) -> Result<Offset, Trouble> {
        let reason = error.to_string();
        if self.keys.is_some() && !self.reading.accepted.has(Cause::UnknownKeys) {
            let rest = format!(
                " {partition} are unknown: {reason}. `table resume` adds bad rows for it, \
                 and keeps the older rows of these keys"
            );
            return Err(Trouble::Stop(Reason::of(Kind::Stop(Cause::UnknownKeys), &rest)));
        }
        self.pass_unread(partition, offsets.end, Offset::MAX);
        for offset in offsets.clone().take(usize::try_from(batch.record_count()).unwrap_or(0)) {
            let record = Record { partition: partition as i32, offset, timestamp_ms: -1, ..Record::default() };
            self.push(&record, |rows, _| rows.push_unreadable(&record, &reason))?;
        }
        Ok(offsets.end)
    }

    fn push(
        &mut self,
        record: &Record<'_>,
        push: impl Fn(&mut RowWriter, &mut Registry) -> Result<Pushed, FileError>,
    ) -> Result<(), Trouble> {
        let stamp = KeyStamp { partition: record.partition, timestamp_ms: record.timestamp_ms, has_placeholder: false };
        let has_one_row = self.key_scope == KeyScope::Topic;
        if let Some(keys) = self.keys.as_mut().filter(|_| has_one_row) {
            keys.order_by_all_records();
        }
        let keyed = self.keys.as_ref().zip(record.key).filter(|_| self.key_scope != KeyScope::Partition);
        let order = keyed.map(|(keys, key)| keys.order(key, stamp));
        match keyed.filter(|_| has_one_row).and_then(|(keys, key)| keys.last_recent(key)) {
            _ if order == Some(KeyOrder::Unknown) => self.guess_order(1),
            Some(last) => self.progress.guess_move(last, stamp),
            None => {}
        }
        let order = order.map(|order| if has_one_row { self.progress.settle_order(order, stamp) } else { order });
        if has_one_row && matches!(order, Some(KeyOrder::Earlier | KeyOrder::Overtaken)) {
            self.progress.count_superseded(1);
        }
        if has_one_row && order == Some(KeyOrder::Earlier) {
            self.progress.recent_deletions.pass(record.partition, record.offset, record.value.is_none(), false);
            return Ok(());
        }
        let row = loop {
            match push(&mut self.rows, &mut self.registry)? {
                Pushed::Row { position, is_bad } => break Some((position, is_bad)),
                Pushed::Deleted => break None,
                Pushed::FileFull => self.finish_file()?,
                Pushed::Unavailable if self.registry.lacks_schema => return Err(Trouble::LacksSchemas),
                Pushed::Unavailable => return Err(Trouble::Wait(std::mem::take(&mut self.registry.failure))),
            }
        };
        if self.rows.has_database_columns() && self.progress.note_debezium() {
            self.check_key(record)?;
        }
        if let Some(has_json) = self.registry.has_json_subject.take() {
            self.progress.pass_subject(has_json, record.partition as usize, record.offset, self.reading)?;
        }
        if order.is_some() {
            self.progress.recent_deletions.pass(record.partition, record.offset, record.value.is_none(), row.is_none());
        }
        if has_one_row && order == Some(KeyOrder::Overtaken) {
            self.lend_values(record, stamp, row);
        } else {
            self.replace_rows(record, stamp, order, row);
        }
        Ok(())
    }

    /// Counts the rows for which the first copy cannot be sure of the order of a key's records in several partitions.
    fn guess_order(&mut self, rows: u64) {
        if self.key_scope == KeyScope::Topic {
            self.progress.guess_order(rows);
        }
    }

    /// Replaces the rows of a key by `row`, which is a position and whether it is bad, or deletes them.
    fn replace_rows(
        &mut self,
        record: &Record<'_>,
        stamp: KeyStamp,
        order: Option<KeyOrder>,
        row: Option<(u64, bool)>,
    ) {
        let (Some(keys), output, key) = (&mut self.keys, &mut self.output, record.key) else { return };
        let doubled_before = keys.doubled_rows();
        let mut replaced = match row {
            Some((position, is_bad)) => keys.insert(stamp.partition, key, position, is_bad),
            None => keys.remove(stamp.partition, key),
        };
        let (has_one_row, unchanged) = (self.key_scope == KeyScope::Topic, self.rows.take_unchanged());
        // Another record of such a key may precede this one, and yet be read later.
        // The placeholders that outlast the commit are those of the key's latest record.
        let moving_key =
            key.filter(|key| has_one_row && !keys.last_recent(key).is_some_and(|last| last.follows(stamp)));
        let (last, borrowed) =
            moving_key.map(|key| (keys.last_recent(key), keys.take_borrowed(key))).unwrap_or_default();
        let (mut is_ambiguous, mut has_moved_on) = (false, false);
        if let Some(key) = key.filter(|_| order.is_some() && !has_one_row) {
            let later = keys.note_in_partition(key, KeyStamp { has_placeholder: !unchanged.is_empty(), ..stamp });
            has_moved_on = later.is_some_and(|later| !self.progress.moves_against_growth(stamp, later));
            self.progress.note_recent(stamp, false);
        }
        match key.zip(order) {
            Some((key, order)) if has_one_row || row.is_none() => {
                keys.note_recent(key, KeyStamp { has_placeholder: !unchanged.is_empty(), ..stamp });
                self.progress.note_recent(stamp, row.is_none());
                let others = keys.other_partitions(stamp.partition, key);
                is_ambiguous = others.len() + usize::from(replaced.is_some()) > 1;
                if has_one_row && order == KeyOrder::Later {
                    self.progress.count_superseded(others.len());
                    if output.doubted.count() > 0 {
                        output.doubted.forget(keys.hash(key));
                    }
                    for other in others {
                        let moved = keys.remove(other, Some(key));
                        output.bury(
                            keys,
                            if replaced.is_none() { std::mem::replace(&mut replaced, moved) } else { moved },
                        );
                    }
                } else if row.is_none() {
                    // A key that has moved has a later row, and any further one counts as doubled.
                    self.progress.count_undeleted(if has_moved_on { 0 } else { others.len() as u64 });
                } else if order == KeyOrder::Unknown && replaced.is_none() && others.is_empty() {
                    output.doubted.note(keys.hash(key), stamp, &self.progress);
                }
            }
            // Only deletions are noted here, and one in another partition is later than this row.
            Some((_, KeyOrder::Earlier)) if replaced.is_none() => self.progress.count_undeleted(1),
            Some((key, KeyOrder::Unknown)) if replaced.is_none() => {
                output.doubted.note(keys.hash(key), stamp, &self.progress)
            }
            _ => {}
        }
        if keys.doubled_rows() > doubled_before {
            self.progress.note_stale_row();
        }
        let earlier = output.bury(keys, replaced);
        let Some((position, is_bad)) = row.filter(|_| !unchanged.is_empty()) else { return };
        let doubt = self.progress.doubt(stamp, record.offset);
        let run = (stamp.partition, self.progress.run_start(stamp.partition, record.offset));
        let (is_creation, is_lent) = (self.rows.is_creation(), !self.rows.marks_deletion());
        let earlier = Vec::from_iter(earlier.into_iter().filter(|other| other.is_lent && !is_creation));
        let with_source = |value: Unchanged| {
            // The innermost one comes last.
            let (source, mut search) = match earlier.iter().rfind(|other| value.lies_in(&other.value)) {
                _ if is_creation => (None, Borrowed { from: Some(stamp), ..Borrowed::default() }),
                Some(inherited) => (inherited.source, inherited.search),
                None => {
                    let committed = borrowed.iter().rfind(|(other, _)| value.lies_in(other));
                    let search =
                        committed.map_or(Borrowed { from: last, ..Borrowed::default() }, |(_, search)| *search);
                    (replaced.map(Row::place), search)
                }
            };
            let is_possible = search.pass(doubt) && !is_ambiguous;
            Lacked { value, source: source.filter(|_| is_possible), search: Borrowed { run, ..search }, is_lent }
        };
        // The replaced row may lack parts of such a value itself.
        let is_part = |other: &&Unchanged| unchanged.iter().any(|value| *other != value && other.lies_in(value));
        let parts = Vec::from_iter(earlier.iter().map(|other| &other.value).filter(is_part).cloned());
        let values = Vec::from_iter(unchanged.into_iter().chain(parts).map(with_source));
        let row = keys.current_row(position, is_bad);
        output.keep_lacked(keys, moving_key, row, values);
    }

    /// Offers the values of a record to the later row of its key, which has placeholders. Its own `row` is dead at once.
    fn lend_values(&mut self, record: &Record<'_>, stamp: KeyStamp, row: Option<(u64, bool)>) {
        let (Some(keys), output, Some(key)) = (&mut self.keys, &mut self.output, record.key) else { return };
        let (unchanged, doubt) = (self.rows.take_unchanged(), self.progress.doubt(stamp, record.offset));
        let own = row.map(|(position, is_bad)| {
            keys.insert(stamp.partition, None, position, is_bad);
            keys.current_row(position, is_bad)
        });
        output.bury(keys, own);
        let Some(live) = keys.last_recent(key).and_then(|last| keys.row(last.partition, key)) else { return };
        let (borrowed, uncommitted) = (keys.take_borrowed(key), output.unchanged.remove(&live));
        let is_committed = uncommitted.is_none();
        let mut has_changed = !is_committed;
        // A committed row is completed again, and keeps the values that no better source has.
        let of_committed = |(value, search)| Lacked { value, source: Some(live.place()), search, is_lent: true };
        let mut values = uncommitted.unwrap_or_else(|| borrowed.into_iter().map(of_committed).collect());
        for Lacked { value, source, search, .. } in &mut values {
            let before = *search;
            let is_lacked = unchanged.iter().any(|outer| value.lies_in(outer));
            if is_lacked && !self.rows.is_creation() && !self.rows.marks_deletion() {
                let is_possible = search.pass(doubt);
                *source = source.filter(|_| is_possible);
            } else if let Some(has_value) = search.offer(stamp) {
                (*source, has_changed) = (own.map(Row::place).filter(|_| has_value && !is_lacked), true);
            }
            has_changed |= before != *search;
        }
        output.keep_lacked(keys, Some(key), live, values);
        output.has_changed_rows |= is_committed && has_changed;
        if !has_changed {
            output.unchanged.remove(&live);
        }
    }

    fn finish_file(&mut self) -> Result<(), Trouble> {
        let Some(file) = self.rows.finish()? else { return Ok(()) };
        let url = names::new_file(&self.directory_url, FileKind::Parquet, self.progress.term);
        if let Some(keys) = &mut self.keys {
            keys.finish_file(url.clone(), file.rows);
        }
        self.output.files.push((url, file));
        Ok(())
    }
}

impl Output {
    /// Notes the placeholders of a live row. With `moving_key`, they outlast the commit while its record is recent.
    fn keep_lacked(&mut self, keys: &mut Keys, moving_key: Option<&[u8]>, row: Row, values: Vec<Lacked>) {
        if let Some(key) = moving_key {
            keys.keep_borrowed(key, values.iter().map(|lacked| (lacked.value.clone(), lacked.search)).collect());
        }
        self.unchanged.insert(row, values);
    }

    /// Deletes a row. Returns the values for which it had placeholders, with their sources.
    fn bury(&mut self, keys: &mut Keys, row: Option<Row>) -> Vec<Lacked> {
        let Some(row) = row else { return Vec::new() };
        keys.count_dead(row);
        self.dead.push(row);
        self.unchanged.remove(&row).unwrap_or_default()
    }
}

/// Returns the hash for [`Position::record_hash`]; 0 for a record that was not read whole.
pub(crate) fn record_hash(read: &Streamed<'_>) -> u32 {
    let parts = [read.record.key, read.record.value].map(Option::unwrap_or_default);
    if read.is_cut { 0 } else { parts.into_iter().fold(0, XxHash32::oneshot) }
}

pub(crate) fn last_record(read: &Streamed<'_>) -> LastRecord {
    LastRecord { offset: read.record.offset, timestamp_ms: read.record.timestamp_ms, hash: record_hash(read) }
}

/// Returns whether a value is JSON without a schema of its own, which the latest version of its subject types.
fn needs_latest_schema(value: &[u8]) -> bool {
    matches!(value.trim_ascii_start().first(), Some(b'{' | b'[')) && !value.starts_with(CONNECT_JSON)
}
