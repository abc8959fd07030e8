//! Creates the mirrors of a link, and keeps their partitions and configs equal to those of the source.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use super::command::Successor;
use super::configs::{ConfigFate, INHERITED_CONFIGS, config_fate, is_local, is_read_only};
use super::identity::derived_id;
use super::mirror::{LinkRecord, Mirror, Phase, Source};
use super::selection::Selection;
use super::{LEVEL, MIRROR_CONFIG, ORIGIN_CONFIG};
use crate::access::acl::Acl;
use crate::backup::RESTORE_CONFIG;
use crate::ids::{Offset, TimestampMs, TopicId};
use crate::metadata::configs::ConfigMap;
use crate::metadata::record::{ConfigResource, ConfigResourceKind, Record, config_record};
use crate::metadata::schemas::{FIXED_CONFIGS, SCHEMAS_TOPIC};
use crate::metadata::{
    AlterConfigs, Controller, CreatableTopic, CreateTopics, Decision, Image, MetadataError, ResourceConfigs, Topic,
    TopicPartitions,
};
use crate::rule::{Rule, upheld};
use crate::table::{KEY_SCOPE_CONFIG, KeyScope, TABLE_CONFIG};

/// After so many records a round leaves the other new topics to the next one.
const RECORDS_PER_ROUND: usize = 2_000;
/// The request by which a promotion closes its source may arrive so long after the cancellation.
const LATE_CLOSING_MS: i64 = 60_000;

/// The source, as its metadata describes it.
#[derive(Debug, Clone, Default)]
pub struct SourceCluster {
    pub cluster_id: String,
    /// At least the selected topics and those with a mirror.
    pub topics: Vec<SourceTopic>,
    /// The names whose metadata or configs the link may not read.
    pub denied: BTreeSet<String>,
    /// Those of [`Controller::mirrors_to_compare`] whose source may be another topic by now.
    pub doubts: BTreeMap<TopicId, Doubt>,
    /// Read after the topics; `None` if the link copies none.
    pub acls: Option<Vec<Acl>>,
    /// The reason why they could not be read.
    pub acls_missing: Option<String>,
}

/// The reason why a source topic without an id may not be the copied one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Doubt {
    OtherRecords,
    NotCompared(String),
}

/// One topic of the source.
#[derive(Debug, Clone, Default)]
pub struct SourceTopic {
    pub name: String,
    pub id: TopicId,
    pub is_internal: bool,
    pub partitions: i32,
    /// The configs that are set on the topic.
    pub own: ConfigMap,
    /// The values in effect, at least of [`INHERITED_CONFIGS`].
    pub effective: ConfigMap,
}

/// The reason why a topic is not copied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Finding {
    /// The source lacks the topic of a mirror. It may have another of that name.
    SourceGone(Option<Successor>),
    /// The source is another cluster than that of the mirror. It may have a topic of that name.
    OtherCluster(Option<Successor>),
    Denied,
    /// A topic of this cluster has the name, and is no mirror of this source topic.
    NameTaken,
    /// The source's topic was a mirror of this cluster, and was opened. `link reverse` makes ours follow it.
    Reversible,
    /// This cluster refuses the topic, its partitions or its configs.
    Refused(String),
    /// The copy goes on, but a cancelled promotion has left the source read-only. Neither cluster accepts records.
    SourceClosed,
}

/// The cluster from which the mirrors of a link were copied, if the link now reaches another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OtherCluster(pub String);

impl Image {
    /// Returns the mirrors of a link that are not open, and are not being restored.
    pub fn mirrors_of<'a>(&'a self, link: &'a str) -> impl Iterator<Item = (&'a Topic, &'a Mirror)> {
        let closed =
            self.links().mirrors().filter(move |(_, mirror)| mirror.source.link == link && !mirror.phase.is_open());
        let mirrors = closed.filter_map(|(id, mirror)| Some((&**self.topic_by_id(id)?, &**mirror)));
        mirrors.filter(|(topic, _)| !topic.configs.contains_key(RESTORE_CONFIG))
    }

    /// Checks that the link may copy from the cluster with this id: it is not this one, and is that of all mirrors.
    pub fn check_source(&self, link: &str, cluster_id: &str) -> Result<(), OtherCluster> {
        let mut known = self.mirrors_of(link).map(|(_, mirror)| mirror.source.cluster_id.as_str());
        let other = known.find(|known| *known != cluster_id && upheld(Rule::OtherClusterIsRefused));
        other.or(self.cluster_id().filter(|own| *own == cluster_id)).map_or(Ok(()), |id| Err(OtherCluster(id.into())))
    }
}

impl Controller {
    /// Returns the mirrors without a source id that the round would change, or that are about to open. The configs of a later
    /// topic could delete their records.
    pub fn mirrors_to_compare(&self, link: &str, source: &SourceCluster) -> Vec<TopicId> {
        let by_name: BTreeMap<&str, &SourceTopic> = source.topics.iter().map(|topic| (&*topic.name, topic)).collect();
        let mut ids = Vec::new();
        for (topic, mirror) in self.image().mirrors_of(link).filter(|(_, mirror)| mirror.source.has_derived_id()) {
            let Some(found) = by_name.get(&*mirror.source.topic) else { continue };
            let added = found.partitions - topic.partitions.len() as i32;
            let is_stopped = added < 0 || self.image().has_diverged(topic.id);
            let changes = added > 0 || self.followed_configs(topic, found) != *topic.configs;
            if !is_stopped && (changes || mirror.phase == Phase::Promoting) {
                ids.push(topic.id);
            }
        }
        ids
    }

    /// Decides one round of a link, at `next_offset` of the metadata log. Replies with the findings by local topic name.
    pub fn sync_topics(
        &self,
        link: &str,
        selection: &Selection,
        source: &SourceCluster,
        new_id: &mut dyn FnMut() -> TopicId,
        (next_offset, now_ms): (Offset, TimestampMs),
    ) -> Decision<BTreeMap<String, Finding>> {
        let image = self.image();
        let partitions = image.mirrors_of(link).map(|(topic, _)| topic.partitions.len()).sum();
        let mut round = Round { controller: self.clone(), records: Vec::new(), selection, partitions };
        let mut findings = BTreeMap::new();
        if image.chronik_version() < LEVEL {
            return Decision { records: Vec::new(), reply: findings };
        }
        // New mirrors wait for the next round, which copies the ACLs of the restored source first.
        let Decision { records, reply: waiting } = self.follow_restored_sources(link, &selection.prefix, source);
        if !records.is_empty() {
            return Decision { records, reply: findings };
        }
        let is_refused = image.check_source(link, &source.cluster_id).is_err();
        let by_name: BTreeMap<&str, &SourceTopic> = source.topics.iter().map(|topic| (&*topic.name, topic)).collect();
        // A closed mirror does not show its source. The link takes this cluster for that of the source's registry, unless
        // this cluster's registry is a mirror too.
        let has_original = image.topic(SCHEMAS_TOPIC).is_some_and(|registry| registry.mirror_link().is_none());
        let has_registry_copy = by_name.get(SCHEMAS_TOPIC).is_some_and(|registry| {
            registry.is_opened_from(image) || (has_original && registry.own.contains_key(MIRROR_CONFIG))
        });
        let registry = by_name.get(SCHEMAS_TOPIC).filter(|_| !is_refused);
        let is_replaced = registry.is_some_and(|registry| image.has_replaced_registry(&source.cluster_id, registry))
            && !waiting.contains_key(SCHEMAS_TOPIC);
        let has_foreign_ids = |topic: &SourceTopic| {
            !topic.is_internal
                && (is_replaced
                    || crate::table::has_foreign_ids_mark(&topic.own)
                    || registry.is_some_and(|registry| image.has_third_registry(topic, registry)))
        };
        let records = if is_replaced { image.distrust_ids_of(&source.cluster_id) } else { Vec::new() };
        if !records.is_empty() {
            return Decision { records, reply: findings };
        }
        for (topic, mirror) in image.mirrors_of(link) {
            let found = by_name.get(&*mirror.source.topic);
            // A link that reaches this cluster finds the mirror itself, which `link resync` must not take for a source.
            let is_elsewhere = image.cluster_id() != Some(source.cluster_id.as_str());
            let successor = || found.filter(|_| is_elsewhere).map(|found| found.as_successor(&source.cluster_id));
            let finding = match found {
                _ if is_refused && mirror.source.cluster_id != source.cluster_id => {
                    Some(Finding::OtherCluster(successor()))
                }
                // Without an id, both can mean that the topic was created again.
                Some(found) if mirror.source.has_derived_id() && found.partitions < topic.partitions.len() as i32 => {
                    Some(Finding::SourceGone(successor()))
                }
                Some(_) if mirror.source.has_derived_id() && image.has_diverged(topic.id) => None,
                Some(_) if source.doubts.contains_key(&topic.id) => Some(match &source.doubts[&topic.id] {
                    Doubt::OtherRecords => Finding::SourceGone(successor()),
                    Doubt::NotCompared(why) => {
                        Finding::Refused(format!("the source's topic has no id, and is not compared yet: {why}"))
                    }
                }),
                Some(found) if mirror.source.accepts_id(found.id.0) || !upheld(Rule::MirrorsKeepTheirSource) => {
                    let mut next = mirror.clone();
                    next.source_has_registry_copy |= has_registry_copy && found.is_opened_from(image);
                    next.has_foreign_ids |= has_foreign_ids(found);
                    let is_closed = is_read_only(&found.own);
                    next.may_have_closed_source &= is_closed || now_ms - mirror.since_ms < LATE_CLOSING_MS;
                    let closed = (is_closed && next.may_have_closed_source).then_some(Finding::SourceClosed);
                    if next != *mirror {
                        round.take(alloc::vec![Record::Link(LinkRecord::Mirror {
                            topic: topic.id,
                            mirror: Some(next)
                        })]);
                    }
                    let follows = mirror.phase.copies().then(|| round.follow(topic, found, next_offset));
                    follows.and_then(Result::err).map(refused).or(closed)
                }
                None if source.denied.contains(&mirror.source.topic) => Some(Finding::Denied),
                _ => Some(Finding::SourceGone(successor())),
            };
            findings.extend(finding.map(|finding| (topic.name.to_string(), finding)));
        }
        findings.extend(waiting);
        // On the way back both topics have been opened from each other. The last promotion has closed the former source.
        for (id, mirror) in
            image.links().mirrors().filter(|(_, mirror)| mirror.source.link == link && mirror.phase.is_open())
        {
            let found = by_name.get(&*mirror.source.topic).filter(|found| found.id == mirror.source.topic_id);
            let is_opened = found.is_some_and(|found| found.is_opened_from(image) && !is_read_only(&found.own));
            let closed = image.topic_by_id(id).filter(|topic| is_opened && is_read_only(&topic.configs));
            findings.extend(closed.map(|topic| (topic.name.to_string(), Finding::Reversible)));
        }
        // An opened topic counts too: its source must not return as a new mirror.
        let copied: BTreeSet<TopicId> = image.links().mirrors().map(|(_, mirror)| mirror.source.topic_id).collect();
        let is_new = |topic: &&SourceTopic| {
            selection.includes(&topic.name, topic.is_internal)
                && !copied.contains(&topic.id)
                && !copied.contains(&derived_id(&source.cluster_id, &topic.name))
        };
        for topic in source.topics.iter().filter(is_new).filter(|topic| !is_refused && topic.is_original()) {
            let name = selection.mirror_name(&topic.name, topic.is_internal);
            let source = Source {
                link: link.into(),
                cluster_id: source.cluster_id.clone(),
                topic: topic.name.clone(),
                topic_id: topic.id,
            };
            let mirror = Mirror {
                source,
                phase: Phase::Copying,
                since_ms: now_ms,
                was_compacted: false,
                source_has_registry_copy: false,
                has_foreign_ids: has_foreign_ids(topic),
                may_have_closed_source: false,
            };
            let finding = match image.topic(&name) {
                _ if topic.is_opened_from(image) && topic.may_have_original(image) => Some(Finding::Reversible),
                Some(taken) if !upheld(Rule::NamesAreNotMerged) => {
                    round.take(make_mirror(taken.id, &name, mirror));
                    None
                }
                Some(_) => Some(Finding::NameTaken),
                None if round.records.len() >= RECORDS_PER_ROUND => None,
                None => round.create(&name, new_id(), topic, mirror).err().map(refused),
            };
            if let Some(finding) = finding {
                findings.entry(name).or_insert(finding);
            }
        }
        for name in source.denied.iter().filter(|name| !is_refused && selection.includes(name, false)) {
            let name = selection.mirror_name(name, false);
            if image.topic(&name).is_none() {
                findings.entry(name).or_insert(Finding::Denied);
            }
        }
        Decision { records: round.records, reply: findings }
    }

    /// Returns the records that create a topic, and make it a mirror.
    pub(super) fn create_mirror(&self, topic: CreatableTopic, mirror: Mirror) -> Result<Vec<Record>, MetadataError> {
        let marks = make_mirror(topic.topic_id, &topic.name, mirror);
        let Decision { mut records, reply } =
            self.create_topics(&CreateTopics { topics: alloc::vec![topic], validate_only: false });
        reply.into_iter().try_for_each(|created| created.map(drop))?;
        records.extend(marks);
        Ok(records)
    }

    /// Returns all configs of a mirror that has followed its source.
    fn followed_configs(&self, topic: &Topic, source: &SourceTopic) -> ConfigMap {
        let mut configs = ConfigMap::clone(&topic.configs);
        configs.retain(|name, _| is_local(name));
        configs.extend(self.copied_configs(source));
        // The source keeps its tombstones for keys that have moved. A later table of the mirror needs them too.
        let keys_move = KeyScope::of(&source.own) == KeyScope::Topic && self.image().is_level_12();
        if keys_move && !configs.contains_key(TABLE_CONFIG) {
            configs.entry(KEY_SCOPE_CONFIG.into()).or_insert_with(|| "topic".into());
        }
        configs
    }

    /// Returns the configs that a mirror takes from its source.
    fn copied_configs(&self, topic: &SourceTopic) -> ConfigMap {
        let inherited = topic.effective.iter().filter(|(name, value)| {
            INHERITED_CONFIGS.contains(&name.as_str()) && self.default_topic_config(name) != **value
        });
        let is_copied = |(name, value): &(&String, &String)| {
            matches!(config_fate(name, value), ConfigFate::Copied | ConfigFate::WithoutEffect)
        };
        let copied = inherited.chain(&topic.own).filter(is_copied).map(|(name, value)| (name.clone(), value.clone()));
        let fixed = FIXED_CONFIGS.iter().filter(|_| topic.is_internal);
        copied.chain(fixed.map(|(name, value)| (name.to_string(), value.to_string()))).collect()
    }
}

impl SourceTopic {
    /// Returns whether producers write this topic. A mirror of a mirror would let two sites copy each other without end.
    fn is_original(&self) -> bool {
        let is_mirror = self.own.contains_key(MIRROR_CONFIG) && upheld(Rule::MirrorsAreNotCopied);
        !is_mirror && !self.own.contains_key(RESTORE_CONFIG)
    }

    fn is_opened_from(&self, image: &Image) -> bool {
        self.own.get(ORIGIN_CONFIG).map(String::as_str) == image.cluster_id()
    }

    /// Returns whether this cluster still has a topic from which the source may have copied this one, with or without a prefix.
    fn may_have_original(&self, image: &Image) -> bool {
        let mut namesakes = self.name.char_indices().filter_map(|(start, _)| image.topic(&self.name[start..]));
        namesakes.any(|topic| topic.mirror_link().is_none())
    }

    fn as_successor(&self, cluster_id: &str) -> Successor {
        Successor { cluster_id: cluster_id.into(), topic_id: self.id, partitions: self.partitions }
    }
}

/// Each change of a round is decided on those before it.
struct Round<'a> {
    controller: Controller,
    records: Vec<Record>,
    selection: &'a Selection,
    /// Of all mirrors of the link.
    partitions: usize,
}

impl Round<'_> {
    fn create(&mut self, name: &str, id: TopicId, topic: &SourceTopic, mirror: Mirror) -> Result<(), MetadataError> {
        let added = self.admit(topic.partitions.max(0) as usize)?;
        let configs = self.controller.copied_configs(topic).into_iter().map(|(name, value)| (name, Some(value)));
        let creatable = CreatableTopic {
            name: name.into(),
            topic_id: id,
            partitions: topic.partitions.max(0),
            replication_factor: -1,
            assignments: Vec::new(),
            configs: configs.collect(),
        };
        self.take(self.controller.create_mirror(creatable, mirror)?);
        self.partitions += added;
        Ok(())
    }

    fn follow(&mut self, topic: &Topic, source: &SourceTopic, next_offset: Offset) -> Result<(), MetadataError> {
        let name = topic.name.to_string();
        if source.partitions.max(0) as usize > topic.partitions.len() {
            let added = self.admit(source.partitions as usize - topic.partitions.len())?;
            let wanted = TopicPartitions { name: name.clone(), count: source.partitions, assignments: None };
            let mut records: Vec<_> =
                self.controller.grow(&wanted, 0, &mut Default::default())?.into_iter().map(Record::Partition).collect();
            self.controller.image().add_growth_of_tables(&mut records);
            self.take(records);
            self.partitions += added;
        }
        let configs = self.controller.followed_configs(topic, source);
        if configs != *topic.configs {
            let is_compacted = |configs: &ConfigMap| self.controller.topic_settings(configs).compact;
            let ends_compaction = is_compacted(&topic.configs) && !is_compacted(&configs);
            let resource = ConfigResource { kind: ConfigResourceKind::Topic, name };
            let configs = configs.into_iter().map(|(name, value)| (name, Some(value))).collect();
            let command =
                AlterConfigs { resources: alloc::vec![ResourceConfigs { resource, configs }], validate_only: false };
            let Decision { records, reply } = self.controller.alter_configs(&command, next_offset);
            reply.into_iter().collect::<Result<(), _>>()?;
            self.take(records);
            if let Some(mirror) = self.controller.image().links().mirror(topic.id).filter(|_| ends_compaction) {
                let mirror = Some(Mirror { was_compacted: true, ..Mirror::clone(mirror) });
                self.take(alloc::vec![Record::Link(LinkRecord::Mirror { topic: topic.id, mirror })]);
            }
        }
        Ok(())
    }

    fn admit(&self, added: usize) -> Result<usize, MetadataError> {
        self.selection.admit(self.partitions + added).map(|()| added)
    }

    fn take(&mut self, records: Vec<Record>) {
        records.iter().for_each(|record| self.controller.apply(record));
        self.records.extend(records);
    }
}

/// Returns the records that close a topic to producers, and give it to a link.
pub(super) fn make_mirror(topic: TopicId, name: &str, mirror: Mirror) -> Vec<Record> {
    let config = config_record(name, MIRROR_CONFIG, Some(&mirror.source.link));
    alloc::vec![config, Record::Link(LinkRecord::Mirror { topic, mirror: Some(mirror) })]
}

fn refused(error: MetadataError) -> Finding {
    Finding::Refused(error.to_string())
}
