//! Brokers come and go: the birth of the cluster, registration, and what a restart does to leaderships.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::cell::{Cell, LazyCell};

use crate::ids::{BrokerId, LeaderEpoch, LogId, Offset};
use crate::metadata::configs::SyncPolicy;
use crate::metadata::elect::{Edit, Policy};
use crate::metadata::image::{Partition, Topic};
use crate::metadata::record::{BrokerRecord, ClusterRecord, Endpoint, FeatureLevelRecord, Record, Room, Unsynced};
use crate::metadata::{Controller, Decision, MetadataError};
use crate::rule::{Rule, upheld};

/// The leader epochs of a partition that lost metadata may have had. Each start and each move between disks takes some.
const LOST_EPOCHS_MAX: LeaderEpoch = 1000;

/// The first command a cluster hears; heard again at each start to make sure that the data is its own.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterStart {
    /// The cluster's name for itself.
    pub cluster_id: String,
    /// Features finalized at birth. One the cluster has already is left as it is.
    pub features: BTreeMap<String, i16>,
}

/// A broker process introduces itself (KIP-631).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerRegistration {
    /// The node's number.
    pub id: BrokerId,
    /// Fresh at every start of the process.
    pub incarnation_id: [u8; 16],
    /// Identity of the disk under it (KIP-858).
    pub directory_id: [u8; 16],
    /// Where clients and nodes reach it.
    pub endpoints: Vec<Endpoint>,
    /// Where it stands (KIP-36).
    pub rack: Option<String>,
    /// How its last incarnation ended.
    pub restart: Restart,
    /// It may confirm records of any topic before they are on its disk: what it is told of its own (its file, or configs of this one
    /// broker) is not what the controller knows of a topic.
    pub confirms_unsynced: bool,
    /// What its own configuration says of `min.insync.replicas`; 0 for nothing.
    pub min_in_sync_replicas: i32,
    /// It begins fenced, and is let in once it has caught up with the metadata. A node that is its own metadata is let in
    /// at once.
    pub fenced: bool,
}

/// What a broker can say of its disk at a start, by the marks that the last run left there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Restart {
    /// It was stopped, and everything synced before.
    Clean,
    /// It was killed or lost power. What it had synced is there, and nothing was found damaged.
    Crash,
    /// The same, but its disk may have lost writes that it had confirmed: the last write is torn, or the metadata leader counts on
    /// entries that it lacks.
    Torn,
    /// The disk is new, was restored from elsewhere, or something on it was damaged.
    Damage,
}

/// What a broker's disk says of the run before, as it was found.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LastRun {
    /// The broker epoch in the mark that a stop in good order left.
    pub stopped_epoch: Option<i64>,
    /// Where its metadata log ended, if it says so.
    pub metadata_end_offset: Option<Offset>,
}

impl LastRun {
    /// The broker epoch for the mark that the next process finds after a stop in good order. `own`: the epoch of the process that stops, if it has
    /// applied its registration. A process that has not cannot have been unfenced, so the mark that it found still holds.
    pub fn epoch_of_stop(&self, own: Option<i64>) -> Option<i64> {
        own.or(self.stopped_epoch)
    }
}

/// From this level of `chronik.version` on a broker whose disk hangs is marked as shutting down. A metadata leader of the released version would take the
/// mark for a broker that stops, and never let it lead again.
const MARKS_FROM_LEVEL: i16 = 1;

/// When a record counts as acknowledged.
pub(super) const SYNC_CONFIG: &str = "chronik.sync";

impl Controller {
    /// Names the cluster, or refuses data of another one.
    pub fn start_cluster(&self, start: &ClusterStart) -> Decision<Result<(), MetadataError>> {
        let mut records = Vec::new();
        match self.image.cluster_id() {
            Some(known) if known != start.cluster_id => {
                let found = &start.cluster_id;
                let text = format!("Expected cluster ID {known}, but got cluster ID {found}.");
                return Decision::refuse(MetadataError::InconsistentClusterId(text));
            }
            Some(_) => {}
            None => records.push(Record::Cluster(ClusterRecord { cluster_id: start.cluster_id.clone() })),
        }
        for (name, level) in &start.features {
            if !self.image.features().contains_key(name) {
                records.push(Record::FeatureLevel(FeatureLevelRecord { name: name.clone(), level: *level }));
            }
        }
        Decision { records, reply: Ok(()) }
    }

    /// Takes a process in as a broker of the cluster that `start` describes: [`Controller::register_broker`], after what it says of its last
    /// run has been held against what is known.
    pub fn admit_broker(
        &self,
        start: &ClusterStart,
        registration: &BrokerRegistration,
        last_run: LastRun,
        next_offset: Offset,
    ) -> Decision<Result<i64, MetadataError>> {
        let started = self.start_cluster(start);
        if let Err(error) = started.reply.and_then(|()| self.check_directory(registration, last_run)) {
            return Decision::refuse(error);
        }
        let stopped_epoch = last_run.stopped_epoch;
        let mut registration = registration.clone();
        // The mark of the process that the cluster knew, not of one before it whose data was put back. A process that was never unfenced has
        // confirmed nothing, so every mark since the last unfenced process counts.
        let known = self.image.broker(registration.id);
        let names = |epoch| known.is_some_and(|broker| epoch == broker.epoch || broker.let_in_epoch > 0 && (broker.let_in_epoch..broker.epoch).contains(&epoch));
        let is_its_own = stopped_epoch.is_some_and(names) || !upheld(Rule::MarkNamesItsProcess);
        if registration.restart == Restart::Crash && stopped_epoch.is_some() && is_its_own {
            registration.restart = Restart::Clean;
        }
        // Set on this one broker, it is not what a controller knows of a topic.
        let own = self.image.broker_configs(&registration.id.to_string());
        registration.confirms_unsynced |= own.contains_key(SYNC_CONFIG);
        let registered = self.register_broker(&registration, next_offset);
        let mut records = started.records;
        records.extend(registered.records);
        self.agree_on_minimums(&mut records);
        Decision { records, reply: Ok(registered.reply) }
    }

    /// Does another process have this number? `lives`: whether the incarnation of an epoch is being heard.
    ///
    /// A directory belongs to one process at a time: the same directory in another process is a restart.
    pub fn is_taken(&self, registration: &BrokerRegistration, lives: impl FnOnce(i64) -> bool) -> bool {
        let Some(known) = self.image.broker(registration.id).filter(|_| upheld(Rule::OneProcessForANumber)) else { return false };
        let is_another = known.incarnation_id != registration.incarnation_id && known.directory_id != registration.directory_id;
        is_another && lives(known.epoch)
    }

    /// May a broker be let in that has applied the metadata log up to `applied_offset`? A broker's epoch is the place of its registration there.
    pub fn may_be_let_in(&self, id: BrokerId, epoch: i64, applied_offset: Offset) -> bool {
        let knows_itself = applied_offset >= epoch || !upheld(Rule::LetInWhenItKnowsItself);
        knows_itself && self.image.broker(id).is_some_and(|broker| broker.fenced && broker.epoch == epoch)
    }

    /// A broker is let in once it has applied its own registration, which is on its disk by then. A disk that ends before that was put back
    /// from an older copy: what the broker has confirmed since is not there, and it could help to elect leaders that do not have it either.
    fn check_directory(&self, registration: &BrokerRegistration, last_run: LastRun) -> Result<(), MetadataError> {
        let Some(known) = self.image.broker(registration.id) else { return Ok(()) };
        let has_held = if known.directory_id == registration.directory_id { known.let_in_epoch } else { 0 };
        let lacks = |end_offset: Offset| has_held > 0 && end_offset <= has_held && upheld(Rule::DiskKnowsItsRuns);
        match last_run.metadata_end_offset.filter(|end_offset| lacks(*end_offset)) {
            None => Ok(()),
            Some(end_offset) => Err(MetadataError::StaleDirectory(format!(
                "The metadata in the data directory of broker {} ends at offset {end_offset}, but it has held offset {}.",
                known.id, known.let_in_epoch
            ))),
        }
    }

    /// Registers a broker and answers with its epoch, which is `next_offset`, the offset the metadata log will give the
    /// registration.
    ///
    /// What becomes of its leaderships: [`Edit::restart`].
    pub fn register_broker(&self, registration: &BrokerRegistration, next_offset: Offset) -> Decision<i64> {
        let before = self.image.broker(registration.id);
        let same_process = before.is_some_and(|broker| broker.incarnation_id == registration.incarnation_id);
        let epoch = match before {
            Some(broker) if same_process => broker.epoch,
            Some(broker) => next_offset.max(broker.epoch + 1),
            None => next_offset,
        };
        let mut broker = registration.at_epoch(epoch);
        broker.transition = before.and_then(|before| before.transition);
        // The first heartbeat corrects it, before the node is unfenced.
        broker.site = before.and_then(|before| before.site.clone());
        // Another disk has held nothing yet.
        if let Some(before) = before.filter(|before| before.directory_id == broker.directory_id) {
            broker.let_in_epoch = broker.let_in_epoch.max(before.let_in_epoch);
        }
        if let Some(before) = before.filter(|_| same_process) {
            (broker.fenced, broker.shutting_down, broker.unsynced) = (before.fenced, before.shutting_down, before.unsynced.clone());
            broker.room = before.room;
        }
        // A process can learn of lost writes after its first registration. It then registers again, before its first heartbeat.
        let is_torn_after_all = registration.restart == Restart::Torn && broker.let_in_epoch != epoch;
        if before.is_some_and(|before| **before == broker) && !is_torn_after_all {
            return Decision { records: Vec::new(), reply: epoch };
        }
        let mut records = Vec::from([Record::Broker(broker)]);
        if !same_process || is_torn_after_all {
            self.end_incarnation(registration, &mut records);
        }
        Decision { records, reply: epoch }
    }

    /// Adds to `records` that the `logs` of a broker lack their later records, where no other replica can bring these back.
    /// Partitions with several replicas compare their logs instead.
    pub fn declare_set_back(&self, id: BrokerId, logs: &[LogId], records: &mut Vec<Record>) {
        if logs.is_empty() || !self.image.is_level_6() || !upheld(Rule::SetBackLogsAreDeclared) {
            return;
        }
        let mut image = self.image.clone();
        records.iter().for_each(|record| image.apply(record));
        for log in BTreeSet::from_iter(logs.iter().copied()) {
            let partition = image.partition(log.topic, log.partition).filter(|partition| partition.is_only_on(id));
            records.extend(partition.and_then(|partition| Edit::of(partition).lead_anew(log, true)));
        }
    }

    /// The same for `logs` that have lost their end without an operator's consent. A replica that a move is adding may have
    /// that end, and has to keep it.
    pub fn declare_lost_ends(&self, id: BrokerId, logs: &[LogId], records: &mut Vec<Record>) {
        let is_sole = |log: &LogId| {
            let partition = self.image.partition(log.topic, log.partition);
            partition.is_some_and(|partition| partition.replicas.len() == 1) || !upheld(Rule::LostEndsSpareMoves)
        };
        self.declare_set_back(id, &Vec::from_iter(logs.iter().copied().filter(is_sole)), records);
    }

    /// Returns the records with which a single node gives out no leader epoch twice: logs, old copies and clients compare
    /// records by their epochs. `found` is the highest on its disks. If the metadata has lost entries, a disk that is away or a
    /// client may know of later ones.
    pub fn pass_used_epochs(&self, found: impl Fn(LogId) -> Option<LeaderEpoch>, has_lost_entries: bool) -> Vec<Record> {
        let raise = |(log, before): (LogId, &Partition)| {
            let used = found(log).filter(|epoch| *epoch > before.leader_epoch);
            let step = if has_lost_entries { LOST_EPOCHS_MAX } else { used.map(|_| 1)? };
            let leader_epoch = used.unwrap_or(before.leader_epoch).saturating_add(step);
            let after = Partition { leader_epoch, partition_epoch: before.partition_epoch + 1, ..before.clone() };
            Some(Record::PartitionChange(before.change_to(&after, log.topic, log.partition)))
        };
        self.image.partitions().filter_map(raise).collect()
    }

    /// The broker is not heard of any more: it leaves every in-sync set, and others lead, in the same batch.
    pub fn fence_broker(&self, id: BrokerId, epoch: i64) -> Decision<Result<(), MetadataError>> {
        self.change_broker(id, epoch, |broker| broker.fenced = true)
    }

    /// The broker is heard of, and has applied its own registration: it may lead.
    pub fn unfence_broker(&self, id: BrokerId, epoch: i64) -> Decision<Result<(), MetadataError>> {
        self.change_broker(id, epoch, |broker| (broker.fenced, broker.let_in_epoch) = (false, epoch))
    }

    /// The broker wants to stop (KIP-841): others lead from now on, and it does not come back into any in-sync set.
    pub fn shut_down_broker(&self, id: BrokerId, epoch: i64) -> Decision<Result<(), MetadataError>> {
        self.change_broker(id, epoch, |broker| broker.shutting_down = true)
    }

    /// The disk of a living broker does not answer. Other replicas lead in its place where one is in sync, and the broker leaves every in-sync set that has
    /// another member. A broker that keeps nothing is fenced; one that keeps partitions which only it can lead is marked as shutting down, so that
    /// nothing new is placed there. Returns how many partitions it keeps. Decided again while this lasts: another replica may be back.
    pub fn relieve_broker(&self, id: BrokerId, epoch: i64) -> Decision<Result<usize, MetadataError>> {
        if let Err(error) = self.check_broker(id, epoch) {
            return Decision::refuse(error);
        }
        let Some(before) = self.image.broker(id).filter(|_| upheld(Rule::HungLeadNothing)) else {
            return Decision { records: Vec::new(), reply: Ok(0) };
        };
        let kept = Cell::new(0);
        let mut changes = Vec::new();
        let may_lead = |other: BrokerId| other != id && self.image.is_active(other);
        self.edit_partitions(&mut changes, may_lead, |_, _, edit| {
            if !edit.relieve(id, |other| self.image.is_active(other)) {
                kept.set(kept.get() + 1);
            }
        });
        let mut broker = BrokerRecord::clone(before);
        match kept.get() {
            0 => broker.fenced = true,
            _ => broker.shutting_down |= self.image.chronik_version() >= MARKS_FROM_LEVEL,
        }
        let mut records = Vec::new();
        if broker != **before {
            records.push(Record::Broker(broker));
        }
        records.extend(changes);
        Decision { records, reply: Ok(kept.get()) }
    }

    /// The broker is not on its way out, as its disk answers again: it may lead.
    pub fn restore_broker(&self, id: BrokerId, epoch: i64) -> Decision<Result<(), MetadataError>> {
        self.change_broker(id, epoch, |broker| broker.shutting_down = false)
    }

    /// Records of these partitions are damaged on the broker's disk: see [`Edit::withdraw`].
    pub fn withdraw_damaged(&self, id: BrokerId, epoch: i64, damaged: &[LogId]) -> Decision<Result<(), MetadataError>> {
        if let Err(error) = self.check_broker(id, epoch) {
            return Decision::refuse(error);
        }
        let withdrawn = |log: &LogId| {
            let partition = self.image.partition(log.topic, log.partition)?;
            let mut edit = Edit::of(partition);
            edit.withdraw(id, |other| self.image.is_active(other));
            edit.finish().map(|after| Record::PartitionChange(partition.change_to(&after, log.topic, log.partition)))
        };
        Decision { records: damaged.iter().filter_map(withdrawn).collect(), reply: Ok(()) }
    }

    /// All that the broker had confirmed when everybody knew what the metadata log says at `known_offset` is on its disk. That ends what
    /// [`Controller::alter_configs`] has noted of it up to there.
    pub fn note_synced(&self, id: BrokerId, epoch: i64, known_offset: Offset) -> Decision<Result<(), MetadataError>> {
        if let Err(error) = self.check_broker(id, epoch) {
            return Decision::refuse(error);
        }
        let is_known = |unsynced: &Unsynced| unsynced.at <= known_offset || !upheld(Rule::UnsyncedIsRemembered);
        let broker = self.image.broker(id).filter(|broker| broker.unsynced.as_ref().is_some_and(is_known));
        let records = broker.map(|broker| Record::Broker(BrokerRecord { unsynced: None, ..BrokerRecord::clone(broker) }));
        Decision { records: records.into_iter().collect(), reply: Ok(()) }
    }

    /// Is this the incarnation the cluster knows?
    pub(crate) fn check_broker(&self, id: BrokerId, epoch: i64) -> Result<(), MetadataError> {
        match self.image.broker(id) {
            None => Err(MetadataError::BrokerIdNotRegistered(format!("No broker with id {id} found."))),
            Some(broker) if broker.epoch != epoch && upheld(Rule::OnlyThePresentIsHeard) => {
                let known = broker.epoch;
                Err(MetadataError::StaleBrokerEpoch(format!(
                    "Expected broker epoch {known} of broker {id}, not {epoch}."
                )))
            }
            Some(_) => Ok(()),
        }
    }

    fn change_broker(
        &self,
        id: BrokerId,
        epoch: i64,
        change: impl FnOnce(&mut BrokerRecord),
    ) -> Decision<Result<(), MetadataError>> {
        if let Err(error) = self.check_broker(id, epoch) {
            return Decision::refuse(error);
        }
        let Some(before) = self.image.broker(id) else { return Decision { records: Vec::new(), reply: Ok(()) } };
        let mut broker = BrokerRecord::clone(before);
        change(&mut broker);
        if broker == **before {
            return Decision { records: Vec::new(), reply: Ok(()) };
        }
        let may_lead = |other: BrokerId| if other == id { broker.may_lead() } else { self.image.is_active(other) };
        let mut records = Vec::from([Record::Broker(broker.clone())]);
        self.edit_partitions(&mut records, may_lead, |_, _, edit| edit.change_standing(id, may_lead));
        Decision { records, reply: Ok(()) }
    }

    fn end_incarnation(&self, registration: &BrokerRegistration, records: &mut Vec<Record>) {
        let id = registration.id;
        // What the process that ended did, and not what this one does.
        let known = self.image.broker(id);
        let confirmed_unsynced = |topic: &Topic| {
            known.is_some_and(|known| known.confirms_unsynced || known.unsynced.as_ref().is_some_and(|unsynced| unsynced.names(topic.id)))
        };
        // Another disk than the one that was known, whatever its broker says of it: it may have been started before without
        // being heard, and then it does not look new any more (KIP-858).
        let same_disk = self.image.broker(id).is_none_or(|known| known.directory_id == registration.directory_id);
        let restart = if same_disk { registration.restart } else { Restart::Damage };
        // A new directory has confirmed nothing. It is an eligible leader only where an operator has given up the records.
        let is_replacement = same_disk && known.is_some_and(|known| known.transition.is_some() && known.let_in_epoch == 0);
        let may_lead = |other: BrokerId| if other == id { !registration.fenced } else { self.image.is_active(other) };
        self.edit_partitions(records, may_lead, |topic, partition, edit| {
            // Where there is no other copy, what this one has is what there is.
            let is_sole = partition.is_only_on(id) && restart != Restart::Damage;
            let keeps_its_end = self.keeps_its_end(topic, restart, confirmed_unsynced(topic) || registration.confirms_unsynced);
            // `cluster recover` has synced that log, and nothing was appended since.
            let is_recovered = partition.awaits_recovered_leader() && restart != Restart::Damage;
            let has_others = partition.replicas.len() > 1 && !is_recovered && !is_replacement;
            if matches!(restart, Restart::Crash | Restart::Torn) && has_others && self.compares_logs() {
                edit.note_crash(id);
            }
            edit.restart(id, is_sole || is_recovered || keeps_its_end || is_replacement, may_lead);
        });
    }

    /// Is everything that the broker ever confirmed of this topic still in its log?
    fn keeps_its_end(&self, topic: &Topic, restart: Restart, confirms_unsynced: bool) -> bool {
        match restart {
            Restart::Clean => true,
            // Without elections by log ends, a power cut that tears all logs would leave no leader.
            Restart::Torn if self.compares_logs() && upheld(Rule::TornLogsAreNoEvidence) => false,
            Restart::Crash | Restart::Torn => !confirms_unsynced && self.topic_settings(&topic.configs).sync == SyncPolicy::Commit,
            Restart::Damage => false,
        }
    }

    /// Changes every partition. One that is left without a leader gets any replica that lives, where its topic allows that.
    fn edit_partitions(
        &self,
        records: &mut Vec<Record>,
        may_lead: impl Fn(BrokerId) -> bool,
        edit: impl Fn(&Topic, &Partition, &mut Edit),
    ) {
        for topic in self.image.topics() {
            let allows_unclean = LazyCell::new(|| self.allows_unclean_elections(topic));
            for (index, partition) in topic.partitions.iter() {
                let mut change = Edit::of(partition);
                edit(topic, partition, &mut change);
                if change.is_leaderless() && *allows_unclean && !partition.awaits_recovered_leader() && !self.awaits_reports(partition) {
                    change.elect(Policy::Unclean, &may_lead);
                }
                if let Some(changed) = change.finish() {
                    records.push(Record::PartitionChange(partition.change_to(&changed, topic.id, *index)));
                }
            }
        }
    }
}

impl<T> Decision<Result<T, MetadataError>> {
    /// Nothing changes, and the asker hears why.
    pub(crate) fn refuse(error: MetadataError) -> Self {
        Decision { records: Vec::new(), reply: Err(error) }
    }
}

impl BrokerRegistration {
    fn at_epoch(&self, epoch: i64) -> BrokerRecord {
        BrokerRecord {
            id: self.id,
            incarnation_id: self.incarnation_id,
            epoch,
            directory_id: self.directory_id,
            endpoints: self.endpoints.clone(),
            rack: self.rack.as_ref().map(ToString::to_string),
            site: None,
            fenced: self.fenced,
            shutting_down: false,
            confirms_unsynced: self.confirms_unsynced,
            unsynced: None,
            let_in_epoch: if self.fenced { 0 } else { epoch },
            min_in_sync_replicas: self.min_in_sync_replicas,
            transition: None,
            room: Room::Available,
        }
    }
}
