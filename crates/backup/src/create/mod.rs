//! Creates a backup: fixes its point, copies the new records of each partition, and writes the manifest.

mod copy;
mod earlier;
mod identity;
mod point;
mod purges;
mod source;
mod tombstones;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use chronik_client::{ApiKey, Cluster, To};
use chronik_operations::backup_query;
use chronik_operations::old_kafka::{FETCH_BY_ID, serves};
use chronik_state::link::derived_id;
use chronik_tier::backup::{CHUNK_BYTES, Inventory, Manifest, Partition, Purpose, Repository, Topic};
use futures_util::{StreamExt, TryStreamExt, stream};

use super::budget::Budget;
use super::catalogue::lacks_deleted;
use super::lease::with_lease;
use super::options::CreateOptions;
use super::progress::{Observer, Progress};
use super::schemas::is_registry;
use crate::error::Error;
use crate::point::{Point, parse_id};
use copy::{Destination, PartitionCopy};
use earlier::Earlier;
use purges::YoungRecords;
use source::{Naming, Source};

pub(crate) use point::is_read_only_follower;
pub(crate) use source::AS_STORED;
pub(crate) use tombstones::is_about_tombstones;

/// After compaction has overtaken so many points, a backup reads compacted topics to their present ends.
const EXACT_ATTEMPTS: usize = 3;
/// Whole chunks of at least this size at the end of each partition are always compared with its log.
const COMPARED_BYTES: u64 = 1 << 20;
const ONLY_ENDS_COMPARED: &str = "note: only the last reused chunks of each partition were compared with its log. If a disk has \
                                  gone back to an older state since the previous backup, compare all with --verify-reused";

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
    if options.journal_id.is_none() {
        Box::pin(crate::mount::check(cluster, repository)).await?;
    }
    let work = Box::pin(async {
        let mut attempts = 0;
        loop {
            if let Some(outcome) = create(options, cluster, repository, attempts < EXACT_ATTEMPTS, observer).await? {
                return Ok(outcome);
            }
            attempts += 1;
        }
    });
    if options.transfer.dry_run {
        work.await
    } else {
        with_lease(repository, Purpose::Create, |_| work, observer).await
    }
}

/// Returns none if compaction has overtaken the point, or may have removed a tombstone before it was read.
async fn create(
    options: &CreateOptions,
    cluster: &Cluster,
    repository: &Repository,
    may_repeat: bool,
    observer: &dyn Observer,
) -> Result<Option<Outcome>, Error> {
    let before_point = Box::pin(identity::sample_topics(cluster, &options.transfer.topics)).await?;
    let (mut manifest, exact) = point::take(options, cluster, observer).await?;
    let exact = exact.filter(|_| may_repeat);
    // A deletion waits for the journal, which reports its own gaps.
    let young = match options.journal_id.is_none() && !options.transfer.dry_run {
        true => Some(Box::pin(YoungRecords::find(&manifest.contents.topics, cluster)).await),
        false => None,
    };
    if options.journal_id.is_none() {
        manifest.summary.lacks.extend(Box::pin(crate::clocks::lacks_time(cluster)).await);
    }
    let (earlier, inventory) = match options.full {
        true => (Earlier::default(), Inventory::new()),
        false => (Earlier::load(repository, &manifest.summary, observer).await?, repository.inventory().await?),
    };
    let budget = Budget::new(repository, &options.transfer);
    let (topics, parallel) = (manifest.contents.topics.clone(), budget.parallel);
    // Each sample of a tiered partition costs a request to the store, and only a dry run has to be exact.
    let samples = if options.transfer.dry_run { 4 } else { 1 };
    let verifies = options.verify_reused.unwrap_or_else(|| repository.store.url().starts_with("file:"));
    let reads_reused = verifies && !options.transfer.dry_run;
    let tells_expiries = Box::pin(backup_query::expiries(cluster, To::Any, &[])).await?.is_some();
    let destination = Destination {
        repository,
        inventory,
        reads_reused,
        compared_bytes: if options.transfer.dry_run { 0 } else { COMPARED_BYTES },
        compares_all: options.verify_reused == Some(true),
        ends_at_point: exact.is_some(),
        tells_expiries,
        budget,
        samples,
        progress: Progress::default(),
        observer,
    };
    let with_id = if serves(cluster, ApiKey::Fetch, FETCH_BY_ID).await? { Naming::Id } else { Naming::Name };
    let cluster_id = manifest.summary.cluster_id.clone();
    let sources = topics.iter().flat_map(|topic| {
        let lacks_id = topic.id == derived_id(&cluster_id, &topic.name).to_string();
        let naming = if lacks_id { Naming::NameOnly } else { with_id };
        (0..topic.partitions.len() as i32).map(move |index| Source { cluster, topic, index, naming })
    });
    let plans = stream::iter(sources).map(|source| {
        source.unless_deleted(Box::pin(PartitionCopy::plan(source, earlier.topic(&source.topic.id), &destination)))
    });
    let copies: Vec<Option<PartitionCopy>> = plans.buffer_unordered(parallel).try_collect().await?;
    let planned = copies.iter().flatten().map(|copy| copy.source);
    Box::pin(identity::confirm_point(planned.collect(), &before_point)).await?;
    if options.transfer.dry_run {
        let sizes = || copies.iter().flatten().map(|copy| copy.estimated_bytes);
        let puts = 1 + sizes().map(|bytes| bytes.div_ceil(CHUNK_BYTES as u64)).sum::<u64>();
        let upload_bytes = sizes().sum::<u64>() + manifest.encode().len() as u64;
        let lists = 1 + (destination.inventory.len() as u64 + puts).div_ceil(1000);
        let reads = || copies.iter().flatten().flat_map(|copy| &copy.partition.chunks).filter(|_| verifies);
        let (gets, download_bytes) = (reads().count() as u64, reads().map(|chunk| chunk.size_bytes).sum());
        return Ok(Some(Outcome::Planned { manifest, puts, upload_bytes, lists, gets, download_bytes }));
    }

    let work = copy_all(copies.into_iter().flatten().collect(), cluster, exact.as_ref(), parallel);
    let Some((copied, compacted_for)) = destination.progress.during(observer, Box::pin(work)).await? else {
        return Ok(None);
    };
    let missed = copied.iter().filter(|copy| copy.may_lack_tombstones);
    let missed = BTreeSet::from_iter(missed.map(|copy| copy.source.topic.name.clone()));
    if may_repeat && !missed.is_empty() {
        return Ok(None);
    }
    // A journal notices an older disk by itself.
    if options.journal_id.is_none() && !destination.compares_all && copied.iter().any(|copy| copy.uncompared > 0) {
        observer.remark(ONLY_ENDS_COMPARED);
    }
    let checks = stream::iter(copied).map(|copy| Box::pin(PartitionCopy::confirm(copy)));
    let confirmed: Vec<Option<PartitionCopy>> = checks.buffer_unordered(parallel).try_collect().await?;
    let lost = confirmed.iter().flatten().filter(|copy| copy.has_lost_records).map(|copy| copy.source.topic);
    manifest.summary.diverges_from = earlier.warn_of_lost(lost, observer);
    let copies = Vec::from_iter(confirmed.into_iter().flatten());
    if let Some(young) = &young {
        let purged = Box::pin(young.purged(&topics, &start_offsets(&copies), cluster)).await;
        manifest.summary.lacks.extend(purged.iter().map(|topic| lacks_deleted(&topic.name)));
    }
    complete(&mut manifest, copies, observer);
    if tells_expiries {
        Box::pin(crate::repairs::note(&mut manifest, cluster, repository, observer)).await;
    }
    Box::pin(tombstones::check(&mut manifest, &missed, compacted_for, cluster, observer)).await;
    repository.commit(&manifest).await?;
    let unchecked_bytes = if verifies { 0 } else { reused_bytes(&manifest, &destination.inventory) };
    Ok(Some(Outcome::Created { manifest, unchecked_bytes }))
}

/// Copies compacted topics first, before compaction passes the point; returns none if it has. The schemas come last and are read
/// to their present end, so that they have the id of every record in the backup. Also returns the time for the compacted topics.
async fn copy_all<'a>(
    mut copies: Vec<PartitionCopy<'a>>,
    cluster: &Cluster,
    exact: Option<&Point>,
    parallel: usize,
) -> Result<Option<(Vec<PartitionCopy<'a>>, Duration)>, Error> {
    let schemas = copies.extract_if(.., |copy| is_registry(copy.source.topic)).collect();
    let compacted = copies.extract_if(.., |copy| copy.source.topic.is_compacted()).collect();
    let run = async |copies: Vec<PartitionCopy<'a>>| {
        let runs = stream::iter(copies).map(|copy| copy.source.unless_deleted(Box::pin(copy.run())));
        Ok::<_, Error>(runs.buffer_unordered(parallel).try_collect::<Vec<_>>().await?.into_iter().flatten())
    };
    let began = Instant::now();
    let mut copied: Vec<_> = run(compacted).await?.collect();
    let compacted_for = began.elapsed();
    let logs: Vec<_> = copied.iter().map(|copy| (parse_id(&copy.source.topic.id), copy.source.index)).collect();
    if let Some(point) = exact
        && point.is_overtaken(cluster, &logs).await
    {
        return Ok(None);
    }
    copied.extend(run(copies).await?);
    copied.extend(run(schemas).await?);
    Ok(Some((copied, compacted_for)))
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

fn start_offsets(copies: &[PartitionCopy<'_>]) -> BTreeMap<(String, i32), i64> {
    copies.iter().map(|copy| ((copy.source.topic.id.clone(), copy.source.index), copy.partition.start_offset)).collect()
}

/// Enters the copied partitions, and drops the topics that were deleted meanwhile.
fn complete(Manifest { summary, contents }: &mut Manifest, copies: Vec<PartitionCopy<'_>>, observer: &dyn Observer) {
    let mut copied: BTreeMap<_, _> =
        copies.into_iter().map(|copy| ((copy.source.topic.id.clone(), copy.source.index), copy.partition)).collect();
    contents.topics.retain_mut(|topic| {
        let partitions = (0..topic.partitions.len() as i32).map(|index| copied.remove(&(topic.id.clone(), index)));
        let Some(partitions) = partitions.collect::<Option<Vec<_>>>() else {
            observer.remark(&format!("note: topic `{}` was deleted during the backup, and is left out", topic.name));
            return false;
        };
        let bounds = |partition: &Partition| (partition.start_offset, partition.end_offset);
        if !is_registry(topic) && partitions.iter().map(bounds).ne(topic.partitions.iter().map(bounds)) {
            summary
                .inexact
                .get_or_insert_with(|| format!("compaction or a deletion has overtaken the copy of `{}`", topic.name));
        }
        topic.partitions = partitions;
        true
    });
    summary.topics = contents.topics.len();
    summary.size_bytes = contents.topics.iter().map(Topic::size_bytes).sum();
}
