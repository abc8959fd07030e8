//! Keeps the deleted topics known across a takeover. The topics that the new cluster has not restored count as deleted too.

use std::collections::{BTreeMap, BTreeSet};

use chronik_tier::backup::Topic;
use chronik_tier::backup::journal::Entry;

use crate::chain::Chain;
use crate::error::Error;
use crate::schemas::is_registry;

/// Returns the last entry that has each such topic, by its name, if `last` is a seal. `topics` are those of the new cluster.
pub(super) async fn after_seal(
    chain: &Chain<'_>,
    last: &Entry,
    topics: &[Topic],
) -> Result<BTreeMap<String, u64>, Error> {
    let Some(number) = last.head.newest_number.filter(|_| last.head.is_seal()) else { return Ok(BTreeMap::new()) };
    let Some(snapshot) = chain.try_snapshot(number).await? else { return Ok(BTreeMap::new()) };
    // A cluster that takes its own journal back has the same IDs.
    let ids = topics.iter().flat_map(|topic| topic.origin_id.iter().chain([&topic.id]).map(|id| (&topic.name, id)));
    let (continued, mut deleted) = (BTreeSet::from_iter(ids), snapshot.deleted);
    let left = snapshot.definitions.topics.iter().filter(|topic| !continued.contains(&(&topic.name, &topic.id)));
    deleted.extend(left.filter(|topic| !is_registry(topic)).map(|topic| (topic.name.clone(), number)));
    Ok(deleted)
}
