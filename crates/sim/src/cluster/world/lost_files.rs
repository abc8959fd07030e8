//! A node comes back without files of a partition, or with short ones.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use chronik_log::{PartitionLog, RepairTerms, Storage};
use chronik_state::ids::{BrokerId, LogId, Offset};
use chronik_state::partition::leader::Confirmation;

use super::World;
use super::healing::contents;
use crate::cluster::places::{Place, log_id};
use crate::cluster::replica::Replica;
use crate::cluster::seat::DATA;
use crate::disk::{Faults, SimDisk, Stop};
use crate::lost_files;

impl World {
    /// Now and then, while all copies are good. Returns whether the node was stopped.
    pub(super) fn lose_files(&mut self, id: BrokerId) -> bool {
        let places = self.places(id);
        let may_lose = self.rules.confirmation == Confirmation::Durable && !self.one_may_do && !places.is_empty();
        if !(may_lose && self.every_copy_is_good(id) && self.random.chance(25)) {
            return false;
        }
        let log = log_id(*self.random.pick(&places));
        match self.random.below(3) {
            0 => self.stop(id),
            1 => self.crash(id, Stop::Kill),
            _ => self.crash(id, Stop::PowerCut),
        }
        let disk = self.nodes[&id].disk.clone();
        let (before, faults) = (self.open_copy(&disk), disk.faults());
        disk.set_faults(Faults::default());
        let directory = Path::new(DATA).join("topics").join(log.topic.to_string()).join(log.partition.to_string());
        let lost = lost_files::lose(&disk, &directory, &mut self.random);
        disk.set_faults(faults);
        self.note(|| format!("--- node {id} loses files: {lost}"));

        let after = self.open_copy(&disk);
        assert_eq!(bounds(&after), bounds(&before), "a log keeps its offsets without its files");
        let Some(log) = after.log(log) else { return true };
        log.inspect_files(0).expect("the disk works");
        assert_eq!(log.has_damage(), contents(&log).is_err(), "lost records are found without a reader");
        self.nodes.get_mut(&id).expect("a node").rots = contents(&log).is_err();
        true
    }

    /// Repairs a replica from the others. False if some damage is left.
    pub(super) fn mend(&self, id: BrokerId, place: Place) -> bool {
        let log_of = |node: &BrokerId| self.nodes[node].running.as_ref()?.replicas.get(&place).map(Replica::log);
        let others: Vec<&PartitionLog> =
            self.nodes.keys().filter(|other| **other != id).filter_map(log_of).map(Arc::as_ref).collect();
        let terms = RepairTerms {
            is_topic_compacted: false,
            allows_compaction: true,
            shared_end_offset: Offset::MAX,
            now_ms: 0,
        };
        log_of(&id).is_some_and(|log| lost_files::repair(log, &others, terms).is_ok())
    }

    fn open_copy(&mut self, disk: &SimDisk) -> Arc<Storage> {
        let copy = disk.duplicate();
        copy.set_faults(Faults::default());
        Storage::open(Arc::new(copy), self.storage_options(), 0).expect("a node starts without files of a partition").0
    }
}

fn bounds(storage: &Storage) -> BTreeMap<LogId, (Offset, Offset)> {
    let logs = storage.log_ids().into_iter().filter_map(|id| storage.log(id));
    logs.map(|log| (log.id(), (log.log_start_offset(), log.log_end_offset()))).collect()
}
