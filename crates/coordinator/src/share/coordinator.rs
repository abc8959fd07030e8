//! The share coordinator: runs the [`ShareStore`] of each partition of `__share_group_state` that this node leads, and
//! routes queries to the coordinator of their group.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use chronik_log::batch::BatchView;
use chronik_log::records::{self, BatchBuilder};
use chronik_runtime::clock::now_ms;
use chronik_runtime::turn::Turns;
use chronik_state::ids::{LogId, TimestampMs};
use chronik_state::metadata::Image;
use chronik_state::partition::leader::Proof;
use chronik_state::share::store::{Command, Entry, ShareStore, StateRecord};
use chronik_wire::ErrorCode;

use super::codec;
use crate::coordinator::internal_topic::{InternalTopic, SHARE_STATE};
use crate::coordinator::runtime::{LoadError, Machine, Output, Runtime, Shard};
use crate::kafka::net::reactor::Reactor;
use crate::node::Node;

/// The pause before the entries of deleted topics are removed, and before a failed removal is retried.
const CLEANUP_PAUSE: Duration = Duration::from_secs(1);

/// A request to the share coordinator of one group.
#[derive(PartialEq, Debug)]
pub(crate) enum Query {
    /// Returns all entries of the group.
    List,
    /// Returns the entries of these partitions after their commands.
    Run(Vec<(LogId, Command)>),
}

pub(crate) type Entries = BTreeMap<LogId, Entry>;

/// Sends `query` to the group's share coordinator, once. After an error its commands may still take effect.
pub(crate) async fn ask(reactor: &Rc<Reactor>, group_id: &str, query: &Query) -> Result<Entries, ErrorCode> {
    let node = &reactor.node;
    SHARE_STATE.ensure(reactor).await.map_err(|_| ErrorCode::CoordinatorNotAvailable)?;
    let leader = SHARE_STATE.leader_of(&node.metadata.image(), group_id);
    let entries = match leader {
        Some(leader) if leader == node.config.node_id => serve(reactor, group_id, query).await,
        Some(leader) => super::remote::ask(&node.cluster_client, leader, group_id, query).await,
        None => None,
    };
    entries.ok_or(ErrorCode::CoordinatorNotAvailable)
}

/// Answers when the log is committed. Returns `None` if this node is not the coordinator or cannot write now.
pub(crate) async fn serve(reactor: &Rc<Reactor>, group_id: &str, query: &Query) -> Option<Entries> {
    let runtime = &reactor.node.shares.coordinator;
    let shard = runtime.shard_of(reactor, group_id).await.ok()?;
    let arrival_offset = shard.log_end_offset();
    let (entries, end_offset) = match query {
        Query::List => shard.look(|store| store.entries_of(group_id)).ok()?,
        Query::Run(commands) => {
            let (mut entries, mut turns) = (Entries::new(), Turns::default());
            for (id, command) in commands {
                entries.extend(run(reactor, &shard, group_id, *id, command).ok()?.map(|entry| (*id, entry)));
                turns.step().await;
            }
            shard.look(|_| entries).ok()?
        }
    };
    shard.barrier(reactor, arrival_offset, end_offset, Proof::NoSuccessor).pass(reactor).await.ok()?;
    Some(entries)
}

/// Returns the entry of the partition after the command.
fn run(
    reactor: &Rc<Reactor>,
    shard: &Arc<Shard<ShareStore>>,
    group_id: &str,
    id: LogId,
    command: &Command,
) -> Result<Option<Entry>, ErrorCode> {
    let (entry, _) = shard.change(reactor, now_ms(), |store, output| {
        // Checked under the lock of the shard, so that no entry appears after the cleanup of its topic.
        let count = reactor.node.metadata.image().topic_by_id(id.topic).map(|topic| topic.partitions.len() as i32);
        let record = store.decide(group_id, id, command, shard.partition.log.log_end_offset(), count.unwrap_or(0));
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

/// Runs the coordinator, and removes the entries of deleted topics, for as long as the node runs.
pub(crate) async fn run_in_background(reactor: &Rc<Reactor>) {
    let shares = &reactor.node.shares;
    let cleanup = async {
        loop {
            shares.cleanup.notified().await;
            tokio::time::sleep(CLEANUP_PAUSE).await;
            for shard in shares.coordinator.shards() {
                if remove_deleted_topics(reactor, &shard).await.is_err() {
                    shares.cleanup.notify_one();
                }
            }
        }
    };
    tokio::join!(shares.coordinator.run(reactor), cleanup);
}

async fn remove_deleted_topics(reactor: &Rc<Reactor>, shard: &Arc<Shard<ShareStore>>) -> Result<(), ErrorCode> {
    let deleted = |store: &ShareStore| -> Option<Vec<(String, LogId)>> {
        let (image, own) = (reactor.node.metadata.image(), shard.partition.id);
        // An image from before this leadership may lack topics that the previous coordinator knew.
        image.partition(own.topic, own.partition).filter(|agreed| agreed.leader_epoch >= shard.leader_epoch)?;
        let entries = store.entries().filter(|(_, id, _)| image.topic_by_id(id.topic).is_none());
        Some(entries.map(|(group_id, id, _)| (group_id.to_owned(), id)).collect())
    };
    // A shard that is not active is cleaned when it is loaded.
    let Ok((deleted, _)) = shard.look(deleted) else { return Ok(()) };
    let mut turns = Turns::default();
    for (group_id, id) in deleted.ok_or(ErrorCode::CoordinatorLoadInProgress)? {
        run(reactor, shard, &group_id, id, &Command::Delete)?;
        turns.step().await;
    }
    Ok(())
}

/// The store has no timers and no waiting requests: [`run`] appends its records.
impl Machine for ShareStore {
    const TOPIC: InternalTopic = SHARE_STATE;
    type Effects = ();
    type Reply = ();

    fn runtime(node: &Node) -> &Runtime<Self> {
        &node.shares.coordinator
    }

    fn create(_: &Node) -> Self {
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

    fn activated(reactor: &Rc<Reactor>, _: &Arc<Shard<Self>>) {
        reactor.node.shares.cleanup.notify_one();
    }

    fn deadline(&self) -> Option<TimestampMs> {
        None
    }

    fn deadline_passed(&mut self, _: TimestampMs) {}

    fn carry_out(&mut self, (): (), _: &mut Output<'_, Self>) {}
}
