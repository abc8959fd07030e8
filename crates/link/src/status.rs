//! The state of a node's links, for `link status`, metrics and promotions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use chronik_controller::metadata::Metadata;
use chronik_kafka::links::LinkService;
use chronik_kafka::quota::QuotaManager;
use chronik_replica::partition::registry::PartitionRegistry;
use chronik_runtime::clock::{now_ms, steady_ms};
use chronik_runtime::config::Config;
use chronik_runtime::config::links::LinkConfig;
use chronik_state::access::acl::Acl;
use chronik_state::health::Health;
use chronik_state::ids::{LogId, TimestampMs, TopicId};
use chronik_state::link::{CLOSED_MS_MAX, Finding, Mirror, Phase, Selection};
use chronik_state::metadata::{Controller, Decision, Image, MetadataError, Topic};
use chronik_wire::links::{
    self as wire, Cause, LinkCommand, LinkQuery, LinkReport, LinkScope, LinkState, PartitionState, Remarks,
    SourceTopic, TopicState, Trouble,
};
use parking_lot::Mutex;
use rustc_hash::FxHashMap;

use crate::commands;
use crate::observation::{self, Observation, trouble};
use crate::saved;

/// The links of a node. Every node has this part, also without a link in its configuration.
pub struct Links {
    pub(crate) config: Arc<Config>,
    pub(crate) metadata: Arc<Metadata>,
    pub(crate) partitions: Arc<PartitionRegistry>,
    pub(crate) quotas: Arc<QuotaManager>,
    /// In the order of the configuration.
    pub(crate) progress: Vec<Progress>,
}

/// The observations of one link.
#[derive(Default)]
pub(crate) struct Progress {
    pub(crate) copied_bytes: AtomicU64,
    /// Of the partitions that this node fetches.
    pub(crate) observations: Mutex<FxHashMap<LogId, Arc<Mutex<Observation>>>>,
    /// `None` unless this node is the metadata leader.
    pub(crate) round: Mutex<Option<Round>>,
    /// The groups, ACLs and quotas that were left out.
    pub(crate) notes: Mutex<Vec<String>>,
    pub(crate) obstacles: Mutex<BTreeMap<TopicId, String>>,
    /// By a promotion's topic and start: the steady time at which this node first found its source closed.
    pub(crate) closed_ms: Mutex<BTreeMap<(TopicId, TimestampMs), TimestampMs>>,
    pub(crate) remarks: Mutex<BTreeMap<TopicId, Remarks>>,
}

/// The result of the last round for the topics of a link.
#[derive(Clone, Default)]
pub(crate) struct Round {
    pub(crate) source_cluster_id: String,
    pub(crate) trouble: Option<Trouble>,
    /// By local name, with the id that the topic of this name had then.
    pub(crate) findings: BTreeMap<String, (Option<TopicId>, Finding)>,
    pub(crate) access: CopiedAccess,
}

/// The result of a round for ACLs and quotas.
#[derive(Clone, Default)]
pub(crate) struct CopiedAccess {
    /// A sentence for each part that it has left out.
    pub(crate) notes: Vec<String>,
    /// The source's ACLs, until the round has passed them on.
    pub(crate) acls: Option<Vec<Acl>>,
    /// The reason why the source's ACLs are unknown. A new mirror could then show records that the source denies.
    pub(crate) acls_missing: Option<String>,
    /// The ACLs that close topics of the source, and are not copied.
    pub(crate) fences: Vec<String>,
    /// A sentence for each right that the source has taken away recently, perhaps only to stop its clients.
    pub(crate) withdrawals: Vec<String>,
}

impl Links {
    /// Creates the part. [`spawn`](crate::spawn) starts the copies.
    pub fn new(
        config: Arc<Config>,
        metadata: Arc<Metadata>,
        partitions: Arc<PartitionRegistry>,
        quotas: Arc<QuotaManager>,
    ) -> Links {
        let progress = config.links.iter().map(|_| Progress::default()).collect();
        Links { config, metadata, partitions, quotas, progress }
    }

    /// Returns this node's view, with the topics that `sees_topic` accepts.
    pub fn report(&self, sees_topic: &dyn Fn(&str) -> bool) -> LinkReport {
        let image = self.metadata.image();
        let mut report = LinkReport { node_id: self.config.node_id, ..LinkReport::default() };
        let mirrors = image.links().mirrors().filter_map(|(id, mirror)| Some((image.topic_by_id(id)?, mirror)));
        let seen = mirrors.filter(|(topic, _)| sees_topic(&topic.name));
        report.topics.extend(seen.map(|(topic, mirror)| self.topic_state(&image, topic, mirror)));
        for (link, progress) in self.config.links.iter().zip(&self.progress) {
            let round = progress.round.lock();
            report.links.push(LinkState {
                name: link.name.clone(),
                bootstrap: link.bootstrap.clone(),
                copied_bytes: progress.copied_bytes.load(Ordering::Relaxed),
                has_round: round.is_some(),
                source_cluster_id: round.iter().map(|round| round.source_cluster_id.as_str()).collect(),
                trouble: round.as_ref().and_then(|round| round.trouble.clone()),
                notes: if round.is_some() { progress.notes.lock().clone() } else { Vec::new() },
                scope: Some(scope_of(link)),
            });
            for (name, (id, finding)) in
                round.iter().flat_map(|round| &round.findings).filter(|(name, _)| sees_topic(name))
            {
                let topic = image.topic(name);
                let mirror = topic.and_then(|topic| image.links().mirror(topic.id));
                let is_mirror = mirror.is_some_and(|mirror| match mirror.phase.is_open() {
                    true => *finding == Finding::Reversible,
                    false => mirror.source.link == link.name,
                });
                if !is_mirror && !is_about_mirror(finding) && topic.map(|topic| topic.id) == *id {
                    let source = SourceTopic { link: link.name.clone(), ..SourceTopic::default() };
                    report.topics.push(TopicState {
                        name: name.clone(),
                        source,
                        trouble: Some(trouble_of(finding)),
                        ..TopicState::default()
                    });
                }
            }
        }
        report
    }

    /// Adds the problems of links and mirrors that this node sees.
    pub fn examine(&self, health: &mut Health) {
        chronik_operations::status::links::add_own_troubles(health, self.report(&|_| true));
    }

    fn topic_state(&self, image: &Image, topic: &Topic, mirror: &Mirror) -> TopicState {
        let source = SourceTopic {
            link: mirror.source.link.clone(),
            cluster_id: mirror.source.cluster_id.clone(),
            name: mirror.source.topic.clone(),
            topic_id: mirror.source.topic_id.0.to_vec(),
            partitions: 0,
        };
        let mut state = TopicState {
            name: topic.name.to_string(),
            topic_id: topic.id.0.to_vec(),
            source,
            phase: phase_of(mirror.phase).into(),
            since_ms: mirror.since_ms,
            partition_count: topic.partitions.len() as i32,
            remarks: self.progress.iter().find_map(|progress| progress.remarks.lock().get(&topic.id).cloned()),
            ..TopicState::default()
        };
        let logs = || topic.partitions.iter().map(|(index, _)| LogId { topic: topic.id, partition: *index });
        if mirror.phase.is_open() {
            let is_reversible = |progress: &Progress| {
                let round = progress.round.lock();
                round.as_ref().and_then(|round| round.findings.get(&*topic.name))
                    == Some(&(Some(topic.id), Finding::Reversible))
            };
            state.trouble = self.progress.iter().any(is_reversible).then(|| trouble_of(&Finding::Reversible));
            state.partitions.extend(logs().filter_map(|log| opened_partition(image, log)));
            return state;
        }
        let progress = self
            .config
            .links
            .iter()
            .position(|link| link.name == mirror.source.link)
            .map(|index| &self.progress[index]);
        state.partitions.extend(logs().filter_map(|log| self.led_partition(image, log, progress)));
        // A partition without a leader has no other reporter.
        let stored = logs().filter_map(|log| observation::stored_trouble(image.links().partition(log), log.partition));
        state.trouble = stored.min_by_key(Trouble::cause);
        let Some(progress) = progress else { return state };
        if let Some(round) = &*progress.round.lock() {
            let found = round.findings.get(&*topic.name).filter(|(id, _)| *id == Some(topic.id));
            let finding = found
                .map(|(_, finding)| finding)
                .filter(|finding| !matches!(finding, Finding::NameTaken | Finding::Reversible))
                .filter(|finding| **finding != Finding::SourceClosed || mirror.may_have_closed_source);
            if let Some(Finding::SourceGone(Some(successor)) | Finding::OtherCluster(Some(successor))) = finding {
                state.successor = Some(SourceTopic {
                    cluster_id: successor.cluster_id.clone(),
                    topic_id: successor.topic_id.0.to_vec(),
                    partitions: successor.partitions,
                    ..state.source.clone()
                });
            }
            // A divergence must not hide from `link resync` that it could not copy again. The partitions report it too.
            state.trouble.take_if(|_| finding == Some(&Finding::Denied));
            state.trouble = state.trouble.take().into_iter().chain(finding.map(trouble_of)).min_by_key(Trouble::cause);
            let closed_ms = progress.closed_ms.lock().get(&(topic.id, mirror.since_ms)).map(|ms| steady_ms() - ms);
            let overdue = closed_ms.filter(|ms| *ms > CLOSED_MS_MAX).map(|ms| {
                let detail = format!("the promotion has waited for {} s at a read-only source", ms / 1000);
                trouble(Cause::SourceClosed, format_args!("{detail}, so neither cluster accepts records"))
            });
            state.trouble = state.trouble.take().or(overdue);
            let obstacle = progress.obstacles.lock().get(&topic.id).cloned();
            state.obstacle = obstacle.filter(|_| mirror.phase == Phase::Promoting).unwrap_or_default();
        }
        state
    }

    fn led_partition(&self, image: &Image, log: LogId, progress: Option<&Progress>) -> Option<PartitionState> {
        let partition = self.partitions.partition(log)?;
        let leader_epoch = partition.epoch_as_leader()?;
        let observed = progress.and_then(|progress| Some(progress.observations.lock().get(&log)?.lock().clone()));
        let observed = observed.filter(|observed| observed.leader_epoch == leader_epoch);
        let position = (log.partition, partition.high_watermark());
        let mut state =
            observation::state(image.links().partition(log), observed.as_ref(), position, (now_ms(), steady_ms()));
        if progress.is_none() {
            let detail = format!(
                "node {} leads partition {}, and its configuration lacks the link",
                self.config.node_id, log.partition
            );
            state.trouble = Some(trouble(Cause::NotConfigured, detail));
        }
        Some(state)
    }
}

impl LinkService for Links {
    fn describe(&self, query: LinkQuery, sees_topic: &dyn Fn(&str) -> bool) -> LinkReport {
        if let Some(known) = query.saved_fingerprint {
            let saved = Some(saved::describe(&self.config, &self.metadata, known, sees_topic));
            return LinkReport { node_id: self.config.node_id, saved, ..LinkReport::default() };
        }
        if !query.only_copied_keys {
            return self.report(sees_topic);
        }
        let copied_keys = self.metadata.image().links().copied_keys().collect();
        LinkReport { node_id: self.config.node_id, copied_keys, ..LinkReport::default() }
    }

    fn decide(&self, controller: &Controller, command: &LinkCommand) -> Decision<Vec<Result<bool, MetadataError>>> {
        match command.action() {
            wire::Action::Restore => saved::restore(controller, command),
            _ => commands::decide(controller, &self.config.links, command),
        }
    }
}

fn scope_of(link: &LinkConfig) -> LinkScope {
    let Selection { topics, exclude, prefix, has_schemas, partitions_max } = link.selection.clone();
    let LinkConfig { has_groups, has_acls, has_quotas, .. } = *link;
    LinkScope {
        topics,
        exclude,
        prefix,
        partitions_max: partitions_max as u64,
        has_schemas,
        has_groups,
        has_acls,
        has_quotas,
    }
}

fn opened_partition(image: &Image, log: LogId) -> Option<PartitionState> {
    let stored = image.links().partition(log);
    let marks = stored.marks.iter().map(|mark| wire::Mark {
        leader_epoch: mark.leader_epoch,
        start_offset: mark.start_offset,
        source_epoch: mark.source_epoch,
        has_batches: mark.has_batches,
    });
    Some(PartitionState {
        index: log.partition,
        opened_epoch: Some(stored.opened_epoch?),
        marks: marks.collect(),
        ..PartitionState::default()
    })
}

fn phase_of(phase: Phase) -> wire::Phase {
    match phase {
        Phase::Copying => wire::Phase::Copying,
        Phase::Paused => wire::Phase::Paused,
        Phase::Promoting => wire::Phase::Promoting,
        Phase::Promoted => wire::Phase::Promoted,
        Phase::FailedOver => wire::Phase::FailedOver,
    }
}

fn is_about_mirror(finding: &Finding) -> bool {
    matches!(finding, Finding::SourceGone(_) | Finding::OtherCluster(_) | Finding::SourceClosed)
}

/// Returns the trouble that a finding of the metadata leader is shown as.
pub(crate) fn trouble_of(finding: &Finding) -> Trouble {
    match finding {
        Finding::SourceGone(None) => trouble(Cause::SourceGone, "the source has deleted the topic"),
        Finding::SourceGone(Some(_)) => {
            trouble(Cause::SourceGone, "the source has deleted the topic, and has created another with its name")
        }
        Finding::OtherCluster(_) => {
            trouble(Cause::OtherCluster, "the link reaches another cluster than the one that the topic was copied from")
        }
        Finding::Denied => trouble(Cause::Denied, "the source denies Describe or DescribeConfigs on the topic"),
        Finding::NameTaken => trouble(Cause::NameTaken, "this cluster has another topic with that name"),
        Finding::Reversible => trouble(Cause::Reversible, "the source has opened its mirror of this cluster's topic"),
        Finding::Refused(why) => trouble(Cause::Refused, why.trim_end_matches('.')),
        Finding::SourceClosed => trouble(
            Cause::SourceClosed,
            "the source is still read-only after a cancelled promotion, so neither cluster accepts records",
        ),
    }
}
