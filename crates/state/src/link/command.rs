//! The metadata leader's decisions on an operator's commands for one mirror, and on the reports of its leaders.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use super::configs::is_read_only;
use super::mirror::{Cut, LinkRecord, Mark, Mirror, MirrorPartition, Phase, Source};
use super::selection::Selection;
use super::topics::make_mirror;
use super::{LEVEL, MIRROR_CONFIG, ORIGIN_CONFIG, READ_ONLY_CONFIG};
use crate::backup::deletion::DELETING_CONFIG;
use crate::backup::{LINEAGE_CONFIG, OPEN_TRANSACTIONS_CONFIG};
use crate::ids::{LeaderEpoch, LogId, Offset, TimestampMs, TopicId};
use crate::metadata::elect::Edit;
use crate::metadata::record::{Record, RemoveTopicRecord, config_record};
use crate::metadata::{Controller, CreatableTopic, Decision, MetadataError, Topic};
use crate::rule::{Rule, upheld};

/// A change of one mirror.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    Pause,
    /// Ends a pause or a promotion, accepts missed offsets and tombstones, and checks a diverged partition again.
    Resume,
    /// Begins a [`Promotion`](super::Promotion).
    Promote,
    /// Ends the promotion that began at this time.
    Open {
        promoting_since_ms: TimestampMs,
    },
    Failover,
    /// Replaces the topic by an empty mirror with this id, of the same source or of its successor.
    Resync {
        new_id: TopicId,
        successor: Option<Successor>,
    },
    Reverse(Reversal),
}

/// The topic that has the name of a mirror's source now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Successor {
    pub cluster_id: String,
    pub topic_id: TopicId,
    pub partitions: i32,
}

/// Makes a read-only topic the mirror of the topic that was opened from it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reversal {
    pub source: Source,
    pub source_partitions: i32,
    /// The time at which the source was opened.
    pub opened_ms: TimestampMs,
    /// The leader epoch in which each partition was compared. The command of version 0.11 has them only in `kept`.
    pub leader_epochs: Option<Vec<LeaderEpoch>>,
    /// One for each partition. With `None`, an empty mirror with `new_id` replaces the topic.
    pub kept: Option<Vec<Kept>>,
    pub new_id: TopicId,
}

/// The part of a partition that a reversal keeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Kept {
    pub offset: Offset,
    /// The epoch of the new source that ends at `offset`.
    pub source_epoch: LeaderEpoch,
    /// The leader epoch in which the partition was compared.
    pub leader_epoch: LeaderEpoch,
}

/// The state that the leader of a mirror partition asks to commit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    pub log: LogId,
    pub leader_epoch: LeaderEpoch,
    pub partition: MirrorPartition,
}

impl Controller {
    /// Commits the reports that continue the stored state. Their senders see the result in the metadata.
    pub fn report_mirrors(&self, reports: Vec<Report>) -> Decision<()> {
        let (image, mut seen) = (self.image(), BTreeSet::new());
        let is_current = |Report { log, leader_epoch, partition }: &Report| {
            let leads =
                image.partition(log.topic, log.partition).is_some_and(|held| held.leader_epoch == *leader_epoch);
            let follows = partition.revision == image.links().partition(*log).revision + 1;
            let is_mirror = image.links().mirror(log.topic).is_some_and(|mirror| !mirror.phase.is_open());
            is_mirror && ((leads && follows) || !upheld(Rule::LateReportsChangeNothing)) && seen.insert(*log)
        };
        let records =
            reports.into_iter().filter(is_current).map(|report| partition_record(report.log, report.partition));
        Decision { records: records.collect(), reply: () }
    }

    /// Checks a command that makes a new mirror against the keys of its link, as a round checks its new mirrors.
    pub fn admit_mirror<'a>(
        &self,
        id: TopicId,
        command: &Command,
        selection_of: impl Fn(&str) -> Option<&'a Selection>,
    ) -> Result<(), MetadataError> {
        let image = self.image();
        let topic = image.topic_by_id(id).ok_or_else(MetadataError::unknown_topic)?;
        let (source, partitions) = match (command, image.links().mirror(id).filter(|mirror| !mirror.phase.is_open())) {
            (Command::Reverse(reversal), None) => (&reversal.source, reversal.source_partitions),
            (Command::Resync { successor: Some(successor), .. }, Some(mirror)) => {
                (&mirror.source, successor.partitions)
            }
            _ => return Ok(()),
        };
        let Source { link, topic: name, .. } = source;
        let refuse = |text| Err(MetadataError::PolicyViolation(text));
        let Some(selection) = selection_of(link) else {
            return refuse(format!("The metadata leader lacks link {link}. Add it to the file of every node."));
        };
        if !selection.includes(name, topic.stores_schemas()) {
            return refuse(format!("Link {link} does not select topic {name}. Change its topics, exclude or skip."));
        }
        let others = image.mirrors_of(link).filter(|(other, _)| other.id != id);
        selection.admit(others.map(|(other, _)| other.partitions.len()).sum::<usize>() + partitions.max(0) as usize)
    }

    /// Returns the records of a command for the topic with this id; none if it repeats an earlier one.
    pub fn change_mirror(
        &self,
        id: TopicId,
        command: &Command,
        now_ms: TimestampMs,
    ) -> Result<Vec<Record>, MetadataError> {
        let refuse = |text: &str| Err(MetadataError::InvalidRequest(text.into()));
        if self.image().chronik_version() < LEVEL {
            return refuse("Links need chronik.version 9. Upgrade all nodes, then run: chronik-server cluster upgrade");
        }
        let topic = self.image().topic_by_id(id).ok_or_else(MetadataError::unknown_topic)?;
        let mirror = match (self.image().links().mirror(id), command) {
            (Some(mirror), Command::Reverse(reversal)) if !mirror.phase.is_open() => {
                return if mirror.source == reversal.source {
                    Ok(Vec::new())
                } else {
                    refuse("The topic is a mirror already.")
                };
            }
            (_, Command::Reverse(reversal)) => return self.reverse(topic, reversal, now_ms),
            (Some(mirror), _) if !mirror.phase.is_open() => mirror,
            (Some(_), Command::Promote | Command::Failover | Command::Open { .. }) => return Ok(Vec::new()),
            _ => return refuse("The topic is not a mirror."),
        };
        let since_ms = phase_start(mirror.since_ms, now_ms);
        let enter = |phase| {
            let may_have_closed_source = matches!(phase, Phase::Copying | Phase::Paused)
                && (mirror.phase == Phase::Promoting || mirror.may_have_closed_source);
            let next = || Mirror { phase, since_ms, may_have_closed_source, ..Mirror::clone(mirror) };
            let mirror = (mirror.phase != phase).then(next);
            Vec::from_iter(mirror.map(|mirror| Record::Link(LinkRecord::Mirror { topic: id, mirror: Some(mirror) })))
        };
        match command {
            Command::Pause => Ok(enter(Phase::Paused)),
            Command::Promote => Ok(enter(Phase::Promoting)),
            Command::Resume => Ok([enter(Phase::Copying), self.forget_findings(topic)].concat()),
            Command::Open { promoting_since_ms }
                if (mirror.phase, mirror.since_ms) == (Phase::Promoting, *promoting_since_ms) =>
            {
                Ok([enter(Phase::Promoted), self.open(topic, mirror)].concat())
            }
            Command::Failover => Ok([enter(Phase::FailedOver), self.open(topic, mirror)].concat()),
            Command::Resync { new_id, successor } => {
                let (mut source, mut partitions) = (mirror.source.clone(), topic.partitions.len() as i32);
                if let Some(successor) = successor {
                    (source.cluster_id, source.topic_id) = (successor.cluster_id.clone(), successor.topic_id);
                    partitions = successor.partitions;
                }
                let has_foreign_ids = mirror.has_foreign_ids && source.topic_id == mirror.source.topic_id;
                self.replace(
                    topic,
                    *new_id,
                    partitions,
                    Mirror {
                        source,
                        phase: Phase::Copying,
                        since_ms,
                        was_compacted: false,
                        source_has_registry_copy: false,
                        has_foreign_ids,
                        may_have_closed_source: mirror.phase == Phase::Promoting || mirror.may_have_closed_source,
                    },
                )
            }
            Command::Open { .. } | Command::Reverse(_) => refuse("The promotion was cancelled."),
        }
    }

    fn forget_findings(&self, topic: &Topic) -> Vec<Record> {
        let forget = |log| {
            let stored = self.image().links().partition(log);
            let is_doubted = stored.is_doubted || stored.diverged_at.is_some();
            let next =
                MirrorPartition { diverged_at: None, is_doubted, missed_offsets: 0, is_stale: false, ..stored.clone() };
            (next != *stored).then(|| partition_record(log, MirrorPartition { revision: next.revision + 1, ..next }))
        };
        logs(topic).filter_map(forget).collect()
    }

    /// Opens a mirror in new leader epochs. These end the appends of the link, and tell copied records from produced ones.
    fn open(&self, topic: &Topic, mirror: &Mirror) -> Vec<Record> {
        let mut records = alloc::vec![
            config_record(&topic.name, MIRROR_CONFIG, None),
            config_record(&topic.name, ORIGIN_CONFIG, Some(&mirror.source.cluster_id)),
        ];
        for (log, partition) in logs(topic).zip(topic.partitions.values()) {
            let stored = self.image().links().partition(log);
            let opened_epoch = Some(partition.leader_epoch + 1);
            records.push(partition_record(log, MirrorPartition { opened_epoch, ..stored.clone() }));
            if upheld(Rule::OpeningLeadsAnew) {
                records.extend(Edit::of(partition).lead_anew(log, false));
            }
        }
        records
    }

    fn reverse(&self, topic: &Topic, reversal: &Reversal, now_ms: TimestampMs) -> Result<Vec<Record>, MetadataError> {
        if !is_read_only(&topic.configs) {
            let text =
                format!("The topic needs {READ_ONLY_CONFIG}=true, so that it gets no record after the comparison.");
            return Err(MetadataError::InvalidRequest(text));
        }
        let since_ms = phase_start(reversal.opened_ms, now_ms);
        let mirror = Mirror {
            source: reversal.source.clone(),
            phase: Phase::Copying,
            since_ms,
            was_compacted: false,
            source_has_registry_copy: false,
            has_foreign_ids: false,
            may_have_closed_source: false,
        };
        // A new leader may have records that the comparison has not listed.
        let compared = match &reversal.kept {
            Some(kept) => Some(kept.iter().map(|kept| kept.leader_epoch).collect()),
            None => reversal.leader_epochs.clone(),
        };
        let epochs: Vec<LeaderEpoch> = topic.partitions.values().map(|partition| partition.leader_epoch).collect();
        let has_changed = compared.is_some_and(|compared: Vec<LeaderEpoch>| compared != epochs)
            && upheld(Rule::ReversalNeedsTheSameLeaders);
        if has_changed || reversal.kept.iter().flatten().any(|kept| kept.offset < 0) {
            let text = "A leader of the topic has changed since the comparison. Repeat the command.";
            return Err(MetadataError::InvalidRequest(text.into()));
        }
        let Some(kept) = &reversal.kept else {
            return self.replace(topic, reversal.new_id, reversal.source_partitions, mirror);
        };
        let mut records = make_mirror(topic.id, &topic.name, mirror);
        records.extend([READ_ONLY_CONFIG, ORIGIN_CONFIG].map(|name| config_record(&topic.name, name, None)));
        for ((log, partition), kept) in logs(topic).zip(topic.partitions.values()).zip(kept) {
            let next = MirrorPartition {
                revision: self.image().links().partition(log).revision + 1,
                marks: alloc::vec![Mark {
                    leader_epoch: -1,
                    start_offset: 0,
                    source_epoch: kept.source_epoch,
                    has_batches: false
                }],
                complete_ms: reversal.opened_ms.clamp(1, now_ms.max(1)),
                cut: Some(Cut { offset: kept.offset, leader_epoch: partition.leader_epoch + 1 }),
                ..MirrorPartition::default()
            };
            records.push(partition_record(log, next));
            records.extend(Edit::of(partition).lead_anew(log, true));
        }
        Ok(records)
    }

    /// Deletes a topic and creates an empty mirror with its name, replication factor and configs, in one step.
    fn replace(
        &self,
        topic: &Topic,
        new_id: TopicId,
        partitions: i32,
        mirror: Mirror,
    ) -> Result<Vec<Record>, MetadataError> {
        self.image().check_deletion(topic)?;
        let removal = Record::RemoveTopic(RemoveTopicRecord { topic_id: topic.id });
        let mut after = self.clone();
        after.apply(&removal);
        let is_kept = |name: &str| {
            ![MIRROR_CONFIG, ORIGIN_CONFIG, READ_ONLY_CONFIG, LINEAGE_CONFIG, OPEN_TRANSACTIONS_CONFIG, DELETING_CONFIG]
                .contains(&name)
        };
        let configs = topic.configs.iter().filter(|(name, _)| is_kept(name));
        let creatable = CreatableTopic {
            name: topic.name.to_string(),
            topic_id: new_id,
            partitions: partitions.max(0),
            replication_factor: topic.replication_factor() as i16,
            assignments: Vec::new(),
            configs: configs.map(|(name, value)| (name.clone(), Some(value.clone()))).collect(),
        };
        Ok([alloc::vec![removal], after.create_mirror(creatable, mirror)?].concat())
    }
}

/// Returns a time after the start of the phase before, whatever the clocks of the two clusters say.
fn phase_start(before_ms: TimestampMs, now_ms: TimestampMs) -> TimestampMs {
    now_ms.max(before_ms.saturating_add(1))
}

fn logs(topic: &Topic) -> impl Iterator<Item = LogId> {
    topic.partitions.iter().map(|(index, _)| LogId { topic: topic.id, partition: *index })
}

fn partition_record(log: LogId, partition: MirrorPartition) -> Record {
    Record::Link(LinkRecord::Partition { log, partition: Some(partition) })
}
