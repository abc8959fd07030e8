//! Machines are set up, stay down for long, and start with new, empty or retired data directories.

use std::mem::replace;
use std::path::Path;

use chronik_log::disk::Disk;
use chronik_state::ids::BrokerId;
use chronik_state::partition::leader::Confirmation;

use crate::cluster::member_counts::Counted;
use crate::cluster::seat::{DATA, join};
use crate::cluster::world::{Event, Link, Node, World};
use crate::disk::{Faults, SimDisk, Stop};

const OUTAGE_MS_MIN: i64 = 2_500;
/// An operator notices after this time that a machine has mounted the wrong directory.
const MISTAKE_MS: i64 = 1_500;

/// The state of a machine that outlives its processes.
#[derive(Default)]
pub(in crate::cluster::world) struct Machine {
    pub(super) state: State,
    pub(super) down_until_ms: i64,
    /// The operator takes the outage to be permanent.
    is_given_up: bool,
    /// The number of its newest directory.
    directories: u8,
    retired: Option<Directory>,
    /// The right directory while a wrong one is mounted, and the time at which it is mounted again.
    unmounted: Option<(Directory, i64)>,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    /// Its process is restarted whenever it ends.
    #[default]
    InService,
    /// Its directory is empty and asks to be admitted.
    Applying,
    Off,
}

struct Directory {
    disk: SimDisk,
    number: u8,
    stopped_epoch: Option<i64>,
}

impl Machine {
    pub(in crate::cluster::world) fn is_off(&self) -> bool {
        self.state == State::Off
    }
}

impl World {
    /// Gives a machine the directory that the metadata calls for.
    pub(super) fn attend_machine(&mut self, id: BrokerId) {
        let record = self.agreed.image().broker(id);
        let is_expected = record.is_some_and(|node| !node.is_leaving() || node.raft_id().is_some());
        if !self.nodes.contains_key(&id) {
            if is_expected {
                self.set_up_machine(id);
            }
            return;
        }
        let (is_member, now_ms) = (self.is_member(id), self.now_ms);
        if let Some((right, _)) = self.machine(id).unmounted.take_if(|(_, until_ms)| *until_ms <= now_ms)
            && !is_member
        {
            self.mount(id, right, State::InService);
            return;
        }
        let node = &self.nodes[&id];
        if is_member || node.machine.unmounted.is_some() {
            return;
        }
        match (node.machine.state, node.running.is_some()) {
            (State::Applying, _) if !is_expected => self.switch_off(id),
            (State::InService, true) if self.cannot_learn_of_removal(id) => self.switch_off(id),
            (State::InService | State::Off, false) if is_expected && self.random.chance(40) => {
                let is_intact = !node.rots;
                self.machine(id).retired = is_intact.then_some(self.mount_empty(id));
            }
            _ => {}
        }
    }

    /// Returns whether the metadata names a directory for the node that is gone.
    pub(super) fn has_lost_its_directory(&self, id: BrokerId) -> bool {
        let unmounted = self.nodes.get(&id).and_then(|node| node.machine.unmounted.as_ref());
        self.agreed.image().broker(id).is_some_and(|node| node.raft_id().is_some())
            && !self.is_member(id)
            && !unmounted.is_some_and(|(right, _)| self.is_named(id, right.number))
    }

    pub(super) fn is_given_up(&self, id: BrokerId) -> bool {
        self.nodes.get(&id).is_some_and(|node| node.machine.is_given_up && node.machine.down_until_ms > self.now_ms)
    }

    /// Cuts the power of a machine for several sessions. It returns with its directory, which may be retired by then.
    pub(super) fn begin_outage(&mut self, id: BrokerId) {
        let for_ms = OUTAGE_MS_MIN + self.soon(3_000);
        self.note(|| format!("--- node {id} is down for {for_ms} ms"));
        self.machine(id).down_until_ms = self.now_ms + for_ms;
        self.machine(id).is_given_up = self.random.chance(70);
        self.crash(id, Stop::PowerCut);
    }

    pub(super) fn restart_all(&mut self) {
        self.note(|| "--- all nodes restart".into());
        self.statistics.members.count(Counted::FullRestart);
        for id in self.ids() {
            match self.rules.confirmation {
                Confirmation::Durable => self.crash(id, Stop::PowerCut),
                Confirmation::Written => self.stop(id),
            }
            self.start_soon(id);
        }
    }

    /// Starts a removed machine again, or starts a machine with the directory that it had before.
    pub(super) fn start_retired_directory(&mut self) {
        let has_one = |machine: &Machine| machine.is_off() || machine.retired.is_some();
        let ids: Vec<_> = self.nodes.iter().filter(|(_, node)| has_one(&node.machine)).map(|(id, _)| *id).collect();
        if ids.is_empty() {
            return;
        }
        let id = *self.random.pick(&ids);
        if self.machine(id).is_off() {
            self.machine(id).state = State::InService;
            self.start_soon(id);
        } else if self.may_unmount(id)
            && let Some(retired) = self.machine(id).retired.take()
        {
            self.machine(id).unmounted = Some((self.mount(id, retired, State::InService), self.now_ms + MISTAKE_MS));
        }
    }

    /// Starts a member without its volume, so that a second directory claims its number.
    pub(super) fn start_with_empty_directory(&mut self, id: BrokerId) {
        if self.may_unmount(id) {
            self.machine(id).unmounted = Some((self.mount_empty(id), self.now_ms + MISTAKE_MS));
        }
    }

    /// Drops the directory of a machine, and starts it with an empty one.
    pub(in crate::cluster::world) fn lose_directory(&mut self, id: BrokerId) {
        self.mount_empty(id);
    }

    pub(super) fn switch_off(&mut self, id: BrokerId) {
        self.note(|| format!("--- node {id} is switched off"));
        self.stop(id);
        self.machine(id).state = State::Off;
    }

    pub(super) fn machine(&mut self, id: BrokerId) -> &mut Machine {
        &mut self.nodes.get_mut(&id).expect("a node").machine
    }

    fn may_unmount(&self, id: BrokerId) -> bool {
        let node = &self.nodes[&id];
        node.running.is_some() && node.machine.unmounted.is_none() && !node.rots
    }

    fn set_up_machine(&mut self, id: BrokerId) {
        self.links.extend(self.nodes.keys().map(|other| ((id.min(*other), id.max(*other)), Link::default())));
        let disk = SimDisk::new(self.random.fork());
        self.nodes.insert(id, Node::new(disk, &mut self.random));
        self.mount_empty(id);
    }

    fn mount_empty(&mut self, id: BrokerId) -> Directory {
        let disk = SimDisk::new(self.random.fork());
        join(&disk);
        disk.sync_directory(Path::new(DATA)).expect("a new disk");
        self.machine(id).directories += 1;
        let number = self.machine(id).directories;
        self.mount(id, Directory { disk, number, stopped_epoch: None }, State::Applying)
    }

    /// Restarts a machine with another directory, and returns the one that it had.
    fn mount(&mut self, id: BrokerId, directory: Directory, state: State) -> Directory {
        self.note(|| format!("--- node {id} mounts directory {}", directory.number));
        self.stop(id);
        let node = self.nodes.get_mut(&id).expect("a node");
        node.disk.set_faults(Faults::default());
        (node.machine.state, node.machine.down_until_ms, node.rots) = (state, 0, false);
        let before = Directory {
            disk: replace(&mut node.disk, directory.disk),
            number: replace(&mut node.directory, directory.number),
            stopped_epoch: replace(&mut node.stopped_epoch, directory.stopped_epoch),
        };
        self.start_soon(id);
        before
    }

    pub(super) fn start_soon(&mut self, id: BrokerId) {
        let delay = self.soon(300);
        self.after(delay, Event::Start { node: id, life: self.nodes[&id].life });
    }
}
