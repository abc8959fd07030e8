//! The sizes of replicas on the disk of a node (KIP-113).

use std::collections::BTreeMap;
use std::time::Duration;

use chronik_client::messages::DescribeLogDirsRequest;
use chronik_client::messages::describe_log_dirs_request::DescribableLogDirTopic;
use chronik_client::{Cluster, To, Versions, message};

const DESCRIBE_LOG_DIRS: Versions = Versions::new(1, 4);
/// A node that hangs delays the answer by this much.
const WITHIN: Duration = Duration::from_secs(2);
/// From this number of topics on the node is asked for all its replicas, which keeps the request small.
const NAMED_MAX: usize = 1000;

/// Bytes by topic and partition.
#[derive(Default)]
pub struct Sizes(BTreeMap<String, BTreeMap<i32, u64>>);

impl Sizes {
    /// Asks a node for these partitions. Returns none if it does not answer, or denies the request.
    pub async fn on_node(cluster: &Cluster, node: i32, wanted: BTreeMap<&str, Vec<i32>>) -> Option<Sizes> {
        let named =
            |(topic, partitions): (&str, _)| message!(DescribableLogDirTopic { topic: topic.into(), partitions });
        let topics = (wanted.len() < NAMED_MAX).then(|| wanted.into_iter().map(named).collect());
        let (cluster, request) = (cluster.with_total_timeout(WITHIN), message!(DescribeLogDirsRequest { topics }));
        let response = cluster.ask(To::Broker(node), &request, DESCRIBE_LOG_DIRS, |_| 0).await.ok()?;
        let mut sizes = Sizes::default();
        for topic in response.results.iter().flat_map(|directory| &directory.topics) {
            let partitions = topic.partitions.iter();
            let known =
                partitions.filter_map(|found| Some((found.partition_index, found.partition_size.try_into().ok()?)));
            sizes.0.entry(topic.name.to_string()).or_default().extend(known.collect::<Vec<(i32, u64)>>());
        }
        (response.error_code == 0).then_some(sizes)
    }

    /// Returns none if the node has no such replica.
    pub fn of(&self, topic: &str, partition: i32) -> Option<u64> {
        self.0.get(topic)?.get(&partition).copied()
    }
}
