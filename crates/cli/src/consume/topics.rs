//! The topics that are read, and their partitions.

use std::collections::BTreeSet;

use chronik_client::{Cluster, Topic, Topics};
use chronik_config::{Code, Problem};
use chronik_operations::patterns::Patterns;

use super::range::Partition;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::nearest;
use crate::text::{counted, escaped};

/// Finds all topics that the arguments name.
pub(super) async fn find(cluster: &Cluster, given: &[String]) -> Result<Vec<Topic>, Failure> {
    let patterns = Patterns::new(given);
    let names: Vec<&str> = given.iter().map(String::as_str).collect();
    let wanted = if patterns.are_names() { Topics::Named(&names) } else { Topics::All };
    let mut known = cluster.metadata(wanted).await?.topics;
    let internal: Vec<String> =
        known.values().filter(|topic| topic.is_internal).map(|topic| topic.name.clone()).collect();
    let chosen = patterns.choose(known.keys().cloned(), |name| internal.iter().any(|internal| internal == name));
    if let Some(missing) = chosen.without_match.first() {
        // One question more, for the reason: it may also be forbidden.
        return match cluster.topic(missing).await {
            Ok(topic) => Ok(vec![topic]),
            Err(chronik_client::ClusterError::UnknownTopic(_)) => {
                Err(nearest::unknown_topic(cluster, missing, "").await)
            }
            Err(error) => Err(error.into()),
        };
    }
    Ok(chosen.names.iter().filter_map(|name| known.remove(name)).collect())
}

/// The partitions of these topics, or those of them that are wanted.
pub(super) fn partitions(topics: &[Topic], wanted: &[i32]) -> Result<Vec<Partition>, Failure> {
    for topic in topics {
        if let Some(missing) = wanted.iter().find(|index| topic.partition(**index).is_none()) {
            let what = format!("topic `{}` has no partition {missing}", escaped(&topic.name));
            let fix = format!("it has {}, the first is 0", counted(topic.partitions.len(), "partition"));
            return Err(Failure::new(Problem::error(Code::NoTopic, what).fix(fix), Exit::NotFound));
        }
    }
    let wanted = BTreeSet::from_iter(wanted);
    let all =
        topics.iter().flat_map(|topic| topic.partitions.iter().map(|partition| (topic.name.clone(), partition.index)));
    Ok(all.filter(|(_, index)| wanted.is_empty() || wanted.contains(index)).collect())
}
