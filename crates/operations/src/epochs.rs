//! Asks leaders for the ends of leader epochs (KIP-320).

use std::collections::BTreeMap;

use chronik_client::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use chronik_client::messages::{OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse};
use chronik_client::{Cluster, Partition, To, Versions, message};
use chronik_state::partition::epochs::EpochEnd;
use futures_util::future::join_all;

use crate::error::{OperationError, check, not_yet};

/// The versions of OffsetForLeaderEpoch that a consumer may send.
pub const VERSIONS: Versions = Versions::new(3, 4);

/// The end of one epoch. That of the current epoch is the log end offset.
#[derive(Clone, Copy, Debug)]
pub struct Question<'a> {
    pub topic: &'a str,
    /// Only its leader answers, and only in this leader epoch.
    pub partition: &'a Partition,
    pub epoch: i32,
}

/// `None` if the leader knows no such epoch.
pub type Answer = Result<Option<EpochEnd>, OperationError>;

/// Sends one request to each leader. Returns the answers in the order of the questions, of which each has another partition.
pub async fn ask(cluster: &Cluster, questions: &[Question<'_>]) -> Vec<Answer> {
    let mut by_leader: BTreeMap<i32, (Vec<usize>, Vec<Question<'_>>)> = BTreeMap::new();
    for (position, question) in questions.iter().enumerate() {
        if let Some(leader) = question.partition.leader {
            let (positions, asked) = by_leader.entry(leader).or_default();
            positions.push(position);
            asked.push(*question);
        }
    }
    let exchanges = by_leader.into_iter().map(async |(leader, (positions, asked))| {
        let answered = match cluster.ask(To::Broker(leader), &request(&asked), VERSIONS, |_| 0).await {
            Ok(response) => answers(&asked, &response),
            Err(error) => vec![Err(error.into()); asked.len()],
        };
        positions.into_iter().zip(answered)
    });
    let mut all = vec![Err(not_yet("a partition has no leader")); questions.len()];
    join_all(exchanges).await.into_iter().flatten().for_each(|(position, answer)| all[position] = answer);
    all
}

/// Returns the request for questions to one leader.
pub fn request(questions: &[Question<'_>]) -> OffsetForLeaderEpochRequest {
    let mut topics: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for Question { topic, partition, epoch } in questions {
        topics.entry(topic).or_default().push(message!(OffsetForLeaderPartition {
            partition: partition.index,
            current_leader_epoch: partition.leader_epoch,
            leader_epoch: *epoch,
        }));
    }
    let topics =
        topics.into_iter().map(|(name, partitions)| message!(OffsetForLeaderTopic { topic: name.into(), partitions }));
    message!(OffsetForLeaderEpochRequest { replica_id: -1, topics: topics.collect() })
}

/// Returns the answers to a [`request`], in the order of its questions.
pub fn answers(questions: &[Question<'_>], response: &OffsetForLeaderEpochResponse) -> Vec<Answer> {
    let given = response
        .topics
        .iter()
        .flat_map(|topic| topic.partitions.iter().map(|end| ((topic.topic.as_str(), end.partition), end)));
    let given: BTreeMap<_, _> = given.collect();
    let answer = |Question { topic, partition, .. }: &Question<'_>| {
        let end = given.get(&(*topic, partition.index)).ok_or_else(|| not_yet("a leader leaves out a partition"))?;
        check(&format!("read the leader epochs of {topic}-{}", partition.index), end.error_code, None)?;
        Ok((end.end_offset >= 0).then_some(EpochEnd { epoch: end.leader_epoch, end_offset: end.end_offset }))
    };
    questions.iter().map(answer).collect()
}
