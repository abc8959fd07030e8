//! Reads recent records again, to find the new rows whose key they have deleted. The rule is
//! [`chronik_state::table::DoubtedRows`].

use std::ops::Range;
use std::time::{Duration, Instant};

use chronik_client::consumer::Aborted;
use chronik_client::records::{Batches, Record, RecordStream};
use chronik_state::ids::Offset;
use chronik_state::metadata::Topic;
use chronik_state::table::{DeletionSpan, KeyStamp, SpanRecords};
use chronik_wire::message;
use chronik_wire::messages::fetch_request::FetchPartition;
use chronik_wire::messages::fetch_response::PartitionData;

use crate::context::{Context, compute};
use crate::convert::Converter;
use crate::error::Trouble;

/// After so long, all doubted rows count as stale, also those of the writer's later turns.
const READING_MAX: Duration = Duration::from_secs(10);
const EMPTY_FETCH_PAUSE: Duration = Duration::from_millis(20);

/// The second reading of one span.
struct Reread {
    index: usize,
    unread: Range<Offset>,
    found: SpanRecords,
}

/// Counts the stale ones among the doubted rows of a turn.
pub(crate) async fn settle(context: &Context, topic: &Topic, mut converter: Converter) -> Result<Converter, Trouble> {
    if converter.output.doubted.count() == 0 {
        return Ok(converter);
    }
    let is_quick = converter.keys.as_ref().is_some_and(|keys| !keys.are_slow_to_read_again);
    let spans = converter.output.doubted.spans(&converter.progress).filter(|_| is_quick);
    let (deadline, mut has_met_all) = (Instant::now() + READING_MAX, spans.is_some());
    for span in spans.into_iter().flatten() {
        (converter, has_met_all) = read(context, topic, converter, span, deadline).await?;
        if !has_met_all {
            break;
        }
    }
    if let Some(keys) = converter.keys.as_mut().filter(|_| !has_met_all && Instant::now() >= deadline) {
        keys.are_slow_to_read_again = true;
    }
    std::mem::take(&mut converter.output.doubted).settle(&mut converter.progress, has_met_all);
    Ok(converter)
}

/// Shows the records of a span to the doubted rows. Also returns whether these have met all its deletions.
async fn read(
    context: &Context,
    topic: &Topic,
    mut converter: Converter,
    (index, span): (usize, DeletionSpan),
    deadline: Instant,
) -> Result<(Converter, bool), Trouble> {
    let Some(partition) = topic.partitions.get(&(index as i32)) else { return Ok((converter, false)) };
    let max_bytes = context.budget.fetch_bytes as i32;
    let mut state = Some(Reread { index, unread: span.start..span.end, found: SpanRecords::default() });
    while let Some(reread) = state.take().filter(|_| Instant::now() < deadline) {
        if reread.unread.is_empty() {
            let is_intact = span.is_intact(reread.found, converter.is_compacted);
            return Ok((converter, is_intact));
        }
        let wanted = message!(FetchPartition {
            partition: index as i32,
            current_leader_epoch: partition.leader_epoch,
            fetch_offset: reread.unread.start,
            last_fetched_epoch: -1,
            partition_max_bytes: max_bytes,
        });
        let answer =
            context.tables.source.fetch(partition.leader, topic.id, vec![wanted], max_bytes).await.remove(&index);
        // That includes an offset before the start of the log.
        let Some(answer) = answer.filter(|answer| answer.error_code == 0) else { break };
        // Tiered records are being loaded.
        if answer.records.as_ref().is_none_or(|records| records.is_empty()) {
            state = Some(reread);
            tokio::time::sleep(EMPTY_FETCH_PAUSE).await;
            continue;
        }
        let scan = move |(converter, state): &mut (Converter, Option<Reread>)| {
            *state = state.take().and_then(|reread| reread.meet(converter, &answer));
            Ok(())
        };
        (converter, state) = compute((converter, Some(reread)), scan).await?;
    }
    Ok((converter, false))
}

impl Reread {
    /// Takes the fetched records. Returns `None` if they are unreadable, or all before the unread offsets.
    fn meet(mut self, converter: &mut Converter, fetched: &PartitionData) -> Option<Reread> {
        let (keys, partition, fetch_offset) = (converter.keys.as_ref()?, self.index as i32, self.unread.start);
        let aborted = fetched.aborted_transactions.iter().flatten();
        let mut aborted = Aborted::new(&Vec::from_iter(aborted.map(|found| (found.producer_id, found.first_offset))));
        for batch in Batches::new(fetched.records.as_deref()?) {
            let batch = batch.ok()?;
            let is_committed = !aborted.contains(&batch).ok()? && !batch.is_control();
            let offsets = batch.base_offset().max(self.unread.start)..batch.next_offset().min(self.unread.end);
            self.unread.start = self.unread.start.max(batch.next_offset());
            if offsets.is_empty() || (batch.record_count() == 0 && !batch.is_marker_filler()) {
                continue;
            }
            if batch.is_marker_filler() || !is_committed {
                self.found.offsets += offsets.end.abs_diff(offsets.start);
                continue;
            }
            let mut records = RecordStream::new(batch, converter.budget.record_bytes, 0).ok()?;
            while let Some(read) = records.next_record().ok()? {
                let Record { offset, timestamp_ms, key, value, .. } = read.record;
                self.found.offsets += u64::from(offsets.contains(&offset));
                if let Some(key) = key.filter(|_| offsets.contains(&offset)) {
                    self.found.tombstones += u64::from(value.is_none());
                    let stamp = KeyStamp { partition, timestamp_ms, has_placeholder: false };
                    converter.output.doubted.meet(keys.hash(key), stamp);
                }
            }
        }
        (self.unread.start > fetch_offset).then_some(self)
    }
}
