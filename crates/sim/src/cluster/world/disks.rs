//! Disks that hang, and disks that are slow.

use chronik_state::ids::BrokerId;

use super::{World, running_mut};
use crate::cluster::requests::{Asker, Request};
use crate::cluster::world::Event;

/// Longer than a broker may be silent, so that others take over; and shorter, so that nobody does.
const HANGS_MS_MAX: u64 = 5_000;
const SLOW_MS_MAX: u64 = 4_000;
/// One sync, on a disk that is slow.
const SYNC_MS_MAX: u64 = 600;

impl World {
    /// Nothing that is written to a node's disk comes back, for a while. What it has in memory it goes on showing.
    pub(super) fn hang_disk(&mut self, id: BrokerId) {
        let for_ms = self.soon(HANGS_MS_MAX);
        self.note(|| format!("--- the disk of node {id} hangs for {for_ms} ms"));
        self.statistics.hung += 1;
        let until_ms = self.now_ms + for_ms;
        let node = self.nodes.get_mut(&id).expect("a node");
        if node.running.is_some() && node.hangs_until_ms <= self.now_ms {
            node.hangs_until_ms = until_ms;
        }
    }

    pub(super) fn slow_disk(&mut self, id: BrokerId) {
        let for_ms = self.soon(SLOW_MS_MAX);
        self.note(|| format!("--- the disk of node {id} is slow for {for_ms} ms"));
        self.statistics.slow += 1;
        self.nodes.get_mut(&id).expect("a node").slow_until_ms = self.now_ms + for_ms;
    }

    pub(super) fn disk_hangs(&self, id: BrokerId) -> bool {
        self.nodes[&id].hangs_until_ms > self.now_ms
    }

    /// How long a sync takes.
    pub(super) fn sync_ms(&mut self, id: BrokerId) -> i64 {
        let is_slow = self.nodes[&id].slow_until_ms > self.now_ms;
        self.soon(if is_slow { SYNC_MS_MAX } else { 8 })
    }

    /// A node whose disk has hung for too long tells everybody so, whoever leads the metadata, and nothing else. Before that it says that it lives, as
    /// the thread that would say so may wait for the disk.
    pub(super) fn says_that_its_disk_hangs(&mut self, id: BrokerId) -> bool {
        let (now_ms, hangs_until_ms) = (self.now_ms, self.nodes[&id].hangs_until_ms);
        let open = (hangs_until_ms > now_ms).then_some(hangs_until_ms as u64);
        let running = running_mut(&mut self.nodes, id);
        let hangs = running.disk_watch.look(open, now_ms).is_some();
        if !hangs && !running.disk_watch.is_slow() {
            return false;
        }
        let Some(epoch) = running.broker_epoch else { return hangs };
        let request =
            if hangs { Request::DiskHangs { epoch } } else { Request::Heartbeat { epoch, applied: 0, report: None } };
        let asker = Asker::Node(id, self.nodes[&id].life);
        for to in self.ids().into_iter().filter(|to| *to != id) {
            if !self.is_blocked(id, to) && !self.is_unlucky() {
                let delay = self.delay_ms();
                self.after(delay, Event::Ask { asker, to, request: request.clone() });
            }
        }
        hangs
    }
}
