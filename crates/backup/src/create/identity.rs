//! Finds the topics that were deleted or created again during a backup that has to fetch them by their names (ADR 0070).

use chronik_operations::samples::{Likeness, Log, Sample};

use super::source::{Naming, Source};
use crate::error::Error;
use crate::requests::patiently;

/// Returns the last records of a partition without a topic id. All partitions are sampled before the first is copied.
pub(super) async fn sample(source: Source<'_>) -> Result<Option<Sample>, Error> {
    if source.naming != Naming::NameOnly {
        return Ok(None);
    }
    patiently(source.cluster, async || Ok(log(source).last_sample().await?)).await
}

/// Returns whether the topic is still there, after all partitions are copied. Fails if it has other records than `sample`.
pub(super) async fn is_confirmed(source: Source<'_>, sample: Option<&Sample>) -> Result<bool, Error> {
    if source.naming != Naming::Id && !source.is_listed().await? {
        return Ok(false);
    }
    let Some(sample) = sample else { return Ok(true) };
    match patiently(source.cluster, async || Ok(log(source).compare_with(sample).await?)).await? {
        Likeness::Differs(_) => Err(source.truncated()),
        Likeness::Same | Likeness::Unknown => Ok(true),
    }
}

fn log(source: Source<'_>) -> Log<'_> {
    Log { cluster: source.cluster, topic: &source.topic.name, partition: source.index }
}
