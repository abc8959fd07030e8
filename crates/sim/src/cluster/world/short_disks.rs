//! All nodes crash at once, and a disk returns without its last writes.
//!
//! One disk at a time is short, and only while another replica has every committed record. Raft does not survive the
//! loss of a vote, or of an entry that a majority needs, so a short disk keeps those.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use chronik_log::{Storage, vote};
use chronik_metadata_raft::offset_of;
use chronik_state::ids::BrokerId;
use chronik_state::metadata::survey::Waits;
use chronik_state::partition::leader::Confirmation;

use super::commits::has_second_copy;
use super::healing::contents;
use super::{Event, Running, World};
use crate::cluster::seat::{DATA, Seat, directory_id, raft_id};
use crate::disk::{Faults, SimDisk, Stop};

impl World {
    pub(super) fn crash_all_or_shorten(&mut self, id: BrokerId) {
        match self.random.below(8) {
            0 => self.crash_all(None),
            1 | 2 => self.damage_last_block(id),
            _ => self.copy_disk(id),
        }
    }

    /// The node crashes, mostly with all others, and returns with the copy of its disk.
    pub(super) fn return_short(&mut self, id: BrokerId) {
        if let Some((copy, rots)) = self.nodes.get_mut(&id).and_then(|node| node.older_disk.take()) {
            self.replace_by_short(id, copy.restart(Stop::PowerCut), rots);
        }
    }

    pub(super) fn forget_short_disk(&mut self) {
        if self.everybody_is_in_sync() {
            self.history.short_disk = None;
        }
    }

    /// A short disk that is not noticed loses no record only if the intact replicas return within the waits.
    pub(super) fn election_waits(&self) -> Waits {
        match (self.history.short_disk.filter(|_| !self.has_outages), self.trouble_is_over) {
            (None, _) => Waits { short_ms: 500, long_ms: 2_000 },
            (Some(_), false) => Waits::SERVER,
            (Some(_), true) => Waits { short_ms: 25_000, long_ms: 25_000 },
        }
    }

    /// Takes a snapshot of the volume. A recent one is what a disk leaves that had not written its cache.
    fn copy_disk(&mut self, id: BrokerId) {
        let age_ms_max = *self.random.pick(&[60, 400, 3_000]);
        let age_ms = self.soon(age_ms_max);
        let node = self.nodes.get_mut(&id).expect("a node");
        if node.running.is_some() && node.older_disk.is_none() {
            node.older_disk = Some((node.disk.duplicate(), node.rots));
            let life = node.life;
            self.after(age_ms, Event::ReturnShort { node: id, life });
        }
    }

    /// Flips a bit at the end of the write-ahead log, where a start takes it for a torn write.
    fn damage_last_block(&mut self, id: BrokerId) {
        let disk = self.nodes[&id].disk.restart(Stop::PowerCut);
        let Some(newest) = newest_wal_file(&disk) else { return };
        if let Some(byte) = disk.content(&newest).iter().rposition(|byte| *byte != 0) {
            disk.rot(&newest, byte as u64, self.random.below(8) as u8);
            self.replace_by_short(id, disk, false);
        }
    }

    /// `rots`: the disk brings back damage that was repaired since.
    fn replace_by_short(&mut self, id: BrokerId, disk: SimDisk, rots: bool) {
        let all_crash = self.random.chance(75);
        if self.peaceful || !self.may_be_short(id) || !self.starts_with(id, &disk, all_crash) {
            return;
        }
        self.note(|| format!("--- node {id} returns with a short disk"));
        if all_crash {
            self.crash_all(Some(id));
        } else {
            self.crash(id, Stop::PowerCut);
        }
        let node = self.nodes.get_mut(&id).expect("a node");
        disk.set_faults(node.disk.faults());
        (node.disk, node.rots) = (disk, rots);
        self.history.stored.remove(&raft_id(id, node.directory));
        self.history.short_disk = Some(id);
        self.statistics.short += 1;
    }

    /// Where records are confirmed before a sync, the processes are killed, and at most one machine loses its power.
    fn crash_all(&mut self, short: Option<BrokerId>) {
        let is_durable = self.rules.confirmation == Confirmation::Durable;
        if !is_durable && !self.all_disks_are_whole() {
            return;
        }
        self.note(|| "--- all nodes crash".into());
        self.statistics.total_crashes += 1;
        let ids = self.ids();
        let any = *self.random.pick(&ids);
        let loses_power = short.or(Some(any).filter(|id| !is_durable && self.every_copy_is_good(*id)));
        for id in ids {
            let Some(storage) = self.nodes[&id].running.as_ref().map(|running| Arc::clone(&running.storage)) else {
                continue;
            };
            let is_cut = if is_durable { self.random.chance(60) } else { loses_power == Some(id) };
            if !is_durable && !is_cut {
                // The server confirms a record after its write; the simulated replica does so before.
                let _ = storage.commit();
            }
            drop(storage);
            self.crash(id, if is_cut { Stop::PowerCut } else { Stop::Kill });
        }
    }

    fn all_disks_are_whole(&self) -> bool {
        let has_its_directory = |id: BrokerId, registered: [u8; 16]| {
            self.nodes.get(&id).is_some_and(|node| directory_id(id, node.directory) == registered && !node.rots)
        };
        self.history.short_disk.is_none()
            && self.agreed.image().brokers().all(|broker| has_its_directory(broker.id, broker.directory_id))
    }

    /// Returns whether another replica has every committed record of this node.
    fn may_be_short(&self, id: BrokerId) -> bool {
        if self.rules.confirmation == Confirmation::Written && !self.every_copy_is_good(id) {
            return false;
        }
        let mut held = self.agreed.image().partitions().filter(|(_, partition)| partition.replicas.contains(&id));
        self.all_disks_are_whole() && held.all(|(_, held)| has_second_copy(held, id))
    }

    /// Returns whether the node would start and register with `disk`, without harm to the Raft group.
    fn starts_with(&mut self, id: BrokerId, disk: &SimDisk, all_crash: bool) -> bool {
        let (options, now_ms) = (self.storage_options(), self.clock_ms(id));
        let (node, trial) = (&self.nodes[&id], disk.duplicate());
        let Some(running) = &node.running else { return false };
        trial.set_faults(Faults::default());
        let keeps_vote = vote::read(&trial, Path::new(DATA)).ok() == vote::read(&node.disk, Path::new(DATA)).ok();
        let Ok((storage, _)) = Storage::open(Arc::new(trial), options, now_ms) else { return false };
        let Ok(seat) = Seat::open(&storage, raft_id(id, node.directory), self.seed, now_ms) else { return false };
        let (last, members) = (running.seat.last_entry(), running.seat.raft.member.membership());
        let has_last =
            |other: &BrokerId| self.nodes[other].running.as_ref().map(|it| it.seat.last_entry()) == Some(last);
        let others_have_entries = all_crash && members.voters.len() > 2 && self.ids().iter().all(has_last);
        keeps_vote
            && seat.raft.member.membership() == members
            && (seat.last_entry() == last || others_have_entries)
            && running.broker_epoch.is_some_and(|epoch| offset_of(seat.raft.next_index()) > epoch)
            && (!self.one_may_do || is_prefix(&storage, running))
    }
}

pub(super) fn newest_wal_file(disk: &SimDisk) -> Option<PathBuf> {
    let files = disk.files_below(&Path::new(DATA).join("wal")).into_iter().map(|(path, _)| path);
    files.filter(|path| path.extension().is_some_and(|ending| ending == "wal")).max()
}

/// With `min.insync.replicas=1` a short disk may be the only candidate. It then wins against a log that has diverged
/// from it, since an election cannot tell which of them has the committed records.
fn is_prefix(short: &Storage, running: &Running) -> bool {
    running.replicas.values().all(|replica| {
        let Some(log) = short.log(replica.log().id()) else { return true };
        let (Ok(old), Ok(new)) = (contents(&log), contents(replica.log())) else { return false };
        old.iter().all(|(offset, record)| new.get(offset) == Some(record))
    })
}
