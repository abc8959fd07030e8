//! Compares a table that is ahead of its metadata record with the logs, before the record follows it or the table is deleted.
//!
//! A node on an older copy of its data directory repeats its leader epochs, and so does a second cluster on copies of all
//! directories. The epochs then do not reveal that their logs have other records than the table.

use chronik_client::records::{Batch, Batches, RecordStream};
use chronik_client::{OffsetQuery, code_text};
use chronik_state::ids::Offset;
use chronik_state::metadata::Topic;
use chronik_state::table::{Phase, Position, Stop, Table, is_appended_by_copy};
use chronik_wire::messages::fetch_request::FetchPartition;
use chronik_wire::{ErrorCode, message};

use crate::budget::Budget;
use crate::catalog::{Catalog, CatalogError, TableAddress};
use crate::convert::record_hash;
use crate::error::Trouble;
use crate::open::OpenTable;
use crate::owner;
use crate::progress;
use crate::set_back;
use crate::tables::{Tables, address};

impl OpenTable<'_> {
    /// Stops the table if a log lacks its last batch. `table resume` then continues at the recorded offset.
    pub(crate) async fn compare_unrecorded(&self, topic: &Topic) -> Result<(), Trouble> {
        // Another cluster may have continued the table while it was stopped here.
        let is_continued = self.record.phase == Phase::Resuming && self.progress.sequence > self.record.head.sequence;
        if self.record.phase != Phase::Running && !is_continued {
            return Ok(());
        }
        let is_ahead = self.progress.unrecorded(&self.record.head).next().is_some();
        let is_copy = is_ahead && owner::is_copy(self.context, &self.record).await?;
        let mut differing = Vec::new();
        for (partition, offset) in self.progress.unrecorded(&self.record.head) {
            let has_batch =
                has_last_batch(&self.context.tables, topic, partition, self.progress.positions[partition], is_copy)
                    .await?;
            // A copy stops before the fetch that would settle a doubt.
            if !has_batch.unwrap_or_else(|| !self.context.is_copy_for(self.record.id)) {
                differing.push((partition, offset));
            }
        }
        let Some(&(partition, offset)) = differing.first() else { return Ok(()) };
        set_back::note_topic(self.context, topic.id).await?;
        let mut head = self.head();
        differing.into_iter().for_each(|(partition, offset)| head.offsets[partition] = offset);
        self.report_commit(head).await?;
        Err(Stop::Truncated { partition, offset }.into())
    }
}

impl Tables {
    /// Returns whether a deletion would leave the files of a table: they lie at a former `tables.url`, the store does not show
    /// them, or another cluster may need them. Returns `None` while the table is switched on, and if its store or its topic cannot be read.
    pub async fn deletion_keeps_files(&self, name: &str) -> Option<bool> {
        let record = self.record(name).filter(|_| !self.handles.metadata.image().tables().is_enabled(name))?;
        let (catalog, head) = (self.catalog(&self.catalog_of_readers).ok()?, &record.head);
        if head.sequence > 0 && catalog.warehouse().key_of(&head.metadata_location).is_err() {
            return Some(true);
        }
        // A directory may be a mount point without its disk. A deletion under way may have taken all files.
        if head.sequence > 0 && record.phase != Phase::Deleting {
            let store = catalog.warehouse().store();
            let lacks = async |directory: &str| store.list(directory).await.ok().map(|objects| objects.is_empty());
            if lacks(&format!("{}/metadata", head.directory)).await? && lacks(&head.directory).await? {
                return Some(true);
            }
        }
        has_other_history(self, catalog, name, &record).await.ok()
    }
}

/// Returns whether the table has rows that neither its record nor the logs account for. Another cluster may be writing it.
pub(crate) async fn has_other_history(
    tables: &Tables,
    catalog: &Catalog,
    name: &str,
    record: &Table,
) -> Result<bool, Trouble> {
    let loaded = match catalog.load(&TableAddress { version: 0, ..address(name, record) }).await {
        // No writer can continue such a table, and a rebuild is its remedy.
        Err(CatalogError::Invalid(_) | CatalogError::Damaged(_)) => None,
        loaded => loaded?,
    };
    let Some(found) = loaded.and_then(|loaded| progress::find(&loaded.metadata)) else { return Ok(false) };
    let topic = tables.handles.metadata.image().topic(name).cloned();
    let stored = found.property;
    let Some(partitions) = stored.unproven(&record.head) else { return Ok(true) };
    for index in partitions {
        let Some(topic) = topic.as_ref().filter(|topic| topic.id == stored.topic_id) else { return Ok(true) };
        if has_last_batch(tables, topic, index, stored.positions[index], false).await? != Some(true) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns whether a log has the batch before `position`; `None` if it has no records there to compare.
async fn has_last_batch(
    tables: &Tables,
    topic: &Topic,
    index: usize,
    position: Position,
    is_copy: bool,
) -> Result<Option<bool>, Trouble> {
    let (source, config) = (&tables.source, &tables.handles.config);
    let Some(partition) = topic.partitions.get(&(index as i32)) else { return Ok(Some(false)) };
    let unreadable = |reason: &str| Trouble::Wait(format!("partition {index} cannot be read: {reason}"));
    let wanted = message!(FetchPartition {
        partition: index as i32,
        current_leader_epoch: partition.leader_epoch,
        fetch_offset: position.offset - 1,
        last_fetched_epoch: -1,
        partition_max_bytes: 1,
    });
    let answer = match partition.leader {
        ..0 => None,
        leader => source.fetch(leader, topic.id, vec![wanted], 1).await.remove(&index),
    };
    let answer = answer.ok_or_else(|| unreadable("it has no leader that answers"))?;
    if answer.error_code == ErrorCode::OffsetOutOfRange.code() {
        let start = source.offsets(topic, OffsetQuery::EARLIEST).await.swap_remove(index);
        return Ok((position.offset > start.map_err(|reason| unreadable(&reason))?).then_some(false));
    }
    // Another node may have appended the batch or written its rows, and a link copies the same records again.
    let is_alone = partition.leader == config.node_id
        && topic.partitions.get(&0).is_some_and(|first| first.replicas.len() == 1)
        && topic.mirror_link().is_none();
    match Batches::new(answer.records.as_deref().unwrap_or_default()).next() {
        _ if answer.error_code != 0 => Err(unreadable(&code_text(answer.error_code, None))),
        Some(Ok(batch)) if is_copy && is_alone && is_appended_by_copy(batch.leader_epoch(), partition.leader_epoch) => {
            Ok(Some(false))
        }
        Some(Ok(batch)) if batch.record_count() == 0 => Ok(None),
        Some(Ok(batch)) => {
            let batch_ms = batch.max_timestamp_ms();
            Ok(Some(position.follows(batch_ms, hash_at(batch, position.offset - 1, Budget::of(config).record_bytes))))
        }
        Some(Err(error)) => Err(unreadable(&error.to_string())),
        // The log ends one offset before the table. The fetch at the table's own offset tells whether that is final.
        None => Ok(None),
    }
}

/// Returns the hash of the key and the value at `offset`, or 0 if the batch does not show them.
fn hash_at(batch: Batch<'_>, offset: Offset, record_bytes: usize) -> u32 {
    let Ok(mut records) = RecordStream::new(batch, record_bytes, 0) else { return 0 };
    while let Ok(Some(read)) = records.next_record() {
        if read.record.offset == offset {
            return record_hash(&read);
        }
    }
    0
}
