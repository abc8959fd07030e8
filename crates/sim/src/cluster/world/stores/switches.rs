//! Nodes close single replicas, as for a move between their disks. Each returns with its old log, like a move that has failed.

use chronik_state::ids::{BrokerId, LogId};
use chronik_state::metadata::record::NO_LEADER;
use chronik_state::stores::{may_close, may_reopen};

use crate::cluster::places::place_of;
use crate::cluster::world::{Event, HEALING_MS, Running, TICK_MS, World};
use crate::disk::Stop;

/// In each tick of a node.
const BEGIN_PERCENT: u64 = 5;
const END_PERCENT: u64 = 30;

impl World {
    /// Ends the switch of a node once it may, or now and then begins one.
    pub(super) fn follow_switch(&mut self, id: BrokerId) {
        let (begins, ends) = (self.random.chance(BEGIN_PERCENT), self.random.chance(END_PERCENT));
        let node = self.nodes.get_mut(&id).expect("a node");
        let Some(Running { stores: Some(stores), broker_epoch: Some(_), image, .. }) = &mut node.running else {
            return;
        };
        let Some((log, index)) = stores.switching else {
            let logs = Vec::from_iter(image.partitions().map(|(log, _)| log));
            if begins && !self.peaceful && !logs.is_empty() {
                let log = *self.random.pick(&logs);
                self.begin_switch(id, log);
            }
            return;
        };
        let storage = stores.storage(index);
        storage.ask_for_sync(storage.appended_lsn());
        let is_synced = stores.failed.contains(&index) || storage.durable_lsn() >= storage.appended_lsn();
        let held = image.partition(log.topic, log.partition).filter(|held| held.replicas.contains(&id));
        if ends && is_synced && held.is_none_or(|held| may_reopen(held, id)) {
            stores.switching = None;
            stores.directories.set_switching(None);
            self.note(|| format!("--- node {id} ends the switch of {log:?}"));
            self.take_roles(id);
        }
    }

    /// Closes a replica if its partition can spare it.
    fn begin_switch(&mut self, id: BrokerId, log: LogId) {
        let node = self.nodes.get_mut(&id).expect("a node");
        let Some(Running { stores: Some(stores), broker_epoch: Some(_), image, .. }) = &mut node.running else {
            return;
        };
        let Some(&index) = stores.of.get(&place_of(log.topic, log.partition)) else { return };
        if image.partition(log.topic, log.partition).is_some_and(|held| may_close(held, id)) {
            stores.switching = Some((log, index));
            stores.directories.set_switching(Some(log));
            self.note(|| format!("--- node {id} closes {log:?} for a switch"));
            self.take_roles(id);
        }
    }

    /// A follower closes its replica, and the leader's node stays down from that moment on. The others have to elect a leader.
    pub(super) fn lose_a_node_beside_a_switch(&mut self) -> Result<(), String> {
        let partitions = self.agreed.image().partitions();
        let spared =
            partitions.filter(|(_, held)| held.replicas.len() > 2 && held.in_sync.len() == held.replicas.len());
        let found =
            spared.map(|(log, held)| (log, held.leader, held.replicas.iter().copied().find(|id| *id != held.leader)));
        let Some((log, leader, Some(follower))) = found.last() else { return Ok(()) };
        self.begin_switch(follower, log);
        let pause_ms = self.soon(4 * TICK_MS.unsigned_abs());
        self.run_until(self.now_ms + pause_ms)?;
        self.crash(leader, Stop::PowerCut);
        // It keeps the start away that follows a crash.
        self.nodes.get_mut(&leader).expect("a node").life += 1;
        let deadline_ms = self.now_ms + 3 * HEALING_MS;
        let waits = |world: &World| {
            let held = world.agreed.image().partition(log.topic, log.partition);
            held.is_some_and(|held| [NO_LEADER, leader].contains(&held.leader))
        };
        while waits(self) {
            if self.now_ms >= deadline_ms {
                return Err(format!(
                    "a switch and the loss of one node leave a leader: {}",
                    self.what_has_not_healed()
                ));
            }
            self.run_until(self.now_ms + TICK_MS)?;
        }
        self.after(0, Event::Start { node: leader, life: self.nodes[&leader].life });
        self.run_until_in_sync()
    }
}
