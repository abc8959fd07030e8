//! Finds out whether a link has copied the records again that its mirror had lost, as by a restore. The rule is [`Recopy`].

use chronik_client::records::{Batches, RecordStream};
use chronik_client::{OffsetQuery, code_text};
use chronik_state::ids::{LeaderEpoch, Offset};
use chronik_state::metadata::{Partition, Topic};
use chronik_state::table::{LastRecord, PartedLog, Progress, Recopy};
use chronik_wire::messages::fetch_request::FetchPartition;
use chronik_wire::{ErrorCode, message};

use crate::context::Context;
use crate::convert::last_record;

/// A partition whose log parts from its table.
pub(crate) struct Parted<'a> {
    pub(crate) context: &'a Context,
    pub(crate) topic: &'a Topic,
    pub(crate) index: usize,
    pub(crate) partition: &'a Partition,
    pub(crate) end_offset: Offset,
    pub(crate) source_end: Option<Offset>,
}

impl Parted<'_> {
    /// Returns whether the log has the table's records again, and then corrects the epoch of its position. The error is the
    /// reason to wait.
    pub(crate) async fn rejoin(&self, progress: &mut Progress) -> Result<bool, String> {
        let Parted { index, end_offset, source_end, .. } = *self;
        let (leader_epoch, is_mirror) = (self.partition.leader_epoch, self.topic.mirror_link().is_some());
        let offset = progress.positions[index].offset;
        match progress.recopy(index, PartedLog { leader_epoch, end_offset, is_mirror, source_end }) {
            Recopy::Truncated => Ok(false),
            Recopy::Await => Err(format!(
                "the mirror lacks records before offset {offset} that the table has. The table goes on when the link has \
                 copied them again: see `link status`"
            )),
            Recopy::Compare(last) => {
                let found = self.last_before(last.offset, offset).await?;
                Ok(found.is_some_and(|(found, epoch)| progress.pass_recopy(index, found, epoch)))
            }
        }
    }

    /// Otherwise an offset that is out of range lies beyond a log that has become shorter since its end was asked for.
    async fn is_deleted(&self, offset: Offset) -> bool {
        let starts = self.context.tables.source.offsets(self.topic, OffsetQuery::EARLIEST).await;
        matches!(starts.get(self.index), Some(Ok(start)) if *start > offset)
    }

    /// Returns the last record from `start` up to `end`, and the leader epoch of the offset before `end`.
    async fn last_before(&self, mut start: Offset, end: Offset) -> Result<Option<(LastRecord, LeaderEpoch)>, String> {
        let (source, budget, mut found) = (&self.context.tables.source, self.context.budget, None);
        loop {
            let (fetch_offset, max_bytes) = (start, budget.fetch_bytes as i32);
            let wanted = message!(FetchPartition {
                partition: self.index as i32,
                current_leader_epoch: self.partition.leader_epoch,
                fetch_offset,
                last_fetched_epoch: -1,
                partition_max_bytes: max_bytes,
            });
            let mut answers = source.fetch(self.partition.leader, self.topic.id, vec![wanted], max_bytes).await;
            let answer = answers.remove(&self.index).ok_or("its leader does not answer")?;
            match answer.error_code {
                0 => {}
                code if code == ErrorCode::OffsetOutOfRange.code() && self.is_deleted(start).await => return Ok(None),
                code => return Err(code_text(code, None)),
            }
            for batch in Batches::new(answer.records.as_deref().unwrap_or_default()) {
                let batch = batch.map_err(|error| error.to_string())?;
                if batch.record_count() > 0 && !batch.is_control() {
                    let Ok(mut records) = RecordStream::new(batch, budget.record_bytes, 0) else { return Ok(None) };
                    while let Ok(Some(read)) = records.next_record() {
                        found = (read.record.offset < end).then(|| last_record(&read)).or(found);
                    }
                }
                start = start.max(batch.next_offset());
                if start >= end {
                    return Ok(found.map(|found| (found, batch.leader_epoch())));
                }
            }
            if start == fetch_offset {
                return Err("its leader sends no records".to_owned());
            }
        }
    }
}
