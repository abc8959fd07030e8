//! The end of a journal stands for the present only if its cluster is lost, or has got no records since.

use std::collections::BTreeMap;

use chronik_client::{Cluster, OffsetQuery, Topics};
use chronik_operations::offsets;
use chronik_operations::patterns::Patterns;
use chronik_state::backup::journal::Head;
use chronik_state::backup::reach::Shortfall;
use chronik_tier::backup::Manifest;
use chronik_units::time::rfc3339;

use crate::error::Error;
use crate::options::RestoreOptions;
use crate::progress::Observer;

/// Returns the line of `Summary::lacks` for a restore into the journal's own cluster, which does not write it. `backup follow`
/// may do that, and is always a little behind.
pub(super) async fn check(
    cluster: &Cluster,
    (last, point): (&Head, &Manifest),
    (present_ms, interval_ms): (i64, i64),
    options: &RestoreOptions,
    observer: &dyn Observer,
) -> Result<Option<String>, Error> {
    let end = rfc3339(last.time_ms);
    observer.remark(&format!("warning: the journal ends at {end}, and this cluster does not report that it writes it"));
    let has_ended = Shortfall::of(present_ms, last.time_ms, interval_ms) == Shortfall::Long;
    Ok((has_ended && may_have_more(cluster, point, options).await?)
        .then(|| format!("the records after {end}, when the journal ended. To accept that, add --until {end}")))
}

/// Returns false if the cluster shows that no wanted topic has grown since the point, or was created and has got records.
async fn may_have_more(cluster: &Cluster, point: &Manifest, options: &RestoreOptions) -> Result<bool, Error> {
    let (wanted, scope) = (Patterns::new(&options.transfer.topics), Patterns::new(&point.summary.selection));
    let saved = BTreeMap::from_iter(point.contents.topics.iter().map(|topic| (&topic.name, &topic.partitions)));
    let mut topics = Vec::from_iter(cluster.metadata(Topics::All).await?.topics.into_values());
    topics.retain(|topic| !topic.is_internal && wanted.covers(&topic.name) && scope.covers(&topic.name));
    let Ok(ends) = offsets(cluster, &topics, OffsetQuery::LATEST).await else { return Ok(true) };
    let saved_end = |name: &String, index: i32| Some(saved.get(name)?.get(index as usize)?.end_offset);
    Ok(ends.iter().any(|((name, index), end)| *end > saved_end(name, *index).unwrap_or(0)))
}
