//! Finds the topics that were deleted or created again during a backup that has to fetch them by their names (ADR 0070).

use std::collections::BTreeMap;

use chronik_client::Cluster;
use chronik_operations::samples::{Likeness, Log, Sample};
use chronik_operations::topics::named::select;

use super::source::{Naming, Source};
use crate::error::Error;
use crate::requests::patiently;

/// The index and the last records of one partition, by the name of its topic.
type TopicSamples = BTreeMap<String, (i32, Sample)>;

/// Samples each chosen topic that has records and no ID, before the backup reads its configs, bounds and group offsets.
pub(super) async fn sample_topics(cluster: &Cluster, chosen: &[String]) -> Result<TopicSamples, Error> {
    patiently(cluster, async || {
        let (topics, mut samples) = (select(cluster, chosen).await?.topics, TopicSamples::new());
        for topic in topics.iter().filter(|topic| topic.id.to_bytes() == [0; 16]) {
            for partition in 0..topic.partitions.len() as i32 {
                let log = Log { cluster, topic: &topic.name, partition };
                if let Some(sample) = log.last_sample().await? {
                    samples.insert(topic.name.clone(), (partition, sample));
                    break;
                }
            }
        }
        Ok(samples)
    })
    .await
}

/// Fails if a topic was replaced since [`sample_topics`]. Its records would get the configs and group offsets of the old one.
pub(super) async fn confirm_point(planned: Vec<Source<'_>>, samples: &TopicSamples) -> Result<(), Error> {
    for source in planned {
        if let Some((_, sample)) = samples.get(&source.topic.name).filter(|(index, _)| *index == source.index) {
            is_confirmed(source, Some(sample)).await?;
        }
    }
    Ok(())
}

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
