//! Finds the replicas that moves are adding and removing, so that `cluster status` does not count them as missing.

use std::collections::BTreeMap;

use chronik_client::message;
use chronik_client::messages::metadata_response::MetadataResponsePartition;
use chronik_client::messages::{ListPartitionReassignmentsRequest, MetadataResponse};

use super::gather::ask_metadata;
use super::speaker::Speaker;

/// By topic and index.
pub type Moves = BTreeMap<(String, i32), Move>;

/// Both lists are part of the partition's replicas.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Move {
    pub adding: Vec<i32>,
    pub removing: Vec<i32>,
}

/// Returns the moves, and metadata that fits them.
///
/// A move may have ended since `earlier` was read, and its new replica would look out of sync without a reason. So
/// metadata with such a replica is read again.
pub async fn ask(speaker: &mut Speaker, earlier: MetadataResponse) -> (Moves, MetadataResponse) {
    let response = speaker.ask(0, &message!(ListPartitionReassignmentsRequest { topics: None })).await;
    let mut listed = Moves::new();
    for topic in response.into_iter().flat_map(|response| response.topics) {
        for partition in topic.partitions {
            let found = Move { adding: partition.adding_replicas, removing: partition.removing_replicas };
            listed.insert((topic.name.to_string(), partition.partition_index), found);
        }
    }
    let lags = partitions(&earlier).any(|(_, partition)| partition.isr_nodes.len() < partition.replica_nodes.len());
    let later = if lags { ask_metadata(speaker).await } else { None };
    (fit(listed, &earlier, later.as_ref().unwrap_or(&earlier)), later.unwrap_or(earlier))
}

/// Returns the moves of `later`, from those that were `listed` after `earlier`.
fn fit(mut listed: Moves, earlier: &MetadataResponse, later: &MetadataResponse) -> Moves {
    let earlier: BTreeMap<_, _> = partitions(earlier).collect();
    let fitted = partitions(later).map(|(place, partition)| {
        let key = (place.0.to_owned(), place.1);
        let known = listed.remove(&key).unwrap_or_default();
        let is_new = |id: &i32| earlier.get(&place).is_some_and(|before| !before.replica_nodes.contains(id));
        let replicas = || partition.replica_nodes.iter().copied();
        let adding = replicas().filter(|id| known.adding.contains(id) || is_new(id)).collect();
        (key, Move { adding, removing: replicas().filter(|id| known.removing.contains(id)).collect() })
    });
    fitted.filter(|(_, found)| *found != Move::default()).collect()
}

fn partitions(metadata: &MetadataResponse) -> impl Iterator<Item = ((&str, i32), &MetadataResponsePartition)> {
    metadata.topics.iter().flat_map(|topic| {
        let name = topic.name.as_ref().map_or("", |name| name.as_str());
        topic.partitions.iter().map(move |partition| ((name, partition.partition_index), partition))
    })
}

#[cfg(test)]
mod tests {
    use chronik_client::messages::metadata_response::MetadataResponseTopic;

    use super::*;

    fn on(replicas: &[i32]) -> MetadataResponse {
        let partitions = vec![message!(MetadataResponsePartition { replica_nodes: replicas.to_vec() })];
        let topic = message!(MetadataResponseTopic { name: Some("orders".into()), partitions });
        message!(MetadataResponse { topics: vec![topic] })
    }

    fn moves(adding: &[i32], removing: &[i32]) -> Moves {
        Moves::from([(("orders".to_owned(), 0), Move { adding: adding.to_vec(), removing: removing.to_vec() })])
    }

    #[test]
    fn moves_that_change_between_requests_do_not_distort_the_health() {
        assert_eq!(fit(moves(&[2], &[1]), &on(&[2, 1]), &on(&[2, 1])), moves(&[2], &[1]));
        assert_eq!(fit(Moves::new(), &on(&[1]), &on(&[2, 1])), moves(&[2], &[]), "started after the list");
        assert_eq!(fit(moves(&[2, 3], &[]), &on(&[1, 2, 3]), &on(&[1])), Moves::new(), "cancelled after the list");
    }
}
