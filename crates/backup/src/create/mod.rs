//! `backup create`: fixes the point of the backup, copies the new records of each partition, and writes the manifest.

mod copy;
mod hidden;
mod point;
mod source;

use std::collections::{BTreeMap, BTreeSet};

use chronik_client::Cluster;
use chronik_command::connection::Failure;
use chronik_command::exit::Exit;
use chronik_command::print;
use chronik_lines::timestamp::rfc3339;
use chronik_tier::Operation;
use chronik_tier::backup::{BackupError, CHUNK_BYTES, Inventory, Manifest, Purpose, Repository, Topic};
use futures_util::{StreamExt, TryStreamExt, stream};

use super::arguments::CreateArguments;
use super::budget::Budget;
use super::catalogue::Catalogue;
use super::lease::with_lease;
use super::progress::Progress;
use super::report::Report;
use super::schemas::is_registry;
use copy::{Destination, PartitionCopy};
use source::Source;

pub(super) async fn run(
    arguments: &CreateArguments,
    cluster: &Cluster,
    repository: &Repository,
) -> Result<Exit, Failure> {
    let work = Box::pin(create(arguments, cluster, repository));
    let report =
        if arguments.transfer.dry_run { work.await? } else { with_lease(repository, Purpose::Create, work).await? };
    Ok(report.conclude(arguments.transfer.common.output.output))
}

async fn create(arguments: &CreateArguments, cluster: &Cluster, repository: &Repository) -> Result<Report, Failure> {
    let mut manifest = point::take(&arguments.transfer, cluster).await?;
    let (earlier, inventory) = match arguments.full {
        true => (BTreeMap::new(), Inventory::new()),
        false => (earlier_topics(repository, &manifest).await?, repository.inventory().await?),
    };
    let budget = Budget::new(repository, arguments.transfer.parallel);
    let (topics, parallel) = (manifest.contents.topics.clone(), budget.parallel);
    // Each sample of a tiered partition costs a request to the store, and only a dry run has to be exact.
    let samples = if arguments.transfer.dry_run { 4 } else { 1 };
    let destination = Destination { repository, inventory, budget, samples, progress: Progress::default() };
    let sources = topics
        .iter()
        .flat_map(|topic| (0..topic.partitions.len() as i32).map(move |index| Source { cluster, topic, index }));
    let plans = stream::iter(sources).map(|source| {
        source.unless_deleted(Box::pin(PartitionCopy::plan(source, earlier.get(&source.topic.id), &destination)))
    });
    let copies: Vec<Option<PartitionCopy>> = plans.buffer_unordered(parallel).try_collect().await?;
    if arguments.transfer.dry_run {
        let sizes = || copies.iter().flatten().map(|copy| copy.estimated_bytes);
        let puts = 1 + sizes().map(|bytes| bytes.div_ceil(CHUNK_BYTES as u64)).sum::<u64>();
        let report = Report::new("would be created")
            .with_scope(&manifest.summary)
            .with_contents(&manifest.contents)
            .planning_lease();
        let report = report.planning(Operation::Put, puts, sizes().sum::<u64>() + manifest.encode().len() as u64);
        return Ok(report.planning(Operation::List, (destination.inventory.len() as u64 + puts).div_ceil(1000), 0));
    }

    // A compacted topic is read to its present end. So the schemas come last, and have the id of every record in the backup.
    let (schemas, others): (Vec<_>, Vec<_>) =
        copies.into_iter().flatten().partition(|copy| is_registry(copy.source.topic));
    let work = async {
        let mut copied = Vec::new();
        for copies in [others, schemas] {
            let runs = stream::iter(copies).map(|copy| copy.source.unless_deleted(Box::pin(copy.run())));
            copied.extend(runs.buffer_unordered(parallel).try_collect::<Vec<_>>().await?);
        }
        Ok::<_, Failure>(copied)
    };
    let copied = destination.progress.during(Box::pin(work)).await?;
    complete(&mut manifest, copied.into_iter().flatten().collect());
    repository.commit(&manifest).await?;
    let summary = &manifest.summary;
    let report = Report::new("created")
        .with("backup", &*summary.id)
        .with("point", rfc3339(summary.point_ms))
        .with_scope(summary);
    let report = report.with_contents(&manifest.contents).with("size_bytes", summary.size_bytes);
    Ok(report.with("unchecked_bytes", reused_bytes(&manifest, &destination.inventory)))
}

/// Returns the size of the chunks that were in the store already. Only `verify` reads them.
fn reused_bytes(manifest: &Manifest, inventory: &Inventory) -> u64 {
    let chunks = manifest
        .contents
        .topics
        .iter()
        .flat_map(|topic| topic.chunks().map(|(index, chunk)| (chunk.key(&topic.id, index), chunk.size_bytes)));
    chunks.filter(|(key, bytes)| inventory.get(key) == Some(bytes)).map(|(_, bytes)| bytes).sum()
}

/// Returns the newest saved state of each topic by its ID. A topic that was deleted and created again has another ID.
async fn earlier_topics(repository: &Repository, new: &Manifest) -> Result<BTreeMap<String, Topic>, Failure> {
    let summaries = Catalogue::load(repository).await?.summaries;
    let (mut topics, mut seen) = (BTreeMap::new(), BTreeSet::new());
    let own = summaries.iter().rev().filter(|summary| summary.cluster_id == new.summary.cluster_id);
    for summary in own.filter(|summary| seen.insert(&summary.selection)) {
        match repository.manifest(&summary.id).await {
            Ok(manifest) => manifest
                .contents
                .topics
                .into_iter()
                .for_each(|topic| _ = topics.entry(topic.id.clone()).or_insert(topic)),
            Err(BackupError::Store(error)) => return Err(error.into()),
            Err(error) => print::remark(&print::harmless(&format!("warning: {error}"))),
        }
    }
    Ok(topics)
}

/// Enters the copied partitions, and drops the topics that were deleted meanwhile.
fn complete(Manifest { summary, contents }: &mut Manifest, copies: Vec<PartitionCopy<'_>>) {
    let mut copied: BTreeMap<_, _> =
        copies.into_iter().map(|copy| ((copy.source.topic.id.clone(), copy.source.index), copy.partition)).collect();
    contents.topics.retain_mut(|topic| {
        let partitions = (0..topic.partitions.len() as i32).map(|index| copied.remove(&(topic.id.clone(), index)));
        let Some(partitions) = partitions.collect() else {
            print::remark(&format!("note: topic `{}` was deleted during the backup, and is left out", topic.name));
            return false;
        };
        topic.partitions = partitions;
        true
    });
    summary.topics = contents.topics.len();
    summary.size_bytes = contents.topics.iter().map(Topic::size_bytes).sum();
}
