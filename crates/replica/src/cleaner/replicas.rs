//! Asks the other replicas of a partition how far they have compacted it.

use std::collections::BTreeSet;
use std::time::Duration;

use chronik_controller::client::ClusterClient;
use chronik_state::ids::{BrokerId, LogId, Offset};
use chronik_wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use chronik_wire::messages::{ListOffsetsRequest, ListOffsetsResponse};
use chronik_wire::{StrBytes, decode_response, encode_request, message};
use tokio::runtime::LocalRuntime;

use super::LogCleaner;

/// The replica id of a ListOffsets request that any replica answers, with its log end (Kafka's `DEBUGGING_REPLICA_ID`).
pub const ANY_REPLICA: i32 = -2;
/// The timestamp of a ListOffsets request that asks a replica for its clean offset. Kafka does not use it.
pub const CLEAN_OFFSET: i64 = -10_010;
const VERSION: i16 = 4;
const TIMEOUT: Duration = Duration::from_secs(2);
/// Bytes of the length before a frame.
const LENGTH_BYTES: usize = 4;

pub(super) struct Replicas<'a> {
    cleaner: &'a LogCleaner,
    runtime: Option<LocalRuntime>,
    /// These nodes did not answer, and are not asked again in this round.
    silent: BTreeSet<BrokerId>,
}

impl<'a> Replicas<'a> {
    pub(super) fn new(cleaner: &'a LogCleaner) -> Self {
        Replicas { cleaner, runtime: None, silent: BTreeSet::new() }
    }

    /// Returns the lowest clean offset of the other replicas: 0 if one does not answer, `Offset::MAX` if there are none.
    pub(super) fn shared_offset(&mut self, id: LogId) -> Offset {
        let (cleaner, image) = (self.cleaner, self.cleaner.metadata.image());
        let Some((topic, partition)) = image.topic_by_id(id.topic).zip(image.partition(id.topic, id.partition)) else {
            return 0;
        };
        if !cleaner.cluster_client.is_in_cluster() {
            return cleaner.lowest_reported(id, partition, None);
        }
        let asked = message!(ListOffsetsPartition {
            partition_index: id.partition,
            current_leader_epoch: partition.leader_epoch,
            timestamp: CLEAN_OFFSET
        });
        let topics =
            vec![message!(ListOffsetsTopic { name: StrBytes::from(topic.name.to_string()), partitions: vec![asked] })];
        let request = message!(ListOffsetsRequest { replica_id: ANY_REPLICA, topics });
        let others = partition.replicas.iter().filter(|replica| **replica != cleaner.config.node_id);
        others.map(|replica| self.clean_offset(*replica, &request).unwrap_or(0)).min().unwrap_or(Offset::MAX)
    }

    fn clean_offset(&mut self, replica: BrokerId, request: &ListOffsetsRequest) -> Option<Offset> {
        if !self.silent.insert(replica) {
            return None;
        }
        self.runtime = self.runtime.take().or_else(|| chronik_runtime::thread::event_loop().ok());
        let asked = async { tokio::time::timeout(TIMEOUT, ask(&self.cleaner.cluster_client, replica, request)).await };
        let response = self.runtime.as_ref()?.block_on(asked).ok()??;
        self.silent.remove(&replica);
        let answer = response.topics.first()?.partitions.first()?;
        (answer.error_code == 0).then_some(answer.offset)
    }
}

async fn ask(client: &ClusterClient, replica: BrokerId, request: &ListOffsetsRequest) -> Option<ListOffsetsResponse> {
    let mut buffer = bytes::BytesMut::new();
    encode_request(&mut buffer, 0, None, request, VERSION).ok()?;
    let frame = client.exchange_with_other(replica, buffer.freeze().slice(LENGTH_BYTES..)).await;
    let frame = frame.filter(|frame| frame.len() > LENGTH_BYTES)?.slice(LENGTH_BYTES..);
    decode_response(frame, VERSION).ok().map(|(_, response)| response)
}
