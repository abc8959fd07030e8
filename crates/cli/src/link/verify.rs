//! `link verify`: compares mirrors and opened topics with their sources, record by record.

mod comparison;
mod groups;
mod partition;

use std::collections::BTreeMap;

use chronik_client::links::{Phase, TopicState};
use chronik_client::{Cluster, ClusterError, OffsetQuery, Topic};
use chronik_config::{Code, Problem};
use chronik_operations::links::is_opened;
use chronik_state::link::MIRROR_CONFIG;
use chronik_state::metadata::configs::ConfigMap;
use chronik_transfer::configs::{TOPIC, describe};
use chronik_transfer::epochs::{self, Question};
use chronik_transfer::{TransferError, offsets, patiently};
use clap::Args;
use futures_util::{StreamExt, stream};
use serde_json::json;
use tokio::sync::Semaphore;

use super::source::{Source, SourceArguments, at_source, is_compacted, stable_ends, while_leaders_change};
use crate::arguments::{OldFlags, Output, OutputArgument};
use crate::connection::{ConnectionArguments, Failure};
use crate::exit::Exit;
use crate::patterns::Patterns;
use crate::text::{counted, escaped};
use crate::{listing, print};
use comparison::Findings;
use partition::{Log, Task};

/// Each has two connections, and holds up to two answers of each.
const PARALLEL_PARTITIONS: usize = 16;
const COLUMNS: listing::Columns<'static> = &[
    ("TOPIC", "name"),
    ("PARTITIONS", "partitions"),
    ("RECORDS", "records"),
    ("LAG", "lag_records"),
    ("GROUPS-BEHIND", "groups_behind"),
    ("DIFFERENCES", "differences"),
    ("RESULT", "result"),
];

#[derive(Debug, Args)]
pub(crate) struct VerifyArguments {
    /// Mirrors and opened topics of this cluster: names, or patterns with * and ? [default: all of the link]
    #[arg(value_name = "TOPIC")]
    topics: Vec<String>,
    /// Do not compare the offsets of groups
    #[arg(long)]
    no_groups: bool,
    #[command(flatten)]
    source: SourceArguments,
    #[command(flatten)]
    output: OutputArgument,
    #[command(flatten)]
    pub(crate) connection: ConnectionArguments,
}

/// The result for one topic.
#[derive(Default)]
struct Verdict {
    findings: Findings,
    /// The committed offsets of the source beyond the end of a mirror.
    lag_records: i64,
    /// The groups whose offsets the link has yet to copy.
    groups_behind: usize,
    /// The reason why a part was not compared.
    failure: Option<Failure>,
}

pub(crate) fn run(arguments: &VerifyArguments, old: &OldFlags) -> Exit {
    arguments.connection.transfer(old, async |session| verify(arguments, old, &session.cluster).await)
}

async fn verify(arguments: &VerifyArguments, old: &OldFlags, cluster: &Cluster) -> Result<Exit, Failure> {
    let status = chronik_operations::links::gather(cluster).await?;
    let source = arguments.source.connect(&arguments.connection, old, &status.links).await?;
    let topics = choose(status.topics.iter().map(|status| &status.topic), &source, &arguments.topics)?;
    let permits = Semaphore::new(PARALLEL_PARTITIONS);
    let verdicts = stream::iter(topics.iter().enumerate())
        .map(async |(position, topic)| (position, verify_topic(cluster, &source, topic, &permits).await));
    let verdicts: BTreeMap<usize, Verdict> = verdicts.buffer_unordered(PARALLEL_PARTITIONS).collect().await;
    let mut verdicts: Vec<(&TopicState, Verdict)> = topics.into_iter().zip(verdicts.into_values()).collect();
    let mut failures = Vec::new();
    if source.link.has_groups && !arguments.no_groups {
        failures.extend(groups::compare(cluster, &source.cluster, &mut verdicts).await.err());
    }
    report(&verdicts, arguments.output.output);
    let differing = verdicts.iter().filter(|(_, verdict)| verdict.findings.differences > 0).count();
    failures.extend(verdicts.into_iter().filter_map(|(_, verdict)| verdict.failure));
    let exits: Vec<Exit> = failures.into_iter().map(Failure::print).collect();
    if differing == 0 {
        return Ok(exits.first().copied().unwrap_or(Exit::Done));
    }
    let problem = Problem::error(Code::Refused, format!("the two clusters differ in {}", counted(differing, "topic")))
        .fix("look at chronik-server link status; link resync copies a mirror again, and link reverse lists the records that an opened topic lacks");
    Err(Failure::new(problem, Exit::Failed))
}

fn choose<'a>(
    topics: impl Iterator<Item = &'a TopicState>,
    source: &Source,
    given: &[String],
) -> Result<Vec<&'a TopicState>, Failure> {
    let is_of_source = |topic: &&TopicState| match source.link.name.as_str() {
        _ if topic.phase() == Phase::NotCopied => false,
        "" => topic.source.cluster_id == source.id,
        name => topic.source.link == name,
    };
    let topics: BTreeMap<String, _> = topics.filter(is_of_source).map(|topic| (topic.name.clone(), topic)).collect();
    let chosen = Patterns::new(given).choose(topics.keys().cloned(), |_| false);
    let what = match chosen.without_match.first() {
        Some(argument) => format!("`{}` names no mirror or opened topic", escaped(argument)),
        None if topics.is_empty() => "this cluster has no mirror or opened topic".to_owned(),
        None => return Ok(chosen.names.iter().map(|name| topics[name]).collect()),
    };
    let problem = Problem::error(Code::NoTopic, format!("{what} of cluster {}", escaped(&source.id)))
        .fix("list the mirrors: chronik-server link status");
    Err(Failure::new(problem, Exit::NotFound))
}

fn is_open(topic: &TopicState) -> bool {
    is_opened(topic.phase())
}

async fn verify_topic(cluster: &Cluster, source: &Source, state: &TopicState, permits: &Semaphore) -> Verdict {
    let (tasks, mut verdict) = match patiently(cluster, async || prepare(cluster, source, state).await).await {
        Ok(prepared) => prepared,
        Err(failure) => return Verdict { failure: Some(failure), ..Verdict::default() },
    };
    let compared = stream::iter(&tasks).map(async |task| {
        let _permit = permits.acquire().await;
        let mut findings = Findings::default();
        let result = partition::compare(task, &mut findings).await;
        (findings, result)
    });
    let mut compared = std::pin::pin!(compared.buffered(PARALLEL_PARTITIONS));
    while let Some((findings, result)) = compared.next().await {
        verdict.findings.add(findings);
        verdict.failure = verdict.failure.take().or(result.err());
    }
    verdict
}

/// Compares the topics as wholes, and returns the ranges of their partitions.
async fn prepare<'a>(
    cluster: &'a Cluster,
    source: &'a Source,
    state: &'a TopicState,
) -> Result<(Vec<Task<'a>>, Verdict), Failure> {
    let mut verdict = Verdict::default();
    let without_source = |text: &str| {
        let mut verdict = Verdict::default();
        verdict.findings.differ(|| text.to_owned());
        Ok((Vec::new(), verdict))
    };
    if state.source.cluster_id != source.id {
        return without_source(&format!(
            "it was copied from cluster {}, not from {}",
            state.source.cluster_id, source.id
        ));
    }
    // This side first: a running copy then ends before its source.
    let ours = Side::read(cluster, &state.name).await?;
    let theirs = match Side::read(&source.cluster, &state.source.name).await {
        Err(TransferError::Cluster(ClusterError::UnknownTopic(_))) => {
            return without_source("the source has no such topic");
        }
        theirs => theirs.map_err(at_source)?,
    };
    // After a reversal the source copies this topic, perhaps under a new id.
    let is_reversed = is_open(state) && theirs.configs.contains_key(MIRROR_CONFIG);
    if theirs.topic.id.as_bytes()[..] != state.source.topic_id[..] && !is_reversed {
        return without_source("the source's topic was deleted and created again");
    }
    let ends = if is_open(state) { opening_offsets(cluster, &ours.topic, state).await? } else { ours.ends.clone() };
    let count = theirs.topic.partitions.len();
    if count != ends.len() && !is_reversed {
        verdict
            .findings
            .differ(|| format!("the source has {}, and the copy has {}", counted(count, "partition"), ends.len()));
    }
    let mut tasks = Vec::new();
    for (index, end) in ends {
        let (Some(our_start), Some(their_start)) = (ours.starts.get(&index), theirs.starts.get(&index)) else {
            continue;
        };
        let their_end = theirs.ends[&index];
        if !is_open(state) {
            verdict.lag_records += (their_end - end.max(*their_start)).max(0);
        }
        // A reversed source that has not caught up lacks records without a fault.
        let end = if is_reversed { end.min(their_end) } else { end };
        let their_end = if is_open(state) && !is_reversed { their_end } else { their_end.min(end) };
        tasks.push(Task {
            index,
            start: *our_start.max(their_start),
            here: Log { cluster, topic: &state.name, end, is_source: false },
            source: Log { cluster: &source.cluster, topic: &state.source.name, end: their_end, is_source: true },
            is_compacted: is_compacted(&ours.configs) || is_compacted(&theirs.configs),
        });
    }
    Ok((tasks, verdict))
}

/// A topic in one of the clusters.
struct Side {
    topic: Topic,
    configs: ConfigMap,
    starts: BTreeMap<i32, i64>,
    /// The last stable offsets.
    ends: BTreeMap<i32, i64>,
}

impl Side {
    async fn read(cluster: &Cluster, name: &str) -> Result<Side, TransferError> {
        let topic = cluster.topic(name).await?;
        let configs = describe(cluster, TOPIC, &[name]).await?.pop().transpose()?.unwrap_or_default().effective;
        let starts = offsets(cluster, std::slice::from_ref(&topic), OffsetQuery::EARLIEST).await?;
        let starts = starts.into_iter().map(|((_, index), start)| (index, start)).collect();
        Ok(Side { ends: stable_ends(cluster, &topic).await?, topic, configs, starts })
    }
}

/// Returns the end of the copied records, for each partition that an opened topic had when it opened.
async fn opening_offsets(
    cluster: &Cluster,
    topic: &Topic,
    state: &TopicState,
) -> Result<BTreeMap<i32, i64>, TransferError> {
    let opened: BTreeMap<i32, i32> =
        state.partitions.iter().filter_map(|opened| Some((opened.index, opened.opened_epoch?))).collect();
    let questions = opened.iter().filter_map(|(index, epoch)| {
        Some(Question { topic: &topic.name, partition: topic.partition(*index)?, epoch: epoch - 1 })
    });
    let questions: Vec<_> = questions.collect();
    let answers = questions.iter().zip(epochs::ask(cluster, &questions).await).map(|(question, answer)| {
        Ok((question.partition.index, answer.map_err(while_leaders_change)?.map_or(0, |end| end.end_offset)))
    });
    answers.collect()
}

fn report(verdicts: &[(&TopicState, Verdict)], output: Output) {
    let rows = verdicts.iter().map(|(topic, Verdict { findings, lag_records, groups_behind, failure })| {
        json!({
            "name": topic.name,
            "source_topic": topic.source.name,
            "partitions": topic.partition_count,
            "records": findings.equal_records,
            "compacted_records": findings.compacted_records,
            "lag_records": (!is_open(topic)).then_some(lag_records),
            "groups_behind": (!is_open(topic)).then_some(groups_behind),
            "differences": findings.differences,
            "first_differences": findings.first,
            "error": failure.as_ref().map(|failure| &failure.problem.what),
            "result": if findings.differences > 0 { "different" } else if failure.is_some() { "failed" } else { "equal" },
        })
    });
    listing::print(COLUMNS, rows.collect(), output);
    for (topic, Verdict { findings, .. }) in verdicts.iter().filter(|_| output == Output::Table) {
        let more = findings.differences - findings.first.len();
        let more = (more > 0).then(|| format!("and {}", counted(more, "more difference")));
        for text in findings.first.iter().chain(&more) {
            print::out(&format!("{}: {}\n", escaped(&topic.name), escaped(text)));
        }
    }
}
