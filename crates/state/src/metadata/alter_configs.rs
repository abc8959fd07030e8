//! Configs are changed one by one (IncrementalAlterConfigs, KIP-339) or as a whole (AlterConfigs), refused in Kafka's
//! words.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::access::quota::{QuotaSettings, is_connection_limit};
use crate::ids::{BrokerId, Offset, TopicId};
use crate::metadata::brokers::SYNC_CONFIG;
use crate::metadata::commit_config::{COMMIT_CONFIG, commit_of};
use crate::metadata::configs::{
    ConfigType, DynamicSettings, STATE_CONFIGS, SyncPolicy, broker_config, items_of, needs_level_6, topic_config, validate_client_metrics,
    validate_dynamic_broker_configs, validate_group_configs, validate_topic_configs,
};
use crate::metadata::elect::Edit;
use crate::metadata::record::{BrokerRecord, ConfigRecord, ConfigResource, ConfigResourceKind, Record, Unsynced};
use crate::metadata::{ConfigMap, Controller, Decision, MIN_IN_SYNC, MetadataError, Partition, Topic, UNCLEAN_ELECTIONS, layers, min_in_sync_replicas, resolve};
use crate::rule::{Rule, upheld};

/// Change these configs, each resource for itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IncrementalAlterConfigs {
    /// In the order of the request.
    pub resources: Vec<ResourceChanges>,
    /// Say what would happen, and change nothing.
    pub validate_only: bool,
}

/// Changes to one resource: all or none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResourceChanges {
    /// Whose configs.
    pub resource: ConfigResource,
    /// In the order of the request.
    pub changes: Vec<ConfigChange>,
}

/// A change to one config.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigChange {
    /// Kafka's name of the config.
    pub name: String,
    /// What to do with it.
    pub operation: ConfigOperation,
    /// What with; only Delete needs none.
    pub value: Option<String>,
}

/// What to do with a config.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigOperation {
    /// 0: give it this value.
    Set,
    /// 1: back to the default.
    Delete,
    /// 2: add these items to its list.
    Append,
    /// 3: take these items out of its list.
    Subtract,
}

/// Replace all configs of these resources, each for itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlterConfigs {
    /// In the order of the request.
    pub resources: Vec<ResourceConfigs>,
    /// Say what would happen, and change nothing.
    pub validate_only: bool,
}

/// All configs one resource is to have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResourceConfigs {
    /// Whose configs.
    pub resource: ConfigResource,
    /// In the order of the request.
    pub configs: Vec<(String, Option<String>)>,
}

impl ConfigOperation {
    /// The operation of that number in Kafka's requests.
    pub fn from_code(code: i8) -> Option<Self> {
        match code {
            0 => Some(ConfigOperation::Set),
            1 => Some(ConfigOperation::Delete),
            2 => Some(ConfigOperation::Append),
            3 => Some(ConfigOperation::Subtract),
            _ => None,
        }
    }

    fn name(self) -> &'static str {
        match self {
            ConfigOperation::Set => "SET",
            ConfigOperation::Delete => "DELETE",
            ConfigOperation::Append => "APPEND",
            ConfigOperation::Subtract => "SUBTRACT",
        }
    }
}

impl Controller {
    /// Changes configs one by one, at `next_offset` of the metadata log. Answers stand in the order of the request.
    pub fn incremental_alter_configs(
        &self,
        command: &IncrementalAlterConfigs,
        next_offset: Offset,
    ) -> Decision<Vec<Result<(), MetadataError>>> {
        let altered = command.resources.iter().map(|item| (&item.resource, self.changed_configs(item)));
        self.alter(altered.collect(), command.validate_only, next_offset)
    }

    /// Replaces configs as a whole, at `next_offset` of the metadata log. Answers stand in the order of the request.
    pub fn alter_configs(&self, command: &AlterConfigs, next_offset: Offset) -> Decision<Vec<Result<(), MetadataError>>> {
        let altered = command.resources.iter().map(|item| (&item.resource, replaced_configs(item, self.current_configs(&item.resource))));
        self.alter(altered.collect(), command.validate_only, next_offset)
    }

    fn alter(
        &self,
        altered: Vec<(&ConfigResource, Result<ConfigMap, MetadataError>)>,
        validate_only: bool,
        next_offset: Offset,
    ) -> Decision<Vec<Result<(), MetadataError>>> {
        let repeated = duplicates(altered.iter().map(|(resource, _)| *resource));
        let mut records = Vec::new();
        let (mut teams, mut tally) = (self.image.teams().clone(), crate::team::Tally::default());
        let mut alter_one = |(resource, configs): (&ConfigResource, Result<ConfigMap, MetadataError>)| {
            if repeated.contains(resource) {
                return Err(MetadataError::InvalidRequest("Each resource must appear at most once.".into()));
            }
            let configs = configs?;
            self.validate_configs(resource, &configs)?;
            self.check_commit_config(resource, self.current_configs(resource).get(COMMIT_CONFIG), &configs)?;
            let changes = differences(resource, self.current_configs(resource), &configs);
            self.check_team_configs(&mut tally, resource, &configs, &changes)?;
            if resource.kind == ConfigResourceKind::Team {
                teams.change(&resource.name, &configs)?;
            }
            if resource.kind == ConfigResourceKind::Topic {
                self.check_search_config(&configs)?;
                records.extend(self.change_leader_site(&resource.name, &configs)?);
            }
            records.extend(self.close_tiered_topic(resource, &configs));
            records.extend(changes);
            Ok(())
        };
        let reply = altered.into_iter().map(&mut alter_one).collect();
        self.change_minimums(&mut records);
        if records.iter().any(|record| matches!(record, Record::Config(config) if config.name == UNCLEAN_ELECTIONS)) {
            self.elect_where_allowed(&mut records);
        }
        self.open_restored(&mut records);
        self.end_restore_of_schemas(&mut records);
        self.remember_unsynced(&mut records, next_offset);
        let records = if validate_only { Vec::new() } else { records };
        Decision { records, reply }
    }

    /// A topic whose records are confirmed once they are on the disk from now on was not always so. Who has it may have confirmed some before, and
    /// lose them in a crash: its own record says so until it has synced them ([`Controller::note_synced`]). So does that of others who had such a
    /// topic: what the nodes' own files say may differ.
    fn remember_unsynced(&self, records: &mut Vec<Record>, next_offset: Offset) {
        let changes = records.iter().any(|record| matches!(record, Record::Config(config) if config.name == SYNC_CONFIG));
        if !changes || !upheld(Rule::UnsyncedIsRemembered) {
            return;
        }
        let did_not = |topic: &&Arc<Topic>| resolve(&self.settings, &self.image, &topic.configs).sync != SyncPolicy::Commit;
        let topics: Vec<&Arc<Topic>> = self.image.topics().filter(did_not).collect();
        // Who leads all does so whatever he has lost.
        for broker in self.image.brokers().filter(|broker| self.settings.leads_all != Some(broker.id)) {
            let is_on_it = |topic: &Topic| topic.partitions.iter().any(|(_, partition)| partition.replicas.contains(&broker.id));
            let had: Vec<TopicId> = topics.iter().filter(|topic| is_on_it(topic)).map(|topic| topic.id).collect();
            // What one broker was told of its own is not what is known of the topics.
            let is_told = records.iter().any(|record| is_sync_of(record, &broker.id.to_string()));
            if is_told || !had.is_empty() {
                let had = if is_told { Vec::new() } else { had };
                let unsynced = Some(Unsynced::new(next_offset, had, broker.unsynced.as_ref()));
                records.push(Record::Broker(BrokerRecord { unsynced, ..BrokerRecord::clone(broker) }));
            }
        }
    }

    /// The partitions' records say what `min.insync.replicas` and `chronik.commit` are: in the same batch as the config, so that no leader
    /// commits by the old one what the controller judges by the new.
    fn change_minimums(&self, records: &mut Vec<Record>) {
        if !records.iter().any(|record| matches!(record, Record::Config(config) if [MIN_IN_SYNC, COMMIT_CONFIG, SYNC_CONFIG].contains(&config.name.as_str()))) {
            return;
        }
        self.agree_on_minimums(records);
    }

    /// The same for what the configuration of the nodes says, which may have changed while they were away: behind `records`.
    pub(super) fn agree_on_minimums(&self, records: &mut Vec<Record>) {
        let mut image = self.image.clone();
        records.iter().for_each(|record| image.apply(record));
        for topic in image.topics() {
            let min = min_in_sync_replicas(&self.settings, &image, &topic.configs);
            let commit = commit_of(&self.settings, &image, &topic.configs);
            let differs = |partition: &Partition| {
                let (agreed, due) = (&partition.quorum, commit.with_copies(partition.copies()));
                (partition.min_in_sync_replicas, agreed.is_wanted, agreed.is_default) != (min, due.is_wanted, due.is_default)
            };
            for (index, partition) in topic.partitions.iter().filter(|(_, partition)| differs(partition)) {
                let mut edit = Edit::of(partition);
                edit.set_min_in_sync_replicas(min);
                edit.set_commit(&commit);
                if let Some(changed) = edit.finish() {
                    records.push(Record::PartitionChange(partition.change_to(&changed, topic.id, *index)));
                }
            }
        }
    }

    fn changed_configs(&self, item: &ResourceChanges) -> Result<ConfigMap, MetadataError> {
        refuse_duplicate_keys(item.changes.iter().map(|change| change.name.as_str()))?;
        let needs_value = item.changes.iter().filter(|change| change.operation != ConfigOperation::Delete);
        refuse_null_values(needs_value.filter(|change| change.value.is_none()).map(|change| change.name.as_str()))?;
        let mut configs = self.current_configs(&item.resource).clone();
        for change in &item.changes {
            apply_change(&mut configs, &item.resource, change)?;
        }
        Ok(configs)
    }

    fn current_configs(&self, resource: &ConfigResource) -> &ConfigMap {
        static NONE: ConfigMap = ConfigMap::new();
        match resource.kind {
            ConfigResourceKind::Topic => self.image.topic(&resource.name).map_or(&NONE, |topic| &*topic.configs),
            ConfigResourceKind::Broker => self.image.broker_configs(&resource.name),
            ConfigResourceKind::ClientMetrics => self.image.client_metrics_configs(&resource.name),
            ConfigResourceKind::Group => self.image.group_configs(&resource.name),
            ConfigResourceKind::Team => self.image.team_configs(&resource.name),
        }
    }

    /// Configs first, then existence, as Kafka does.
    fn validate_configs(&self, resource: &ConfigResource, configs: &ConfigMap) -> Result<(), MetadataError> {
        let name = &resource.name;
        let (needed, level) = (resource.kind.level(), self.image.chronik_version());
        if level < needed {
            let resources = if resource.kind == ConfigResourceKind::Team { "Teams" } else { "Configs of groups and client metrics" };
            return Err(MetadataError::InvalidRequest(format!(
                "{resources} need chronik.version {needed}, and the cluster is at {level}. \
                 Upgrade all nodes and finalize the upgrade."
            )));
        }
        if let Some(refusal) = super::configs::level_13::refusal(&self.image, resource.kind, configs) {
            return Err(MetadataError::InvalidRequest(refusal));
        }
        match resource.kind {
            ConfigResourceKind::Topic => {
                validate_topic_configs(configs).map_err(MetadataError::InvalidConfig)?;
                self.check_tiering(name, configs)?;
                self.check_schema_configs(name, 1, configs)?;
                crate::link::check_link_configs(&self.image, name, configs)?;
                crate::table::check_table_configs(&self.image, name, configs)?;
                match self.image.topic(name) {
                    Some(_) => crate::backup::check_restore_config(&self.image, name, configs),
                    None => Err(MetadataError::UnknownTopicOrPartition(format!("The topic '{name}' does not exist."))),
                }
            }
            ConfigResourceKind::Broker => {
                self.check_broker_name(name)?;
                if !name.is_empty() && configs.get(MIN_IN_SYNC) != self.current_configs(resource).get(MIN_IN_SYNC) {
                    // Leaders and the controller have to go by the same (KIP-966).
                    let text = "Broker-level min.insync.replicas cannot be altered while ELR is enabled.";
                    return Err(MetadataError::InvalidConfig(text.into()));
                }
                validate_dynamic_broker_configs(configs)?;
                if let Some(key) = configs.keys().find(|key| !self.image.is_level_6() && needs_level_6(key)) {
                    return Err(MetadataError::InvalidRequest(format!(
                        "Changing {key} needs chronik.version 6. Upgrade all nodes and finalize the upgrade."
                    )));
                }
                self.validate_connection_limits(name, configs)
            }
            ConfigResourceKind::ClientMetrics if name.is_empty() => {
                Err(MetadataError::InvalidRequest("Subscription name can't be empty".into()))
            }
            ConfigResourceKind::ClientMetrics => validate_client_metrics(configs),
            // It is checked together with the other teams of the request.
            ConfigResourceKind::Team => Ok(()),
            ConfigResourceKind::Group if name.is_empty() => {
                Err(MetadataError::InvalidRequest("Default group resources are not allowed.".into()))
            }
            ConfigResourceKind::Group => {
                validate_group_configs(configs, layers(&self.settings, &self.image)).map_err(MetadataError::InvalidConfig)
            }
        }
    }

    fn validate_connection_limits(&self, broker: &str, configs: &ConfigMap) -> Result<(), MetadataError> {
        let mut layers = layers(&self.settings, &self.image);
        *if broker.is_empty() { &mut layers.cluster } else { &mut layers.broker } = configs;
        let refusal = if !self.image.is_level_5() && configs.keys().any(|name| is_connection_limit(name)) {
            "Dynamic connection limits need chronik.version 5. Upgrade all nodes and finalize the upgrade."
        } else if QuotaSettings::resolve(layers).refuses_all_addresses() {
            "No client could connect: max.connections.per.ip can be 0 only with max.connections.per.ip.overrides."
        } else if DynamicSettings::resolve(layers).connections_max == Some(0) {
            "No client could connect: max.connections must be at least 1."
        } else {
            return Ok(());
        };
        Err(MetadataError::InvalidRequest(refusal.into()))
    }

    fn check_broker_name(&self, name: &str) -> Result<(), MetadataError> {
        if name.is_empty() {
            return Ok(());
        }
        let id: BrokerId =
            name.parse().map_err(|_| MetadataError::InvalidRequest(format!("Invalid broker name {name}")))?;
        match self.image.broker(id) {
            Some(_) => Ok(()),
            None => Err(MetadataError::BrokerIdNotRegistered(format!("No broker with id {id} found."))),
        }
    }
}

/// Does it say when a record counts as acknowledged, of this one broker?
fn is_sync_of(record: &Record, broker: &str) -> bool {
    let Record::Config(config) = record else { return false };
    config.name == SYNC_CONFIG && config.resource.kind == ConfigResourceKind::Broker && config.resource.name == broker
}

/// A state of the server stays unless the request names it.
fn replaced_configs(item: &ResourceConfigs, current: &ConfigMap) -> Result<ConfigMap, MetadataError> {
    refuse_duplicate_keys(item.configs.iter().map(|(name, _)| name.as_str()))?;
    refuse_null_values(item.configs.iter().filter(|(_, value)| value.is_none()).map(|(name, _)| name.as_str()))?;
    let mut configs = current.clone();
    configs.retain(|name, _| STATE_CONFIGS.contains(&name.as_str()) || crate::table::guards_rows(current, name));
    configs.extend(item.configs.iter().cloned().filter_map(|(name, value)| Some((name, value?))));
    Ok(configs)
}

fn apply_change(
    configs: &mut ConfigMap,
    resource: &ConfigResource,
    change: &ConfigChange,
) -> Result<(), MetadataError> {
    let (name, value) = (&change.name, change.value.as_deref().unwrap_or_default());
    match change.operation {
        ConfigOperation::Set => configs.insert(name.clone(), value.to_string()),
        ConfigOperation::Delete => configs.remove(name),
        ConfigOperation::Append | ConfigOperation::Subtract => {
            let list = changed_list(configs.get(name).map(String::as_str), resource, change)?;
            configs.insert(name.clone(), list)
        }
    };
    Ok(())
}

/// The list with items added or taken out; where none is set, what counts is the default.
fn changed_list(
    current: Option<&str>,
    resource: &ConfigResource,
    change: &ConfigChange,
) -> Result<String, MetadataError> {
    let key = match resource.kind {
        ConfigResourceKind::Topic => topic_config(&change.name).map(|key| (key.config_type, key.default)),
        ConfigResourceKind::Broker => broker_config(&change.name).map(|key| (key.config_type, key.default)),
        ConfigResourceKind::ClientMetrics | ConfigResourceKind::Group | ConfigResourceKind::Team => None,
    };
    let Some((ConfigType::List, default)) = key else {
        let (operation, name) = (change.operation.name(), &change.name);
        let text = format!("Can't {operation} to key {name} because its type is not LIST.");
        return Err(MetadataError::InvalidConfig(text));
    };
    let mut items: Vec<&str> = items_of(current.or(default).unwrap_or_default()).collect();
    for item in items_of(change.value.as_deref().unwrap_or_default()) {
        match change.operation {
            ConfigOperation::Append if !items.contains(&item) => items.push(item),
            ConfigOperation::Subtract => items.retain(|known| *known != item),
            _ => {}
        }
    }
    Ok(items.join(","))
}

/// The records that lead from one set of configs to another; none for what stays the same.
fn differences(resource: &ConfigResource, before: &ConfigMap, after: &ConfigMap) -> Vec<Record> {
    let record = |name: &String, value: Option<&String>| {
        Record::Config(ConfigRecord { resource: resource.clone(), name: name.clone(), value: value.cloned() })
    };
    let set = after.iter().filter(|(name, value)| before.get(*name) != Some(*value));
    let removed = before.keys().filter(|name| !after.contains_key(*name));
    set.map(|(name, value)| record(name, Some(value))).chain(removed.map(|name| record(name, None))).collect()
}

fn refuse_duplicate_keys<'a>(names: impl Iterator<Item = &'a str>) -> Result<(), MetadataError> {
    match duplicates(names).is_empty() {
        true => Ok(()),
        false => Err(MetadataError::InvalidRequest("Error due to duplicate config keys".into())),
    }
}

fn refuse_null_values<'a>(names: impl Iterator<Item = &'a str>) -> Result<(), MetadataError> {
    let names: Vec<&str> = names.collect();
    match names.is_empty() {
        true => Ok(()),
        false => Err(MetadataError::InvalidRequest(format!("Null value not supported for : {}", names.join(", ")))),
    }
}

fn duplicates<K: Ord + Copy>(keys: impl Iterator<Item = K>) -> BTreeSet<K> {
    let mut seen = BTreeSet::new();
    keys.filter(|key| !seen.insert(*key)).collect()
}
