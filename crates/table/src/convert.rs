//! Turns fetched batches into Parquet files and position deletes. It computes, and so runs beside the event loop.

use std::ops::Range;

use chronik_client::consumer::Aborted;
use chronik_client::records::{Batch, BatchError, Batches, RecordStream, Streamed};
use chronik_schema::SchemaId;
use chronik_schema_store::ValueSchemas;
use chronik_state::ids::Offset;
use chronik_state::table::{Gap, Progress, Reading};
use chronik_table_rows::{
    FileError, HEADERS_MAX, ParquetFile, Pushed, Record, Registered, RowWriter, Schemas, Unavailable, write_deletes,
};
use chronik_wire::messages::fetch_response::PartitionData;

use crate::budget::Budget;
use crate::error::Trouble;
use crate::keys::{Keys, Row};
use crate::names::{self, FileKind};

/// Each change of the columns ends a file.
const FILES_PER_COMMIT: usize = 16;
/// The memory of one position delete while its file is written.
const DELETE_BYTES: usize = 32;

/// The rows of the next commit.
pub(crate) struct Converter {
    pub(crate) budget: Budget,
    pub(crate) directory_url: String,
    pub(crate) reading: Reading,
    /// `delete.retention.ms`; `None` if offsets without records mean no loss.
    pub(crate) delete_retention_ms: Option<i64>,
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
    dead: Vec<Row>,
}

pub(crate) struct Registry {
    pub(crate) schemas: ValueSchemas,
    /// The reason of the last [`Unavailable`].
    pub(crate) failure: String,
}

impl Converter {
    /// Returns whether the output has to be committed before the next record.
    pub(crate) fn is_full(&self) -> bool {
        let Output { files, dead, .. } = &self.output;
        let bytes = files.iter().map(|(_, file)| file.bytes.len()).sum::<usize>() + dead.len() * DELETE_BYTES;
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
            let offsets = batch.base_offset().max(position.offset)..batch.next_offset();
            if offsets.is_empty() {
                continue;
            }
            if offsets.start > position.offset {
                self.progress.pass_gap(
                    partition,
                    Gap::Deleted(offsets.start.abs_diff(position.offset)),
                    self.reading,
                )?;
            }
            // One header beyond the limit makes the row bad.
            let next_offset =
                match has_rows.then(|| RecordStream::new(batch, self.budget.record_bytes, HEADERS_MAX + 1)) {
                    Some(Ok(records)) => self.convert_records(partition, &batch, records, offsets)?,
                    Some(Err(error @ BatchError::Checksum { .. })) => return Err(damaged(error)),
                    Some(Err(error)) => self.convert_unreadable(partition, &batch, offsets, &error)?,
                    None => offsets.end,
                };
            self.progress.positions[partition] = position.moved_to(next_offset, batch.leader_epoch());
        }
        Ok(())
    }

    /// Completes the output.
    pub(crate) fn finish(&mut self) -> Result<(), Trouble> {
        self.finish_file()?;
        if let Some(keys) = &self.keys {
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
    ) -> Result<Offset, Trouble> {
        let (mut next_offset, mut converted) = (offsets.start, 0);
        while next_offset < offsets.end && !self.is_full() {
            match records.next_record() {
                Ok(Some(read)) if read.record.offset < offsets.start => {}
                Ok(Some(read)) => {
                    self.convert_record(partition as i32, &read)?;
                    (next_offset, converted) = (read.record.offset.saturating_add(1).min(offsets.end), converted + 1);
                }
                Ok(None) => next_offset = offsets.end,
                Err(error) => return self.convert_unreadable(partition, batch, next_offset..offsets.end, &error),
            }
        }
        let count = next_offset.abs_diff(offsets.start).saturating_sub(converted);
        if let Some(delete_retention_ms) = self.delete_retention_ms.filter(|_| count > 0) {
            self.progress.pass_gap(partition, Gap::Compacted { count, delete_retention_ms }, self.reading)?;
        }
        Ok(next_offset)
    }

    fn convert_record(&mut self, partition: i32, read: &Streamed<'_>) -> Result<(), Trouble> {
        let headers = Vec::from_iter(read.record.headers.iter().map(|header| (header.key, header.value)));
        let chronik_client::records::Record { offset, timestamp_ms, key, value, .. } = read.record;
        let record = Record { partition, offset, timestamp_ms, key, value, headers: &headers };
        if !read.is_cut {
            return self.push(partition, key, |rows, registry| rows.push(&record, registry));
        }
        let reason = format!(
            "the record has more than {} MiB, so only the topic has its value and headers",
            self.budget.record_bytes >> 20
        );
        self.push(partition, key, |rows, _| rows.push_unreadable(&record, &reason))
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
        if self.keys.is_some() && !self.reading.is_resuming {
            return Err(Trouble::Stop(format!(
                "the keys in a batch of partition {partition} are unknown: {reason}. `table resume` adds bad rows for it, \
                 and keeps the older rows of these keys"
            )));
        }
        for offset in offsets.clone().take(usize::try_from(batch.record_count()).unwrap_or(0)) {
            let record = Record { partition: partition as i32, offset, timestamp_ms: -1, ..Record::default() };
            self.push(record.partition, None, |rows, _| rows.push_unreadable(&record, &reason))?;
        }
        Ok(offsets.end)
    }

    fn push(
        &mut self,
        partition: i32,
        key: Option<&[u8]>,
        push: impl Fn(&mut RowWriter, &mut Registry) -> Result<Pushed, FileError>,
    ) -> Result<(), Trouble> {
        let row = loop {
            match push(&mut self.rows, &mut self.registry)? {
                Pushed::Row { position, is_bad } => break Some((position, is_bad)),
                Pushed::Deleted => break None,
                Pushed::FileFull => self.finish_file()?,
                Pushed::Unavailable => return Err(Trouble::Wait(std::mem::take(&mut self.registry.failure))),
            }
        };
        let Some(keys) = &mut self.keys else { return Ok(()) };
        let replaced = match row {
            Some((position, is_bad)) => keys.insert(partition, key, position, is_bad),
            None => keys.remove(partition, key),
        };
        if let Some(replaced) = replaced {
            keys.count_dead(replaced);
            self.output.dead.push(replaced);
        }
        Ok(())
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

impl Registry {
    fn fail(&mut self, cause: &str) -> Unavailable {
        self.failure = format!("the schemas of the records cannot be read: {cause}");
        Unavailable
    }
}

impl Schemas for Registry {
    fn by_id(&mut self, id: SchemaId) -> Result<Option<Registered>, Unavailable> {
        Ok(self.schemas.by_id(id).map_err(|cause| self.fail(&cause))?.map(|(id, schema)| Registered { id, schema }))
    }

    fn latest(&mut self) -> Result<Option<Registered>, Unavailable> {
        Ok(self.schemas.latest().map_err(|cause| self.fail(&cause))?.map(|(id, schema)| Registered { id, schema }))
    }
}
