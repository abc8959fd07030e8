//! Links across a restore (ADR 0083): a restored cluster gets its mirrors back, and a mirror follows a restored source.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::access::with_prefix;
use super::authority::{held_against, moved_from, shared_with};
use super::configs::is_read_only;
use super::mirror::{LinkRecord, Links, Mark, Mirror, MirrorPartition, Phase, Source};
use super::topics::{Finding, SourceCluster, SourceTopic, make_mirror};
use super::{MIRROR_CONFIG, ORIGIN_CONFIG, READ_ONLY_CONFIG, held_acls};
use crate::backup::{LINEAGE_CONFIG, Lineage, RESTORE_CONFIG};
use crate::ids::{LogId, TopicId};
use crate::metadata::configs::ConfigMap;
use crate::metadata::elect::Edit;
use crate::metadata::record::{Record, config_record};
use crate::metadata::{Controller, Decision, Image, MetadataError, Topic};
use crate::rule::{Rule, upheld};
use crate::table::Tables;

impl Image {
    /// Returns a note for each topic that was promoted here, and whose restored source accepts producers too.
    pub fn reopened_sources(&self, link: &str, source: &SourceCluster) -> Vec<String> {
        let is_open = |configs: &ConfigMap| !is_read_only(configs) && !configs.contains_key(MIRROR_CONFIG);
        let restored = source.topics.iter().filter(|topic| is_open(&topic.own) && Lineage::of(&topic.own).is_some());
        let ids = BTreeSet::from_iter(restored.map(|topic| topic.id));
        let promoted = self.links().mirrors().filter(|(_, mirror)| {
            mirror.phase == Phase::Promoted && mirror.source.link == link && ids.contains(&mirror.source.topic_id)
        });
        let topics = promoted.filter_map(|(id, _)| self.topic_by_id(id)).filter(|topic| is_open(&topic.configs));
        let note = |name: &str| {
            format!(
                "topic {name} was promoted here, and its restored source accepts records too; set {READ_ONLY_CONFIG}=true there"
            )
        };
        topics.map(|topic| note(&topic.name)).collect()
    }

    /// Returns the records of links and tables that a backup keeps. A table without a commit has nothing to lose.
    pub fn saved_records(&self) -> Vec<Record> {
        let mut records = Vec::new();
        Links::default().records_towards(self.links(), &mut records);
        Tables::default().records_towards(self.tables(), &mut records);
        records.retain(|record| match record {
            Record::Table(record) => record.table.as_ref().is_some_and(|table| table.head.sequence > 0),
            _ => true,
        });
        records
    }
}

impl Controller {
    /// Returns the records that give the `saved` state of links and tables to this cluster. They replace nothing, and change
    /// only the topics with these `names` whose restore is unfinished. Any client could give a lineage to a topic of its own.
    pub fn restore_state(&self, names: &BTreeSet<&str>, saved: Vec<Record>) -> Result<Vec<Record>, MetadataError> {
        let (image, mut records) = (self.image(), Vec::new());
        if !image.is_level_12() {
            let text =
                "The restore of mirrors and tables needs chronik.version 12. Run: chronik-server cluster upgrade";
            return Err(MetadataError::InvalidRequest(text.into()));
        }
        let refuse = |text: &str| {
            Err(MetadataError::InvalidRequest(format!("{text}. Delete the topics, and restore them again.")))
        };
        let mut by_saved_id = BTreeMap::<TopicId, &Topic>::new();
        for topic in
            names.iter().filter_map(|name| image.topic(name)).filter(|topic| topic.configs.contains_key(RESTORE_CONFIG))
        {
            let lineage = topic.configs.get(LINEAGE_CONFIG).and_then(|value| Lineage::parse(value));
            if lineage.is_some_and(|lineage| by_saved_id.insert(lineage.topic_id, topic).is_some()) {
                return refuse("Two topics claim to be restored from the same one");
            }
        }
        for record in saved {
            match record {
                Record::Link(LinkRecord::Mirror { topic, mirror: Some(mirror) }) => match by_saved_id.get(&topic) {
                    Some(topic) if mirror.phase.is_open() => records.push(mirror_record(topic.id, mirror)),
                    Some(topic) => records.extend(make_mirror(topic.id, &topic.name, mirror)),
                    None => return refuse("The topic of a saved mirror is not being restored"),
                },
                Record::Link(LinkRecord::Partition { log, partition: Some(saved) }) => {
                    let topic =
                        by_saved_id.get(&log.topic).filter(|topic| topic.partitions.contains_key(&log.partition));
                    records
                        .extend(topic.map(|topic| partition_record(LogId { topic: topic.id, ..log }, restored(saved))));
                }
                Record::Link(LinkRecord::Acl { ref acl, .. }) if !image.links().acls.contains_key(acl) => {
                    records.push(record);
                }
                Record::Link(LinkRecord::Quota { ref entity, .. }) if !image.links().quotas.contains_key(entity) => {
                    records.push(record);
                }
                Record::Table(ref saved) => match image.tables().table(&saved.name) {
                    None => records.push(record),
                    Some(own) if saved.table.as_ref().is_some_and(|table| table.id != own.id) => {
                        let name = &saved.name;
                        return Err(MetadataError::InvalidRequest(format!(
                            "The cluster has another table `{name}` than the backup. To \
                             continue the saved one, first run: chronik-server table delete {name}"
                        )));
                    }
                    Some(_) => {}
                },
                _ => {}
            }
        }
        Ok(records)
    }

    /// Decides the records that tie the mirrors of a link, also the opened ones, to the topics restored from their sources.
    /// Replies with the mirrors that wait for another.
    ///
    /// One lineage speaks for one topic. So the copied ACLs and quotas pass only to a cluster that continues all closed mirrors.
    /// The mirrors wait with them, because they alone remember the lost cluster.
    pub(super) fn follow_restored_sources(
        &self,
        link: &str,
        prefix: &str,
        source: &SourceCluster,
    ) -> Decision<BTreeMap<String, Finding>> {
        let (image, mut records, mut lost_clusters) = (self.image(), Vec::new(), BTreeSet::new());
        let restored =
            source.topics.iter().filter_map(|topic| Some((&*topic.name, (topic.id, Lineage::of(&topic.own)?))));
        let restored: BTreeMap<&str, (TopicId, Lineage)> = restored.collect();
        let keeps_all =
            |topic: &&SourceTopic| topic.effective.get("cleanup.policy").is_some_and(|it| !it.contains("compact"));
        let uncompacted = BTreeSet::from_iter(source.topics.iter().filter(keeps_all).map(|topic| topic.name.as_str()));
        let successor = |old: &Source| {
            restored.get(old.topic.as_str()).filter(|(new_id, lineage)| {
                let is_same = lineage.cluster_id == old.cluster_id && lineage.topic_id == old.topic_id;
                (is_same || !upheld(Rule::LineagesNameTheirTopic)) && *new_id != old.topic_id
            })
        };
        let left_behind = image
            .mirrors_of(link)
            .find(|(_, mirror)| mirror.source.cluster_id != source.cluster_id && successor(&mirror.source).is_none());
        let (mut has_copies, mut waiting) = (BTreeMap::<&str, bool>::new(), BTreeMap::new());
        let is_elsewhere = image.cluster_id() != Some(source.cluster_id.as_str());
        for (id, mirror) in image.links().mirrors().filter(|(_, mirror)| is_elsewhere && mirror.source.link == link) {
            let cluster_id = &mirror.source.cluster_id;
            let Some((topic, (new_id, lineage))) = image.topic_by_id(id).zip(successor(&mirror.source)) else {
                continue;
            };
            if let Some((other, _)) = left_behind
                && *cluster_id != source.cluster_id
                && *has_copies
                    .entry(cluster_id.as_str())
                    .or_insert_with(|| !self.change_owner(cluster_id, &source.cluster_id).is_empty())
            {
                let why = format!(
                    "the link reaches a cluster that has restored this topic, but not the source of mirror {0}, so it may not take \
                     over the copied ACLs and quotas. If it is the right cluster, resync, fail over or delete {0}",
                    other.name
                );
                waiting.extend((!mirror.phase.is_open()).then(|| (String::from(&*topic.name), Finding::Refused(why))));
                continue;
            }
            if let Some(why) = &source.acls_missing
                && *cluster_id != source.cluster_id
                && !mirror.phase.is_open()
            {
                let why = format!(
                    "the ACLs of the restored source have to be compared first, unless the link has skip = [\"acls\"]: {why}"
                );
                waiting.insert(String::from(&*topic.name), Finding::Refused(why));
                continue;
            }
            let source = Source { cluster_id: source.cluster_id.clone(), topic_id: *new_id, ..mirror.source.clone() };
            lost_clusters.extend((*cluster_id != source.cluster_id).then_some(cluster_id.as_str()));
            if topic.configs.contains_key(ORIGIN_CONFIG) {
                records.push(config_record(&topic.name, ORIGIN_CONFIG, Some(&source.cluster_id)));
            }
            records.push(mirror_record(id, Mirror { source, ..Mirror::clone(mirror) }));
            // A restore that undoes a compaction brings back records below the end of the mirror.
            let lacks_records = !mirror.phase.is_open()
                && (mirror.was_compacted || self.topic_settings(&topic.configs).compact)
                && uncompacted.contains(mirror.source.topic.as_str());
            for (index, partition) in topic.partitions.iter() {
                let log = LogId { topic: id, partition: *index };
                let stored = image.links().partition(log);
                // The copy continues only if it ends within the restored records.
                let mark = |source_epoch| Mark { leader_epoch: -1, start_offset: 0, source_epoch, has_batches: false };
                // That shows nothing if it may differ from the saved topic. Without a mark, it stays diverged after `link resume`.
                let may_differ = !mirror.phase.is_open() && (stored.is_doubted || stored.diverged_at.is_some());
                let marks = match upheld(Rule::MirrorsCheckTheRestoredEnd) {
                    true if may_differ => Vec::new(),
                    true => lineage.last_epoch(*index as usize).map(mark).into_iter().collect(),
                    false => stored.marks.clone(),
                };
                let has_copied = !mirror.phase.is_open() && stored.marks.iter().any(|mark| mark.has_batches);
                let is_unrestored = lineage.last_epoch(0).is_some() && lineage.last_epoch(*index as usize).is_none();
                let diverged_at = stored.diverged_at.or((has_copied && is_unrestored).then_some(0));
                let has_passed_records = stored.has_open_gaps && !mirror.phase.is_open();
                let is_stale = stored.is_stale || (lacks_records && !stored.marks.is_empty()) || has_passed_records;
                // No fetch would end the doubt about a partition that the source lacks.
                let is_fetched = !mirror.phase.is_open() && diverged_at.is_none() && !is_unrestored;
                let (revision, is_doubted) = (stored.revision + 1, is_fetched && !stored.marks.is_empty());
                records.push(partition_record(
                    log,
                    MirrorPartition { revision, marks, diverged_at, is_doubted, is_stale, ..stored.clone() },
                ));
                if !mirror.phase.is_open() {
                    // This ends the copies that know the old source.
                    records.extend(Edit::of(partition).lead_anew(log, false));
                }
            }
        }
        for lost in &lost_clusters {
            records.extend(self.change_owner(lost, &source.cluster_id));
        }
        if let Some(acls) = source.acls.as_ref().filter(|_| !lost_clusters.is_empty()) {
            let wanted = acls.iter().map(|acl| with_prefix(acl, prefix)).filter(|acl| acl.validate().is_ok()).collect();
            let owners = Vec::from_iter(lost_clusters.into_iter().chain([source.cluster_id.as_str()]));
            records.extend(held_acls::hold(image, &source.cluster_id, &owners, &wanted));
        }
        Decision { records, reply: waiting }
    }

    /// Returns the records that make the ACLs and quotas of the `lost` cluster those of its `successor`.
    fn change_owner(&self, lost: &str, successor: &str) -> Vec<Record> {
        let [old, new] =
            [lost, successor].map(|id| [String::from(id), moved_from(id), shared_with(id), held_against(id)]);
        let next = |owner: &str| old.iter().position(|known| known == owner).map(|index| new[index].clone());
        let links = self.image().links();
        let acls = links
            .acls
            .iter()
            .filter_map(|(acl, owner)| Some(LinkRecord::Acl { acl: acl.clone(), cluster_id: Some(next(owner)?) }));
        let quotas = links.quotas.iter().filter_map(|(entity, owner)| {
            Some(LinkRecord::Quota { entity: entity.clone(), cluster_id: Some(next(owner)?) })
        });
        acls.chain(quotas).map(Record::Link).collect()
    }
}

/// A restored log has none of the old leader epochs. So all marks apply to it, and the offset of an opening is unknown.
fn restored(saved: MirrorPartition) -> MirrorPartition {
    if saved.opened_epoch.is_some() {
        return MirrorPartition::default();
    }
    let marks = saved.marks.iter().map(|mark| Mark { leader_epoch: -1, ..*mark }).collect();
    MirrorPartition { marks, cut: None, ..saved }
}

fn mirror_record(topic: TopicId, mirror: Mirror) -> Record {
    Record::Link(LinkRecord::Mirror { topic, mirror: Some(mirror) })
}

fn partition_record(log: LogId, partition: MirrorPartition) -> Record {
    Record::Link(LinkRecord::Partition { log, partition: Some(partition) })
}
