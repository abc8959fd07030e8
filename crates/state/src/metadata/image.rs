//! The cluster's metadata at one offset of its log. Only [`Image::apply`] changes it.
//!
//! A clone is a handful of counts and shares everything with its origin: the broker publishes one after each decision,
//! and readers keep theirs as long as they like.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::access::acl::Acls;
use crate::access::quota::Quotas;
use crate::backup::deletion::Deletions;
use crate::group::topics::id_hash;
use crate::access::users::Users;
use crate::ids::{BrokerId, LeaderEpoch, LogId, PartitionIndex, ProducerId, TopicId};
use crate::link::Links;
use crate::metadata::configs::ConfigMap;
use crate::metadata::features::implied_level;
use crate::metadata::quorum::Quorum;
use crate::metadata::topic_sizes::TopicSizes;
use crate::metadata::record::*;
use crate::metadata::shared_map::SharedMap;
use crate::metadata::topic_name::{may_collide, unified};
use crate::partition::effective_min_in_sync;
use crate::rule::{Rule, upheld};
use crate::table::Tables;
use crate::team::Teams;
use crate::tier::Catalog;

/// Everything the cluster has agreed on.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Image {
    cluster_id: Option<Arc<str>>,
    acls: Acls,
    features: Arc<BTreeMap<String, i16>>,
    brokers: Arc<BTreeMap<BrokerId, Arc<BrokerRecord>>>,
    broker_configs: Arc<BTreeMap<String, ConfigMap>>,
    users: Users,
    group_configs: ConfigsByName,
    client_metrics: ConfigsByName,
    team_configs: ConfigsByName,
    /// Follows from `team_configs`.
    teams: Teams,
    quotas: Quotas,
    topics: SharedMap<TopicId, Arc<Topic>>,
    topic_ids: SharedMap<Arc<str>, TopicId>,
    /// Names that hold '.' or '_', by the form in which they could collide in a metric's name.
    collisions: SharedMap<Arc<str>, Arc<BTreeSet<Arc<str>>>>,
    partition_count: usize,
    pub(super) topic_sizes: TopicSizes,
    leaderless: SharedMap<LogId, ()>,
    tier: Catalog,
    links: Links,
    tables: Tables,
    deletions: Deletions,
    topic_set_hash: u64,
    next_producer_id: ProducerId,
    succession: Arc<[[u8; 16]]>,
    leader_starts: Arc<[LeaderStart]>,
    rebalance: RebalanceRecord,
    move_origins: SharedMap<LogId, Arc<[BrokerId]>>,
}

/// The configs of resources that exist in the metadata only while they have a config.
type ConfigsByName = SharedMap<Arc<str>, Arc<ConfigMap>>;

static NO_CONFIGS: ConfigMap = ConfigMap::new();

/// One creation of a topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Topic {
    /// Its identity.
    pub id: TopicId,
    /// Its name.
    pub name: Arc<str>,
    /// By index, without gaps.
    pub partitions: SharedMap<PartitionIndex, Partition>,
    /// Configs set on the topic itself.
    pub configs: Arc<ConfigMap>,
}

/// One partition, as agreed.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Partition {
    /// Assigned brokers, the preferred leader first.
    pub replicas: Arc<[BrokerId]>,
    /// In-sync replicas.
    pub in_sync: Arc<[BrokerId]>,
    /// Who leads, or [`NO_LEADER`].
    pub leader: BrokerId,
    /// Bumped with every change of leader.
    pub leader_epoch: LeaderEpoch,
    /// Bumped with every change.
    pub partition_epoch: i32,
    /// Not in sync, but certain to hold all that is committed (KIP-966).
    pub eligible_leaders: Arc<[BrokerId]>,
    /// Who led last, where nobody leads now; else [`NO_LEADER`].
    pub last_known_leader: BrokerId,
    /// Elected from outside the in-sync set, and not yet through with it (KIP-704).
    pub recovering: bool,
    /// Replicas that had all committed records until their node crashed. Their logs are compared before one of them
    /// leads (see [`survey`](super::survey)). Those that had synced all records are eligible leaders as well.
    pub crashed: Arc<[BrokerId]>,
    /// Replicas whose disk is offline. Empty below level 11.
    pub offline: Arc<[BrokerId]>,
    /// Committed records of earlier leader epochs were given up by an unclean election or an operator; 0 for none.
    pub unclean_epoch: LeaderEpoch,
    /// The kind of commit, and the voters. While there are voters, an in-sync replica may lack committed records, and
    /// there are no eligible leaders.
    pub quorum: Quorum,
    /// `min.insync.replicas` of the topic.
    pub min_in_sync_replicas: i32,
    /// The move that is under way, if one is.
    pub moving: Option<Arc<Move>>,
}

/// A move of a partition (KIP-455): its replicas are those before and those after it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Move {
    /// Replicas that were none before it.
    pub adding: Vec<BrokerId>,
    /// Replicas that are none after it. One that an earlier move was adding may be among both.
    pub removing: Vec<BrokerId>,
}

impl Image {
    /// The cluster's name for itself; none before the first record.
    pub fn cluster_id(&self) -> Option<&str> {
        self.cluster_id.as_deref()
    }

    /// Finalized features by name (KIP-584).
    pub fn features(&self) -> &BTreeMap<String, i16> {
        &self.features
    }

    /// The credentials of users.
    pub fn users(&self) -> &Users {
        &self.users
    }

    /// Returns the access control lists.
    pub fn acls(&self) -> &Acls {
        &self.acls
    }

    /// A registered broker.
    pub fn broker(&self, id: BrokerId) -> Option<&Arc<BrokerRecord>> {
        self.brokers.get(&id)
    }

    /// All registered brokers by ascending number.
    pub fn brokers(&self) -> impl Iterator<Item = &Arc<BrokerRecord>> {
        self.brokers.values()
    }

    /// Registered brokers that may lead.
    pub fn active_brokers(&self) -> impl Iterator<Item = &Arc<BrokerRecord>> {
        self.brokers().filter(|broker| broker.may_lead())
    }

    /// True if the broker may lead.
    pub fn is_active(&self, id: BrokerId) -> bool {
        self.broker(id).is_some_and(|broker| broker.may_lead())
    }

    /// The topic that has this identity.
    pub fn topic_by_id(&self, id: TopicId) -> Option<&Arc<Topic>> {
        self.topics.get(&id)
    }

    /// The topic that has this name now.
    pub fn topic(&self, name: &str) -> Option<&Arc<Topic>> {
        self.topics.get(self.topic_ids.get(name)?)
    }

    /// All topics by ascending name.
    pub fn topics(&self) -> impl Iterator<Item = &Arc<Topic>> {
        self.topic_ids.values().filter_map(|id| self.topics.get(id))
    }

    /// The topics from `name` on by ascending name: where a listing in pages goes on.
    pub fn topics_from<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a Arc<Topic>> {
        self.topic_ids.iter_from(name).filter_map(|(_, id)| self.topics.get(id))
    }

    /// Returns a number that changes when a topic is created or deleted.
    pub fn topic_set_hash(&self) -> i64 {
        self.topic_set_hash as i64
    }

    /// Returns the contents of the object store.
    pub fn tier(&self) -> &Catalog {
        &self.tier
    }

    /// Returns the mirrors, and the other state of links.
    pub fn links(&self) -> &Links {
        &self.links
    }

    /// Returns the Iceberg tables.
    pub fn tables(&self) -> &Tables {
        &self.tables
    }

    /// Returns the deleted topics of which the journal may lack records.
    pub fn deletions(&self) -> &Deletions {
        &self.deletions
    }

    /// How many topics there are.
    pub fn topic_count(&self) -> usize {
        self.topics.len()
    }

    /// How many partitions all topics have together.
    pub fn partition_count(&self) -> usize {
        self.partition_count
    }

    /// A partition by its topic's identity.
    pub fn partition(&self, topic_id: TopicId, partition: PartitionIndex) -> Option<&Partition> {
        self.topics.get(&topic_id)?.partitions.get(&partition)
    }

    /// Returns the partitions without a leader, in ascending order.
    pub fn leaderless(&self) -> impl Iterator<Item = (LogId, &Partition)> {
        self.leaderless.iter().filter_map(|(log, ())| Some((*log, self.partition(log.topic, log.partition)?)))
    }

    /// Dynamic configs of one broker, or of all brokers if `name` is empty.
    pub fn broker_configs(&self, name: &str) -> &ConfigMap {
        self.broker_configs.get(name).unwrap_or(&NO_CONFIGS)
    }

    /// Returns the configs that are set on a group. The group itself need not exist.
    pub fn group_configs(&self, group_id: &str) -> &ConfigMap {
        configs_of(&self.group_configs, group_id)
    }

    /// Returns the ids of the groups that have configs, in ascending order.
    pub fn configured_groups(&self) -> impl Iterator<Item = &str> {
        self.group_configs.iter().map(|(group_id, _)| &**group_id)
    }

    /// Returns the quotas of users, client ids and addresses.
    pub fn quotas(&self) -> &Quotas {
        &self.quotas
    }

    /// Returns the teams with their limits.
    pub fn teams(&self) -> &Teams {
        &self.teams
    }

    /// Returns the configs of a team.
    pub fn team_configs(&self, name: &str) -> &ConfigMap {
        configs_of(&self.team_configs, name)
    }

    /// Returns the configs of a client metrics subscription (KIP-714).
    pub fn client_metrics_configs(&self, name: &str) -> &ConfigMap {
        configs_of(&self.client_metrics, name)
    }

    /// Returns all client metrics subscriptions by ascending name.
    pub fn client_metrics(&self) -> impl Iterator<Item = (&str, &ConfigMap)> {
        self.client_metrics.iter().map(|(name, configs)| (&**name, &**configs))
    }

    /// The first producer id that nobody has.
    pub fn next_producer_id(&self) -> ProducerId {
        self.next_producer_id
    }

    /// The data directories of all who have led everything, one after the other; none where leaders are elected, or a node has always
    /// been alone.
    pub fn succession(&self) -> &[[u8; 16]] {
        &self.succession
    }

    /// The processes of the last of them that led, the latest last; long ago may be left out.
    pub fn leader_starts(&self) -> Vec<LeaderStart> {
        let is_leader = |broker: &&Arc<BrokerRecord>| self.succession.last() == Some(&broker.directory_id);
        let latest = self.brokers().find(is_leader);
        let latest = latest.map(|broker| LeaderStart { epoch: broker.epoch, incarnation_id: broker.incarnation_id });
        // Between two steps of a start the latest is among the earlier ones already.
        let latest = latest.filter(|latest| self.leader_starts.last() != Some(latest));
        self.leader_starts.iter().copied().chain(latest).collect()
    }

    /// Returns the state of the rebalance.
    pub fn rebalance(&self) -> RebalanceRecord {
        self.rebalance
    }

    /// Returns the replicas that a partition had before the cluster moved it by itself.
    pub fn move_origin(&self, log: LogId) -> Option<&[BrokerId]> {
        self.move_origins.get(&log).map(AsRef::as_ref)
    }

    /// Returns the same for all such partitions.
    pub fn move_origins(&self) -> impl Iterator<Item = (LogId, &[BrokerId])> {
        self.move_origins.iter().map(|(log, replicas)| (*log, replicas.as_ref()))
    }

    /// An existing name that differs from `name` at most in '.' for '_' (metric names cannot tell them apart).
    pub fn colliding_topic(&self, name: &str) -> Option<&str> {
        let names = self.collisions.get(unified(name).as_str())?;
        names.first().map(AsRef::as_ref)
    }

    /// Carries out one record. One that does not fit (a topic that is gone, a partition epoch that is not next) changes
    /// nothing, on every node alike.
    pub fn apply(&mut self, record: &Record) {
        self.tier.apply(record);
        self.links.apply(record);
        self.tables.apply(record);
        self.deletions.apply(record);
        match record {
            Record::Tier(_) | Record::Link(_) | Record::Table(_) | Record::Deletion(_) => {}
            Record::Cluster(record) => self.cluster_id = Some(record.cluster_id.as_str().into()),
            Record::FeatureLevel(record) => self.apply_feature(record),
            Record::Acl(acl) => self.acls.insert(acl),
            Record::RemoveAcl(acl) => self.acls.remove(acl),
            Record::Broker(record) => self.apply_broker(record),
            Record::Topic(record) => self.apply_topic(record),
            Record::Partition(record) => self.apply_partition(record),
            Record::PartitionChange(record) => self.apply_partition_change(record),
            Record::RemoveTopic(record) => self.apply_remove_topic(record),
            Record::User(record) => self.users.apply(record),
            Record::Config(record) => self.apply_config(record),
            Record::Quota(record) => self.quotas.apply(record),
            Record::ProducerIds(record) => self.next_producer_id = self.next_producer_id.max(record.next),
            Record::UnregisterBroker(id) => _ = Arc::make_mut(&mut self.brokers).remove(id),
            Record::Rebalance(record) => self.rebalance = *record,
            Record::MoveOrigin(record) if record.replicas.is_empty() => _ = self.move_origins.remove(&record.log),
            Record::MoveOrigin(record) => _ = self.move_origins.insert(record.log, record.replicas.as_slice().into()),
            Record::Succession(record) => {
                self.succession = record.leaders.as_slice().into();
                self.leader_starts = record.starts.as_slice().into();
                Arc::make_mut(&mut self.brokers).retain(|id, _| record.brokers.contains(id));
            }
        }
    }

    /// The image as records that, applied to an empty image, give an equal one.
    pub fn to_records(&self) -> Vec<Record> {
        let mut records = Vec::with_capacity(self.topics.len() + self.partition_count + self.brokers.len() + 8);
        if let Some(cluster_id) = self.cluster_id() {
            records.push(Record::Cluster(ClusterRecord { cluster_id: cluster_id.to_string() }));
        }
        for (name, level) in self.features.iter() {
            records.push(Record::FeatureLevel(FeatureLevelRecord { name: name.clone(), level: *level }));
        }
        Acls::default().records_towards(&self.acls, &mut records);
        records.extend(self.brokers().map(|broker| Record::Broker(BrokerRecord::clone(broker))));
        if !self.succession.is_empty() {
            let brokers = self.brokers.keys().copied().collect();
            records.push(Record::Succession(self.succession_with(brokers)));
        }
        for (name, configs) in self.broker_configs.iter() {
            let resource = ConfigResource { kind: ConfigResourceKind::Broker, name: name.clone() };
            push_configs(&mut records, &resource, configs);
        }
        Users::default().records_towards(&self.users, &mut records);
        Quotas::default().records_towards(&self.quotas, &mut records);
        Image::default().named_configs_towards(self, &mut records);
        self.topics().for_each(|topic| topic.push_records(&mut records));
        records.extend((self.rebalance != RebalanceRecord::default()).then_some(Record::Rebalance(self.rebalance)));
        let origin = |(log, replicas): (LogId, &[BrokerId])| MoveOriginRecord { log, replicas: replicas.to_vec() };
        records.extend(self.move_origins().map(origin).map(Record::MoveOrigin));
        Catalog::default().records_towards(&self.tier, &mut records);
        Links::default().records_towards(&self.links, &mut records);
        Tables::default().records_towards(&self.tables, &mut records);
        Deletions::default().records_towards(&self.deletions, &mut records);
        if self.next_producer_id > 0 {
            records.push(Record::ProducerIds(ProducerIdsRecord { broker_id: -1, next: self.next_producer_id }));
        }
        records
    }

    /// The records that make this image what `after` is. Only producer ids are never taken back.
    pub(crate) fn records_towards(&self, after: &Image) -> Vec<Record> {
        let mut records = Vec::new();
        if let Some(cluster_id) = after.cluster_id().filter(|id| self.cluster_id() != Some(id)) {
            records.push(Record::Cluster(ClusterRecord { cluster_id: cluster_id.to_string() }));
        }
        for name in self.features.keys().filter(|name| !after.features.contains_key(*name)) {
            records.push(Record::FeatureLevel(FeatureLevelRecord { name: name.clone(), level: implied_level(name) }));
        }
        for (name, level) in after.features.iter().filter(|(name, level)| self.features.get(*name) != Some(level)) {
            records.push(Record::FeatureLevel(FeatureLevelRecord { name: name.clone(), level: *level }));
        }
        self.acls.records_towards(&after.acls, &mut records);
        self.brokers_towards(after, &mut records);
        self.quotas.records_towards(&after.quotas, &mut records);
        for name in self.broker_configs.keys().chain(after.broker_configs.keys()).collect::<BTreeSet<_>>() {
            let resource = ConfigResource { kind: ConfigResourceKind::Broker, name: name.clone() };
            configs_towards(&mut records, &resource, self.broker_configs(name), after.broker_configs(name));
        }
        self.users.records_towards(&after.users, &mut records);
        self.named_configs_towards(after, &mut records);
        let gone = self.topics().filter(|topic| after.topic_by_id(topic.id).is_none());
        records.extend(gone.map(|topic| Record::RemoveTopic(RemoveTopicRecord { topic_id: topic.id })));
        for topic in after.topics() {
            match self.topic_by_id(topic.id) {
                Some(known) => known.records_towards(topic, &mut records),
                None => topic.push_records(&mut records),
            }
        }
        self.tier.records_towards(&after.tier, &mut records);
        self.links.records_towards(&after.links, &mut records);
        self.tables.records_towards(&after.tables, &mut records);
        self.deletions.records_towards(&after.deletions, &mut records);
        if after.next_producer_id > self.next_producer_id {
            records.push(Record::ProducerIds(ProducerIdsRecord { broker_id: -1, next: after.next_producer_id }));
        }
        records
    }

    fn named_configs_towards(&self, after: &Image, records: &mut Vec<Record>) {
        let kinds = [
            (ConfigResourceKind::ClientMetrics, &self.client_metrics, &after.client_metrics),
            (ConfigResourceKind::Group, &self.group_configs, &after.group_configs),
            (ConfigResourceKind::Team, &self.team_configs, &after.team_configs),
        ];
        for (kind, before, after) in kinds {
            for name in before.iter().chain(after.iter()).map(|(name, _)| name).collect::<BTreeSet<_>>() {
                let resource = ConfigResource { kind, name: name.to_string() };
                configs_towards(records, &resource, configs_of(before, name), configs_of(after, name));
            }
        }
    }

    /// A broker's epoch never goes back by a record of its own: another leader counts them in its own way, so it is forgotten first.
    fn brokers_towards(&self, after: &Image, records: &mut Vec<Record>) {
        let stays = |known: &&Arc<BrokerRecord>| after.broker(known.id).is_some_and(|broker| broker.epoch >= known.epoch);
        let brokers: Vec<BrokerId> = self.brokers().filter(stays).map(|broker| broker.id).collect();
        let is_same = self.succession == after.succession && self.leader_starts == after.leader_starts;
        if !is_same || brokers.len() < self.brokers.len() {
            records.push(Record::Succession(after.succession_with(brokers.clone())));
        }
        let is_new = |broker: &&Arc<BrokerRecord>| !brokers.contains(&broker.id) || self.broker(broker.id) != Some(broker);
        records.extend(after.brokers().filter(is_new).map(|broker| Record::Broker(BrokerRecord::clone(broker))));
    }

    /// Who has led, with only these brokers left.
    pub(crate) fn succession_with(&self, brokers: Vec<BrokerId>) -> SuccessionRecord {
        SuccessionRecord { leaders: self.succession.to_vec(), brokers, starts: self.leader_starts.to_vec() }
    }

    fn apply_feature(&mut self, record: &FeatureLevelRecord) {
        if record.name == super::CHRONIK_VERSION && self.is_level_6() != (record.level >= 6) {
            self.convert_partitions(record.level >= 6);
        }
        let features = Arc::make_mut(&mut self.features);
        match record.level {
            level if level == implied_level(&record.name) => features.remove(&record.name),
            level => features.insert(record.name.clone(), level),
        };
    }

    fn apply_broker(&mut self, record: &BrokerRecord) {
        if self.broker(record.id).is_none_or(|known| known.epoch <= record.epoch) {
            Arc::make_mut(&mut self.brokers).insert(record.id, Arc::new(record.clone()));
        }
    }

    fn apply_topic(&mut self, record: &TopicRecord) {
        let name: Arc<str> = record.name.as_str().into();
        if self.topics.contains_key(&record.topic_id) || self.topic_ids.contains_key(&name) {
            return;
        }
        let topic = Topic {
            id: record.topic_id,
            name: name.clone(),
            partitions: SharedMap::default(),
            configs: Arc::default(),
        };
        self.topics.insert(record.topic_id, Arc::new(topic));
        self.topic_set_hash ^= id_hash(record.topic_id);
        self.topic_ids.insert(name.clone(), record.topic_id);
        if may_collide(&name) {
            self.insert_collision(name);
        }
    }

    fn apply_partition(&mut self, record: &PartitionRecord) {
        let Some(topic) = self.topics.get_mut(&record.topic_id) else { return };
        let replicas: Arc<[BrokerId]> = record.replicas.as_slice().into();
        // They are the same nearly always, and partitions are many.
        let same = record.in_sync == record.replicas;
        let partition = Partition {
            in_sync: if same { Arc::clone(&replicas) } else { record.in_sync.as_slice().into() },
            replicas,
            leader: record.leader,
            leader_epoch: record.leader_epoch,
            partition_epoch: record.partition_epoch,
            eligible_leaders: shared(&record.eligible_leaders),
            last_known_leader: record.last_known_leader,
            recovering: record.recovering,
            crashed: shared(&record.crashed),
            offline: shared(&record.offline),
            unclean_epoch: record.unclean_epoch,
            quorum: record.quorum.clone(),
            min_in_sync_replicas: record.min_in_sync_replicas,
            moving: Move::of(&record.adding, &record.removing),
        };
        if Arc::make_mut(topic).partitions.insert(record.partition, partition).is_none() {
            self.partition_count += 1;
            self.topic_sizes.resize(topic.partitions.len() - 1, topic.partitions.len());
        }
        self.note_leader(LogId { topic: record.topic_id, partition: record.partition }, record.leader);
    }

    fn note_leader(&mut self, log: LogId, leader: BrokerId) {
        match (leader == NO_LEADER, self.leaderless.contains_key(&log)) {
            (true, false) => _ = self.leaderless.insert(log, ()),
            (false, true) => _ = self.leaderless.remove(&log),
            _ => {}
        }
    }

    /// Sets the fields that exist from level 6 on. Below it they are absent, so that all versions have the same image.
    /// When the level rises, any earlier election may have been unclean.
    fn convert_partitions(&mut self, to_level_6: bool) {
        let unclean_epoch = |partition: &Partition| if to_level_6 { partition.leader_epoch } else { 0 };
        let differs = |held: &Partition| !held.crashed.is_empty() || held.unclean_epoch != unclean_epoch(held);
        let logs: Vec<LogId> = self.partitions().filter(|(_, held)| differs(held)).map(|(log, _)| log).collect();
        for log in logs {
            let topic = self.topics.get_mut(&log.topic).map(Arc::make_mut);
            if let Some(partition) = topic.and_then(|topic| topic.partitions.get_mut(&log.partition)) {
                (partition.crashed, partition.unclean_epoch) = (Arc::default(), unclean_epoch(partition));
            }
        }
    }

    fn apply_partition_change(&mut self, record: &PartitionChangeRecord) {
        let follows = |partition: &Partition| partition.partition_epoch + 1 == record.partition_epoch;
        if !self.partition(record.topic_id, record.partition).is_some_and(follows) {
            return;
        }
        let Some(topic) = self.topics.get_mut(&record.topic_id) else { return };
        let Some(partition) = Arc::make_mut(topic).partitions.get_mut(&record.partition) else { return };
        partition.in_sync = record.in_sync.as_slice().into();
        partition.leader = record.leader;
        partition.leader_epoch = record.leader_epoch;
        partition.partition_epoch = record.partition_epoch;
        partition.eligible_leaders = shared(&record.eligible_leaders);
        partition.last_known_leader = record.last_known_leader;
        partition.recovering = record.recovering;
        partition.crashed = shared(&record.crashed);
        partition.offline = shared(&record.offline);
        partition.unclean_epoch = record.unclean_epoch;
        partition.quorum = record.quorum.clone();
        partition.min_in_sync_replicas = record.min_in_sync_replicas;
        if let Some(assignment) = &record.assignment {
            partition.replicas = assignment.replicas.as_slice().into();
            partition.moving = Move::of(&assignment.adding, &assignment.removing);
        }
        self.note_leader(LogId { topic: record.topic_id, partition: record.partition }, record.leader);
    }

    fn apply_remove_topic(&mut self, record: &RemoveTopicRecord) {
        let Some(topic) = self.topics.remove(&record.topic_id) else { return };
        self.topic_set_hash ^= id_hash(record.topic_id);
        self.topic_ids.remove(&topic.name);
        self.tables.disable(&topic.name);
        self.partition_count -= topic.partitions.len();
        self.topic_sizes.resize(topic.partitions.len(), 0);
        for (index, _) in topic.partitions.iter().filter(|(_, partition)| partition.leader == NO_LEADER) {
            self.leaderless.remove(&LogId { topic: topic.id, partition: *index });
        }
        if may_collide(&topic.name) {
            self.remove_collision(&topic.name);
        }
    }

    fn apply_config(&mut self, record: &ConfigRecord) {
        let name = &record.resource.name;
        match record.resource.kind {
            ConfigResourceKind::Topic => {
                let Some(id) = self.topic_ids.get(name.as_str()) else { return };
                let Some(topic) = self.topics.get_mut(id) else { return };
                set_config(Arc::make_mut(&mut Arc::make_mut(topic).configs), record);
            }
            ConfigResourceKind::Broker => {
                let configs = Arc::make_mut(&mut self.broker_configs);
                set_config(configs.entry(name.clone()).or_default(), record);
                configs.retain(|_, configs| !configs.is_empty());
            }
            ConfigResourceKind::ClientMetrics => set_named_config(&mut self.client_metrics, record),
            ConfigResourceKind::Group => set_named_config(&mut self.group_configs, record),
            ConfigResourceKind::Team => {
                set_named_config(&mut self.team_configs, record);
                self.teams.set(name, configs_of(&self.team_configs, name));
            }
        }
    }

    fn insert_collision(&mut self, name: Arc<str>) {
        let form: Arc<str> = unified(&name).into();
        match self.collisions.get_mut(&form) {
            Some(names) => Arc::make_mut(names).insert(name),
            None => self.collisions.insert(form, Arc::new(BTreeSet::from([name]))).is_none(),
        };
    }

    fn remove_collision(&mut self, name: &str) {
        let form = unified(name);
        let Some(names) = self.collisions.get_mut(form.as_str()) else { return };
        Arc::make_mut(names).remove(name);
        if names.is_empty() {
            self.collisions.remove(form.as_str());
        }
    }
}

impl Topic {
    /// How many replicas its partitions have, or are to have where they move.
    pub fn replication_factor(&self) -> usize {
        self.partitions.values().next().map_or(0, |partition| partition.target().count())
    }

    fn records_towards(&self, after: &Topic, records: &mut Vec<Record>) {
        if after.partitions.len() < self.partitions.len() {
            // There is no record that takes one of them away.
            records.push(Record::RemoveTopic(RemoveTopicRecord { topic_id: self.id }));
            return after.push_records(records);
        }
        let resource = ConfigResource { kind: ConfigResourceKind::Topic, name: self.name.to_string() };
        configs_towards(records, &resource, &self.configs, &after.configs);
        let changed = after.partitions.iter().filter(|(index, partition)| self.partitions.get(index) != Some(partition));
        records.extend(changed.map(|(index, partition)| Record::Partition(partition.to_record(self.id, *index))));
    }

    fn push_records(&self, records: &mut Vec<Record>) {
        records.push(Record::Topic(TopicRecord { topic_id: self.id, name: self.name.to_string() }));
        let resource = ConfigResource { kind: ConfigResourceKind::Topic, name: self.name.to_string() };
        push_configs(records, &resource, &self.configs);
        for (index, partition) in self.partitions.iter() {
            records.push(Record::Partition(partition.to_record(self.id, *index)));
        }
    }
}

impl Move {
    /// None if that changes nothing.
    pub(crate) fn of(adding: &[BrokerId], removing: &[BrokerId]) -> Option<Arc<Move>> {
        let moves = !adding.is_empty() || !removing.is_empty();
        moves.then(|| Arc::new(Move { adding: adding.to_vec(), removing: removing.to_vec() }))
    }
}

impl Partition {
    /// Replicas that were none before the move that is under way.
    pub fn adding(&self) -> &[BrokerId] {
        self.moving.as_deref().map_or(&[], |moving| &moving.adding)
    }

    /// Replicas that are none after the move that is under way.
    pub fn removing(&self) -> &[BrokerId] {
        self.moving.as_deref().map_or(&[], |moving| &moving.removing)
    }

    /// Where it is to be, the preferred leader first: all replicas, unless it moves.
    pub fn target(&self) -> impl Iterator<Item = BrokerId> {
        self.replicas.iter().copied().filter(|id| !self.removing().contains(id))
    }

    /// Where it was before the move that is under way, or is.
    pub fn original(&self) -> impl Iterator<Item = BrokerId> {
        self.replicas.iter().copied().filter(|id| !self.adding().contains(id))
    }

    /// How many copies it is meant to have. While it moves it has more, and nobody waits for these: the fewer of before and after.
    pub fn copies(&self) -> usize {
        self.original().count().min(self.target().count())
    }

    /// Whether the in-sync set is large enough without this member: it takes writes with `acks=all`, and another may lead.
    pub fn can_spare(&self, broker: BrokerId) -> bool {
        let enough = self.in_sync.len() > self.required_in_sync() || !upheld(Rule::EnoughStayInSync);
        self.in_sync.contains(&broker) && self.in_sync.len() > 1 && enough
    }

    /// How many replicas have to be in sync before anything is committed.
    pub fn required_in_sync(&self) -> usize {
        effective_min_in_sync(self.minimum(), self.copies())
    }

    /// Returns `min.insync.replicas`, raised to a majority of the copies for quorum commit.
    pub fn minimum(&self) -> usize {
        let setting = usize::try_from(self.min_in_sync_replicas).unwrap_or(0);
        self.quorum.minimum(setting, self.copies())
    }

    /// Whether there is no other copy: what a move is adding is none before it is in sync.
    pub(crate) fn is_only_on(&self, broker: BrokerId) -> bool {
        let is_certain = |id: &BrokerId| self.in_sync.contains(id) || self.eligible_leaders.contains(id);
        self.replicas.iter().all(|id| *id == broker || (self.adding().contains(id) && !is_certain(id)))
    }

    pub(crate) fn to_record(&self, topic_id: TopicId, partition: PartitionIndex) -> PartitionRecord {
        PartitionRecord {
            topic_id,
            partition,
            replicas: self.replicas.to_vec(),
            in_sync: self.in_sync.to_vec(),
            leader: self.leader,
            leader_epoch: self.leader_epoch,
            partition_epoch: self.partition_epoch,
            eligible_leaders: self.eligible_leaders.to_vec(),
            last_known_leader: self.last_known_leader,
            recovering: self.recovering,
            crashed: self.crashed.to_vec(),
            offline: self.offline.to_vec(),
            unclean_epoch: self.unclean_epoch,
            quorum: self.quorum.clone(),
            min_in_sync_replicas: self.min_in_sync_replicas,
            adding: self.adding().to_vec(),
            removing: self.removing().to_vec(),
        }
    }

    /// The record that makes of this partition what `after` is.
    pub fn change_to(&self, after: &Partition, topic_id: TopicId, partition: PartitionIndex) -> PartitionChangeRecord {
        let stays = self.replicas == after.replicas && self.moving == after.moving;
        PartitionChangeRecord {
            topic_id,
            partition,
            in_sync: after.in_sync.to_vec(),
            leader: after.leader,
            leader_epoch: after.leader_epoch,
            partition_epoch: after.partition_epoch,
            eligible_leaders: after.eligible_leaders.to_vec(),
            last_known_leader: after.last_known_leader,
            recovering: after.recovering,
            crashed: after.crashed.to_vec(),
            offline: after.offline.to_vec(),
            unclean_epoch: after.unclean_epoch,
            quorum: after.quorum.clone(),
            min_in_sync_replicas: after.min_in_sync_replicas,
            assignment: (!stays).then(|| Assignment {
                replicas: after.replicas.to_vec(),
                adding: after.adding().to_vec(),
                removing: after.removing().to_vec(),
            }),
        }
    }
}

/// Nearly always empty, and then it costs nothing.
fn shared(brokers: &[BrokerId]) -> Arc<[BrokerId]> {
    if brokers.is_empty() { Arc::default() } else { brokers.into() }
}

fn configs_of<'a>(all: &'a ConfigsByName, name: &str) -> &'a ConfigMap {
    all.get(name).map_or(&NO_CONFIGS, |configs| configs)
}

fn set_named_config(all: &mut ConfigsByName, record: &ConfigRecord) {
    let name = record.resource.name.as_str();
    let mut configs = all.remove(name).unwrap_or_default();
    set_config(Arc::make_mut(&mut configs), record);
    if !configs.is_empty() {
        all.insert(name.into(), configs);
    }
}

fn set_config(configs: &mut ConfigMap, record: &ConfigRecord) {
    match &record.value {
        Some(value) => configs.insert(record.name.clone(), value.clone()),
        None => configs.remove(&record.name),
    };
}

fn configs_towards(records: &mut Vec<Record>, resource: &ConfigResource, before: &ConfigMap, after: &ConfigMap) {
    let gone = before.keys().filter(|name| !after.contains_key(*name)).map(|name| (name, None));
    let changed = after.iter().filter(|(name, value)| before.get(*name) != Some(value)).map(|(name, value)| (name, Some(value.clone())));
    for (name, value) in gone.chain(changed) {
        records.push(Record::Config(ConfigRecord { resource: resource.clone(), name: name.clone(), value }));
    }
}

fn push_configs(records: &mut Vec<Record>, resource: &ConfigResource, configs: &ConfigMap) {
    for (name, value) in configs {
        let (resource, name, value) = (resource.clone(), name.clone(), Some(value.clone()));
        records.push(Record::Config(ConfigRecord { resource, name, value }));
    }
}
