//! The limits on the topics of a team. The metadata leader checks them in each decision.
//!
//! A limit may be set that existing topics are beyond. They stay, and only a change that takes one further is refused.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{PROTECTED_TOPICS, TEAM_CONFIG, Team, TeamLimit, Teams};
use crate::metadata::MetadataError::{self, PolicyViolation};
use crate::metadata::configs::{BrokerLayers, ConfigMap, effective, items_of};
use crate::metadata::record::{ConfigResource, ConfigResourceKind, Record};
use crate::metadata::{Controller, CreatableTopic, Image, Topic};

/// The value of a retention that keeps all records.
const UNLIMITED: u64 = u64::MAX;
/// The limits that the configs of a topic have to meet, with the config of each.
const OF_CONFIGS: [(TeamLimit, &str); 3] = [
    (TeamLimit::RetentionMs, "retention.ms"),
    (TeamLimit::RetentionBytes, "retention.bytes"),
    (TeamLimit::InSyncReplicas, "min.insync.replicas"),
];

/// The cause of a new topic.
#[derive(Debug, Clone, Copy)]
pub enum Creator<'a> {
    /// A client's user, without `User:`.
    User(&'a str),
    /// A share group that needs a topic for the dead letters of `source`.
    ShareGroup { id: &'a str, source: Option<&'a Topic> },
}

/// The partitions of each team, with those that a request has added so far.
#[derive(Debug, Default)]
pub(crate) struct Tally(BTreeMap<Arc<str>, u64>);

impl Tally {
    /// Counts the new partitions of a topic, unless they pass a limit of its team.
    pub(crate) fn add(
        &mut self,
        image: &Image,
        team: &Team,
        topic: &str,
        partitions: usize,
        replicas: usize,
    ) -> Result<(), MetadataError> {
        team.check_replicas(topic, replicas)?;
        if team.limit(TeamLimit::Partitions).is_none() {
            return Ok(());
        }
        let used = self.0.entry(team.name.clone()).or_insert_with(|| image.partitions_of_team(team));
        team.check_partitions(topic, *used, partitions)?;
        *used += partitions as u64;
        Ok(())
    }
}

impl Team {
    /// Fails if the team, which has `used` partitions, may not have these too.
    pub fn check_partitions(&self, topic: &str, used: u64, partitions: usize) -> Result<(), MetadataError> {
        if self.limit(TeamLimit::Partitions).is_none_or(|max| used + partitions as u64 <= max) {
            return Ok(());
        }
        let cause = format!(
            "It has {used} partitions, and topic {topic} would add {partitions}. Delete topics, or have the limit raised."
        );
        Err(PolicyViolation(self.refusal(TeamLimit::Partitions, &cause)))
    }

    /// Checks the configs of a topic for a client, which knows only the configs in effect of a broker.
    /// `min.insync.replicas` counts only if the topic sets it. `before` is none for a topic that is new in the team.
    pub fn check_configs(
        &self,
        topic: &str,
        before: Option<&ConfigMap>,
        after: &ConfigMap,
        broker: &ConfigMap,
    ) -> Result<(), MetadataError> {
        let of = |configs: &ConfigMap| {
            let min_in_sync = configs.get(OF_CONFIGS[2].1).and_then(|value| value.trim().parse().ok());
            values(configs, BrokerLayers { broker, cluster: broker, node: broker }, min_in_sync.unwrap_or(-1))
        };
        // A value that was not known before may have been worse.
        let after = of(after);
        let before = before.map(of).map(|[ms, bytes, min_in_sync]| [ms, bytes, min_in_sync.or(after[2])]);
        self.check_values(topic, before, after)
    }

    /// A partition with fewer replicas than `min.insync.replicas` acknowledges with fewer.
    pub fn check_replicas(&self, topic: &str, replicas: usize) -> Result<(), MetadataError> {
        let is_passed = |limit: &TeamLimit| self.limit(*limit).is_some_and(|least| (replicas as u64) < least);
        let Some(limit) = [TeamLimit::ReplicationFactor, TeamLimit::InSyncReplicas].into_iter().find(is_passed) else {
            return Ok(());
        };
        let cause = format!("Topic {topic} would have the replication factor {replicas}. Give it more replicas.");
        Err(PolicyViolation(self.refusal(limit, &cause)))
    }

    /// `before` is none for a topic that is new in the team.
    fn check_values(&self, topic: &str, before: Option<Values>, after: Values) -> Result<(), MetadataError> {
        for (index, (limit, config)) in OF_CONFIGS.into_iter().enumerate() {
            let (Some(bound), Some(value)) = (self.limit(limit), after[index]) else { continue };
            let is_worse = before.and_then(|before| before[index]).is_none_or(|old| limit.is_beyond(value, old));
            if is_worse && limit.is_beyond(value, bound) {
                let value = if value == UNLIMITED { "-1".into() } else { value.to_string() };
                let cause =
                    format!("Topic {topic} would have {config}={value}. Set a value within the limit on the topic.");
                return Err(PolicyViolation(self.refusal(limit, &cause)));
            }
        }
        Ok(())
    }
}

/// The values in effect for [`OF_CONFIGS`]. A topic that is only compacted has no retention.
type Values = [Option<u64>; 3];

fn values(configs: &ConfigMap, layers: BrokerLayers<'_>, min_in_sync: i32) -> Values {
    let policy = effective("cleanup.policy", configs, layers);
    let [deletes, compacts] = ["delete", "compact"].map(|wanted| items_of(&policy).any(|item| item == wanted));
    let retention = |name| match (deletes, compacts) {
        (true, _) => Some(effective(name, configs, layers).trim().parse().unwrap_or(UNLIMITED)),
        (false, true) => None,
        (false, false) => Some(UNLIMITED),
    };
    [retention(OF_CONFIGS[0].1), retention(OF_CONFIGS[1].1), u64::try_from(min_in_sync).ok()]
}

impl Image {
    /// Returns the topics of a team.
    pub fn topics_of_team<'a>(&'a self, team: &'a Team) -> impl Iterator<Item = &'a Arc<Topic>> {
        self.topics().filter(|topic| self.team_of(topic).is_some_and(|own| own.name == team.name))
    }

    pub fn team_of(&self, topic: &Topic) -> Option<&Team> {
        self.teams().of_topic(&topic.name, &topic.configs)
    }

    fn partitions_of_team(&self, team: &Team) -> u64 {
        self.topics_of_team(team).map(|topic| topic.partitions.len() as u64).sum()
    }

    /// Fails if a team protects the topic from deletion.
    pub fn check_deletion(&self, topic: &Topic) -> Result<(), MetadataError> {
        self.teams().check_deletion(&topic.name, &topic.configs)
    }
}

impl Teams {
    /// Gives a new topic to the team of its creator, unless a prefix or its own config names a team.
    pub fn assign(&self, topic: &mut CreatableTopic, creator: Creator<'_>) {
        if self.of_name(&topic.name).is_some() || topic.configs.iter().any(|(name, _)| name == TEAM_CONFIG) {
            return;
        }
        let team = match creator {
            Creator::User(user) => self.of_user(user),
            Creator::ShareGroup { id, source } => {
                self.of_name(id).or_else(|| source.and_then(|source| self.of_topic(&source.name, &source.configs)))
            }
        };
        topic.configs.extend(team.map(|team| (TEAM_CONFIG.into(), Some(team.name.to_string()))));
    }

    /// Fails if a team protects the topic from deletion. `*` alone stands for the topics of that team.
    pub fn check_deletion(&self, topic: &str, configs: &ConfigMap) -> Result<(), MetadataError> {
        for team in self.iter() {
            let protects = |pattern: &&String| match pattern.strip_suffix('*') {
                Some("") => self.of_topic(topic, configs).is_some_and(|own| own.name == team.name),
                Some(prefix) => topic.starts_with(prefix),
                None => topic == pattern.as_str(),
            };
            if let Some(pattern) = team.protected.iter().find(protects) {
                let cause = format!("Topic {topic} cannot be deleted until the limit is changed.");
                return Err(PolicyViolation(team.refusal_by(PROTECTED_TOPICS, pattern, &cause)));
            }
        }
        Ok(())
    }
}

impl Controller {
    /// Checks a new topic, and counts its partitions.
    pub(crate) fn check_new_team_topic(
        &self,
        tally: &mut Tally,
        name: &str,
        configs: &ConfigMap,
        (partitions, replicas): (usize, usize),
    ) -> Result<(), MetadataError> {
        let Some(team) = self.image().teams().of_topic(name, configs) else { return Ok(()) };
        team.check_values(name, None, self.team_values("", configs))?;
        tally.add(self.image(), team, name, partitions, replicas)
    }

    /// Checks the new configs of a topic, or the records that change the defaults of brokers.
    pub(crate) fn check_team_configs(
        &self,
        tally: &mut Tally,
        resource: &ConfigResource,
        configs: &ConfigMap,
        records: &[Record],
    ) -> Result<(), MetadataError> {
        let (image, name) = (self.image(), resource.name.as_str());
        match (resource.kind, image.topic(name)) {
            _ if image.teams().is_empty() => Ok(()),
            (ConfigResourceKind::Topic, Some(topic)) => {
                match (image.team_of(topic), image.teams().of_topic(name, configs)) {
                    (Some(before), Some(team)) if before.name == team.name => {
                        // A broker's own default applies to its replicas.
                        self.layer_names().try_for_each(|broker| {
                            let before = self.team_values(&broker, &topic.configs);
                            team.check_values(name, Some(before), self.team_values(&broker, configs))
                        })
                    }
                    _ => self.check_new_team_topic(
                        tally,
                        name,
                        configs,
                        (
                            topic.partitions.len(),
                            topic.partitions.values().map(|one| one.target().count()).min().unwrap_or(0),
                        ),
                    ),
                }
            }
            (ConfigResourceKind::Broker, _) => {
                let mut after = self.clone();
                records.iter().for_each(|record| after.apply(record));
                let mut topics = image.topics().filter_map(|topic| Some((topic, image.team_of(topic)?)));
                topics.try_for_each(|(topic, team)| {
                    let before = self.team_values(name, &topic.configs);
                    team.check_values(&topic.name, Some(before), after.team_values(name, &topic.configs))
                })
            }
            _ => Ok(()),
        }
    }

    /// Returns how much of each limit on topics a team uses: the sum of its partitions, and of the others the worst
    /// value of a topic. An unlimited retention is -1.
    pub fn use_of_team(&self, team: &Team) -> Vec<(TeamLimit, String)> {
        let mut worst: BTreeMap<usize, u64> = BTreeMap::new();
        for topic in self.image().topics_of_team(team) {
            let of_configs = OF_CONFIGS.into_iter().zip(self.team_values("", &topic.configs));
            let replicas = topic.partitions.values().map(|partition| partition.target().count() as u64).min();
            for (limit, value) in
                of_configs.map(|((limit, _), value)| (limit, value)).chain([(TeamLimit::ReplicationFactor, replicas)])
            {
                if let Some(value) =
                    value.filter(|value| worst.get(&(limit as usize)).is_none_or(|old| limit.is_beyond(*value, *old)))
                {
                    worst.insert(limit as usize, value);
                }
            }
        }
        worst.insert(TeamLimit::Partitions as usize, self.image().partitions_of_team(team));
        worst.into_iter().map(|(index, value)| (TeamLimit::ALL[index], value.cast_signed().to_string())).collect()
    }

    /// Returns the names of the brokers that have configs of their own, after the empty name of all brokers.
    fn layer_names(&self) -> impl Iterator<Item = String> {
        let names = self.image().brokers().map(|broker| broker.id.to_string());
        core::iter::once(String::new()).chain(names.filter(|name| !self.image().broker_configs(name).is_empty()))
    }

    fn team_values(&self, broker: &str, configs: &ConfigMap) -> Values {
        let layers = BrokerLayers { broker: self.image().broker_configs(broker), ..self.layers() };
        values(configs, layers, self.min_in_sync_replicas(configs))
    }
}
