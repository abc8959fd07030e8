//! Topics are created, grown and deleted (CreateTopics, CreatePartitions, DeleteTopics), refused in Kafka's words.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::ids::{BrokerId, PartitionIndex, TopicId};
use crate::metadata::commit_config::commit_of;
use crate::metadata::configs::validate_topic_configs;
use crate::metadata::image::Topic;
use crate::metadata::internal_copies;
use crate::metadata::placement::{place, place_internal};
use crate::metadata::quorum::Quorum;
use crate::metadata::topic_sizes::TopicSizes;
use crate::metadata::record::{
    ConfigRecord, ConfigResource, ConfigResourceKind, NO_LEADER, PartitionRecord, Record, RemoveTopicRecord, TopicRecord,
};
use crate::metadata::sites::LEADER_SITE_CONFIG;
use crate::metadata::topic_name::{self, METADATA_TOPIC, may_collide, unified};
use crate::metadata::{ConfigMap, Controller, Decision, MetadataError, min_in_sync_replicas};
use crate::team::Tally;

/// Partitions that one request may create, so that its records stay one batch of reasonable size.
const PARTITIONS_PER_REQUEST_MAX: usize = 10_000;

/// Create these topics, each for itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateTopics {
    /// In the order of the request.
    pub topics: Vec<CreatableTopic>,
    /// Say what would happen, and change nothing.
    pub validate_only: bool,
}

/// A topic to be created.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreatableTopic {
    /// The name asked for.
    pub name: String,
    /// A fresh random identity.
    pub topic_id: TopicId,
    /// How many partitions; −1 for the default, and with `assignments`.
    pub partitions: i32,
    /// How many replicas of each; −1 for the default, and with `assignments`.
    pub replication_factor: i16,
    /// Who gets which partition; empty to leave it to the controller.
    pub assignments: Vec<PartitionAssignment>,
    /// Configs in the order of the request.
    pub configs: Vec<(String, Option<String>)>,
}

/// The replicas of one partition, as a client wants them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionAssignment {
    /// Which partition.
    pub partition: PartitionIndex,
    /// Its brokers, the preferred leader first.
    pub replicas: Vec<BrokerId>,
}

/// A topic as it was created.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreatedTopic {
    /// Its identity.
    pub topic_id: TopicId,
    /// How many partitions it has.
    pub partitions: i32,
    /// How many replicas each of them has.
    pub replication_factor: i16,
    /// Its own configs.
    pub configs: ConfigMap,
}

/// Grow these topics, each for itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreatePartitions {
    /// In the order of the request.
    pub topics: Vec<TopicPartitions>,
    /// Say what would happen, and change nothing.
    pub validate_only: bool,
}

/// A topic to be grown.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicPartitions {
    /// Its name.
    pub name: String,
    /// How many partitions it is to have.
    pub count: i32,
    /// The replicas of each new partition; none to leave it to the controller.
    pub assignments: Option<Vec<Vec<BrokerId>>>,
}

/// How a request names a topic.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum TopicKey {
    /// By its name.
    Name(String),
    /// By its identity.
    Id(TopicId),
}

impl Controller {
    /// Creates topics. Answers stand in the order of the request.
    pub fn create_topics(&self, command: &CreateTopics) -> Decision<Vec<Result<CreatedTopic, MetadataError>>> {
        TopicCreation::of(command).decide(self, &command.topics)
    }

    /// Grows topics. Answers stand in the order of the request.
    pub fn create_partitions(&self, command: &CreatePartitions) -> Decision<Vec<Result<(), MetadataError>>> {
        let names = Repeated::of(command.topics.iter().map(|topic| topic.name.as_str()));
        let (mut records, mut placed, mut tally) = (Vec::new(), 0, Tally::default());
        let mut grow = |topic: &TopicPartitions| {
            names.refuse(topic.name.as_str(), "Duplicate topic name.")?;
            if let Some(link) = self.image.topic(&topic.name).and_then(|topic| topic.mirror_link()) {
                let text = format!("The topic is a mirror of link {link}. Add the partitions at its source.");
                return Err(MetadataError::PolicyViolation(text));
            }
            let added = self.grow(topic, placed, &mut tally)?;
            placed += added.len();
            records.extend(added.into_iter().map(Record::Partition));
            Ok(())
        };
        let reply = command.topics.iter().map(&mut grow).collect();
        let records = if command.validate_only { Vec::new() } else { records };
        Decision { records, reply }
    }

    /// Deletes topics and answers with the identity of each. Answers stand in the order of the request. A topic that is
    /// given twice stays, also if it is given once by name and once by id.
    pub fn delete_topics(&self, topics: &[TopicKey]) -> Decision<Vec<Result<Arc<Topic>, MetadataError>>> {
        let keys = Repeated::of(topics.iter());
        let ids: BTreeSet<TopicId> = topics.iter().filter_map(TopicKey::id).collect();
        let names = topics.iter().filter(|key| key.id().is_none());
        let named: BTreeSet<TopicId> = names.filter_map(|key| Some(self.find_topic(key).ok()?.id)).collect();
        let delete = |key: &TopicKey| {
            keys.refuse(
                key,
                match key {
                    TopicKey::Name(_) => "Duplicate topic name.",
                    TopicKey::Id(_) => "Duplicate topic id.",
                },
            )?;
            let topic = self.find_topic(key)?;
            match ids.contains(&topic.id) && named.contains(&topic.id) {
                false => self.image.check_deletion(&topic).map(|()| topic),
                true => Err(MetadataError::InvalidRequest(
                    "The provided topic name maps to an ID that was already supplied.".into(),
                )),
            }
        };
        let reply: Vec<_> = topics.iter().map(delete).collect();
        let removed = reply.iter().flatten().map(|topic| RemoveTopicRecord { topic_id: topic.id });
        Decision { records: removed.map(Record::RemoveTopic).collect(), reply }
    }

    fn find_topic(&self, key: &TopicKey) -> Result<Arc<Topic>, MetadataError> {
        let found = match key {
            TopicKey::Name(name) => self.image.topic(name).ok_or_else(MetadataError::unknown_topic),
            TopicKey::Id(id) => self
                .image
                .topic_by_id(*id)
                .ok_or_else(|| MetadataError::UnknownTopicId("This server does not host this topic ID.".into())),
        };
        found.cloned()
    }

    pub(crate) fn grow(&self, wanted: &TopicPartitions, placed: usize, tally: &mut Tally) -> Result<Vec<PartitionRecord>, MetadataError> {
        let topic = self.image.topic(&wanted.name).ok_or_else(MetadataError::unknown_topic)?;
        if topic.stores_schemas() {
            return Err(MetadataError::InvalidPartitions("The topic of the schema registry has one partition.".into()));
        }
        let first = topic.partitions.len() as i32;
        let count = additional_partitions(wanted, first)?;
        check_request_size(placed + count, " additional")?;
        let replication_factor = topic.replication_factor();
        let mut sizes = self.image.topic_sizes.clone();
        sizes.resize(0, placed);
        let replicas = match &wanted.assignments {
            Some(assignments) => self.assigned(assignments, count, first, replication_factor)?,
            None => place(&self.image, &sizes, count, replication_factor, topic.leader_site())
                .map_err(MetadataError::InvalidReplicationFactor)?,
        };
        let replicas = self.held_by_all(replicas);
        if let Some(team) = self.image.team_of(topic) {
            tally.add(&self.image, team, &topic.name, count, replicas[0].len())?;
        }
        let indexed = replicas.into_iter().zip(first..);
        let minimum = min_in_sync_replicas(&self.settings, &self.image, &topic.configs);
        let quorum = self.new_quorum(&topic.configs);
        Ok(indexed.map(|(replicas, index)| self.new_partition(topic.id, index, replicas, minimum, &quorum)).collect())
    }

    fn new_quorum(&self, configs: &ConfigMap) -> Quorum {
        commit_of(&self.settings, &self.image, configs)
    }

    fn assigned(
        &self,
        assignments: &[Vec<BrokerId>],
        count: usize,
        first: PartitionIndex,
        replication_factor: usize,
    ) -> Result<Vec<Vec<BrokerId>>, MetadataError> {
        if assignments.len() != count {
            return Err(MetadataError::InvalidReplicaAssignment(format!(
                "Attempted to add {count} additional partition(s), but only {} assignment(s) were specified.",
                assignments.len()
            )));
        }
        for (replicas, index) in assignments.iter().zip(first..) {
            self.check_assignment(index, replicas, Some(replication_factor))?;
            self.image.check_disks(replicas.iter().copied())?;
        }
        Ok(assignments.to_vec())
    }

    /// May a partition have these replicas?
    pub(crate) fn check_assignment(
        &self,
        partition: PartitionIndex,
        replicas: &[BrokerId],
        replication_factor: Option<usize>,
    ) -> Result<(), MetadataError> {
        let mut sorted = replicas.to_vec();
        sorted.sort_unstable();
        let unknown = sorted.iter().find(|id| self.image.broker(**id).is_none());
        let twice = sorted.windows(2).find(|pair| pair[0] == pair[1]).map(|pair| pair[0]);
        let text = match (unknown, twice) {
            _ if sorted.is_empty() => "The manual partition assignment includes an empty replica list.".into(),
            (Some(id), _) => {
                format!("The manual partition assignment includes broker {id}, but no such broker is registered.")
            }
            (_, Some(id)) => format!("The manual partition assignment includes the broker {id} more than once."),
            _ if let Some(id) = sorted.iter().find(|id| self.image.broker(**id).is_some_and(|broker| !broker.takes_replicas())) => {
                format!("The manual partition assignment includes broker {id}, which is being removed or has not joined yet.")
            }
            _ if replication_factor.is_some_and(|factor| factor != sorted.len()) => format!(
                "The manual partition assignment includes a partition with {} replica(s), but this is not consistent \
                 with previous partitions, which have {} replica(s).",
                sorted.len(),
                replication_factor.unwrap_or_default()
            ),
            _ if !sorted.iter().any(|id| self.image.is_active(*id)) => format!(
                "All brokers specified in the manual partition assignment for partition {partition} are fenced or in \
                 controlled shutdown."
            ),
            _ => return Ok(()),
        };
        Err(MetadataError::InvalidReplicaAssignment(text))
    }

    fn new_partition(
        &self,
        topic_id: TopicId,
        partition: PartitionIndex,
        replicas: Vec<BrokerId>,
        min_in_sync_replicas: i32,
        quorum: &Quorum,
    ) -> PartitionRecord {
        let (in_sync, others): (Vec<BrokerId>, Vec<BrokerId>) = replicas.iter().copied().partition(|id| self.image.is_active(*id));
        let leader = in_sync[0];
        let quorum = quorum.with_copies(replicas.len());
        // Nothing is committed before the set reaches its minimum: until then whoever has nothing lacks nothing (KIP-966).
        let minimum = quorum.minimum(usize::try_from(min_in_sync_replicas).unwrap_or(0), replicas.len()).min(replicas.len());
        let eligible_leaders = if in_sync.len() < minimum { others } else { Vec::new() };
        PartitionRecord {
            topic_id,
            partition,
            replicas,
            in_sync,
            leader,
            leader_epoch: 0,
            partition_epoch: 0,
            eligible_leaders,
            last_known_leader: NO_LEADER,
            recovering: false,
            crashed: Default::default(),
            offline: Default::default(),
            unclean_epoch: 0,
            quorum,
            min_in_sync_replicas,
            adding: Vec::new(),
            removing: Vec::new(),
        }
    }
}

/// The topics of one request. They can be decided in several parts, so that a large request does not hold up everything else. What holds for the
/// request as a whole holds across its parts.
pub struct TopicCreation<'a> {
    validate_only: bool,
    names: Repeated<&'a str>,
    /// Accepted names that could collide, in the form in which they would.
    forms: BTreeMap<String, String>,
    /// Partitions of the accepted topics.
    placed: usize,
    tally: Tally,
}

impl<'a> TopicCreation<'a> {
    /// Begins with nothing decided.
    pub fn of(command: &'a CreateTopics) -> Self {
        let names = Repeated::of(command.topics.iter().map(|topic| topic.name.as_str()));
        TopicCreation { validate_only: command.validate_only, names, forms: BTreeMap::new(), placed: 0, tally: Tally::default() }
    }

    /// Decides the next topics of the request; those before them are committed. Answers stand in the order of `topics`.
    pub fn decide(
        &mut self,
        controller: &Controller,
        topics: &[CreatableTopic],
    ) -> Decision<Vec<Result<CreatedTopic, MetadataError>>> {
        let validate_only = self.validate_only;
        if !validate_only {
            // The image has the earlier parts, and the topics that other requests have created meanwhile.
            self.tally = Tally::default();
        }
        let sizes = controller.image.topic_sizes.clone();
        let mut part = CreationPart { controller, request: self, sizes, records: Vec::new() };
        let reply = topics.iter().map(|topic| part.add(topic)).collect();
        Decision { records: if validate_only { Vec::new() } else { part.records }, reply }
    }
}

/// Topics as they are accepted, one after the other.
struct CreationPart<'a, 'b> {
    controller: &'a Controller,
    request: &'a mut TopicCreation<'b>,
    /// Of the image and of the topics that this part has accepted.
    sizes: TopicSizes,
    records: Vec<Record>,
}

impl CreationPart<'_, '_> {
    fn add(&mut self, topic: &CreatableTopic) -> Result<CreatedTopic, MetadataError> {
        self.check_name(&topic.name)?;
        let configs = creation_configs(topic)?;
        self.controller.check_tiering(&topic.name, &configs)?;
        let resource = ConfigResource { kind: ConfigResourceKind::Topic, name: topic.name.clone() };
        self.controller.check_commit_config(&resource, None, &configs)?;
        let configs = internal_copies::with_minimum(&self.controller.settings, &topic.name, configs);
        self.controller.check_search_config(&configs)?;
        self.controller.change_leader_site(&topic.name, &configs)?;
        let replicas = self.replicas(topic, configs.get(LEADER_SITE_CONFIG).map(String::as_str))?;
        self.controller.check_schema_configs(&topic.name, replicas.len(), &configs)?;
        crate::link::check_link_configs(&self.controller.image, &topic.name, &configs)?;
        crate::table::check_table_configs(&self.controller.image, &topic.name, &configs)?;
        crate::backup::check_restore_config(&self.controller.image, &topic.name, &configs)?;
        check_request_size(self.request.placed + replicas.len(), "")?;
        if let Some(text) = super::configs::level_13::refusal(&self.controller.image, ConfigResourceKind::Topic, &configs) {
            return Err(MetadataError::InvalidConfig(text));
        }
        let shape = (replicas.len(), replicas[0].len());
        self.controller.check_new_team_topic(&mut self.request.tally, &topic.name, &configs, shape)?;
        let created = CreatedTopic {
            topic_id: topic.topic_id,
            partitions: replicas.len() as i32,
            replication_factor: replicas[0].len() as i16,
            configs,
        };
        self.accept(topic, &created.configs, replicas);
        Ok(created)
    }

    fn check_name(&self, name: &str) -> Result<(), MetadataError> {
        self.request.names.refuse(name, "Duplicate topic name.")?;
        if name == METADATA_TOPIC {
            let text = format!("Creation of internal topic {METADATA_TOPIC} is prohibited.");
            return Err(MetadataError::InvalidRequest(text));
        }
        if self.controller.image.topic(name).is_some() {
            return Err(MetadataError::TopicAlreadyExists(format!("Topic '{name}' already exists.")));
        }
        topic_name::validate(name)?;
        let pending = self.request.forms.get(&unified(name)).map(String::as_str);
        match self.controller.image.colliding_topic(name).or(pending).filter(|_| may_collide(name)) {
            Some(other) => {
                let text = format!("Topic '{name}' {}{other}", super::topic_name::COLLIDES_WITH);
                Err(MetadataError::InvalidTopic(text))
            }
            None => Ok(()),
        }
    }

    fn replicas(&self, topic: &CreatableTopic, leader_site: Option<&str>) -> Result<Vec<Vec<BrokerId>>, MetadataError> {
        let replicas = match topic.assignments.is_empty() {
            true => self.placed_replicas(topic, leader_site),
            false => self.assigned_replicas(topic),
        };
        replicas.map(|replicas| self.controller.held_by_all(replicas))
    }

    fn placed_replicas(&self, topic: &CreatableTopic, leader_site: Option<&str>) -> Result<Vec<Vec<BrokerId>>, MetadataError> {
        let settings = &self.controller.settings;
        let replication_factor = match topic.replication_factor {
            // The configuration of a cluster that has shrunk may still ask for more copies than it has nodes.
            -1 => {
                let staying = self.controller.image.brokers().filter(|broker| !broker.is_leaving());
                staying.take(internal_copies::default_factor(settings, &topic.name) as usize).count().max(1) as i16
            }
            given @ 1.. => given,
            _ => {
                let text = "Replication factor must be larger than 0, or -1 to use the default value.";
                return Err(MetadataError::InvalidReplicationFactor(text.into()));
            }
        };
        let partitions = match topic.partitions {
            -1 => settings.default_partitions,
            given @ 1.. => given,
            _ => {
                let text = "Number of partitions was set to an invalid non-positive value.";
                return Err(MetadataError::InvalidPartitions(text.into()));
            }
        };
        check_request_size(self.request.placed + partitions as usize, "")?;
        let image = &self.controller.image;
        let choose = if topic_name::is_internal(&topic.name) { place_internal } else { place };
        choose(image, &self.sizes, partitions as usize, replication_factor as usize, leader_site).map_err(|why| {
            let text = format!("Unable to replicate the partition {replication_factor} time(s): {why}");
            MetadataError::InvalidReplicationFactor(text)
        })
    }

    fn assigned_replicas(&self, topic: &CreatableTopic) -> Result<Vec<Vec<BrokerId>>, MetadataError> {
        if topic.replication_factor != -1 {
            return Err(MetadataError::InvalidRequest(
                "A manual partition assignment was specified, but replication factor was not set to -1.".into(),
            ));
        }
        if topic.partitions != -1 {
            return Err(MetadataError::InvalidRequest(
                "A manual partition assignment was specified, but numPartitions was not set to -1.".into(),
            ));
        }
        let mut by_index = BTreeMap::new();
        let mut replication_factor = None;
        for PartitionAssignment { partition, replicas } in &topic.assignments {
            if by_index.insert(*partition, replicas.clone()).is_some() {
                let text = format!("Found multiple manual partition assignments for partition {partition}");
                return Err(MetadataError::InvalidReplicaAssignment(text));
            }
            self.controller.check_assignment(*partition, replicas, replication_factor)?;
            self.controller.image.check_disks(replicas.iter().copied())?;
            replication_factor = Some(replicas.len());
        }
        if !by_index.keys().copied().eq(0..by_index.len() as i32) {
            return Err(MetadataError::InvalidReplicaAssignment(
                "partitions should be a consecutive 0-based integer sequence".into(),
            ));
        }
        Ok(by_index.into_values().collect())
    }

    /// The topic first, then its configs, then its partitions: whoever follows the log knows the configs of a partition
    /// before it exists.
    fn accept(&mut self, topic: &CreatableTopic, configs: &ConfigMap, replicas: Vec<Vec<BrokerId>>) {
        let (topic_id, name) = (topic.topic_id, topic.name.clone());
        if may_collide(&name) {
            self.request.forms.insert(unified(&name), name.clone());
        }
        self.request.placed += replicas.len();
        self.sizes.resize(0, replicas.len());
        let resource = ConfigResource { kind: ConfigResourceKind::Topic, name: name.clone() };
        self.records.extend(self.controller.image.mark_first_restore(configs));
        self.records.extend(self.controller.image.mark_predecessor(&name, configs));
        self.records.push(Record::Topic(TopicRecord { topic_id, name }));
        self.records.extend(configs.iter().map(|(name, value)| {
            Record::Config(ConfigRecord { resource: resource.clone(), name: name.clone(), value: Some(value.clone()) })
        }));
        let controller = self.controller;
        let minimum = min_in_sync_replicas(&controller.settings, &controller.image, configs);
        let quorum = controller.new_quorum(configs);
        let partition = |(replicas, index)| controller.new_partition(topic_id, index, replicas, minimum, &quorum);
        self.records.extend(replicas.into_iter().zip(0..).map(partition).map(Record::Partition));
    }
}

impl TopicKey {
    fn id(&self) -> Option<TopicId> {
        if let TopicKey::Id(id) = self { Some(*id) } else { None }
    }
}

/// What a request names more than once, which Kafka refuses wherever it stands.
struct Repeated<K>(BTreeSet<K>);

impl<K: Ord + Clone> Repeated<K> {
    fn of(keys: impl Iterator<Item = K>) -> Self {
        let (mut seen, mut repeated) = (BTreeSet::new(), BTreeSet::new());
        for key in keys {
            if !seen.insert(key.clone()) {
                repeated.insert(key);
            }
        }
        Repeated(repeated)
    }

    fn refuse<Q: Ord + ?Sized>(&self, key: &Q, text: &str) -> Result<(), MetadataError>
    where
        K: core::borrow::Borrow<Q>,
    {
        match self.0.contains(key) {
            true => Err(MetadataError::InvalidRequest(text.to_string())),
            false => Ok(()),
        }
    }
}

fn creation_configs(topic: &CreatableTopic) -> Result<ConfigMap, MetadataError> {
    let without_value: Vec<&str> =
        topic.configs.iter().filter(|(_, value)| value.is_none()).map(|(name, _)| name.as_str()).collect();
    if !without_value.is_empty() {
        let text = format!("Null value not supported for topic configs: {}", without_value.join(","));
        return Err(MetadataError::InvalidConfig(text));
    }
    let pairs = topic.configs.iter().cloned();
    let configs: ConfigMap = pairs.filter_map(|(name, value)| Some((name, value?))).collect();
    validate_topic_configs(&configs).map_err(MetadataError::InvalidConfig)?;
    Ok(configs)
}

fn additional_partitions(wanted: &TopicPartitions, current: i32) -> Result<usize, MetadataError> {
    let (name, count) = (&wanted.name, wanted.count);
    let text = match count {
        _ if count == current => format!("Topic already has {current} partition(s)."),
        _ if count < current => {
            format!("The topic {name} currently has {current} partition(s); {count} would not be an increase.")
        }
        _ => return Ok((count - current) as usize),
    };
    Err(MetadataError::InvalidPartitions(text))
}

fn check_request_size(partitions: usize, additional: &str) -> Result<(), MetadataError> {
    match partitions <= PARTITIONS_PER_REQUEST_MAX {
        true => Ok(()),
        false => Err(MetadataError::PolicyViolation(format!(
            "Excessively large number of{additional} partitions per request: {partitions}, and the limit is {PARTITIONS_PER_REQUEST_MAX}. \
             Fix: send them in several requests"
        ))),
    }
}
