//! Gives each mirror partition that this node leads to the fetcher of its source's leader, and follows the source's log starts.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use chronik_client::{Metadata as SourceMetadata, To, Topics};
use chronik_runtime::task::spawn_local;
use chronik_state::ids::LogId;
use chronik_wire::links::{Cause, Trouble};
use chronik_wire::messages::DeleteRecordsRequest;
use chronik_wire::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use chronik_wire::{Versions, message};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use crate::copy::PartitionCopy;
use crate::fetcher::{Assigned, Fetcher};
use crate::link::{Link, source_trouble};
use crate::observation::trouble;

/// The source's metadata is read at this interval, for a leader that is gone without a word.
const REFRESH_EVERY: Duration = Duration::from_secs(5);
/// The same while a partition has no leader at the source.
const RETRY_EVERY: Duration = Duration::from_millis(500);
/// The least time between two assignments.
const PAUSE: Duration = Duration::from_millis(100);
const DELETE_EVERY: Duration = Duration::from_secs(1);
const DELETE_TIMEOUT_MS: i32 = 5_000;

type Copies = RefCell<BTreeMap<LogId, Rc<PartitionCopy>>>;

/// Runs for as long as the node does.
pub(crate) async fn run(link: Rc<Link>) {
    let copies = Copies::default();
    tokio::join!(assign(&link, &copies), follow_starts(&link, &copies));
}

async fn assign(link: &Rc<Link>, copies: &Copies) {
    let (mut images, mut source, mut due) =
        (link.links.metadata.subscribe(), SourceMetadata::default(), Instant::now());
    let mut fetchers: BTreeMap<String, (Rc<Fetcher>, JoinHandle<()>)> = BTreeMap::new();
    loop {
        images.mark_unchanged();
        let has_new = update_copies(link, &mut copies.borrow_mut());
        let current: Vec<_> = copies.borrow().values().cloned().collect();
        let mut failure = None;
        if has_new || Instant::now() >= due {
            let names = Vec::from_iter(current.iter().map(|copy| copy.source.topic.as_str()).collect::<BTreeSet<_>>());
            if !names.is_empty() {
                match link.source_metadata(Topics::Named(&names)).await {
                    Ok((_, metadata)) => source = metadata,
                    Err(error) => failure = Some(source_trouble(error)),
                }
            }
            due = Instant::now() + REFRESH_EVERY;
        }
        let mut wanted: BTreeMap<String, Vec<Assigned>> = BTreeMap::new();
        for copy in current {
            match locate(&source, &copy) {
                Ok((address, partition)) => {
                    copy.source_leader.set(partition.leader.map(|id| (id, partition.leader_epoch)));
                    wanted.entry(address).or_default().push((copy, partition));
                }
                Err(missing) => {
                    let pause = if missing.cause() == Cause::Unreachable { RETRY_EVERY } else { 4 * RETRY_EVERY };
                    due = due.min(Instant::now() + pause);
                    copy.source_leader.set(None);
                    copy.on_disconnect();
                    copy.fail(failure.clone().unwrap_or(missing));
                }
            }
        }
        fetchers.extract_if(.., |address, _| !wanted.contains_key(address)).for_each(|(_, (_, task))| task.abort());
        for (address, assigned) in wanted {
            let (fetcher, _) = fetchers.entry(address.clone()).or_insert_with(|| start(link, address));
            fetcher.assigned.replace(assigned.into());
        }
        sleep(PAUSE).await;
        tokio::select! {
            _ = images.changed() => {}
            () = link.leaders_changed.notified() => due = Instant::now(),
            () = tokio::time::sleep_until(due) => {}
        }
    }
}

fn start(link: &Rc<Link>, address: String) -> (Rc<Fetcher>, JoinHandle<()>) {
    let fetcher = Rc::new(Fetcher { link: Rc::clone(link), address, assigned: RefCell::new(Rc::new([])) });
    let task = spawn_local(crate::link::or_stop(Arc::clone(&link.shutdown), Rc::clone(&fetcher).run()));
    (fetcher, task)
}

/// Makes `copies` those that this node has to fetch. Returns whether one is new.
fn update_copies(link: &Link, copies: &mut BTreeMap<LogId, Rc<PartitionCopy>>) -> bool {
    let (image, mut before, mut has_new) = (link.image(), std::mem::take(copies), false);
    for (topic, mirror) in image.mirrors_of(&link.config().name).filter(|(_, mirror)| mirror.phase.copies()) {
        for (index, agreed) in topic.partitions.iter().filter(|(_, agreed)| agreed.leader == link.links.config.node_id)
        {
            let log = LogId { topic: topic.id, partition: *index };
            // A replica that is behind the metadata may still have the records that a reversal has given up.
            let held = link.links.partitions.partition(log).filter(|held| held.epoch_as_leader().is_some());
            let Some(partition) = held else { continue };
            let known = before.remove(&log).filter(|copy| copy.leader_epoch() == agreed.leader_epoch);
            has_new |= known.is_none();
            copies.insert(
                log,
                known.unwrap_or_else(|| Rc::new(PartitionCopy::new(partition, agreed.leader_epoch, mirror))),
            );
        }
    }
    before.values().for_each(|copy| copy.source_leader.set(None));
    *link.progress().observations.lock() =
        copies.iter().map(|(log, copy)| (*log, Arc::clone(&copy.observation))).collect();
    has_new
}

/// Returns the address of the source's leader, and its partition.
fn locate(source: &SourceMetadata, copy: &PartitionCopy) -> Result<(String, chronik_client::Partition), Trouble> {
    let missing = |detail| trouble(Cause::Unreachable, detail);
    if source.cluster_id.as_ref().is_some_and(|id| *id != copy.source.cluster_id) {
        return Err(trouble(
            Cause::OtherCluster,
            "the link reaches another cluster than the one that the topic was copied from",
        ));
    }
    if source.refused.get(&copy.source.topic) == Some(&chronik_wire::ErrorCode::TopicAuthorizationFailed.code()) {
        return Err(trouble(Cause::Denied, "the source denies Describe on the topic"));
    }
    // A broker's metadata may be behind, so the metadata leader says whether the topic is gone.
    let topic = source.topics.get(&copy.source.topic).filter(|topic| copy.source.accepts_id(topic.id.to_bytes()));
    let partition = topic.and_then(|topic| topic.partition(copy.partition.id.partition));
    let partition = partition.ok_or_else(|| missing("the source does not list the partition"))?;
    let leader = partition.leader.and_then(|id| source.brokers.get(&id));
    Ok((leader.ok_or_else(|| missing("the partition has no leader at the source"))?.address(), partition.clone()))
}

/// Deletes the records that the source has deleted. The request also raises the start of followers and of tiered records.
async fn follow_starts(link: &Link, copies: &Copies) {
    loop {
        sleep(DELETE_EVERY).await;
        let (image, mut topics) = (link.image(), BTreeMap::<_, Vec<_>>::new());
        for (log, offset) in copies.borrow().iter().filter_map(|(log, copy)| Some((*log, copy.deletion(&image)?))) {
            let Some(topic) = image.topic_by_id(log.topic).filter(|topic| topic.mirror_link().is_some()) else {
                continue;
            };
            let partition = message!(DeleteRecordsPartition { partition_index: log.partition, offset });
            topics.entry(topic.name.to_string()).or_default().push(partition);
        }
        let topics =
            topics.into_iter().map(|(name, partitions)| message!(DeleteRecordsTopic { name: name.into(), partitions }));
        let request = message!(DeleteRecordsRequest { topics: topics.collect(), timeout_ms: DELETE_TIMEOUT_MS });
        if !request.topics.is_empty()
            && let Ok(local) = link.local.cluster().await
            && let Err(error) = local.ask(To::Any, &request, Versions::new(0, 2), |_| 0).await
        {
            tracing::debug!(link = link.config().name, "the log starts of mirrors were not raised: {error}");
        }
    }
}
