//! The partitions that `--topic` and `--partition` select, and their names in messages and requests.

use std::collections::BTreeMap;

use chronik_client::{Cluster, Partition, Topics};
use chronik_config::{Code, Problem};
pub(crate) use chronik_operations::partitions::{PartitionId, Partitions, by_topic, named};
use clap::Args;

use crate::connection::Failure;
use crate::exit::Exit;
use crate::text::{counted, escaped};
use chronik_operations::topics::named::{Selected, select};

#[derive(Debug, Args)]
pub(crate) struct PartitionArguments {
    /// Name of a topic, or a pattern such as 'orders*'
    #[arg(short, long, value_name = "TOPIC")]
    pub(crate) topic: Option<String>,
    /// Only these partitions of the topic
    #[arg(short, long, value_name = "N,…", value_delimiter = ',', requires = "topic")]
    pub(crate) partition: Vec<i32>,
}

impl PartitionArguments {
    /// Returns the selected partitions as they are now; without `--topic` all, those of internal topics included.
    pub(crate) async fn find(&self, cluster: &Cluster) -> Result<BTreeMap<PartitionId, Partition>, Failure> {
        let topics = match &self.topic {
            None => cluster.metadata(Topics::All).await?.topics.into_values().collect(),
            Some(name) => {
                let Selected { topics, mut missing } = select(cluster, std::slice::from_ref(name)).await?;
                missing.pop().map_or(Ok(topics), |(_, failure)| Err(Failure::from(failure)))?
            }
        };
        let mut found = BTreeMap::new();
        for topic in &topics {
            let named = self.partition.iter().map(|index| require(topic, *index)).collect::<Result<Vec<_>, _>>()?;
            let chosen = if named.is_empty() { topic.partitions.iter().collect() } else { named };
            found
                .extend(chosen.into_iter().map(|partition| ((topic.name.clone(), partition.index), partition.clone())));
        }
        Ok(found)
    }
}

/// Returns a partition, or the error for an index that the topic lacks.
pub(crate) fn require(topic: &chronik_client::Topic, index: i32) -> Result<&Partition, Failure> {
    topic.partition(index).ok_or_else(|| {
        let problem =
            Problem::error(Code::NoTopic, format!("topic `{}` has no partition {index}", escaped(&topic.name)));
        let fix = format!("it has {}, the first is 0", counted(topic.partitions.len(), "partition"));
        Failure::new(problem.fix(fix), Exit::NotFound)
    })
}

/// Returns the present state of these partitions. Deleted ones are missing.
pub(crate) async fn refresh<'a>(
    cluster: &Cluster,
    wanted: impl Iterator<Item = &'a PartitionId> + Clone,
) -> Result<BTreeMap<PartitionId, Partition>, Failure> {
    let names: Vec<&str> = by_topic(wanted.clone()).into_keys().collect();
    let topics = cluster.metadata(Topics::Named(&names)).await?.topics;
    Ok(wanted.filter_map(|id| Some((id.clone(), topics.get(&id.0)?.partition(id.1)?.clone()))).collect())
}
