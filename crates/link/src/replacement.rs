//! Tells by their records whether the source has replaced the topics of mirrors that have no topic id (ADR 0070), or has
//! dropped records in a restore.

use std::collections::BTreeMap;
use std::time::Duration;

use chronik_operations::OperationError;
use chronik_operations::configs::{self, TOPIC};
use chronik_operations::samples::{self, Likeness, Log};
use chronik_state::backup::OpenTransactions;
use chronik_state::ids::{LogId, Offset, TopicId};
use chronik_state::link::{Doubt, Source};
use futures_util::{StreamExt, stream};

use crate::link::Link;
use crate::observation::printable;

pub(crate) const PARALLEL_COMPARISONS: usize = 8;
/// The time for one request of a comparison. The other partitions of the connection or the round wait meanwhile.
const TIMEOUT: Duration = Duration::from_secs(3);
/// The same for a search that is made once, and that the mirror has to pass: it is that of a fetch.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the mirrors that must not take the configs or group offsets that were read before this call.
pub(crate) async fn doubts(link: &Link, mirrors: Vec<TopicId>) -> BTreeMap<TopicId, Doubt> {
    let compared = stream::iter(mirrors).map(|id| async move {
        match compare_topic(link, id, None).await {
            Ok(Likeness::Same | Likeness::Unknown) => None,
            Ok(Likeness::Differs(_)) => Some((id, Doubt::OtherRecords)),
            Err(error) => Some((id, Doubt::NotCompared(printable(&error)))),
        }
    });
    compared.buffer_unordered(PARALLEL_COMPARISONS).collect::<Vec<_>>().await.into_iter().flatten().collect()
}

/// Returns the result of the first partition with evidence, apart from `except`.
pub(crate) async fn compare_topic(
    link: &Link,
    topic: TopicId,
    except: Option<i32>,
) -> Result<Likeness, OperationError> {
    let image = link.image();
    let count = image.topic_by_id(topic).map_or(0, |found| found.partitions.len() as i32);
    let logs = (0..count).filter(|partition| Some(*partition) != except).map(|partition| LogId { topic, partition });
    let mut failure = None;
    for log in logs.filter(|log| !image.links().partition(*log).marks.is_empty()) {
        match compare_partition(link, log).await {
            Ok(Likeness::Unknown) => {}
            // One partition may be offline. More failures would hold up the caller for too long.
            Err(error) if failure.is_none() => failure = Some(error),
            decided => return decided,
        }
    }
    failure.map_or(Ok(Likeness::Unknown), Err)
}

/// Compares the committed records of a mirror partition with those of its source.
pub(crate) async fn compare_partition(link: &Link, log: LogId) -> Result<Likeness, OperationError> {
    with_logs(link, log, TIMEOUT, async |ours, theirs| Box::pin(samples::compare(ours, theirs)).await).await
}

/// Returns the offset of a record that the source has dropped. A restore drops the transactions that were open at its point, and
/// the mirror may have copied one after its commit.
pub(crate) async fn find_dropped(
    link: &Link,
    log: LogId,
    from: Option<Offset>,
) -> Result<Option<Offset>, OperationError> {
    let search = async |ours: Log<'_>, theirs: Log<'_>| Box::pin(samples::find_dropped(ours, theirs, from)).await;
    with_logs(link, log, SEARCH_TIMEOUT, search).await
}

/// Returns where the transactions begin that the restore of a source has dropped.
pub(crate) async fn open_transactions(link: &Link, source: &Source) -> Result<OpenTransactions, OperationError> {
    let cluster = link.source.cluster().await?.with_total_timeout(SEARCH_TIMEOUT);
    let described = Box::pin(configs::describe(&cluster, TOPIC, &[&source.topic])).await?.pop().transpose()?;
    Ok(described.map(|topic| OpenTransactions::of(&topic.own)).unwrap_or_default())
}

/// Calls `read` with a mirror partition and its source.
async fn with_logs<T>(
    link: &Link,
    log: LogId,
    timeout: Duration,
    read: impl AsyncFnOnce(Log<'_>, Log<'_>) -> Result<T, OperationError>,
) -> Result<T, OperationError> {
    let (image, partition) = (link.image(), log.partition);
    let found = image.topic_by_id(log.topic).zip(image.links().mirror(log.topic));
    let (topic, mirror) = found.ok_or_else(|| OperationError::NotYet("the mirror was deleted".to_owned()))?;
    let local = link.local.cluster().await?.with_total_timeout(timeout);
    let source = link.source.cluster().await?.with_total_timeout(timeout);
    let ours = Log { cluster: &local, topic: &topic.name, partition };
    read(ours, Log { cluster: &source, topic: &mirror.source.topic, partition }).await
}
