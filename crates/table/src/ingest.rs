//! Reads the records that a table lacks, and commits their rows together with the new offsets.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use chronik_client::{OffsetQuery, code_text};
use chronik_iceberg::Content;
use chronik_runtime::clock::now_ms;
use chronik_runtime::ids::random_u32;
use chronik_state::ids::{BrokerId, LeaderEpoch, Offset, TimestampMs};
use chronik_state::metadata::{Image, Partition, Topic};
use chronik_state::table::{Gap, KeyScope, Mode, Phase, Position, Reading, SetBack};
use chronik_table_rows::{Options, RowWriter};
use chronik_wire::messages::fetch_request::FetchPartition;
use chronik_wire::messages::fetch_response::PartitionData;
use chronik_wire::{ErrorCode, message};

use crate::commit::Draft;
use crate::context::{Context, compute};
use crate::convert::{Converter, Output};
use crate::error::Trouble;
use crate::lost::Logs;
use crate::names::FileKind;
use crate::open::OpenTable;
use crate::recopy::Parted;
use crate::registry::Registry;
use crate::source::{Offsets, nearest_replica};
use crate::{doubted_rows, set_back};

/// A turn reads for at most so long while another table waits.
const SHARED_TURN: Duration = Duration::from_secs(2);
/// Otherwise for so long, so that a table with many old records shows its progress and notices commands.
const TURN_MAX: Duration = Duration::from_secs(15);
const PARTITIONS_PER_FETCH: usize = 256;
const EMPTY_FETCH_PAUSE: Duration = Duration::from_millis(20);

/// The last stable offsets of a topic.
pub(crate) struct Ends {
    pub(crate) offsets: Offsets,
    /// The time before the question.
    pub(crate) asked_ms: TimestampMs,
    /// Those of that time; 0 if one is unknown.
    pub(crate) high_watermarks: Vec<Offset>,
    /// The registry has the schemas of all records before them. That of a mirror may not.
    pub(crate) has_schemas: bool,
    /// No record from these on is older than one before `offsets`; `None` if they are unknown. Where keys move, they
    /// include open transactions, and the records that a link has not copied.
    pub(crate) written: Option<Vec<Offset>>,
}

impl Ends {
    pub(crate) fn logs<'a>(&'a self, topic: &'a Topic) -> Logs<'a> {
        Logs { topic, stable_ends: &self.offsets, high_watermarks: &self.high_watermarks }
    }
}

/// The result of a turn's reading.
#[derive(Default)]
pub(crate) struct Ingested {
    /// Readable records are left.
    pub(crate) has_more: bool,
    /// A partition cannot be read. The others do not wait for it.
    pub(crate) failure: Option<String>,
}

/// A partition that is not read to its end.
struct Cursor<'a> {
    index: usize,
    partition: &'a Partition,
    end: Offset,
    /// The replica that is asked next.
    node: BrokerId,
}

struct Reader<'a> {
    context: &'a Context,
    topic: &'a Topic,
    /// A node fills its response in this order, so a partition that got records goes to the end.
    cursors: Vec<Cursor<'a>>,
    /// The log start offsets, if they were needed since the last fetch.
    starts: Option<Offsets>,
    /// Those of a mirror's source, once they were needed; empty if they are unknown.
    source_ends: Option<Vec<Offset>>,
    /// The partitions that have lost records, as an operator has accepted.
    lost: Vec<usize>,
    failure: Option<String>,
}

impl OpenTable<'_> {
    /// Reads towards `ends` until the output is full or the turn is over, and commits. `may_have_lost`: the logs may have lost
    /// records since the last turn without a trouble.
    pub(crate) async fn ingest(&mut self, ends: &Ends, may_have_lost: bool) -> Result<Ingested, Trouble> {
        let (context, image) = (self.context, self.context.tables.handles.metadata.image());
        let topic = image
            .topic_by_id(self.progress.topic_id)
            .ok_or_else(|| Trouble::Wait("the topic was deleted".to_owned()))?;
        let set_backs = if self.progress.mode.is_upsert() { set_back::load(context).await? } else { Rc::default() };
        let mut converter = self.converter(&image, topic, ends, &set_backs.all);
        converter.progress.note_growth(ends.offsets.len(), converter.reading.now_ms);
        converter.progress.add_partitions(ends.offsets.len(), &self.record.head);
        if self.progress.sequence == 0 && self.record.head.offsets.iter().any(|start| *start > 0) {
            converter.progress.guess_after_gap(converter.key_scope);
            converter.pass_deleted_starts(&self.record.head.offsets);
        }
        let (cursors, lost) = (Vec::new(), Vec::new());
        let mut reader = Reader { context, topic, cursors, starts: None, source_ends: None, lost, failure: None };
        let is_resuming = self.record.phase == Phase::Resuming;
        let is_asked =
            |index: usize, epoch| is_resuming || (may_have_lost && self.progress.may_be_recopied(index, epoch));
        reader.begin(&image, &mut converter.progress.positions, ends, is_asked).await;
        let is_new = |index: &usize| self.progress.positions.get(*index).is_none_or(|at| *at == Position::UNKNOWN);
        for index in (0..converter.progress.positions.len()).filter(is_new) {
            converter.progress.pass_to_start(index, converter.progress.positions[index].offset);
        }
        ends.logs(topic).locate_losses(&context.tables.source, &converter.histories, &mut converter.progress).await?;
        if is_resuming {
            reader.find_missed(&mut converter).await;
        }
        // An idle table of version 0.13 has never counted its doubled keys.
        let counts_keys = self.progress.mode.is_upsert()
            && self.progress.has_old_rows == Some(true)
            && !self.progress.has_counted_keys
            && !self.progress.is_partial;
        if !reader.cursors.is_empty() || counts_keys {
            if let Err(Trouble::Wait(reason)) = context.check_space().await {
                // Retention and sweeps go on, and may free the space.
                return Ok(Ingested { has_more: false, failure: Some(reason) });
            }
            converter.keys = self.take_keys().await?;
            if converter.keys.as_ref().is_some_and(|keys| keys.has_partitions) {
                converter.key_scope = scope_of_partitions(topic);
            }
        }
        let began = Instant::now();
        let is_over = || began.elapsed() >= if context.waiting_writers() > 0 { SHARED_TURN } else { TURN_MAX };
        while !reader.cursors.is_empty() && !converter.is_full() && !is_over() {
            converter = match reader.read(converter).await {
                Err(stop @ Trouble::Stop(_)) => return self.record_shortened_logs(ends).await.and(Err(stop)),
                read => read?,
            };
            converter.keys.iter_mut().for_each(|keys| keys.limit_recent(context.budget.key_bytes));
            converter.keys.iter().try_for_each(|keys| context.charge_keys(&self.name, keys))?;
        }
        converter = Box::pin(doubted_rows::settle(context, topic, converter)).await?;
        // After the reading, because a truncation of the table's own records says more.
        let unclean = topic.partitions.iter().filter(|(_, partition)| partition.unclean_epoch > 0);
        let unclean = BTreeMap::from_iter(unclean.map(|(index, partition)| (*index, partition.unclean_epoch)));
        // A mirror gets lost records from its source again, and the reversal of a link declares a loss in any case.
        if topic.mirror_link().is_none()
            && let Err(stop) = self.progress.check_unclean_epochs(&unclean, converter.reading)
        {
            return self.record_shortened_logs(ends).await.and(Err(stop.into()));
        }
        if let Some(known) = self.progress.unclean_epochs.as_ref().filter(|_| topic.mirror_link().is_none()) {
            let risen = unclean.iter().filter(|(index, epoch)| known.get(*index).unwrap_or(&0) < *epoch);
            reader.lost.extend(risen.map(|(index, _)| *index as usize));
        }
        ends.logs(topic).doubt(&mut converter.progress, &self.progress.positions, &reader.lost)?;
        // An idle table of an earlier version has stored none, and so could not notice the next loss.
        let has_new_epochs = self.progress.unclean_epochs.as_ref() != Some(&unclean);
        let has_moved = converter.progress != self.progress;
        converter.progress.unclean_epochs = Some(unclean);
        if let Some(cursor) = reader.cursors.first().filter(|_| !has_moved) {
            reader.fail(cursor.index, "its leader sends no records");
        }
        converter.keys = converter.keys.or(self.keys.take());
        let is_complete = reader.cursors.is_empty() && reader.failure.is_none();
        if is_complete {
            (converter.progress.complete_ms, converter.progress.is_first_copy) = (ends.asked_ms, false);
        }
        if is_complete && converter.progress.has_open_gaps() {
            let stable_ends = context.tables.source.offsets(topic, OffsetQuery::LATEST).await;
            let stable_ends = Vec::from_iter(stable_ends.into_iter().map(|end| end.unwrap_or(Offset::MAX)));
            converter.progress.close_gaps(&stable_ends);
        }
        let (progress, written) = (&mut converter.progress, ends.written.as_deref());
        progress.end_turn(written);
        if let Some((keys, written)) = converter.keys.as_mut().zip(written) {
            keys.end_turn(&progress.positions, written);
        }
        let ends_first_copy = is_complete && self.progress.is_first_copy;
        let is_inherited = self.record.head.topic_id != self.progress.topic_id;
        let is_due = has_new_epochs || is_inherited || ends_first_copy || counts_keys || self.progress.sequence == 0;
        let closes_gaps = self.progress.has_open_gaps() && !converter.progress.has_open_gaps();
        if has_moved || is_due || is_resuming || closes_gaps {
            self.commit_rows(compute(converter, Converter::finish).await?, is_complete).await?;
            self.publish().await?;
        } else {
            self.keys = converter.keys;
        }
        Ok(Ingested { has_more: has_moved && !reader.cursors.is_empty(), failure: reader.failure })
    }

    /// Before a stop: makes retention wait, and `table resume` continue, at the ends of logs that are shorter than the table.
    async fn record_shortened_logs(&self, ends: &Ends) -> Result<(), Trouble> {
        let mut head = self.head();
        for (offset, end) in head.offsets.iter_mut().zip(&ends.offsets) {
            *offset = end.clone().unwrap_or(Offset::MAX).min(*offset);
        }
        if head != self.head() {
            self.report_commit(head).await?;
        }
        Ok(())
    }

    fn converter(&self, image: &Image, topic: &Topic, ends: &Ends, set_backs: &[SetBack]) -> Converter {
        let (handles, budget, mode) = (&self.context.tables.handles, self.context.budget, self.progress.mode);
        let settings = self.context.topic_settings(topic);
        let schemas = handles.schemas.value_schemas(Arc::clone(&topic.name), !(handles.enforces_acls)());
        let has_partitions = topic.partitions.len() > 1;
        let stable_ends = || {
            let read = |index: usize| self.progress.positions.get(index).map_or(0, |position| position.offset);
            Vec::from_iter(
                ends.offsets.iter().enumerate().map(|(index, end)| end.clone().unwrap_or_else(|_| read(index))),
            )
        };
        let options = Options {
            arranges_columns: has_partitions,
            file_bytes: budget.file_bytes,
            is_upsert: mode.is_upsert(),
            unwraps_debezium: mode == Mode::Debezium,
        };
        Converter {
            budget,
            directory_url: self.directory_url(),
            reading: Reading { accepted: self.record.accepted(), now_ms: now_ms() },
            delete_retention_ms: settings.compaction.delete_retention_ms,
            is_compacted: settings.compact,
            is_mirror: topic.mirror_link().is_some(),
            was_compacted: image.links().mirror(topic.id).is_some_and(|mirror| mirror.was_compacted),
            was_off: self.record.was_off,
            histories: image.log_histories(topic, set_backs),
            key_scope: if has_partitions { scope_of_partitions(topic) } else { KeyScope::Partition },
            ends: ends.written.clone().unwrap_or_else(stable_ends),
            registry: Registry::new(
                schemas,
                !ends.has_schemas,
                image.has_foreign_schema_ids(&topic.name),
                self.mapping.inherited_key_schemas.clone(),
            ),
            rows: RowWriter::new(self.mapping.clone(), options),
            progress: self.progress.clone(),
            keys: None,
            output: Output::default(),
        }
    }

    async fn commit_rows(&mut self, converter: Converter, is_complete: bool) -> Result<(), Trouble> {
        let Converter { rows, progress, mut keys, output, .. } = converter;
        let (mut added, mut operation) = (Vec::new(), "append");
        let (mapping, mut new_files) = (rows.mapping().arranged(is_complete), Vec::new());
        for (url, file) in output.files {
            new_files.push(file.bytes.clone());
            added.push(self.write_file(url, Content::Data, file).await?);
        }
        if let Some(incomplete) = keys.take_if(|_| !output.stubs.is_empty()) {
            let stubs = output.stubs;
            keys = Some(self.complete_rows(stubs, &progress, new_files, &mapping, incomplete, &mut added).await?);
        }
        if let Some(file) = output.deletes {
            added.push(self.write_file(self.new_url(FileKind::Parquet), Content::PositionDeletes, file).await?);
            operation = "overwrite";
        }
        let fill = |empty: Draft| Draft {
            operation,
            progress: progress.clone(),
            mapping: mapping.clone(),
            added: added.clone(),
            has_changed_rows: empty.has_changed_rows || output.has_changed_rows,
            ..empty
        };
        let failure = match self.commit(Draft { keys, ..fill(self.draft()) }).await {
            Err(failure @ Trouble::Commit(_)) => failure,
            result => return result,
        };
        let (name, record) = (Arc::clone(&self.name), Arc::clone(&self.record));
        let reloaded = OpenTable::load(self.context, name, record, progress.topic_id, progress.mode).await;
        let continues =
            |table: &OpenTable<'_>| self.progress.may_commit_again(&table.progress) && table.mapping == self.mapping;
        *self = reloaded.ok().filter(continues).ok_or(failure)?;
        self.commit(fill(self.draft())).await
    }
}

/// Returns the scope by which a table with several partitions is written.
fn scope_of_partitions(topic: &Topic) -> KeyScope {
    match KeyScope::of(&topic.configs) {
        KeyScope::Topic => KeyScope::Topic,
        // The scope `partition` only hides the count of stale rows, which a later scope needs.
        KeyScope::Auto | KeyScope::Partition => KeyScope::Auto,
    }
}

impl<'a> Reader<'a> {
    /// Gives new partitions their first position, and each partition with new records a cursor. `is_asked` takes the
    /// index and the leader epoch of a partition without any, and tells whether its log is compared.
    async fn begin(
        &mut self,
        image: &Image,
        positions: &mut [Position],
        ends: &Ends,
        is_asked: impl Fn(usize, LeaderEpoch) -> bool,
    ) {
        for (index, (partition, end)) in self.topic.partitions.values().zip(&ends.offsets).enumerate() {
            let Ok(&end) = end.as_ref().inspect_err(|reason| self.fail(index, reason)) else { continue };
            if positions[index] == Position::UNKNOWN {
                let Some(start) = self.start_offset(index).await else { continue };
                positions[index] = Position::first(start, end);
            }
            positions[index] = positions[index].with_end(end);
            if positions[index].offset != end || is_asked(index, partition.leader_epoch) {
                let nearest = nearest_replica(image, partition, self.context.tables.handles.config.node_id);
                let node = if positions[index].offset < end { nearest } else { partition.leader };
                self.cursors.push(Cursor { index, partition, end, node });
            }
        }
        // A turn may end before it has reached all partitions.
        let first = random_u32() as usize % self.cursors.len().max(1);
        self.cursors.rotate_left(first);
    }

    /// Notes the missed offsets of all partitions before any is read: a placeholder in another one may depend on them.
    async fn find_missed(&mut self, converter: &mut Converter) {
        for index in Vec::from_iter(self.cursors.iter().map(|cursor| cursor.index)) {
            let offset = converter.progress.positions[index].offset;
            if let Some(start) = self.start_offset(index).await.filter(|start| *start > offset) {
                converter.pass_unread(index, start, Offset::MAX);
            }
        }
    }

    /// Fetches once, from the node of the first cursor, and converts the response.
    async fn read(&mut self, mut converter: Converter) -> Result<Converter, Trouble> {
        let (node, max_bytes) = (self.cursors[0].node, self.context.budget.fetch_bytes as i32);
        let asked: Vec<_> =
            self.cursors.extract_if(.., |cursor| cursor.node == node).take(PARTITIONS_PER_FETCH).collect();
        let wanted = asked.iter().map(|cursor| {
            let position = converter.progress.positions[cursor.index];
            message!(FetchPartition {
                partition: cursor.index as i32,
                current_leader_epoch: cursor.partition.leader_epoch,
                fetch_offset: position.offset,
                last_fetched_epoch: position.epoch,
                partition_max_bytes: max_bytes,
            })
        });
        let mut answers = self.context.tables.source.fetch(node, self.topic.id, wanted.collect(), max_bytes).await;
        self.starts = None;
        let has_records = |answer: &PartitionData| {
            answer.error_code == 0 && answer.records.as_ref().is_some_and(|records| !records.is_empty())
        };
        let (is_empty, mut served, mut fetched) = (!answers.values().any(has_records), Vec::new(), Vec::new());
        for cursor in asked {
            match answers.remove(&cursor.index) {
                Some(answer) if has_records(&answer) => {
                    fetched.push((cursor.index, answer, cursor.end));
                    served.push(cursor);
                }
                answer => self.settle(cursor, answer, is_empty, &mut converter).await?,
            }
        }
        if is_empty {
            tokio::time::sleep(EMPTY_FETCH_PAUSE).await;
        }
        let convert = move |converter: &mut Converter| {
            fetched.iter().try_for_each(|(index, answer, end)| converter.convert(*index, answer, *end))
        };
        let converter = compute(converter, convert).await?;
        self.cursors
            .extend(served.into_iter().filter(|cursor| converter.progress.positions[cursor.index].offset < cursor.end));
        Ok(converter)
    }

    /// Handles a partition that got no records. `is_empty`: no other got any, so the response had room.
    async fn settle(
        &mut self,
        mut cursor: Cursor<'a>,
        answer: Option<PartitionData>,
        is_empty: bool,
        converter: &mut Converter,
    ) -> Result<(), Trouble> {
        let (reading, index) = (converter.reading, cursor.index);
        let (position, is_leader) = (converter.progress.positions[index], cursor.node == cursor.partition.leader);
        match answer.map(|answer| (answer.error_code, answer.diverging_epoch.end_offset)) {
            Some((0, ..0)) if is_leader || !is_empty => {}
            // Only the leader's log can stop a table.
            _ if !is_leader => cursor.node = cursor.partition.leader,
            Some((0, shared_end)) => match self.parted(&cursor).await.rejoin(&mut converter.progress).await {
                Ok(true) => {}
                Ok(false) => {
                    converter.progress.pass_truncation(index, shared_end.min(position.offset), reading)?;
                    self.lost.push(index);
                }
                Err(reason) => {
                    self.fail(index, &reason);
                    return Ok(());
                }
            },
            Some((code, _)) if code == ErrorCode::OffsetOutOfRange.code() => {
                let Some(start) = self.start_offset(index).await else { return Ok(()) };
                if position.offset < start {
                    converter.progress.pass_gap(index, Gap::Deleted(start.abs_diff(position.offset)), reading)?;
                    converter.progress.pass_to_start(index, start);
                    converter.pass_unread(index, start, Offset::MAX);
                }
                if position.offset <= start {
                    // The log need not know the epoch before its start.
                    converter.progress.positions[index] = position.moved_to(start, -1);
                } else {
                    converter.progress.pass_truncation(index, position.offset.min(cursor.end), reading)?;
                    self.lost.push(index);
                }
            }
            other => {
                self.fail(
                    index,
                    &other.map_or_else(|| "its leader does not answer".to_owned(), |(code, _)| code_text(code, None)),
                );
                return Ok(());
            }
        }
        if converter.progress.positions[index].offset < cursor.end {
            self.cursors.push(cursor);
        }
        Ok(())
    }

    async fn parted(&mut self, cursor: &Cursor<'a>) -> Parted<'a> {
        let (context, topic, Cursor { index, partition, end, .. }) = (self.context, self.topic, cursor);
        if self.source_ends.is_none() && topic.mirror_link().is_some() {
            let ends = context.tables.source.source_ends(topic).await.unwrap_or_default();
            self.source_ends = Some(ends.into_iter().map(|(end, _)| end).collect());
        }
        let source_end = self.source_ends.as_ref().and_then(|ends| ends.get(*index)).copied();
        Parted { context, topic, index: *index, partition, end_offset: *end, source_end }
    }

    async fn start_offset(&mut self, index: usize) -> Option<Offset> {
        if self.starts.is_none() {
            self.starts = Some(self.context.tables.source.offsets(self.topic, OffsetQuery::EARLIEST).await);
        }
        self.starts.as_ref()?[index].clone().inspect_err(|reason| self.fail(index, reason)).ok()
    }

    fn fail(&mut self, index: usize, reason: &str) {
        self.failure.get_or_insert_with(|| format!("partition {index} cannot be read: {reason}"));
    }
}
