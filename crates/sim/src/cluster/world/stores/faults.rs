//! The disks of stores fail, hang, and return empty, old or swapped, while nodes crash and partitions move.
//!
//! Any number of disks may be away at once, because all of them return. A disk is destroyed only while all replicas are
//! in sync, and the cluster then has to heal before the node restarts.

use std::collections::BTreeSet;
use std::path::Path;

use chronik_log::disk::{Disk, OpenMode, create_durably};
use chronik_state::ids::BrokerId;
use chronik_state::metadata::record::NO_LEADER;

use super::mount::ROOT;
use super::{Bay, PATHS};
use crate::cluster::world::{Event, HEALING_MS, TICK_MS, World};
use crate::disk::{Faults, SimDisk, Stop};

const ACCEPT: &str = "accept-disk";
const FAULTS: usize = 30;

impl World {
    pub(in crate::cluster::world) fn run_store_faults(&mut self) -> Result<(), String> {
        self.run_until_in_sync()?;
        self.mix_disks_of_clones()?;
        if self.has_switches {
            self.lose_a_node_beside_a_switch()?;
        }
        self.peaceful = false;
        match self.random.below(10) {
            0..4 => self.destroy_disk()?,
            4 | 5 => self.elect_beside_failed_disks()?,
            _ => {}
        }
        for _ in 0..FAULTS {
            self.cause_fault();
            let pause_ms_max = *self.random.pick(&[20, 300, 1_500]);
            let pause_ms = self.soon(pause_ms_max);
            self.run_until(self.now_ms + pause_ms)?;
        }
        for id in self.ids() {
            self.restart_with(id, |bays| bays.iter_mut().for_each(|bay| bay.stand_in = None));
        }
        Ok(())
    }

    fn cause_fault(&mut self) {
        let ((id, bay), (other, other_bay), kind) = (self.draw_bay(), self.draw_bay(), self.random.below(20));
        self.note(|| format!("--- fault {kind} at {} of node {id}", PATHS[bay]));
        self.statistics.store_faults += u64::from(kind < 11);
        match kind {
            0..4 => self.fail_disk(id, bay),
            4 | 5 => {
                let until_ms = self.now_ms + self.soon(4_000);
                self.nodes.get_mut(&id).expect("a node").bays[bay].hangs_until_ms = until_ms;
            }
            6 | 7 => {
                let mount_point = SimDisk::new(self.random.fork());
                self.restart_with(id, |bays| bays[bay].stand_in = Some(mount_point));
            }
            8 => self.restart_with(id, |bays| bays[bay].stand_in = bays[bay].old_copy.take()),
            9 if other != id => {
                let foreign = self.nodes[&other].bays[other_bay].disk.duplicate().restart(Stop::PowerCut);
                self.restart_with(id, |bays| bays[bay].stand_in = Some(foreign).filter(|disk| !is_accepted(disk)));
            }
            9 | 10 => self.restart_with(id, |bays| bays.swap(bay, other_bay)),
            11 | 12 => self.restart_with(id, |bays| bays.iter_mut().for_each(|bay| bay.stand_in = None)),
            13 => self.cut_power_during_a_write(id),
            14 => self.cut_off_metadata_leader(),
            15 => self.want_move(),
            16 => self.want_election(),
            _ if other != id => {
                let for_ms = self.soon(2_000);
                self.block_link(id, other, for_ms);
            }
            _ => {}
        }
    }

    /// A disk fails for good. Later an operator replaces it with an empty one, or with an old copy.
    fn destroy_disk(&mut self) -> Result<(), String> {
        let (id, bay) = self.draw_bay();
        let old_copy = self.nodes[&id].bays[bay].disk.duplicate().restart(Stop::PowerCut);
        self.note(|| format!("--- {} of node {id} is destroyed", PATHS[bay]));
        self.statistics.store_faults += 1;
        self.fail_disk(id, bay);
        self.run_until_rebuilt(id)?;
        let disk = if self.random.chance(50) { old_copy } else { SimDisk::new(self.random.fork()) };
        let root = Path::new(ROOT);
        let created = create_durably(&disk, root).and_then(|()| disk.open(&root.join(ACCEPT), OpenMode::Write));
        created.and_then(|_| disk.sync_directory(root)).expect("the disk is new");
        self.restart_with(id, |bays| bays[bay] = Bay::of(disk));
        Ok(())
    }

    /// Runs until a store of the node has failed, and all replicas are in sync again.
    ///
    /// With `lag_max_records`, delayed messages may keep some follower out of sync at all times. Each replica of the node
    /// then has to return in spite of the delays, and all have to be in sync together once the delays end.
    fn run_until_rebuilt(&mut self, id: BrokerId) -> Result<(), String> {
        let (deadline_ms, mut returned) = (self.now_ms + 3 * HEALING_MS, BTreeSet::new());
        loop {
            let stores = self.nodes[&id].running.as_ref().and_then(|running| running.stores.as_ref());
            if stores.is_some_and(|stores| !stores.failed.is_empty() && stores.changes.is_empty()) {
                if self.everybody_is_in_sync() {
                    return Ok(());
                }
                let in_sync = self.agreed.image().partitions().filter(|(_, held)| held.in_sync.contains(&id));
                returned.extend(in_sync.map(|(log, _)| log));
            }
            if self.now_ms >= deadline_ms {
                break;
            }
            self.run_until(self.now_ms + TICK_MS)?;
        }
        let have_returned =
            self.agreed.image().partitions().all(|(log, held)| !held.replicas.contains(&id) || returned.contains(&log));
        if !have_returned || self.rules.lag_max_records.is_none() {
            return Err(format!("the replicas of a lost disk are rebuilt: {}", self.what_has_not_healed()));
        }
        self.peaceful = true;
        self.run_until_in_sync()?;
        self.peaceful = false;
        Ok(())
    }

    /// A node runs on without any of its disks, and all others crash. Their elections must not wait for its replicas.
    fn elect_beside_failed_disks(&mut self) -> Result<(), String> {
        let (id, _) = self.draw_bay();
        self.note(|| format!("--- all disks of node {id} fail"));
        self.statistics.store_faults += 1;
        (0..PATHS.len()).for_each(|bay| self.fail_disk(id, bay));
        self.run_until(self.now_ms + 3_000)?;
        self.ids().into_iter().filter(|other| *other != id).for_each(|other| self.restart_with(other, |_| {}));
        self.run_until(self.now_ms + 3_000)?;
        let deadline_ms = self.now_ms + 3 * HEALING_MS;
        while self.agreed.image().partitions().any(|(_, held)| held.leader == NO_LEADER && !held.relies_on(id)) {
            if self.now_ms >= deadline_ms {
                return Err(format!("elections do without an offline replica: {}", self.what_has_not_healed()));
            }
            self.run_until(self.now_ms + TICK_MS)?;
        }
        Ok(())
    }

    /// One of the next calls is half done, and all later ones fail.
    fn fail_disk(&mut self, id: BrokerId, bay: usize) {
        let disk = &self.nodes[&id].bays[bay].disk;
        disk.set_faults(Faults { cut_at: Some(disk.operations() + 1 + self.random.below(8)), ..disk.faults() });
    }

    /// Stops a node in one way or another, and changes its disks before it starts again.
    fn restart_with(&mut self, id: BrokerId, change: impl FnOnce(&mut [Bay])) {
        match self.random.below(3) {
            0 if self.nodes[&id].running.is_some() => self.stop(id),
            1 => self.crash(id, Stop::Kill),
            _ => self.crash(id, Stop::PowerCut),
        }
        let node = self.nodes.get_mut(&id).expect("a node");
        change(&mut node.bays);
        // Sooner than after other crashes: most rules matter only while there is a metadata leader.
        node.life += 1;
        let (life, delay_ms) = (node.life, self.soon(300));
        self.after(delay_ms, Event::Start { node: id, life });
    }

    pub(super) fn draw_bay(&mut self) -> (BrokerId, usize) {
        let ids = self.ids();
        (*self.random.pick(&ids), self.random.below(PATHS.len() as u64) as usize)
    }
}

pub(super) fn is_accepted(disk: &SimDisk) -> bool {
    disk.files_below(Path::new(ROOT)).iter().any(|(path, _)| path.ends_with(ACCEPT))
}
