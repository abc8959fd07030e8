//! One disk loses writes that only a bare majority had, and the intact part of that majority returns late.
//!
//! Unlike in `short_disks.rs`, the node can notice its loss. So no record and no metadata may be lost, however long the
//! other nodes stay away.

use chronik_state::ids::BrokerId;

use super::outages::Outage;
use super::short_disks::newest_wal_file;
use super::{LAG_MAX_MS, TICK_MS, World};
use crate::cluster::requests::SESSION_MS;
use crate::cluster::seat::raft_id;
use crate::disk::Stop;

/// Long enough for the others to elect a metadata leader, fence the absent nodes, and end the wait of an election.
const AWAY_MS: i64 = 3 * SESSION_MS;
const BLOCK_BYTES: usize = 4096;
/// The header of a block, and the part of its first entry's header that each checksum covers.
const CHECKED_BYTES: u64 = 64 + 48;

impl World {
    pub(super) fn lose_writes(&mut self) -> Result<(), String> {
        let leader = self.raft_leader();
        let mut followers = Vec::from_iter(self.ids().into_iter().filter(|id| Some(*id) != leader));
        let id = followers.remove(self.random.below(followers.len() as u64) as usize);
        let behind = self.draw_minority(&followers);
        let intact = Vec::from_iter(self.ids().into_iter().filter(|other| *other != id && !behind.contains(other)));
        self.statistics.short += 1;
        if self.random.chance(60) {
            self.tear_last_block(id, &behind)?;
        } else {
            self.restore_old_copy(id, &behind)?;
            intact.iter().for_each(|id| self.cut_power(*id));
        }
        if self.random.chance(50) {
            self.cut_power(id);
            self.start(id)?;
        }
        behind.iter().try_for_each(|id| self.start(*id))?;
        self.run_until(self.now_ms + AWAY_MS)?;
        intact.iter().try_for_each(|id| self.start(*id))
    }

    /// The power fails while a minority is a moment behind, and node `id` starts with a flipped bit in its last block.
    fn tear_last_block(&mut self, id: BrokerId, behind: &[BrokerId]) -> Result<(), String> {
        self.set_outage(Outage::of_deaf(behind, &self.ids()));
        let for_ms = self.soon(3 * LAG_MAX_MS as u64 / 2);
        self.run_until(self.now_ms + for_ms)?;
        self.ids().into_iter().for_each(|id| self.cut_power(id));
        self.statistics.total_crashes += 1;
        self.set_outage(Outage::default());
        let disk = self.nodes[&id].disk.duplicate();
        let path = newest_wal_file(&disk).expect("the node has run");
        if let Some(block) = last_block(&disk.content(&path)) {
            disk.rot(
                &path,
                (block * BLOCK_BYTES) as u64 + self.random.below(CHECKED_BYTES),
                self.random.below(8) as u8,
            );
        }
        // The node refuses to start if a checkpoint vouches for the block.
        let (options, now_ms) = (self.storage_options(), self.clock_ms(id));
        if chronik_log::Storage::open(std::sync::Arc::new(disk.duplicate()), options, now_ms).is_ok() {
            self.note(|| format!("--- node {id} returns with a bad last block"));
            self.nodes.get_mut(&id).expect("a node").disk = disk;
            self.history.short_disk = Some(id);
        }
        self.start(id)
    }

    /// Node `id` returns with a snapshot from before a minority went down, and hears the metadata leader.
    fn restore_old_copy(&mut self, id: BrokerId, behind: &[BrokerId]) -> Result<(), String> {
        let copy = self.nodes[&id].disk.duplicate().restart(Stop::PowerCut);
        behind.iter().for_each(|id| self.cut_power(*id));
        self.run_until(self.now_ms + SESSION_MS + 5 * TICK_MS)?;
        self.note(|| format!("--- node {id} returns with an old copy of its disk"));
        self.cut_power(id);
        let node = self.nodes.get_mut(&id).expect("a node");
        node.disk = copy;
        self.history.stored.remove(&raft_id(id, node.directory));
        self.history.short_disk = Some(id);
        self.start(id)?;
        self.run_until(self.now_ms + 2 * TICK_MS)
    }

    /// Cuts the power of a node, which does not start again by itself.
    fn cut_power(&mut self, id: BrokerId) {
        self.note(|| format!("--- node {id} is switched off"));
        self.crash(id, Stop::PowerCut);
        self.nodes.get_mut(&id).expect("a node").life += 1;
    }
}

/// Returns the number of the last block that has the magic and the salt of the first. A file that is used again has older
/// blocks behind it.
fn last_block(file: &[u8]) -> Option<usize> {
    let first = file.get(BLOCK_BYTES..BLOCK_BYTES + 16).filter(|first| first[0] != 0)?;
    file.chunks(BLOCK_BYTES).rposition(|block| block.starts_with(first))
}
