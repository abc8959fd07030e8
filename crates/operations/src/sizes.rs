//! The sizes of replicas on the disk of a node (KIP-113).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use chronik_client::catch_up_space::{bytes_for_moves, paused_replicas, with_bytes_for_moves};
use chronik_client::messages::DescribeLogDirsRequest;
use chronik_client::messages::describe_log_dirs_request::DescribableLogDirTopic;
use chronik_client::{Cluster, ClusterError, To, Versions, disk_silence, message};

const DESCRIBE_LOG_DIRS: Versions = Versions::new(2, 4);
const WITHOUT_TAGS: Versions = Versions::new(1, 1);
/// A node that hangs delays the answer by this much.
const WITHIN: Duration = Duration::from_secs(2);
/// From this number of topics on the node is asked for all its replicas, which keeps the request small.
const NAMED_MAX: usize = 1000;

/// The answer of one node.
#[derive(Default)]
pub struct Sizes {
    /// By topic and partition.
    bytes: BTreeMap<String, BTreeMap<i32, u64>>,
    /// The space that moving replicas may take on each disk. It is empty if the node does not tell.
    pub disk_free_bytes: Vec<u64>,
    /// Replicas do not catch up, because a disk is nearly full.
    pub has_paused_replicas: bool,
    /// The replicas whose disk does not answer, and is not offline yet.
    pub hanging: BTreeSet<(String, i32)>,
}

impl Sizes {
    /// Asks a node for these partitions. Returns none if it does not answer, or denies the request.
    pub async fn on_node(cluster: &Cluster, node: i32, wanted: BTreeMap<&str, Vec<i32>>) -> Option<Sizes> {
        let named =
            |(topic, partitions): (&str, _)| message!(DescribableLogDirTopic { topic: topic.into(), partitions });
        let topics = (wanted.len() < NAMED_MAX).then(|| wanted.into_iter().map(named).collect());
        let (cluster, plain) = (cluster.with_total_timeout(WITHIN), message!(DescribeLogDirsRequest { topics }));
        let mut tagged = plain.clone();
        tagged.unknown_tagged_fields = with_bytes_for_moves(&plain.unknown_tagged_fields, &[]);
        let response = match cluster.ask(To::Broker(node), &tagged, DESCRIBE_LOG_DIRS, |_| 0).await {
            Err(ClusterError::Version { .. }) => {
                cluster.ask(To::Broker(node), &plain, WITHOUT_TAGS, |_| 0).await.ok()?
            }
            response => response.ok()?,
        };
        let silent =
            response.results.iter().filter(|directory| disk_silence(&directory.unknown_tagged_fields).is_some());
        let hanging = silent
            .flat_map(|directory| &directory.topics)
            .flat_map(|topic| topic.partitions.iter().map(|found| (topic.name.to_string(), found.partition_index)));
        let mut sizes = Sizes {
            hanging: hanging.collect(),
            bytes: BTreeMap::new(),
            disk_free_bytes: bytes_for_moves(&response.unknown_tagged_fields).unwrap_or_default(),
            has_paused_replicas: response.results.iter().any(|it| paused_replicas(&it.unknown_tagged_fields).is_some()),
        };
        for topic in response.results.iter().flat_map(|directory| &directory.topics) {
            let partitions = topic.partitions.iter();
            let known =
                partitions.filter_map(|found| Some((found.partition_index, found.partition_size.try_into().ok()?)));
            sizes.bytes.entry(topic.name.to_string()).or_default().extend(known.collect::<Vec<(i32, u64)>>());
        }
        (response.error_code == 0).then_some(sizes)
    }

    /// Returns none if the node has no such replica.
    pub fn of(&self, topic: &str, partition: i32) -> Option<u64> {
        self.bytes.get(topic)?.get(&partition).copied()
    }
}
