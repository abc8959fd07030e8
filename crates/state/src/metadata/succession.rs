//! One leader, and followers that copy it, without elections (`docs/adr/0018-configured-leader.md`).
//!
//! ```text
//!   A leads            B took over               A is back, as a follower
//!   [A]       ─────▶   [A, B]         ─────▶     [A] begins [A, B]: A may follow
//!       └───────────▶  [A, C]  took over, too:   neither begins the other: B and C never follow each other
//! ```
//! The *succession* names the data directories of all who have led. It is part of the metadata, so a follower's copy holds that of its
//! leader. Two logs come from one history if one succession begins the other; then leader epochs tell where they part, as in any
//! cluster. For that no two leaders may ever give one epoch to different records: each successor counts its epochs from a number that those
//! before it never come to.

use alloc::string::{String, ToString};
use alloc::vec::Vec;

use crate::ids::{BrokerId, LeaderEpoch, ProducerId};
use crate::metadata::image::{Image, Partition, Topic};
use crate::metadata::record::{BrokerRecord, LeaderStart, NO_LEADER, ProducerIdsRecord, Record, SuccessionRecord};
use crate::metadata::{Controller, Decision, min_in_sync_replicas};

/// Leader epochs that one leader of the succession has for itself: as many restarts of it, and there is room for two thousand leaders.
pub(crate) const EPOCHS_EACH: LeaderEpoch = 1 << 20;
/// Producer ids that it has for itself. What it handed out last may never have come to its successor.
const PRODUCER_IDS_EACH: ProducerId = 1 << 40;
/// Starts of a leader that are remembered. A follower that last heard of an earlier one is believed to have been away for long.
const STARTS_MAX: usize = 256;

/// What became of a node that begins to lead everything.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TakenOver {
    /// It followed another leader before.
    pub is_promotion: bool,
    /// Partitions in whose in-sync set it was not, when it last heard of its leader: they may lack records that were acknowledged.
    pub not_in_sync: usize,
}

/// Why a leader is not followed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NotFollowed {
    /// The data is another cluster's.
    #[error(
        "this data directory holds the log of cluster {own}, and the leader's is cluster {leaders}: start the follower with an empty data directory, or correct the leader's list of followers"
    )]
    OtherCluster {
        /// What the follower holds.
        own: String,
        /// Whose the leader is.
        leaders: String,
    },
    /// Somebody has taken over from it.
    #[error(
        "another node has taken over from this leader, and is followed now: stop the old leader, and start it as a follower of the new one"
    )]
    Older,
    /// The follower itself has taken over from it.
    #[error(
        "this node has led by itself since it followed this leader: start it with an empty data directory to follow again, or have the old leader follow it"
    )]
    TakenOver,
    /// Two took over from the same leader.
    #[error(
        "the leader and this node have had different leaders since they parted, and their logs cannot be told apart: decide which of them is right, and start the other one with an empty data directory"
    )]
    Parted,
    /// The one who took over was not in sync, as this follower knows, and the follower was.
    #[error(
        "this node has records that were acknowledged without the new leader, which was not in sync when it took over: stop that one, and if the old leader is gone start this node as the leader; or, to give these records up, start this node with an empty data directory"
    )]
    Lacks,
    /// The leader's metadata is from before what it has told already.
    #[error(
        "the leader has gone back to an older state than it had told before, as with a data directory from a backup: start this follower without a receiver to go on with what it has, or with an empty data directory to go on with what the leader has"
    )]
    WentBack,
    /// It would delete what it does not hold.
    #[error("the leader has not made this node its follower yet")]
    NotRegistered,
}

/// May a node follow a leader? `directory_id` is its own, `known` its metadata; `leaders` have led the other one's log, and `starts` are those of
/// the last of them ([`Image::leader_starts`]).
///
/// # Errors
/// Why not, and what to do.
pub fn may_follow(
    directory_id: [u8; 16],
    known: &Image,
    leaders: &[[u8; 16]],
    starts: &[LeaderStart],
) -> Result<(), NotFollowed> {
    let own = known.succession();
    if own.is_empty() && known.topics().next().is_some() && !leaders.contains(&directory_id) {
        // It was told of the cluster, never got anything of it, and then served by itself.
        return Err(NotFollowed::TakenOver);
    }
    if leaders.starts_with(own) {
        return match leaders.get(own.len()) {
            None if !goes_on(known, starts) => Err(NotFollowed::WentBack),
            Some(successor) if lacks(known, directory_id, *successor) => Err(NotFollowed::Lacks),
            _ => Ok(()),
        };
    }
    Err(match own.starts_with(leaders) {
        true if own.last() == Some(&directory_id) => NotFollowed::TakenOver,
        true => NotFollowed::Older,
        false => NotFollowed::Parted,
    })
}

/// Has the leader been what it was when it was last heard of? A copy of its directory from before that has not, and gives the same epochs to other
/// records.
fn goes_on(known: &Image, starts: &[LeaderStart]) -> bool {
    let Some(last) = known.leader_starts().last().copied() else { return true };
    let is_forgotten = starts.len() > STARTS_MAX && starts.first().is_some_and(|first| last.epoch < first.epoch);
    starts.contains(&last) || is_forgotten
}

/// Did a node that followed as this one did have to lack something that this one has? What the earlier leader had alone is given up by whoever
/// starts it as a follower.
fn lacks(known: &Image, own: [u8; 16], successor: [u8; 16]) -> bool {
    let id_of = |directory: [u8; 16]| known.brokers().find(|broker| broker.directory_id == directory).map(|broker| broker.id);
    let Some((own_id, successor)) = id_of(own).zip(id_of(successor)) else { return false };
    let has_all = |partition: &Partition, id: BrokerId| {
        partition.in_sync.contains(&id) || partition.eligible_leaders.contains(&id)
    };
    let mut partitions = known.topics().flat_map(|topic| topic.partitions.values());
    known.succession().last() != Some(&own)
        && partitions.any(|partition| has_all(partition, own_id) && !has_all(partition, successor))
}

impl Controller {
    /// A node leads everything from now on, at a start before it registers. `has_followers`: it has been told of some; `stays` says which
    /// brokers are still among them. They are in sync again once they have caught up with this process.
    ///
    /// Nothing changes on a node that has always been alone.
    pub fn take_over(
        &self,
        own: BrokerId,
        directory_id: [u8; 16],
        has_followers: bool,
        stays: impl Fn(&BrokerRecord) -> bool,
    ) -> Decision<TakenOver> {
        let mut leaders = self.image.succession().to_vec();
        let is_promotion = leaders.last().is_some_and(|last| *last != directory_id);
        if is_promotion || (leaders.is_empty() && has_followers) {
            leaders.push(directory_id);
        }
        if leaders.is_empty() {
            return Decision { records: Vec::new(), reply: TakenOver::default() };
        }
        let followers: Vec<_> = self.image.brokers().filter(|broker| broker.id != own && stays(broker)).collect();
        let replicas: Vec<BrokerId> = core::iter::once(own).chain(followers.iter().map(|broker| broker.id)).collect();
        let fenced = followers.iter().filter(|broker| !broker.fenced);
        let fenced = fenced.map(|broker| Record::Broker(BrokerRecord { fenced: true, ..BrokerRecord::clone(broker) }));
        let earlier = leaders.len() as i64 - 1;
        let mut starts = if *leaders == *self.image.succession() { self.image.leader_starts() } else { Vec::new() };
        starts.drain(..starts.len().saturating_sub(STARTS_MAX));
        let mut records = Vec::from([Record::Succession(SuccessionRecord { leaders, brokers: replicas.clone(), starts })]);
        records.extend(fenced);
        if is_promotion {
            let next = self.image.next_producer_id().saturating_add(PRODUCER_IDS_EACH);
            records.push(Record::ProducerIds(ProducerIdsRecord { broker_id: own, next }));
            records.extend(self.image.tier().next_owner());
        }
        let first = if is_promotion {
            LeaderEpoch::try_from(earlier).unwrap_or(LeaderEpoch::MAX).saturating_mul(EPOCHS_EACH)
        } else {
            0
        };
        let mut not_in_sync = 0;
        self.change_partitions(&mut records, |topic, partition| {
            // By what this node was started with: its predecessor may have asked for more.
            partition.min_in_sync_replicas = min_in_sync_replicas(&self.settings, &self.image, &topic.configs);
            not_in_sync += usize::from(is_promotion && !partition.in_sync.contains(&own));
            partition.quorum = Default::default();
            if *partition.replicas == *replicas && *partition.in_sync == [own] && partition.leader == own {
                return;
            }
            partition.leader_epoch =
                if partition.leader == own { partition.leader_epoch } else { (partition.leader_epoch + 1).max(first) };
            partition.partition_epoch = partition.partition_epoch.max(first);
            partition.replicas = replicas.as_slice().into();
            partition.in_sync = [own].into();
            partition.leader = own;
            partition.eligible_leaders = Default::default();
            partition.last_known_leader = NO_LEADER;
            partition.recovering = false;
            partition.crashed = Default::default();
        });
        Decision { records, reply: TakenOver { is_promotion, not_in_sync } }
    }

    /// A registered broker gets a replica of everything; those in whose place it is have none any more, and are forgotten.
    pub fn add_follower(&self, id: BrokerId, in_place_of: &[BrokerId]) -> Decision<()> {
        let mut records = Vec::new();
        let stays = |other: &BrokerId| !in_place_of.contains(other);
        if self.image.brokers().any(|broker| !stays(&broker.id)) {
            let brokers = self.image.brokers().map(|broker| broker.id).filter(stays).collect();
            records.push(Record::Succession(self.image.succession_with(brokers)));
        }
        self.change_partitions(&mut records, |_, partition| {
            if partition.replicas.contains(&id) && partition.replicas.iter().all(stays) {
                return;
            }
            let others = partition.replicas.iter().copied().filter(|other| *other != id && stays(other));
            partition.replicas = others.chain([id]).collect();
            partition.in_sync = partition.in_sync.iter().copied().filter(stays).collect();
            partition.eligible_leaders = partition.eligible_leaders.iter().copied().filter(stays).collect();
        });
        Decision { records, reply: () }
    }

    /// What a follower knows becomes what its leader knows, if that may be. `own` and `directory_id`: this node.
    pub fn copy(&self, own: BrokerId, directory_id: [u8; 16], leader: &Image) -> Decision<Result<(), NotFollowed>> {
        match self.check_copy(own, directory_id, leader) {
            Ok(()) => Decision { records: self.image.records_towards(leader), reply: Ok(()) },
            Err(error) => Decision { records: Vec::new(), reply: Err(error) },
        }
    }

    fn check_copy(&self, own: BrokerId, directory_id: [u8; 16], leader: &Image) -> Result<(), NotFollowed> {
        let cluster_id = |image: &Image| image.cluster_id().unwrap_or_default().to_string();
        if self.image.cluster_id().is_some_and(|known| leader.cluster_id() != Some(known)) {
            return Err(NotFollowed::OtherCluster { own: cluster_id(&self.image), leaders: cluster_id(leader) });
        }
        // Another one may have its number: who is in sync by that is not this node.
        if leader.broker(own).is_none_or(|registered| registered.directory_id != directory_id) {
            return Err(NotFollowed::NotRegistered);
        }
        may_follow(directory_id, &self.image, leader.succession(), &leader.leader_starts())?;
        let mut partitions = leader.topics().flat_map(|topic| topic.partitions.values());
        match partitions.all(|partition| partition.replicas.contains(&own)) {
            true => Ok(()),
            false => Err(NotFollowed::NotRegistered),
        }
    }

    /// Where one node leads everything it does so whatever was asked for, and every follower holds it.
    pub(crate) fn held_by_all(&self, replicas: Vec<Vec<BrokerId>>) -> Vec<Vec<BrokerId>> {
        let Some(leader) = self.settings.leads_all else { return replicas };
        let followers = self.image.brokers().map(|broker| broker.id).filter(|id| *id != leader);
        let all: Vec<BrokerId> = core::iter::once(leader).chain(followers).collect();
        replicas.iter().map(|_| all.clone()).collect()
    }

    fn change_partitions(&self, records: &mut Vec<Record>, mut change: impl FnMut(&Topic, &mut Partition)) {
        for topic in self.image.topics() {
            for (index, partition) in topic.partitions.iter() {
                let mut changed = partition.clone();
                change(topic, &mut changed);
                if changed != *partition {
                    changed.partition_epoch += 1;
                    records.push(Record::Partition(changed.to_record(topic.id, *index)));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::metadata::LastRun;
    use crate::ids::TopicId;
    use crate::metadata::{
        BrokerRegistration, ClusterStart, ConfigMap, ControllerSettings, CreatableTopic, CreateTopics,
        PartitionAssignment, Restart,
    };

    /// A node with what it knows; its directory is called by its number.
    struct Node {
        id: BrokerId,
        controller: Controller,
        log_end: i64,
        configs: ConfigMap,
    }

    impl Node {
        fn new(id: BrokerId) -> Node {
            Node { id, controller: Controller::default(), log_end: 0, configs: ConfigMap::new() }
        }

        fn carry_out<R>(&mut self, decision: Decision<R>) -> R {
            decision.records.iter().for_each(|record| self.controller.apply(record));
            self.log_end += 1;
            decision.reply
        }

        fn registration(id: BrokerId, run: u8) -> BrokerRegistration {
            BrokerRegistration {
                id,
                incarnation_id: [run; 16],
                directory_id: [id as u8; 16],
                endpoints: Vec::new(),
                rack: None,
                restart: Restart::Clean,
                confirms_unsynced: false,
                min_in_sync_replicas: 0,
                fenced: false,
            }
        }

        /// Started without a receiver; those that it still knows are its followers.
        fn lead(&mut self, run: u8) -> TakenOver {
            let settings = ControllerSettings {
                leads_all: Some(self.id),
                configs: self.configs.clone(),
                ..ControllerSettings::default()
            };
            self.controller = Controller::new(settings, self.controller.image().clone());
            let taken_over = self.controller.take_over(self.id, [self.id as u8; 16], true, |_| true);
            let taken_over = self.carry_out(taken_over);
            let start = ClusterStart { cluster_id: "c".into(), features: Default::default() };
            let admitted = self.controller.admit_broker(&start, &Node::registration(self.id, run), LastRun::default(), self.log_end);
            self.carry_out(admitted).unwrap();
            taken_over
        }

        fn take_follower(&mut self, id: BrokerId, run: u8) {
            let registered = self.controller.register_broker(&Node::registration(id, run), self.log_end);
            let epoch = self.carry_out(registered);
            let unfenced = self.controller.unfence_broker(id, epoch);
            self.carry_out(unfenced).unwrap();
            let added = self.controller.add_follower(id, &[]);
            self.carry_out(added);
        }

        fn create(&mut self, name: &str, number: u8, replicas: Vec<BrokerId>) {
            let assignments =
                Vec::from_iter((!replicas.is_empty()).then_some(PartitionAssignment { partition: 0, replicas }));
            let partitions = if assignments.is_empty() { 2 } else { -1 };
            let topic_id = TopicId([number; 16]);
            let topic = CreatableTopic {
                name: name.into(),
                topic_id,
                partitions,
                replication_factor: -1,
                assignments,
                configs: vec![],
            };
            let created = self.controller.create_topics(&CreateTopics { topics: vec![topic], validate_only: false });
            self.carry_out(created).remove(0).unwrap();
        }

        fn follow(&mut self, leader: &Node) -> Result<(), NotFollowed> {
            let copied = self.controller.copy(self.id, [self.id as u8; 16], leader.controller.image());
            self.carry_out(copied)
        }

        fn partition(&self, name: &str) -> &Partition {
            self.controller.image().topic(name).unwrap().partitions.get(&0).unwrap()
        }
    }

    /// 1 leads, 2 and 3 hold what it holds.
    fn three() -> [Node; 3] {
        let [mut leader, mut second, mut third] = [1, 2, 3].map(Node::new);
        assert_eq!(leader.lead(1), TakenOver::default());
        leader.create("before", 1, vec![]);
        leader.take_follower(2, 1);
        leader.take_follower(3, 1);
        leader.create("t", 2, vec![]);
        second.follow(&leader).unwrap();
        third.follow(&leader).unwrap();
        [leader, second, third]
    }

    #[test]
    fn the_leader_leads_everything_and_followers_hold_it() {
        let [mut leader, second, _] = three();
        assert_eq!(second.controller.image(), leader.controller.image());
        for name in ["before", "t"] {
            assert_eq!((leader.partition(name).leader, &*leader.partition(name).replicas), (1, &[1, 2, 3][..]));
        }
        assert_eq!(*leader.partition("before").in_sync, [1], "whoever comes later has to catch up");
        assert_eq!(*leader.partition("t").in_sync, [1, 2, 3], "and lacks nothing of what begins later");
        leader.create("elsewhere", 3, vec![2]);
        assert_eq!(
            (leader.partition("elsewhere").leader, &*leader.partition("elsewhere").replicas),
            (1, &[1, 2, 3][..])
        );
    }

    #[test]
    fn a_leader_that_starts_again_keeps_its_followers_and_leads_anew() {
        let [mut leader, mut second, _] = three();
        let before = leader.partition("t").clone();
        assert_eq!(leader.lead(2), TakenOver::default());
        let after = leader.partition("t");
        assert!(after.leader_epoch > before.leader_epoch && after.leader == 1, "{after:?}");
        assert_eq!((&*after.replicas, &*after.in_sync), (&[1, 2, 3][..], &[1][..]));
        assert_eq!(leader.controller.image().succession(), [[1; 16]]);
        second.follow(&leader).unwrap();
        assert_eq!(second.partition("t"), leader.partition("t"));
    }

    #[test]
    fn a_follower_takes_over_and_the_old_leader_follows_it() {
        let [mut old, mut new, mut third] = three();
        // Nobody hears of these any more.
        old.create("lost", 9, vec![]);
        for run in 2..9 {
            old.lead(run);
        }
        assert_eq!(new.lead(2), TakenOver { is_promotion: true, not_in_sync: 2 });
        let last = old.partition("t").leader_epoch;
        assert!(new.partition("t").leader_epoch > last, "no epoch names records of both");
        new.take_follower(3, 1);
        third.follow(&new).unwrap();
        assert_eq!(third.follow(&old), Err(NotFollowed::Older));
        new.take_follower(1, 9);
        old.follow(&new).unwrap();
        assert_eq!(old.controller.image().topic("lost"), None);
        assert_eq!(old.partition("t"), new.partition("t"));
        assert_eq!(new.follow(&old), Ok(()), "one history");
    }

    #[test]
    fn a_promotion_before_the_first_upload_supersedes_the_former_leader() {
        use crate::ids::LogId;
        use crate::metadata::record::{ConfigRecord, ConfigResource, ConfigResourceKind};
        use crate::tier::owner::{NotOwner, claim};
        use crate::tier::{Action, Change, Outcome};

        let [mut old, mut new, _] = three();
        assert!(new.lead(2).is_promotion);
        for node in [&mut old, &mut new] {
            let resource = ConfigResource { kind: ConfigResourceKind::Topic, name: "t".into() };
            let config = ConfigRecord { resource, name: "remote.storage.enable".into(), value: Some("true".into()) };
            node.controller.apply(&Record::Config(config));
            let log = LogId { topic: TopicId([2; 16]), partition: 0 };
            let change = Change { log, leader_epoch: node.partition("t").leader_epoch, action: Action::Open };
            let opened = node.controller.alter_tier(&change, node.log_end);
            assert_eq!(node.carry_out(opened), Outcome::Committed);
        }
        let marker = claim(new.controller.image().tier(), None, 7).unwrap();
        assert_eq!(claim(old.controller.image().tier(), Some(marker), 8), Err(NotOwner::Superseded));
    }

    /// Two copies of everything were asked for, and one is left.
    #[test]
    fn who_takes_over_goes_by_its_own_minimum() {
        let configs = ConfigMap::from([("min.insync.replicas".into(), "2".into())]);
        let mut old = Node::new(1);
        old.configs = configs;
        old.lead(1);
        old.take_follower(2, 1);
        old.create("t", 1, vec![]);
        assert_eq!(old.partition("t").min_in_sync_replicas, 2);
        let mut new = Node::new(2);
        new.follow(&old).unwrap();
        new.lead(2);
        assert_eq!(new.partition("t").min_in_sync_replicas, 1);
    }

    #[test]
    fn logs_of_two_who_took_over_are_never_mixed() {
        let [old, mut second, mut third] = three();
        second.lead(2);
        third.lead(2);
        second.take_follower(3, 3);
        assert_eq!(third.follow(&second), Err(NotFollowed::Parted));
        assert_eq!(second.follow(&old), Err(NotFollowed::TakenOver));
        // Nor after one more has taken over from one of them.
        let mut fourth = Node::new(4);
        second.take_follower(4, 1);
        fourth.follow(&second).unwrap();
        fourth.lead(2);
        fourth.take_follower(3, 3);
        assert_eq!(third.follow(&fourth), Err(NotFollowed::Parted));
    }

    #[test]
    fn producer_ids_of_an_old_leader_are_not_handed_out_again() {
        let [mut old, mut new, _] = three();
        let epoch = old.controller.image().broker(1).unwrap().epoch;
        let allocated = old.controller.allocate_producer_ids(1, epoch, u32::MAX);
        let unheard = old.carry_out(allocated).unwrap();
        new.lead(2);
        assert!(new.controller.image().next_producer_id() > unheard.first + unheard.count);
    }

    #[test]
    fn what_would_cost_a_follower_its_records_is_not_copied() {
        let [mut leader, mut second, _] = three();
        let (backup, log_end) = (leader.controller.clone(), leader.log_end);
        leader.lead(2);
        leader.take_follower(2, 1);
        second.follow(&leader).unwrap();
        (leader.controller, leader.log_end) = (backup, log_end);
        assert_eq!(second.follow(&leader), Err(NotFollowed::WentBack));
        // Nor once it has been started as often, or more often: its epochs are those of other records.
        for run in 3..9 {
            leader.lead(run);
            leader.take_follower(2, 1);
            assert_eq!(second.follow(&leader), Err(NotFollowed::WentBack), "run {run}");
        }
        let mut stranger = Node::new(5);
        assert_eq!(stranger.follow(&leader), Err(NotFollowed::NotRegistered));
        let mut other = Node::new(2);
        other.carry_out(Decision {
            records: vec![Record::Cluster(crate::metadata::record::ClusterRecord { cluster_id: "d".into() })],
            reply: (),
        });
        assert_eq!(other.follow(&leader), Err(NotFollowed::OtherCluster { own: "d".into(), leaders: "c".into() }));
    }

    #[test]
    fn a_follower_that_was_away_for_many_starts_of_its_leader_is_welcome() {
        let [mut leader, mut second, mut third] = three();
        for run in 0..STARTS_MAX * 2 {
            leader.lead(run as u8);
            leader.take_follower(2, 1);
            assert_eq!(second.follow(&leader), Ok(()), "start {run}");
        }
        leader.take_follower(3, 1);
        assert_eq!(third.follow(&leader), Ok(()));
        assert!(leader.controller.image().leader_starts().len() <= STARTS_MAX + 1);
    }

    /// The wrong one was chosen: what both the old leader and the other follower have would be gone with the old leader.
    #[test]
    fn who_was_in_sync_does_not_follow_one_who_was_not() {
        let [mut old, mut second, mut third] = three();
        let epoch = old.controller.image().broker(2).unwrap().epoch;
        let fenced = old.controller.fence_broker(2, epoch);
        old.carry_out(fenced).unwrap();
        third.follow(&old).unwrap();
        assert_eq!(second.lead(2), TakenOver { is_promotion: true, not_in_sync: 2 }, "it knows of those only");
        second.take_follower(3, 1);
        assert_eq!(third.follow(&second), Err(NotFollowed::Lacks));
        // The old leader had everything, too. Started as a follower it gives up what it had alone.
        second.take_follower(1, 9);
        assert_eq!(old.follow(&second), Ok(()));
        // The other way round nothing is missing.
        let [mut old, mut second, mut third] = three();
        let fenced = old.controller.fence_broker(2, epoch);
        old.carry_out(fenced).unwrap();
        third.follow(&old).unwrap();
        third.lead(2);
        third.take_follower(2, 3);
        assert_eq!(second.follow(&third), Ok(()));
    }

    #[test]
    fn what_a_node_took_by_itself_is_not_deleted_by_a_leader_that_it_never_followed() {
        let [mut leader, ..] = three();
        let mut alone = Node::new(4);
        let start = ClusterStart { cluster_id: "c".into(), features: Default::default() };
        let admitted = alone.controller.admit_broker(&start, &Node::registration(4, 1), LastRun::default(), 0);
        alone.carry_out(admitted).unwrap();
        alone.create("t", 7, vec![]);
        leader.take_follower(4, 2);
        assert_eq!(alone.follow(&leader), Err(NotFollowed::TakenOver));
    }

    #[test]
    fn who_has_anothers_number_does_not_copy_that_it_is_in_sync() {
        let [leader, ..] = three();
        let mut other = Node::new(2);
        let copied = other.controller.copy(2, [9; 16], leader.controller.image());
        assert_eq!(other.carry_out(copied), Err(NotFollowed::NotRegistered));
    }

    #[test]
    fn who_comes_in_anothers_place_leaves_nothing_of_it() {
        let [mut leader, ..] = three();
        let registered = leader.controller.register_broker(&Node::registration(4, 1), leader.log_end);
        leader.carry_out(registered);
        let added = leader.controller.add_follower(4, &[2]);
        leader.carry_out(added);
        assert_eq!(leader.controller.image().broker(2), None);
        assert_eq!((&*leader.partition("t").replicas, &*leader.partition("t").in_sync), (&[1, 3, 4][..], &[1, 3][..]));
    }

    #[test]
    fn a_node_that_was_always_alone_stays_as_it_is() {
        let mut alone = Node::new(1);
        let start = ClusterStart { cluster_id: "c".into(), features: Default::default() };
        let admitted = alone.controller.admit_broker(&start, &Node::registration(1, 1), LastRun::default(), 0);
        alone.carry_out(admitted).unwrap();
        alone.create("t", 1, vec![]);
        assert_eq!(alone.controller.take_over(1, [1; 16], false, |_| true).records, []);
    }
}
