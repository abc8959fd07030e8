//! The share coordinator: runs the [`ShareStore`] of each partition of `__share_group_state` that this node leads, and
//! routes queries to the coordinator of their group.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use chronik_controller::client::ClusterClient;
use chronik_controller::metadata::Metadata;
use chronik_log::batch::BatchView;
use chronik_log::records::{self, BatchBuilder};
use chronik_runtime::clock::now_ms;
use chronik_runtime::turn::Turns;
use chronik_state::ids::{BrokerId, LogId, TimestampMs};
use chronik_state::metadata::Image;
use chronik_state::partition::leader::Proof;
use chronik_state::share::store::{Command, Entry, PartitionFacts, ShareStore, StateRecord, unread_entries};
use chronik_wire::ErrorCode;
use tokio::sync::Notify;

use super::codec;
use crate::internal_topic::{InternalTopic, InternalTopicManager, SHARE_STATE};
use crate::runtime::{CoordinatorRuntime, LoadError, Machine, Output, RuntimeHandles, Shard};
use crate::thread::ThreadContext;

/// The pause before the entries of deleted topics are removed, and before a failed removal is retried.
const CLEANUP_PAUSE: Duration = Duration::from_secs(1);

/// A request to the share coordinator of one group.
#[derive(PartialEq, Debug)]
pub enum Query {
    /// Returns all entries of the group.
    List,
    /// Returns the entries of these partitions after their commands.
    Run(Vec<(LogId, Command)>),
}

/// The stored state of one group, by partition.
pub type Entries = BTreeMap<LogId, Entry>;

/// Stores the progress of the share groups whose partition of `__share_group_state` this node leads, and routes the queries of
/// this node to the share coordinator of their group.
pub struct ShareCoordinator {
    runtime: CoordinatorRuntime<ShareStore>,
    node_id: BrokerId,
    metadata: Arc<Metadata>,
    topics: Arc<InternalTopicManager>,
    client: Arc<ClusterClient>,
    /// Notified when a shard may have entries of a deleted topic.
    cleanup: Arc<Notify>,
}

/// The handles of the share stores.
pub struct ShareContext {
    metadata: Arc<Metadata>,
    cleanup: Arc<Notify>,
}

impl ShareCoordinator {
    pub fn new(handles: RuntimeHandles, topics: Arc<InternalTopicManager>, client: Arc<ClusterClient>) -> Self {
        let (node_id, metadata, cleanup) = (handles.config.node_id, Arc::clone(&handles.metadata), Arc::default());
        let context = ShareContext { metadata: Arc::clone(&metadata), cleanup: Arc::clone(&cleanup) };
        ShareCoordinator {
            runtime: CoordinatorRuntime::new(handles, context),
            node_id,
            metadata,
            topics,
            client,
            cleanup,
        }
    }

    /// Sends `query` to the group's share coordinator, once. After an error its commands may still take effect.
    pub async fn ask(&self, thread: &ThreadContext, group_id: &str, query: &Query) -> Result<Entries, ErrorCode> {
        self.topics.ensure(thread, &SHARE_STATE).await.map_err(|_| ErrorCode::CoordinatorNotAvailable)?;
        let leader = SHARE_STATE.leader_of(&self.metadata.image(), group_id);
        let entries = match leader {
            Some(leader) if leader == self.node_id => self.serve(thread, group_id, query).await,
            Some(leader) => super::remote::ask(&self.client, leader, group_id, query).await,
            None => None,
        };
        entries.ok_or(ErrorCode::CoordinatorNotAvailable)
    }

    /// Answers when the log is committed. Returns `None` if this node is not the coordinator or cannot write now.
    pub(super) async fn serve(&self, thread: &ThreadContext, group_id: &str, query: &Query) -> Option<Entries> {
        let shard = self.runtime.shard_of(thread, group_id).await.ok()?;
        let arrival_offset = shard.log_end_offset();
        let (entries, end_offset) = match query {
            Query::List => shard.look(|store| store.entries_of(group_id)).ok()?,
            Query::Run(commands) => {
                let (mut entries, mut turns) = (Entries::new(), Turns::default());
                for (id, command) in commands {
                    entries.extend(apply(thread, &shard, group_id, *id, command).ok()?.map(|entry| (*id, entry)));
                    turns.step().await;
                }
                shard.look(|_| entries).ok()?
            }
        };
        shard.barrier(arrival_offset, end_offset, Proof::NoSuccessor).pass().await.ok()?;
        Some(entries)
    }

    /// Runs the coordinator, and removes the entries of deleted topics, for as long as the node runs.
    pub async fn run(&self, thread: &ThreadContext) {
        let cleanup = async {
            loop {
                self.cleanup.notified().await;
                tokio::time::sleep(CLEANUP_PAUSE).await;
                for shard in self.runtime.shards() {
                    if remove_deleted_topics(thread, &shard).await.is_err() {
                        self.cleanup.notify_one();
                    }
                }
            }
        };
        tokio::join!(self.runtime.run(thread), cleanup);
    }

    /// Maps the entries of the loaded shards for metrics, without waiting for a commit. `read` gets the group id too.
    pub fn filter_map_entries<T>(&self, read: impl Fn((&str, LogId, &Entry)) -> Option<T>) -> Vec<T> {
        let of_store = |store: &ShareStore| store.entries().filter_map(&read).collect::<Vec<_>>();
        self.runtime.shards().iter().flat_map(|shard| shard.look(of_store)).flat_map(|(all, _)| all).collect()
    }

    /// Calls `visit` with each group of the loaded shards, and the number of its entries.
    pub fn count_entries(&self, mut visit: impl FnMut(&str, usize)) {
        self.runtime.peek_everywhere(|store| store.groups().for_each(|(id, entries)| visit(id, entries.len())));
    }

    /// The same as [`ShareCoordinator::filter_map_entries`], and also maps the [`unread_entries`] of each group.
    pub fn filter_map_positions<T>(&self, read: impl Fn((&str, LogId, &Entry)) -> Option<T>) -> Vec<T> {
        let (image, mut all) = (self.metadata.image(), Vec::new());
        self.runtime.peek_everywhere(|store| {
            for (group_id, entries) in store.groups() {
                all.extend(entries.iter().filter_map(|(id, entry)| read((group_id, *id, entry))));
                all.extend(unread(&image, entries).iter().filter_map(|(id, entry)| read((group_id, *id, entry))));
            }
        });
        all
    }

    /// Adds the [`unread_entries`] to all stored entries of a group.
    pub fn with_unread(&self, mut entries: Entries) -> Entries {
        let added = unread(&self.metadata.image(), &entries);
        entries.extend(added);
        entries
    }

    /// See [`CoordinatorRuntime::start_loading`].
    pub fn start_loading(&self) {
        self.runtime.start_loading();
    }

    /// See [`CoordinatorRuntime::on_role`].
    pub fn on_role(&self, id: LogId) {
        self.runtime.on_role(id);
    }

    /// Schedules the removal of the entries of deleted topics.
    pub fn on_topic_deleted(&self) {
        self.cleanup.notify_one();
    }
}

fn unread(image: &Image, entries: &Entries) -> Vec<(LogId, Entry)> {
    unread_entries(entries, |id| image.topic_by_id(id).map_or(0, |topic| topic.partitions.len() as i32))
}

/// Returns the entry of the partition after the command.
fn apply(
    thread: &ThreadContext,
    shard: &Arc<Shard<ShareStore>>,
    group_id: &str,
    id: LogId,
    command: &Command,
) -> Result<Option<Entry>, ErrorCode> {
    let (entry, _) = shard.change(thread, now_ms(), |store, output| {
        // Checked under the lock of the shard, so that no entry appears after the cleanup of its topic.
        let image = shard.context().metadata.image();
        let count = image.topic_by_id(id.topic).map(|topic| topic.partitions.len() as i32);
        let unclean_epoch = image.epoch_of_reused_offsets(id);
        let facts = PartitionFacts { partition_count: count.unwrap_or(0), unclean_epoch };
        let record = store.decide(group_id, id, command, shard.partition.log.log_end_offset(), facts);
        match record {
            Some(StateRecord { entry: Some(_), .. }) if count.is_none() => return Ok(None),
            Some(record) => append(&record, output).map(|()| store.apply(record))?,
            None => {}
        }
        Ok(store.entry(group_id, id).cloned())
    })?;
    entry
}

fn append(record: &StateRecord, output: &mut Output<'_, ShareStore>) -> Result<(), ErrorCode> {
    let value = record.entry.as_ref().map(|entry| codec::encode_entry(entry, output.now));
    let mut builder = BatchBuilder::new();
    builder.record(output.now, Some(&codec::encode_key(record)), value.as_deref(), &[]);
    output.append(builder.build().as_valid(), value.is_none()).map(drop).map_err(|error| {
        tracing::debug!(group = record.group_id, "the state of a share group could not be written: {error}");
        ErrorCode::CoordinatorNotAvailable
    })
}

async fn remove_deleted_topics(thread: &ThreadContext, shard: &Arc<Shard<ShareStore>>) -> Result<(), ErrorCode> {
    let deleted = |store: &ShareStore| -> Option<Vec<(String, LogId)>> {
        let (image, own) = (shard.context().metadata.image(), shard.partition.id);
        // An image from before this leadership may lack topics that the previous coordinator knew.
        image.partition(own.topic, own.partition).filter(|agreed| agreed.leader_epoch >= shard.leader_epoch)?;
        let entries = store.entries().filter(|(_, id, _)| image.topic_by_id(id.topic).is_none());
        Some(entries.map(|(group_id, id, _)| (group_id.to_owned(), id)).collect())
    };
    // A shard that is not active is cleaned when it is loaded.
    let Ok((deleted, _)) = shard.look(deleted) else { return Ok(()) };
    let mut turns = Turns::default();
    for (group_id, id) in deleted.ok_or(ErrorCode::CoordinatorLoadInProgress)? {
        apply(thread, shard, &group_id, id, &Command::Delete)?;
        turns.step().await;
    }
    Ok(())
}

/// The store has no timers and no waiting requests: [`apply`] appends its records.
impl Machine for ShareStore {
    const TOPIC: InternalTopic = SHARE_STATE;
    type Effects = ();
    type Reply = ();
    type Context = ShareContext;

    fn create(_: &ShareContext) -> Self {
        ShareStore::default()
    }

    fn replay_batch(&mut self, batch: &BatchView<'_>, _: &Image) -> Result<(), LoadError> {
        if batch.is_control() {
            return Ok(());
        }
        for record in records::read(batch) {
            let record = record.map_err(|error| LoadError::content(batch.base_offset(), error))?;
            match codec::decode(record.key, record.value).map_err(|error| LoadError::content(record.offset, error))? {
                Some(decoded) => self.apply(decoded),
                None => tracing::warn!(offset = record.offset, "skipped a share state record of an unknown type"),
            }
        }
        Ok(())
    }

    fn loaded(&mut self, _: TimestampMs) {}

    fn activated(_: &ThreadContext, shard: &Arc<Shard<Self>>) {
        shard.context().cleanup.notify_one();
    }

    fn deadline(&self) -> Option<TimestampMs> {
        None
    }

    fn deadline_passed(&mut self, _: TimestampMs) {}

    fn carry_out(&mut self, (): (), _: &mut Output<'_, Self>) {}
}
