//! `chronik.leader.datacenter`: the topic config that keeps the leaders of a topic in one site.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::vec::Vec;

use super::{LEVEL, names_text};
use crate::ids::{BrokerId, LogId};
use crate::metadata::configs::ConfigMap;
use crate::metadata::elect::Edit;
use crate::metadata::record::{NO_LEADER, RebalanceRecord, Record};
use crate::metadata::{Controller, Decision, MetadataError, Topic};

/// The name of the topic config. An empty value names no site, so that a restore can override that of its backup.
pub const LEADER_SITE_CONFIG: &str = "chronik.leader.datacenter";

impl Topic {
    /// Returns the site in which its leaders belong.
    pub fn leader_site(&self) -> Option<&str> {
        self.configs.get(LEADER_SITE_CONFIG).map(|site| site.as_str()).filter(|site| !site.is_empty())
    }
}

impl Controller {
    /// Puts the replicas in each topic's leader site first, and hands the leadership to one that is in sync, except to
    /// nodes that leave or are `avoided`. The reply is the number of changed partitions.
    pub fn lead_in_sites(&self, avoided: &[BrokerId]) -> Decision<usize> {
        let (image, mut records) = (&self.image, Vec::new());
        for (topic, site) in image.topics().filter_map(|topic| Some((topic, topic.leader_site()?))) {
            let is_there = |id: BrokerId| image.site_of(id) == Some(site);
            let stays = |id: BrokerId| image.broker(id).is_some_and(|node| node.may_lead() && !node.is_leaving());
            for (index, partition) in topic.partitions.iter().filter(|(_, partition)| partition.leader != NO_LEADER) {
                let mut edit = Edit::of(partition);
                if partition.moving.is_none() && !partition.replicas.is_sorted_by_key(|id| !is_there(*id)) {
                    let mut replicas = partition.replicas.to_vec();
                    replicas.sort_by_key(|id| !is_there(*id));
                    edit.reassign(&replicas);
                }
                if !is_there(partition.leader) {
                    edit.hand_over(|id| is_there(id) && stays(id) && !avoided.contains(&id));
                }
                records.extend(edit.into_record(LogId { topic: topic.id, partition: *index }));
            }
        }
        Decision { reply: records.len(), records }
    }

    /// Checks the new `configs` of a topic. Returns the record that starts a rebalance, if a partition has no replica in
    /// the new site.
    pub(in crate::metadata) fn change_leader_site(
        &self,
        topic: &str,
        configs: &ConfigMap,
    ) -> Result<Option<Record>, MetadataError> {
        let (image, topic) = (&self.image, self.image.topic(topic));
        let is_new = |site: &&str| topic.and_then(|topic| topic.leader_site()) != Some(*site);
        let Some(site) = configs.get(LEADER_SITE_CONFIG).map(|site| site.as_str()).filter(is_new) else {
            return Ok(None);
        };
        let sites: BTreeSet<&str> = image.brokers().filter_map(|node| node.site_name()).collect();
        let level = image.chronik_version();
        let refusal = if level < LEVEL {
            format!(
                "{LEADER_SITE_CONFIG} needs chronik.version {LEVEL}, and the cluster is at {level}. Upgrade all nodes, then \
                 run: chronik-server cluster upgrade"
            )
        } else if site.is_empty() {
            return Ok(None);
        } else if sites.is_empty() {
            format!(
                "{LEADER_SITE_CONFIG} names the site {site:?}, but no node has a site. Give the nodes \
                 [cluster.datacenters] first (docs/operate/sites.md), or leave the value empty."
            )
        } else if !sites.contains(site) {
            format!(
                "{LEADER_SITE_CONFIG} names the site {site:?}, which no node has. Use one of: {}.",
                names_text(sites)
            )
        } else {
            let mut partitions = topic.iter().flat_map(|topic| topic.partitions.iter());
            let needs_moves = partitions.any(|(_, held)| held.target().all(|id| image.site_of(id) != Some(site)));
            return Ok(needs_moves.then(|| Record::Rebalance(RebalanceRecord { is_active: true, ..image.rebalance() })));
        };
        Err(MetadataError::InvalidConfig(refusal))
    }
}
