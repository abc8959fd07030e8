//! Reads recent records again, to find the new rows whose key they have deleted. The rule is
//! [`chronik_state::table::DoubtedRows`].

use std::ops::Range;
use std::time::{Duration, Instant};

use chronik_client::OffsetQuery;
use chronik_client::records::{Batches, RecordStream};
use chronik_state::ids::Offset;
use chronik_state::metadata::Topic;
use chronik_state::table::{KeyStamp, has_all_since};
use chronik_wire::message;
use chronik_wire::messages::fetch_request::FetchPartition;

use crate::context::{Context, compute};
use crate::convert::Converter;
use crate::error::Trouble;

/// After so long, all doubted rows count as stale, also those of the writer's later turns.
const READING_MAX: Duration = Duration::from_secs(10);
const EMPTY_FETCH_PAUSE: Duration = Duration::from_millis(20);

/// Counts the stale ones among the doubted rows of a turn.
pub(crate) async fn settle(context: &Context, topic: &Topic, mut converter: Converter) -> Result<Converter, Trouble> {
    if converter.output.doubted.count() == 0 {
        return Ok(converter);
    }
    let (began, mut unread) = (Instant::now(), ranges(context, topic, &converter).await);
    while let Some((index, offsets)) = unread.as_mut().filter(|_| began.elapsed() < READING_MAX).and_then(Vec::pop) {
        let partition = topic.partitions.get(&(index as i32)).expect("a range has the offsets of its partition");
        let max_bytes = context.budget.fetch_bytes as i32;
        let wanted = message!(FetchPartition {
            partition: index as i32,
            current_leader_epoch: partition.leader_epoch,
            fetch_offset: offsets.start,
            last_fetched_epoch: -1,
            partition_max_bytes: max_bytes,
        });
        let answer =
            context.tables.source.fetch(partition.leader, topic.id, vec![wanted], max_bytes).await.remove(&index);
        let records = answer.filter(|answer| answer.error_code == 0).map(|answer| answer.records.unwrap_or_default());
        // Tiered records are being loaded.
        if records.as_ref().is_some_and(|records| records.is_empty()) {
            unread.get_or_insert_default().push((index, offsets));
            tokio::time::sleep(EMPTY_FETCH_PAUSE).await;
            continue;
        }
        let (fetched, next_offset) = (offsets.clone(), None);
        let scan = move |(converter, next_offset): &mut (Converter, Option<Offset>)| {
            *next_offset = records.and_then(|records| meet(converter, index as i32, &records, fetched));
            Ok(())
        };
        let (scanned, next_offset) = compute((converter, next_offset), scan).await?;
        converter = scanned;
        match next_offset.zip(unread.as_mut()) {
            Some((next, unread)) => unread.extend((next < offsets.end).then_some((index, next..offsets.end))),
            None => unread = None,
        }
    }
    let has_met_all = unread.as_ref().is_some_and(Vec::is_empty);
    if let Some(keys) = converter.keys.as_mut().filter(|_| unread.is_some() && !has_met_all) {
        keys.are_slow_to_read_again = true;
    }
    std::mem::take(&mut converter.output.doubted).settle(&mut converter.progress, has_met_all);
    Ok(converter)
}

/// Returns the offsets to read, with their partitions; `None` if the logs cannot tell.
async fn ranges(context: &Context, topic: &Topic, converter: &Converter) -> Option<Vec<(usize, Range<Offset>)>> {
    let Converter { progress, output, reading, delete_retention_ms, .. } = converter;
    // The partitions of a first copy are far apart in time, so each turn would read much of the topic.
    if progress.is_first_copy || converter.keys.as_ref()?.are_slow_to_read_again {
        return None;
    }
    let (since_ms, partitions) =
        output.doubted.to_read(progress, reading.now_ms.saturating_sub(*delete_retention_ms))?;
    let firsts = context.tables.source.offsets(topic, OffsetQuery::at(since_ms)).await;
    let starts = context.tables.source.offsets(topic, OffsetQuery::EARLIEST).await;
    let range = |index: usize| {
        let (start, first) = (*starts.get(index)?.as_ref().ok()?, *firsts.get(index)?.as_ref().ok()?);
        let end = progress.positions.get(index)?.offset;
        (has_all_since(start, first) && first < end).then_some((index, first..end))
    };
    partitions.into_iter().map(range).collect()
}

/// Shows the keys at these `offsets` to the doubted rows. Returns the next offset; `None` for no records, or unreadable ones.
fn meet(converter: &mut Converter, partition: i32, batches: &[u8], offsets: Range<Offset>) -> Option<Offset> {
    let (keys, mut next_offset) = (converter.keys.as_ref()?, None);
    for batch in Batches::new(batches) {
        let batch = batch.ok()?;
        if batch.base_offset() >= offsets.end {
            return Some(offsets.end);
        }
        next_offset = Some(batch.next_offset()).filter(|next| *next > offsets.start);
        if batch.record_count() == 0 || batch.is_control() {
            continue;
        }
        let mut records = RecordStream::new(batch, converter.budget.record_bytes, 0).ok()?;
        while let Some(read) = records.next_record().ok()? {
            if let Some(key) = read.record.key.filter(|_| offsets.contains(&read.record.offset)) {
                let stamp = KeyStamp { partition, timestamp_ms: read.record.timestamp_ms, has_placeholder: false };
                converter.output.doubted.meet(keys.hash(key), stamp);
            }
        }
    }
    next_offset
}
