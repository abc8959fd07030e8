//! Names the parts of an answer that no broker has confirmed, and returns the exit code for that.

use std::collections::BTreeSet;
use std::time::Duration;

use chronik_client::messages::MetadataRequest;
use chronik_client::{Cluster, Partition, To, Versions, message};
use chronik_operations::partitions::{PartitionId, Partitions, named};
use futures_util::future::join_all;

use crate::exit::Exit;
use crate::print;

const ANSWER_WITHIN: Duration = Duration::from_secs(3);

/// Reports the partitions whose leaders have not told a figure. `subject` ends with its verb: "the lag is".
pub(crate) fn unanswered(subject: &str, partitions: impl Iterator<Item = PartitionId>) -> Exit {
    let partitions: Partitions = partitions.collect();
    if partitions.is_empty() {
        return Exit::Done;
    }
    incomplete(&format!("{subject} unknown for {}: no leader has answered", named(&partitions)))
}

/// Asks whether the in-sync replicas of these partitions run. Without a metadata leader, the metadata keeps dead nodes as
/// leaders and in sync.
pub(crate) async fn confirm_replicas(cluster: &Cluster, partitions: impl Iterator<Item = &Partition>) -> Exit {
    let led = partitions.filter(|partition| partition.leader.is_some());
    let nodes: BTreeSet<i32> = led.flat_map(|partition| partition.isr.iter().copied()).collect();
    let (cluster, request) =
        (cluster.with_total_timeout(ANSWER_WITHIN), message!(MetadataRequest { topics: Some(Vec::new()) }));
    let asked = nodes.iter().map(|id| cluster.ask(To::Broker(*id), &request, Versions::new(1, 12), |_| 0));
    let answers = nodes.iter().zip(join_all(asked).await);
    let silent: Vec<i32> = answers.filter(|(_, answer)| answer.is_err()).map(|(id, _)| *id).collect();
    if silent.is_empty() {
        return Exit::Done;
    }
    incomplete(&format!(
        "leaders and in-sync replicas may be out of date: they include nodes {silent:?}, which do not answer"
    ))
}

fn incomplete(text: &str) -> Exit {
    print::remark(&print::harmless(&format!("{text}. See chronik-server cluster status")));
    Exit::Incomplete
}
