//! Converts the commands on the wire to those of the controller, and the reports of partition leaders to the wire.

use chronik_metadata_raft::codec;
use chronik_runtime::clock::now_ms;
use chronik_runtime::config::links::LinkConfig;
use chronik_runtime::ids::random_id;
use chronik_state::ids::TopicId;
use chronik_state::link::{Command, Kept, LinkRecord, Report, Reversal, Source, Successor};
use chronik_state::metadata::record::Record;
use chronik_state::metadata::{Controller, Decision, MetadataError};
use chronik_wire::links::{Action, LinkCommand, PartitionReport, TopicCommand};

/// Decides each topic of a command on those before it.
pub(crate) fn decide(
    controller: &Controller,
    links: &[LinkConfig],
    command: &LinkCommand,
) -> Decision<Vec<Result<bool, MetadataError>>> {
    if command.action() == Action::Report {
        let Decision { records, .. } =
            controller.report_mirrors(command.reports.iter().filter_map(decode_report).collect());
        return Decision { records, reply: Vec::new() };
    }
    let (mut controller, mut all) = (controller.clone(), Vec::new());
    let decide_one = |topic: &TopicCommand| {
        let id = topic_id(&topic.topic_id)?;
        if controller.image().topic(&topic.name).is_none_or(|found| found.id != id) {
            return Err(MetadataError::UnknownTopicId("The topic was deleted or replaced meanwhile.".into()));
        }
        let parsed = parse(command.action(), topic)?;
        controller.admit_mirror(id, &parsed, |name| {
            links.iter().find(|link| link.name == name).map(|link| &link.selection)
        })?;
        let records = controller.change_mirror(id, &parsed, now_ms())?;
        records.iter().for_each(|record| controller.apply(record));
        let has_changed = !records.is_empty();
        all.extend(records);
        Ok(has_changed)
    };
    let reply = command.topics.iter().map(decide_one).collect();
    Decision { records: if command.dry_run { Vec::new() } else { all }, reply }
}

/// Returns the command that commits these reports.
pub(crate) fn of_reports(reports: &[Report]) -> LinkCommand {
    let encode = |Report { log, leader_epoch, partition }: &Report| {
        let mut record = Vec::new();
        codec::encode(
            &Record::Link(LinkRecord::Partition { log: *log, partition: Some(partition.clone()) }),
            &mut record,
        );
        PartitionReport { leader_epoch: *leader_epoch, record }
    };
    LinkCommand {
        action: Action::Report.into(),
        reports: reports.iter().map(encode).collect(),
        ..LinkCommand::default()
    }
}

fn decode_report(report: &PartitionReport) -> Option<Report> {
    let Ok(Record::Link(LinkRecord::Partition { log, partition })) = codec::decode(&report.record) else { return None };
    Some(Report { log, leader_epoch: report.leader_epoch, partition: partition? })
}

fn parse(action: Action, topic: &TopicCommand) -> Result<Command, MetadataError> {
    let new_id = TopicId(random_id());
    let source =
        topic.source.as_ref().map(|source| topic_id(&source.topic_id).map(|id| (source.clone(), id))).transpose()?;
    Ok(match (action, source) {
        (Action::Pause, _) => Command::Pause,
        (Action::Resume, _) => Command::Resume,
        (Action::Promote, _) => Command::Promote,
        (Action::Failover, _) => Command::Failover,
        (Action::Resync, source) if source.iter().all(|(source, _)| (1..=255).contains(&source.cluster_id.len())) => {
            Command::Resync {
                new_id,
                successor: source.map(|(source, topic_id)| Successor {
                    cluster_id: source.cluster_id,
                    topic_id,
                    partitions: source.partitions,
                }),
            }
        }
        (Action::Reverse, Some((source, topic_id)))
            if [&source.link, &source.cluster_id, &source.name].iter().all(|text| (1..=255).contains(&text.len())) =>
        {
            let kept = topic.kept.iter().map(|kept| Kept {
                offset: kept.offset,
                source_epoch: kept.source_epoch,
                leader_epoch: kept.leader_epoch,
            });
            Command::Reverse(Reversal {
                source_partitions: source.partitions,
                source: Source { link: source.link, cluster_id: source.cluster_id, topic: source.name, topic_id },
                opened_ms: topic.opened_ms,
                leader_epochs: (!topic.leader_epochs.is_empty()).then(|| topic.leader_epochs.clone()),
                kept: (!topic.kept.is_empty()).then(|| kept.collect()),
                new_id,
            })
        }
        _ => return Err(MetadataError::InvalidRequest("The command lacks its source topic.".into())),
    })
}

fn topic_id(bytes: &[u8]) -> Result<TopicId, MetadataError> {
    bytes.try_into().map(TopicId).map_err(|_| MetadataError::InvalidRequest("A topic id has 16 bytes.".into()))
}
