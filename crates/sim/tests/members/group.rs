//! A metadata Raft group on simulated disks, whose messages a test controls.

use std::collections::{BTreeMap, VecDeque};
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use std::task::{Context, Poll, Waker};

use chronik_consensus::{Change, Membership, Message, SavedSnapshot, Settings};
use chronik_log::disk::Disk;
use chronik_log::vote::{self, Vote};
use chronik_log::{LogConfig, Storage, StorageOptions};
use chronik_metadata_raft::snapshot::write_founding;
use chronik_metadata_raft::{MetadataRaft, MetadataRaftError, RaftOptions, saved};
use chronik_sim::disk::{Faults, SimDisk, Stop};
use chronik_sim::random::Random;
use chronik_state::ids::LogId;
use chronik_state::metadata::ControllerSettings;
use chronik_state::metadata::record::{ClusterRecord, Record};

const DATA: &str = "/data";

pub(crate) struct Group {
    members: BTreeMap<u64, Member>,
    network: VecDeque<Message>,
    /// Other messages are lost.
    pub(crate) delivers: Box<dyn Fn(&Message) -> bool>,
}

struct Member {
    disk: SimDisk,
    storage: Arc<Storage>,
    raft: MetadataRaft,
    outbox: Receiver<Message>,
}

impl Group {
    /// Returns a group of the voters 1, 2 and 3, which 1 leads.
    pub(crate) fn of_three() -> Group {
        Group::with_metadata(&[1, 2, 3], &[])
    }

    /// Returns a group that its first voter leads.
    pub(crate) fn with_metadata(voters: &[u64], records: &[Record]) -> Group {
        let mut group = Group { members: BTreeMap::new(), network: VecDeque::new(), delivers: Box::new(|_| true) };
        for id in voters {
            let (disk, members) = (new_disk(*id, 1), Membership::of(voters.iter().copied()));
            let records = [&[cluster_record()], records].concat();
            write_founding(&disk, Path::new(DATA), &records, |data| SavedSnapshot::founding(members, data)).unwrap();
            group.start(*id, disk);
        }
        group.with(voters[0], |raft| raft.member.campaign());
        group
    }

    pub(crate) fn start_empty(&mut self, id: u64) {
        let disk = new_disk(id, 0);
        write_founding(&disk, Path::new(DATA), &[], |_| SavedSnapshot::default()).unwrap();
        self.start(id, disk);
    }

    pub(crate) fn lose(&mut self, id: u64) {
        self.members.remove(&id);
    }

    /// Lets the power of a member fail after so many disk operations.
    pub(crate) fn cut_power_after(&self, id: u64, operations: u64) {
        let disk = &self.members[&id].disk;
        disk.set_faults(Faults { cut_at: Some(disk.operations() + operations), ..Faults::default() });
    }

    pub(crate) fn power_cycle(&mut self, id: u64) {
        let disk = self.members[&id].disk.restart(Stop::PowerCut);
        disk.set_faults(Faults::default());
        self.start(id, disk);
    }

    /// Separates these members from the others.
    pub(crate) fn isolate(&mut self, ids: &'static [u64]) {
        self.delivers = Box::new(|message| ids.contains(&message.from) == ids.contains(&message.to));
    }

    pub(crate) fn raft(&self, id: u64) -> &MetadataRaft {
        &self.members[&id].raft
    }

    pub(crate) fn voters(&self, id: u64) -> Vec<u64> {
        let mut voters = self.raft(id).member.membership().voters;
        voters.sort_unstable();
        voters
    }

    /// Lets member 1 propose one change after the other.
    pub(crate) fn change(&mut self, changes: &[Change]) {
        for change in changes {
            self.with(1, |raft| _ = raft.member.change_membership(&[*change]).unwrap());
            self.run(4);
        }
    }

    /// Returns whether the group commits a new entry after time for some elections.
    pub(crate) fn commits(&mut self) -> bool {
        self.run(100);
        let leader = self.members.keys().copied().find(|id| self.raft(*id).decider().is_some());
        let (Some(leader), (tell, told)) = (leader, channel()) else { return false };
        self.with(leader, |raft| _ = raft.propose(&[cluster_record()], move |committed| _ = tell.send(committed)));
        told.try_recv() == Ok(true)
    }

    pub(crate) fn run(&mut self, ticks: usize) {
        let ids: Vec<u64> = self.members.keys().copied().collect();
        ids.repeat(ticks).into_iter().for_each(|id| self.with(id, |raft| raft.member.tick()));
    }

    /// Gives a member an event, and delivers all messages that follow from it.
    pub(crate) fn with(&mut self, id: u64, event: impl FnOnce(&mut MetadataRaft)) {
        self.attend(id, event);
        while let Some(message) = self.network.pop_front() {
            let (from, to, is_snapshot) = (message.from, message.to, message.snapshot.is_some());
            let arrives = (self.delivers)(&message);
            if arrives {
                self.attend(to, |raft| _ = raft.step(message));
            }
            if is_snapshot {
                self.attend(from, |raft| raft.member.snapshot_sent(to, arrives));
            }
        }
    }

    fn attend(&mut self, id: u64, event: impl FnOnce(&mut MetadataRaft)) {
        let Some(member) = self.members.get_mut(&id).filter(|member| member.disk.is_powered()) else { return };
        event(&mut member.raft);
        let sync = async |_| member.storage.commit().map(drop).map_err(MetadataRaftError::Disk);
        let settled = pin!(member.raft.settle(1, sync, async |_| ())).poll(&mut Context::from_waker(Waker::noop()));
        assert!(matches!(settled, Poll::Ready(Ok(()))) || !member.disk.is_powered(), "{settled:?}");
        self.network.extend(member.outbox.try_iter());
    }

    fn start(&mut self, id: u64, disk: SimDisk) {
        let shared: Arc<dyn Disk> = Arc::new(disk.clone());
        let mut options = StorageOptions::new(DATA);
        (options.wal_file_bytes, options.wal_reserve_bytes, options.chunk_bytes) = (128 << 10, 16 << 10, 16 << 10);
        let (storage, _) = Storage::open(Arc::clone(&shared), options, 1).unwrap();
        let (send, outbox) = channel();
        let seat = RaftOptions {
            settings: Settings::new(id, 10, 2, 7),
            log: storage.create(LogId::METADATA, LogConfig { delete: false, ..LogConfig::default() }).unwrap(),
            disk: shared,
            data_directory: DATA.into(),
            cluster_id: "c".into(),
            compress_snapshots: false,
            controller: ControllerSettings::default(),
            outbox: Box::new(move |message| _ = send.send(message)),
        };
        let raft = MetadataRaft::open(seat, saved(&disk, Path::new(DATA)).unwrap().unwrap(), 1).unwrap();
        self.members.insert(id, Member { disk, storage, raft, outbox });
        self.attend(id, |_| ());
    }
}

fn new_disk(id: u64, term: u64) -> SimDisk {
    let disk = SimDisk::new(Random::new(id));
    disk.create_directory(Path::new(DATA)).unwrap();
    disk.sync_directory(Path::new("/")).unwrap();
    vote::write(&disk, Path::new(DATA), Vote { term, voted_for: 0 }).unwrap();
    disk
}

fn cluster_record() -> Record {
    Record::Cluster(ClusterRecord { cluster_id: "c".into() })
}
