//! Carries out the part of a search that concerns the partitions that this node leads.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use chronik_controller::messages::Origin;
use chronik_controller::metadata::Metadata;
use chronik_kafka::search_policy::SearchPolicy;
use chronik_query::{Cost, Cursor, Partial, PartitionId, Reason, Request, Source};
use chronik_replica::partition::registry::PartitionRegistry;
use chronik_replica::partition::{Partition, Waiter};
use chronik_runtime::shutdown::Shutdown;
use chronik_state::ids::{LogId, TopicId};
use tokio::task::yield_now;
use tokio::time::timeout;

use crate::follower::ConfiguredLeader;
use crate::index::{Index, covered_offsets, size_bytes};
use crate::messages::{LogState, StatusRequest, StatusResponse, Terms};
use crate::pool::{Place, Pool};
use crate::reader::Reader;
use crate::source::PartitionSource;
use crate::stable::{Deadlines, Leadership, PendingEnd, ReadyLog, readable_end};

/// An event loop runs its other tasks after so many partitions.
const PARTITIONS_PER_TURN: usize = 256;

pub(crate) struct LocalSearch {
    /// Whether another node can become the leader of a partition.
    pub(crate) has_elections: bool,
    /// Only a read-only follower has one.
    pub(crate) leader: Option<ConfiguredLeader>,
    pub(crate) shutdown: Arc<Shutdown>,
    pub(crate) metadata: Arc<Metadata>,
    pub(crate) partitions: Arc<PartitionRegistry>,
    pub(crate) policy: SearchPolicy,
    pub(crate) index: Arc<Index>,
    pub(crate) pool: Pool,
}

/// Why a node has not searched a share.
pub(crate) enum Refusal {
    Busy,
    NotLeader,
}

/// The state that the threads of one search share.
struct Scan {
    request: Arc<Request>,
    logs: BTreeMap<PartitionId, ReadyLog>,
    /// The limits of one thread.
    terms: Terms,
    deadline: Instant,
    /// Whether the client may read the schemas of a topic.
    may_read_schemas: Box<dyn Fn(&str) -> bool + Send + Sync>,
    index: Arc<Index>,
    shutdown: Arc<Shutdown>,
}

impl LocalSearch {
    /// Searches `share`. A partition that this node does not lead, or that the client may not read, is missing.
    pub(crate) async fn scan(
        &self,
        origin: &Origin,
        request: &Arc<Request>,
        share: &Cursor,
        terms: Terms,
    ) -> Result<Partial, Refusal> {
        let budget = Duration::from_millis(terms.budget_ms.into());
        let (deadline, deadlines) = (Instant::now() + budget, Deadlines::of(budget));
        let ids = share.partitions().map(|(id, topic)| Some(LogId { topic: TopicId(topic), partition: id.partition }));
        let found = self.find(origin, ids);
        if terms.needs_all && found.iter().any(Option::is_none) {
            return Err(Refusal::NotLeader);
        }
        let admission = self.pool.admit().ok_or(Refusal::Busy)?;
        let logs = self.until_ready(share, found, deadlines, terms).await;
        let (width, mut count) = (self.pool.width(), 0);
        let parts = share.split(|_| {
            count += 1;
            count % width
        });
        let threads = parts.len().max(1) as u64;
        let terms =
            Terms { store_bytes: terms.store_bytes / threads, scanned_bytes: terms.scanned_bytes / threads, ..terms };
        let (index, shutdown) = (Arc::clone(&self.index), Arc::clone(&self.shutdown));
        let may_read_schemas = Box::new(self.policy.schema_rights(origin));
        let scan =
            Arc::new(Scan { request: Arc::clone(request), logs, terms, deadline, may_read_schemas, index, shutdown });
        let start = |part: Cursor| {
            let scan = Arc::clone(&scan);
            self.pool.run(&admission, move |place| scan.run(&part, place))
        };
        let jobs: Vec<_> = parts.into_values().map(start).collect();
        let mut all = Partial::empty(request);
        for job in jobs {
            if let Some(partial) = job.await {
                // A part that is not merged is missing in the answer.
                let _ = all.merge(partial, request);
            }
        }
        Ok(all)
    }

    /// Returns the offsets and the index of the logs, after the wait that `request` asks for.
    pub(crate) async fn status(&self, origin: &Origin, request: &StatusRequest) -> StatusResponse {
        let found = self.find(origin, request.logs.iter().map(|log| log.id()));
        if request.wait_ms > 0 {
            let watch = Watch::begin(&found);
            let has_changed = |number: usize| {
                found[number].as_ref().is_some_and(|partition| {
                    partition.last_stable_offset() > request.logs[number].offset
                        || (self.has_elections && partition.epoch_as_leader().is_none())
                })
            };
            let _ = timeout(Duration::from_millis(request.wait_ms.into()), watch.until(has_changed)).await;
        }
        let state = |(number, partition): (u32, &Option<Arc<Partition>>)| self.state(number, partition.as_ref()?);
        StatusResponse { logs: (0..).zip(&found).filter_map(state).collect() }
    }

    fn state(&self, number: u32, partition: &Partition) -> Option<LogState> {
        if !partition.high_watermark_is_known() || (self.has_elections && partition.epoch_as_leader().is_none()) {
            return None;
        }
        let (start_offset, runs) = (partition.start_offset(), self.index.runs(partition));
        let stable_offset = partition.last_stable_offset().max(start_offset);
        Some(LogState {
            number,
            start_offset,
            stable_offset,
            indexed_offsets: covered_offsets(&runs, &(start_offset..stable_offset)),
            index_bytes: size_bytes(&runs),
            log_bytes: partition.log.size_bytes(),
            high_watermark: partition.high_watermark(),
            end_offset: partition.log.log_end_offset(),
        })
    }

    /// Returns each log if clients take this node for its leader, and this client may read it.
    fn find(&self, origin: &Origin, ids: impl Iterator<Item = Option<LogId>>) -> Vec<Option<Arc<Partition>>> {
        let (image, may_read) = (self.metadata.image(), self.policy.rights(origin));
        let find = |id: Option<LogId>| {
            let id = id?;
            let topic = image.topic_by_id(id.topic).filter(|topic| may_read(&topic.name))?;
            self.partitions.find_readable(&image, &topic.name, id.partition).ok().filter(|partition| partition.id == id)
        };
        ids.map(find).collect()
    }

    /// All probes are sent before the first one is awaited, so the waits overlap.
    async fn until_ready(
        &self,
        share: &Cursor,
        found: Vec<Option<Arc<Partition>>>,
        deadlines: Deadlines,
        terms: Terms,
    ) -> BTreeMap<PartitionId, ReadyLog> {
        let leadership = match (self.has_elections, self.metadata.image().is_level_6()) {
            (false, _) => Leadership::Fixed,
            (true, false) => Leadership::Assumed,
            (true, true) => Leadership::Probed,
        };
        let leader_logs = self.ask_configured_leader(share, &found, deadlines).await;
        let (mut pending, mut logs) = (Vec::new(), BTreeMap::new());
        for (number, ((id, named_end, is_open), partition)) in (1..).zip(share.ends().zip(found)) {
            let end = partition.and_then(|partition| match leader_logs.as_ref().filter(|_| is_open) {
                Some(logs) => {
                    let leader = logs.get(&partition.id);
                    Some(PendingEnd::behind(partition, named_end, leader))
                }
                None => PendingEnd::begin(partition, named_end, is_open, leadership),
            });
            pending.extend(end.map(|end| (id, end)));
            if number % PARTITIONS_PER_TURN == 0 {
                yield_now().await;
            }
        }
        for (number, (id, end)) in (1..).zip(pending) {
            if let Some(log) = end.ready(deadlines, terms).await {
                logs.insert(id.clone(), log);
            }
            if number % PARTITIONS_PER_TURN == 0 {
                yield_now().await;
            }
        }
        logs
    }

    /// On a read-only follower, returns the leader's state of the logs that are searched to their ends.
    async fn ask_configured_leader(
        &self,
        share: &Cursor,
        found: &[Option<Arc<Partition>>],
        deadlines: Deadlines,
    ) -> Option<BTreeMap<LogId, LogState>> {
        let leader = self.leader.as_ref()?;
        let open = share.ends().zip(found).filter(|((.., is_open), _)| *is_open);
        let ids: Vec<LogId> = open.filter_map(|(_, partition)| Some(partition.as_ref()?.id)).collect();
        Some(leader.states(&self.metadata.image(), &ids, deadlines.echoes).await)
    }
}

impl Scan {
    /// Runs on a thread of the pool.
    fn run(&self, part: &Cursor, place: &Place) -> Partial {
        let is_late = || Instant::now() >= self.deadline || place.is_cancelled() || self.shutdown.is_stopping();
        let reader = Reader::new(&is_late);
        let mut open = |id: &PartitionId, _: [u8; 16]| {
            let ReadyLog { partition, is_end_known, start_offset_min, committed_end } =
                self.logs.get(id).ok_or(Reason::Unavailable)?;
            let start = partition.start_offset().max(*start_offset_min);
            let source: Box<dyn Source> = Box::new(PartitionSource {
                partition,
                offsets: start..readable_end(partition, self.terms.reads_uncommitted).max(start),
                is_end_known: *is_end_known,
                committed_end: *committed_end,
                index: &self.index,
                reader: &reader,
                is_late: &is_late,
                density: Cell::new(0),
                decoder: self
                    .index
                    .decoder()
                    .and_then(|decoder| decoder.for_reader(partition.id.topic.0, &*self.may_read_schemas)),
            });
            Ok(source)
        };
        let mut is_spent = |cost: &Cost| {
            is_late()
                || reader.store_bytes() >= self.terms.store_bytes
                || cost.scanned_bytes >= self.terms.scanned_bytes
        };
        chronik_query::search(&self.request, part, &mut open, &mut is_spent)
    }
}

/// A waiter that is registered with several partitions until this is dropped.
struct Watch<'a> {
    partitions: &'a [Option<Arc<Partition>>],
    waiter: Arc<Waiter>,
}

impl<'a> Watch<'a> {
    fn begin(partitions: &'a [Option<Arc<Partition>>]) -> Self {
        let watch = Watch { partitions, waiter: Arc::new(Waiter::of_partitions(partitions.len())) };
        watch.numbered().for_each(|(number, partition)| partition.wait(&watch.waiter, number));
        watch
    }

    /// Returns when `holds` is true for the number of one partition.
    async fn until(&self, holds: impl Fn(usize) -> bool) {
        let mut changed: Vec<usize> = (0..self.partitions.len()).collect();
        while !changed.into_iter().any(&holds) {
            self.waiter.notified().await;
            changed = self.waiter.take_changed();
        }
    }

    fn numbered(&self) -> impl Iterator<Item = (usize, &'a Partition)> + use<'a> {
        self.partitions.iter().enumerate().filter_map(|(number, partition)| Some((number, partition.as_deref()?)))
    }
}

impl Drop for Watch<'_> {
    fn drop(&mut self) {
        self.numbered().for_each(|(number, partition)| partition.stop_waiting(&self.waiter, number));
    }
}
