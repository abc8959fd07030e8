//! Copies the records of one partition that no earlier backup has.

use bytes::Bytes;
use chronik_log::batch::batches;
use chronik_operations::samples::Sample;
use chronik_state::backup::{end_of_backup, reusable_chunks};
use chronik_tier::backup::{
    BackupError, CHUNK_BYTES, Chunk, ChunkWriter, Inventory, LastBatch, Partition, Repository, Topic,
};
use chronik_units::text::harmless;
use chronik_units::time::now_ms;

use super::identity;
use super::source::{FETCH_BYTES, Naming, Source};
use crate::budget::{Budget, Memory};
use crate::error::Error;
use crate::progress::{Observer, Progress};
use crate::schemas::is_registry;

/// A smaller last chunk is written again with the new records, so that frequent backups do not pile up tiny objects.
const REUSED_BYTES_MIN: u64 = 64 << 10;

pub(super) struct Destination<'a> {
    pub(super) repository: &'a Repository,
    pub(super) inventory: Inventory,
    /// Otherwise the right size is enough to reuse a chunk.
    pub(super) reads_reused: bool,
    /// So much of the end of the reused chunks is compared with the log of each partition.
    pub(super) compared_bytes: u64,
    /// The other reused chunks are compared too, when the partition is copied.
    pub(super) compares_all: bool,
    /// Compacted topics end at the point. The caller checks afterwards that compaction has not passed it.
    pub(super) ends_at_point: bool,
    /// The brokers tell which tombstones have expired.
    pub(super) tells_expiries: bool,
    pub(super) budget: Budget,
    /// The fetches that estimate the size of a partition.
    pub(super) samples: i64,
    pub(super) progress: Progress,
    pub(super) observer: &'a dyn Observer,
}

pub(super) struct PartitionCopy<'a> {
    pub(super) source: Source<'a>,
    pub(super) partition: Partition,
    pub(super) estimated_bytes: u64,
    /// A tombstone or a marker may have expired between two fetches.
    pub(super) may_lack_tombstones: bool,
    /// The log lacks records of the earlier backup that neither retention nor compaction has removed.
    pub(super) has_lost_records: bool,
    /// The plan has not compared so many of the first chunks with the log.
    pub(super) uncompared: usize,
    /// The time of the first fetch of a copy that reuses no chunk.
    began_ms: Option<i64>,
    /// The last records before the copy, if the topic has no ID.
    sample: Option<Sample>,
    destination: &'a Destination<'a>,
    writer: ChunkWriter,
    /// The rest of the last response.
    fetched: Bytes,
    last_batch: Option<LastBatch>,
    memory: Memory<'a>,
    /// The bytes that may still be fetched with `memory`.
    allowed_bytes: u64,
}

impl<'a> PartitionCopy<'a> {
    /// Finds the chunks of `earlier` that are still valid, and estimates the rest.
    pub(super) async fn plan(
        source: Source<'a>,
        earlier: Option<&Topic>,
        destination: &'a Destination<'a>,
    ) -> Result<Self, Error> {
        let Partition { start_offset, end_offset, .. } = source.topic.partitions[source.index as usize];
        let sample = identity::sample(source).await?;
        let saved = earlier.and_then(|topic| topic.partitions.get(source.index as usize));
        let saved = saved.map_or(&[][..], |saved| &saved.chunks);
        let stored: Vec<_> = saved.iter().filter(|chunk| destination.has(source, chunk)).cloned().collect();
        let ranges: Vec<_> = stored.iter().map(|chunk| chunk.start_offset..chunk.end_offset).collect();
        let is_compacted = source.topic.is_compacted() || earlier.is_some_and(Topic::is_compacted);
        let mut chunks = stored[reusable_chunks(&ranges, &(start_offset..end_offset), is_compacted)].to_vec();
        chunks.pop_if(|last| last.size_bytes < REUSED_BYTES_MIN && last.end_offset < end_offset);
        // A later topic of the same name may well repeat a message that has no timestamp.
        let is_ambiguous = |chunk: &Chunk| source.naming == Naming::NameOnly && chunk.max_timestamp_ms <= 0;
        let count = chunks.len();
        while let Some(last) = chunks.last()
            && (is_ambiguous(last) || source.has_replaced(last.last_batch).await?)
        {
            chunks.pop();
        }
        // Once a log has replaced records, its equal batches prove nothing about those before them.
        let is_doubted = chunks.len() < count && destination.compared_bytes > 0;
        let compared_bytes = if is_doubted { u64::MAX } else { destination.compared_bytes };
        // The topic may have been compacted for a while since the earlier backup.
        if let Some(reused_end) = chunks.last().map(|last| last.end_offset).filter(|end| *end < end_offset)
            && destination.is_missed(source, reused_end).await?
        {
            chunks.clear();
        }
        destination.keep_intact(source, &mut chunks).await?;
        let uncompared = Box::pin(destination.keep_equal(source, &mut chunks, compared_bytes)).await?;
        let mut further = earlier.iter().flat_map(|topic| topic.partitions.iter().skip(source.topic.partitions.len()));
        let has_lost_records = match saved.last().filter(|last| chunks.last() != Some(last)) {
            // A topic without an ID may have been created again.
            _ if source.naming == Naming::NameOnly => false,
            _ if further.any(|partition| !partition.chunks.is_empty()) => true,
            Some(last) => source.has_lost(last.last_batch).await?,
            None => false,
        };
        let next_offset = chunks.last().map_or(start_offset, |last| last.end_offset);
        let estimated_bytes = source.estimate_bytes(next_offset..end_offset, destination.samples).await?;
        let unread_bytes = if destination.compares_all { size_of_chunks(&chunks[..uncompared]) } else { 0 };
        destination.progress.revise(0, estimated_bytes + unread_bytes);
        Ok(PartitionCopy {
            source,
            last_batch: chunks.last().map(|last| last.last_batch),
            partition: Partition { start_offset, end_offset, chunks },
            estimated_bytes,
            may_lack_tombstones: false,
            has_lost_records,
            uncompared,
            began_ms: None,
            sample,
            destination,
            writer: ChunkWriter::new(next_offset),
            fetched: Bytes::new(),
            memory: None,
            allowed_bytes: 0,
        })
    }

    /// Reads each chunk while the one before it is uploaded.
    pub(super) async fn run(mut self) -> Result<Self, Error> {
        let (source, destination) = (self.source, self.destination);
        if destination.compares_all {
            Box::pin(self.compare_reused()).await?;
        }
        self.allowed_bytes = match self.estimated_bytes + self.estimated_bytes / 4 {
            bytes if bytes < CHUNK_BYTES as u64 => bytes,
            _ => u64::MAX,
        };
        self.memory = destination.budget.for_copy(self.allowed_bytes).await;
        let (mut next, mut copied_bytes) = (self.read_chunk().await?, 0);
        while let Some((chunk, bytes)) = next {
            copied_bytes += chunk.size_bytes;
            self.partition.chunks.push(chunk.clone());
            (next, ()) = tokio::try_join!(self.read_chunk(), destination.write(source, &chunk, bytes))?;
        }
        destination.progress.revise(self.estimated_bytes, copied_bytes);
        // It would keep the whole response in memory until all partitions are copied.
        (self.fetched, self.memory) = (Bytes::new(), None);
        Ok(self)
    }

    /// Returns `None` if the topic was fetched by its name, and is gone. The records may then be those of a later topic.
    pub(super) async fn confirm(self) -> Result<Option<Self>, Error> {
        let is_confirmed = identity::is_confirmed(self.source, self.sample.as_ref()).await?;
        Ok(is_confirmed.then_some(self))
    }

    /// Begins the copy at the first reused chunk that differs from the log. This takes as long as a full copy, so it is no part of
    /// the plan: compaction would overtake the point meanwhile.
    async fn compare_reused(&mut self) -> Result<(), Error> {
        let (destination, mut differing) = (self.destination, None);
        for (index, chunk) in self.partition.chunks[..self.uncompared].iter().enumerate() {
            if differing.is_none() && !destination.is_in_log(self.source, chunk).await? {
                differing = Some(index);
            }
            destination.progress.advance(chunk.size_bytes);
        }
        let Some(index) = differing else { return Ok(()) };
        let dropped_bytes = size_of_chunks(&self.partition.chunks.split_off(index));
        destination.progress.revise(0, dropped_bytes);
        self.estimated_bytes += dropped_bytes;
        let last = self.partition.chunks.last();
        self.last_batch = last.map(|last| last.last_batch);
        self.writer = ChunkWriter::new(last.map_or(self.partition.start_offset, |last| last.end_offset));
        Ok(())
    }

    async fn read_chunk(&mut self) -> Result<Option<(Chunk, Bytes)>, Error> {
        while !self.writer.is_full() && self.writer.next_offset() < self.partition.end_offset {
            if self.fetched.is_empty() {
                self.fetch().await?;
            }
            self.last_batch = self.writer.append(&mut self.fetched, self.partition.end_offset).map_err(|error| {
                Error::UnreadableBatch {
                    partition: self.source.name(),
                    offset: self.writer.next_offset(),
                    reason: error.to_string(),
                }
            })?;
        }
        Ok(self.writer.take())
    }

    async fn fetch(&mut self) -> Result<(), Error> {
        if self.allowed_bytes == 0 {
            // The estimate was too low. Waiting with the old share could block all copies.
            (self.memory, self.allowed_bytes) = (None, u64::MAX);
            self.memory = self.destination.budget.for_copy(self.allowed_bytes).await;
        }
        let (offset, is_first) =
            (self.writer.next_offset(), self.began_ms.is_none() && self.partition.chunks.is_empty());
        if is_first {
            self.began_ms = Some(now_ms());
        }
        let answer = if self.destination.tells_expiries && !is_first {
            Box::pin(self.source.fetch_with_expiry(offset, FETCH_BYTES)).await?
        } else {
            self.source.fetch(offset, FETCH_BYTES).await?.map(|fetched| (fetched, None))
        };
        let Some((fetched, expiry)) = answer else {
            return self.skip_deleted_records().await;
        };
        self.may_lack_tombstones |= expiry.is_some_and(|expiry| expiry.is_missed(offset, self.began_ms, now_ms()));
        let is_compacted = self.source.topic.is_compacted();
        let epoch = LastBatch::of(&fetched.records).map(|first| first.leader_epoch);
        if let Some(last) = self.last_batch.filter(|last| !is_compacted && Some(last.leader_epoch) != epoch)
            && self.source.has_replaced(last).await?
        {
            return Err(self.source.truncated());
        }
        let reads_on = is_compacted && (!self.destination.ends_at_point || is_registry(self.source.topic));
        self.partition.end_offset = end_of_backup(self.partition.end_offset, fetched.high_watermark, reads_on);
        self.allowed_bytes = self.allowed_bytes.saturating_sub(fetched.records.len() as u64);
        self.fetched = fetched.records;
        Ok(())
    }

    /// A deletion of records has overtaken the copy. The partition begins anew at the start of the log, so that it has no hole.
    async fn skip_deleted_records(&mut self) -> Result<(), Error> {
        let start_offset = self.source.start_offset().await?;
        if start_offset <= self.writer.next_offset() {
            return Err(self.source.truncated());
        }
        let name = self.source.name();
        self.destination.observer.remark(&format!(
            "note: the records of {name} before offset {start_offset} were deleted during the backup"
        ));
        self.partition =
            Partition { start_offset, end_offset: self.partition.end_offset.max(start_offset), chunks: Vec::new() };
        self.writer = ChunkWriter::new(start_offset);
        Ok(())
    }
}

impl Destination<'_> {
    fn has(&self, source: Source<'_>, chunk: &Chunk) -> bool {
        self.inventory.get(&chunk.key(&source.topic.id, source.index)) == Some(&chunk.size_bytes)
    }

    /// See [`chronik_state::partition::compaction::Expiry::is_missed`].
    async fn is_missed(&self, source: Source<'_>, end_offset: i64) -> Result<bool, Error> {
        let expiry = if self.tells_expiries { source.expiry().await? } else { None };
        Ok(expiry.is_some_and(|expiry| expiry.is_missed(end_offset, None, now_ms())))
    }

    /// Ends `chunks` before the first damaged one.
    async fn keep_intact(&self, source: Source<'_>, chunks: &mut Vec<Chunk>) -> Result<(), Error> {
        for (index, chunk) in chunks.iter().enumerate() {
            let _memory = self.budget.for_chunk(chunk.size_bytes).await;
            if let Some(damage) = self.find_damage(source, chunk).await? {
                self.observer.remark(&harmless(&format!(
                    "warning: {damage}; its records are copied again. Check the earlier backups with `backup verify`"
                )));
                chunks.truncate(index);
                break;
            }
        }
        Ok(())
    }

    /// Ends `chunks` before the first one that differs from the log. A producer that sets the timestamps can repeat a batch exactly,
    /// so the last batch is no proof. A difference in the last `compared_bytes` makes this compare all chunks.
    /// Returns the number of the first chunks that were not compared.
    async fn keep_equal(
        &self,
        source: Source<'_>,
        chunks: &mut Vec<Chunk>,
        compared_bytes: u64,
    ) -> Result<usize, Error> {
        let (mut kept, mut left_bytes) = (chunks.len(), compared_bytes);
        for (index, chunk) in chunks.iter().enumerate().rev() {
            if left_bytes == 0 {
                return Ok(index + 1);
            }
            left_bytes = left_bytes.saturating_sub(chunk.size_bytes);
            if !self.is_in_log(source, chunk).await? {
                (kept, left_bytes) = (index, u64::MAX);
            }
        }
        chunks.truncate(kept);
        Ok(0)
    }

    /// Returns whether the log has the batches of `chunk`, except those before its start.
    async fn is_in_log(&self, source: Source<'_>, chunk: &Chunk) -> Result<bool, Error> {
        let _memory = self.budget.for_copy(chunk.size_bytes).await;
        if let Some((found, _)) = source.read_chunk(chunk.start_offset..chunk.end_offset, chunk.size_bytes).await? {
            return Ok(found.checksum == chunk.checksum);
        }
        let start_offset = source.start_offset().await?.max(chunk.start_offset);
        if start_offset >= chunk.end_offset {
            return Ok(true);
        }
        let Some((_, found)) = source.read_chunk(start_offset..chunk.end_offset, chunk.size_bytes).await? else {
            return Ok(false);
        };
        let saved = match self.repository.read_chunk(&chunk.key(&source.topic.id, source.index), chunk).await {
            Ok(saved) => saved,
            Err(BackupError::Store(error)) => return Err(error.into()),
            Err(_) => return Ok(false),
        };
        let deleted = batches(&saved).map_while(Result::ok).take_while(|batch| batch.last_offset() < start_offset);
        let deleted_bytes: usize = deleted.map(|batch| batch.bytes().len()).sum();
        Ok(saved[deleted_bytes..] == found[..])
    }

    async fn find_damage(&self, source: Source<'_>, chunk: &Chunk) -> Result<Option<BackupError>, Error> {
        if !self.reads_reused {
            return Ok(None);
        }
        match self.repository.read_chunk(&chunk.key(&source.topic.id, source.index), chunk).await {
            Err(BackupError::Store(error)) => Err(error.into()),
            result => Ok(result.err()),
        }
    }

    async fn write(&self, source: Source<'_>, chunk: &Chunk, bytes: Bytes) -> Result<(), Error> {
        if !self.has(source, chunk) || self.find_damage(source, chunk).await?.is_some() {
            self.repository.write_chunk(&chunk.key(&source.topic.id, source.index), bytes).await?;
        }
        self.progress.advance(chunk.size_bytes);
        Ok(())
    }
}

fn size_of_chunks(chunks: &[Chunk]) -> u64 {
    chunks.iter().map(|chunk| chunk.size_bytes).sum()
}
