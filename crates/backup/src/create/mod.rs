//! Creates a backup: fixes its point, copies the new records of each partition, and writes the manifest.

mod copy;
mod hidden;
mod identity;
mod point;
mod source;

use std::collections::{BTreeMap, BTreeSet};

use chronik_client::{ApiKey, Cluster};
use chronik_operations::old_kafka::{FETCH_BY_ID, serves};
use chronik_state::link::derived_id;
use chronik_tier::backup::{BackupError, CHUNK_BYTES, Inventory, Manifest, Purpose, Repository, Topic};
use chronik_units::text::harmless;
use futures_util::{StreamExt, TryStreamExt, stream};

use super::budget::Budget;
use super::catalogue::Catalogue;
use super::lease::with_lease;
use super::options::CreateOptions;
use super::progress::{Observer, Progress};
use super::schemas::is_registry;
use crate::error::Error;
use copy::{Destination, PartitionCopy};
use source::{Naming, Source};

/// The result of [`run`].
pub enum Outcome {
    /// `unchecked_bytes` were in the store already, and were not read.
    Created { manifest: Manifest, unchecked_bytes: u64 },
    /// The estimate of a dry run, without the requests for the lease. The manifest has no chunks.
    Planned { manifest: Manifest, puts: u64, upload_bytes: u64, lists: u64, gets: u64, download_bytes: u64 },
}

/// Backs up the cluster under a lease on the store.
pub async fn run(
    options: &CreateOptions,
    cluster: &Cluster,
    repository: &Repository,
    observer: &dyn Observer,
) -> Result<Outcome, Error> {
    let work = Box::pin(create(options, cluster, repository, observer));
    if options.transfer.dry_run { work.await } else { with_lease(repository, Purpose::Create, work, observer).await }
}

async fn create(
    options: &CreateOptions,
    cluster: &Cluster,
    repository: &Repository,
    observer: &dyn Observer,
) -> Result<Outcome, Error> {
    let before_point = Box::pin(identity::sample_topics(cluster, &options.transfer.topics)).await?;
    let mut manifest = point::take(&options.transfer, cluster).await?;
    let (earlier, inventory) = match options.full {
        true => (BTreeMap::new(), Inventory::new()),
        false => (earlier_topics(repository, &manifest, observer).await?, repository.inventory().await?),
    };
    let budget = Budget::new(repository, options.transfer.parallel);
    let (topics, parallel) = (manifest.contents.topics.clone(), budget.parallel);
    // Each sample of a tiered partition costs a request to the store, and only a dry run has to be exact.
    let samples = if options.transfer.dry_run { 4 } else { 1 };
    let verifies = options.verify_reused.unwrap_or_else(|| repository.store.url().starts_with("file:"));
    let reads_reused = verifies && !options.transfer.dry_run;
    let destination =
        Destination { repository, inventory, reads_reused, budget, samples, progress: Progress::default(), observer };
    let with_id = if serves(cluster, ApiKey::Fetch, FETCH_BY_ID).await? { Naming::Id } else { Naming::Name };
    let cluster_id = manifest.summary.cluster_id.clone();
    let sources = topics.iter().flat_map(|topic| {
        let lacks_id = topic.id == derived_id(&cluster_id, &topic.name).to_string();
        let naming = if lacks_id { Naming::NameOnly } else { with_id };
        (0..topic.partitions.len() as i32).map(move |index| Source { cluster, topic, index, naming })
    });
    let plans = stream::iter(sources).map(|source| {
        source.unless_deleted(Box::pin(PartitionCopy::plan(source, earlier.get(&source.topic.id), &destination)))
    });
    let copies: Vec<Option<PartitionCopy>> = plans.buffer_unordered(parallel).try_collect().await?;
    let planned = copies.iter().flatten().map(|copy| copy.source);
    Box::pin(identity::confirm_point(planned.collect(), &before_point)).await?;
    if options.transfer.dry_run {
        let sizes = || copies.iter().flatten().map(|copy| copy.estimated_bytes);
        let puts = 1 + sizes().map(|bytes| bytes.div_ceil(CHUNK_BYTES as u64)).sum::<u64>();
        let upload_bytes = sizes().sum::<u64>() + manifest.encode().len() as u64;
        let lists = (destination.inventory.len() as u64 + puts).div_ceil(1000);
        let reads = || copies.iter().flatten().flat_map(|copy| &copy.partition.chunks).filter(|_| verifies);
        let (gets, download_bytes) = (reads().count() as u64, reads().map(|chunk| chunk.size_bytes).sum());
        return Ok(Outcome::Planned { manifest, puts, upload_bytes, lists, gets, download_bytes });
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
        Ok::<_, Error>(copied)
    };
    let copied = destination.progress.during(observer, Box::pin(work)).await?;
    let checks = stream::iter(copied.into_iter().flatten()).map(|copy| Box::pin(PartitionCopy::confirm(copy)));
    let confirmed: Vec<Option<PartitionCopy>> = checks.buffer_unordered(parallel).try_collect().await?;
    complete(&mut manifest, confirmed.into_iter().flatten().collect(), observer);
    repository.commit(&manifest).await?;
    let unchecked_bytes = if verifies { 0 } else { reused_bytes(&manifest, &destination.inventory) };
    Ok(Outcome::Created { manifest, unchecked_bytes })
}

/// Returns the size of the chunks that were in the store already.
fn reused_bytes(manifest: &Manifest, inventory: &Inventory) -> u64 {
    let chunks = manifest
        .contents
        .topics
        .iter()
        .flat_map(|topic| topic.chunks().map(|(index, chunk)| (chunk.key(&topic.id, index), chunk.size_bytes)));
    chunks.filter(|(key, bytes)| inventory.get(key) == Some(bytes)).map(|(_, bytes)| bytes).sum()
}

/// Returns the newest saved state of each topic by its ID. A topic that was deleted and created again has another ID, or
/// other batches.
async fn earlier_topics(
    repository: &Repository,
    new: &Manifest,
    observer: &dyn Observer,
) -> Result<BTreeMap<String, Topic>, Error> {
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
            Err(error) => observer.remark(&harmless(&format!("warning: {error}"))),
        }
    }
    Ok(topics)
}

/// Enters the copied partitions, and drops the topics that were deleted meanwhile.
fn complete(Manifest { summary, contents }: &mut Manifest, copies: Vec<PartitionCopy<'_>>, observer: &dyn Observer) {
    let mut copied: BTreeMap<_, _> =
        copies.into_iter().map(|copy| ((copy.source.topic.id.clone(), copy.source.index), copy.partition)).collect();
    contents.topics.retain_mut(|topic| {
        let partitions = (0..topic.partitions.len() as i32).map(|index| copied.remove(&(topic.id.clone(), index)));
        let Some(partitions) = partitions.collect() else {
            observer.remark(&format!("note: topic `{}` was deleted during the backup, and is left out", topic.name));
            return false;
        };
        topic.partitions = partitions;
        true
    });
    summary.topics = contents.topics.len();
    summary.size_bytes = contents.topics.iter().map(Topic::size_bytes).sum();
}
