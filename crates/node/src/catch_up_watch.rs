//! Warns of replicas that lack the space to catch up, and moves them to a disk that has it (ADR 0125).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chronik_replica::partition::registry::PartitionRegistry;
use chronik_runtime::stores::{Store, StoreIndex, Stores};
use chronik_state::ids::LogId;
use chronik_state::metadata::Image;
use chronik_state::stores::{CatchUp, next_relocation};
use tokio::time::{Duration, Instant, sleep};
use tracing::{info, warn};

use crate::wiring::publisher::Publisher;

const LOOK_EVERY: Duration = Duration::from_secs(1);
/// A replica whose move has failed is not chosen again for so long.
const REPEAT_AFTER: Duration = Duration::from_secs(60);

/// Watches the stores that are nearly full.
pub(crate) struct CatchUpWatch {
    pub(crate) stores: Arc<Stores>,
    pub(crate) partitions: Arc<PartitionRegistry>,
    pub(crate) publisher: Arc<Publisher>,
}

#[derive(Default)]
struct Seen {
    /// The stores with paused replicas.
    warned: BTreeSet<StoreIndex>,
    /// The replicas that were out of sync on a nearly full disk at the last look. A short lag is no reason for a move.
    behind: BTreeSet<LogId>,
    requested: BTreeMap<(LogId, StoreIndex), Instant>,
}

impl CatchUpWatch {
    /// Runs until the node stops.
    pub(crate) async fn run(self) {
        let (mut stopping, mut seen) = (self.stores.first().shutdown.stopping(), Seen::default());
        loop {
            tokio::select! {
                _ = stopping.wait_for(|stopping| *stopping) => return,
                () = sleep(LOOK_EVERY) => self.look(&mut seen),
            }
        }
    }

    fn look(&self, seen: &mut Seen) {
        let (image, earlier) = (self.publisher.metadata.image(), std::mem::take(&mut seen.behind));
        seen.requested.retain(|_, at| at.elapsed() < REPEAT_AFTER);
        for store in self.stores.online() {
            self.log_changes(store, &image, &mut seen.warned);
            let mut behind = self.behind_without_space(store, &image);
            // The backlog of a mirror waits for space too.
            let may_hold_mirror = store.storage.lacks_catch_up_space() && image.links().mirrors().next().is_some();
            if !behind.is_empty() || may_hold_mirror {
                store.check_space_soon();
            }
            seen.behind.extend(behind.iter().map(|(id, _)| *id));
            behind.retain(|(id, _)| earlier.contains(id) && !seen.requested.contains_key(&(*id, store.index)));
            if let Some(id) = self.relocate(store, &image, &behind) {
                seen.requested.insert((id, store.index), Instant::now());
            }
        }
    }

    fn log_changes(&self, store: &Store, image: &Image, warned: &mut BTreeSet<StoreIndex>) {
        let path = store.path.display();
        let state = if store.storage.is_full() { "or of its write-ahead log is full" } else { "is nearly full" };
        match self.partitions.paused_in(store, image) {
            Some((replicas, example)) if warned.insert(store.index) => warn!(
                replicas,
                "replicas such as {example} do not catch up, because the disk of {path} {state}. \
                 Fix: free space or inodes there, or give them to another node"
            ),
            None if warned.remove(&store.index) => info!("no replica waits for space in {path} any more"),
            _ => {}
        }
    }

    /// Returns each such replica with its size.
    fn behind_without_space(&self, store: &Store, image: &Image) -> Vec<(LogId, u64)> {
        let logs = if store.storage.lacks_catch_up_space() { store.storage.log_ids() } else { Vec::new() };
        let sized = |id: LogId| {
            let agreed = image.partition(id.topic, id.partition)?;
            let replica = self.partitions.partition(id).filter(|replica| replica.store == store.index)?;
            CatchUp::of(agreed, self.publisher.config.node_id).map(|_| (id, replica.log.size_bytes()))
        };
        logs.into_iter().filter_map(sized).collect()
    }

    /// Requests one move at a time, because the next choice depends on the space that it leaves.
    fn relocate(&self, source: &Store, image: &Image, replicas: &[(LogId, u64)]) -> Option<LogId> {
        let (config, directories) = (&self.publisher.config, &self.stores.directories);
        if replicas.is_empty() || !config.moves_between_disks(image) || !self.stores.moves.all().is_empty() {
            return None;
        }
        let takes = |store: &&Arc<Store>| {
            let is_offered = directories.takes_replicas(store.index) && !directories.is_cordoned(store.index);
            is_offered && store.index != source.index && !store.hangs() && !store.storage.is_full()
        };
        let targets = Vec::from_iter(self.stores.online().filter(takes).filter_map(|store| {
            let space =
                directories.open[usize::from(store.index)].space().filter(|space| store.storage.takes_moves(space))?;
            Some((store.index, space.usable_bytes.saturating_sub(config.reserve_for_moves_bytes())))
        }));
        let (id, target) = next_relocation(replicas, &targets, config.wal_file_bytes)?;
        let (from, to) = (source.path.display(), self.stores.at(target).path.display());
        let topic = image.topic_by_id(id.topic).map_or("", |topic| &topic.name);
        info!(
            topic,
            partition = id.partition,
            "moving the replica to {to}, because {from} has no space for it to catch up"
        );
        self.stores.moves.request(id, target);
        Some(id)
    }
}
