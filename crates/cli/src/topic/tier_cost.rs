//! The estimate of `topic set --dry-run` for topics that would get tiering.

use std::collections::{BTreeMap, BTreeSet};

use chronik_client::messages::DescribeLogDirsRequest;
use chronik_client::messages::describe_log_dirs_request::DescribableLogDirTopic;
use chronik_client::{Cluster, To, Topic, Versions, message};
use chronik_tier::segment::Cost;
use serde_json::json;

use super::configs;
use super::words::TopicConfig;
use crate::connection::Failure;
use crate::outcome::Outcome;
use crate::print;

const ENABLE: &str = "remote.storage.enable";
const SEGMENT_BYTES: &str = "segment.bytes";
const DESCRIBE_LOG_DIRS: Versions = Versions::new(1, 4);

/// The bytes on each leader's disk, by topic and partition.
type Sizes = BTreeMap<(String, i32), u64>;

/// Tells whether these configs switch tiering on.
pub(super) fn is_enabled_by(configs: &[TopicConfig]) -> bool {
    configs.iter().any(|config| config.name == ENABLE && config.value.trim().eq_ignore_ascii_case("true"))
}

/// Adds the cost of the present records to the outcome of each topic. It is unknown for a topic that is tiered already.
pub(super) async fn add(cluster: &Cluster, topics: &[Topic], outcomes: &mut [Outcome]) -> Result<(), Failure> {
    let names = [ENABLE, SEGMENT_BYTES].map(str::to_owned);
    let described = configs::describe(cluster, topics.iter().map(|topic| topic.name.as_str()), Some(&names)).await?;
    let sizes = sizes(cluster, topics).await;
    let cost_of = |topic: &Topic| {
        let value = |name| described.get(&topic.name)?.iter().find(|config| config.name == name)?.value.as_deref();
        let segment_bytes = value(SEGMENT_BYTES)?.parse().ok().filter(|_| value(ENABLE) != Some("true"))?;
        topic.partitions.iter().try_fold(Cost::default(), |sum, partition| {
            Some(sum + Cost::of_partition(*sizes.get(&(topic.name.clone(), partition.index))?, segment_bytes))
        })
    };
    let costs: Vec<Option<Cost>> = topics.iter().map(cost_of).collect();
    if costs.contains(&None) {
        print::remark("an estimate needs a topic without tiering, its leaders, and the right to describe the cluster");
    }
    for (outcome, cost) in outcomes.iter_mut().zip(costs) {
        outcome.details = vec![
            ("BYTES", "upload_bytes", json!(cost.map(|cost| cost.bytes))),
            ("PUTS", "upload_puts", json!(cost.map(|cost| cost.upload_puts))),
            ("GETS", "upload_gets", json!(cost.map(|cost| cost.upload_gets))),
            ("GETS PER READ", "read_gets", json!(cost.map(|cost| cost.read_gets))),
        ];
    }
    Ok(())
}

/// Leaves out the partitions whose leader does not tell their size.
async fn sizes(cluster: &Cluster, topics: &[Topic]) -> Sizes {
    let leaders: BTreeSet<i32> =
        topics.iter().flat_map(|topic| &topic.partitions).filter_map(|partition| partition.leader).collect();
    let mut sizes = Sizes::new();
    for leader in leaders {
        let led = topics.iter().map(|topic| {
            let led = topic.partitions.iter().filter(|partition| partition.leader == Some(leader));
            let partitions = led.map(|partition| partition.index).collect();
            message!(DescribableLogDirTopic { topic: topic.name.as_str().into(), partitions })
        });
        let request = message!(DescribeLogDirsRequest { topics: Some(led.collect()) });
        let Ok(response) = cluster.ask(To::Broker(leader), &request, DESCRIBE_LOG_DIRS, |_| 0).await else { continue };
        for topic in response.results.iter().flat_map(|directory| &directory.topics) {
            sizes.extend(topic.partitions.iter().filter_map(|partition| {
                Some(((topic.name.to_string(), partition.partition_index), partition.partition_size.try_into().ok()?))
            }));
        }
    }
    sizes
}
