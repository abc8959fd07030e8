//! Producer ids are handed out in blocks (KIP-730): no id twice, even if a block is lost with its broker.
//!
//! A producer keeps its id when its address leads to another cluster, which must not give that id to a second producer. So each
//! cluster has its own range, and its blocks lie at random distances (ADR 0061).

use alloc::vec;

use crate::ids::{BrokerId, ProducerId};
use crate::metadata::record::{ProducerIdsRecord, Record};
use crate::metadata::{Controller, Decision, Image, MetadataError};

/// Ids of a block.
pub const PRODUCER_IDS_PER_BLOCK: i64 = 1000;
/// The widest gap before a block. Gaps separate a cluster from an earlier copy of its data directories.
const GAP_MAX: u32 = 1 << 26;
/// Apache Kafka and the versions before 0.12 count from 0, and stay below this id.
const BASE_MIN: ProducerId = 1 << 51;
/// With these, ids stay below 2⁵³ for about 2²⁶ blocks, so that JavaScript and `jq` read them exactly.
const BASE_BITS: u32 = 52;

/// Ids that are a broker's to give away: `first` and the ones behind it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProducerIdBlock {
    /// The smallest of them.
    pub first: ProducerId,
    /// How many there are.
    pub count: i64,
}

/// Returns whether an id comes from a cluster that counts from 0. Another such cluster may have given it too.
pub fn is_counted_from_zero(id: ProducerId) -> bool {
    id < BASE_MIN
}

impl Image {
    /// Moves an allocated block into the range of this cluster. The node that uses the block does that, because the metadata
    /// leader may run an earlier version.
    pub fn in_own_range(&self, block: ProducerIdBlock) -> ProducerIdBlock {
        ProducerIdBlock { first: block.first + base_of(self.cluster_id().unwrap_or_default()), ..block }
    }
}

impl Controller {
    /// Gives a broker a block of ids that no broker of this cluster ever had. `random` chooses the gap before it.
    pub fn allocate_producer_ids(
        &self,
        broker_id: BrokerId,
        broker_epoch: i64,
        random: u32,
    ) -> Decision<Result<ProducerIdBlock, MetadataError>> {
        if let Err(error) = self.check_broker(broker_id, broker_epoch) {
            return Decision::refuse(error);
        }
        let first = self.image.next_producer_id().saturating_add((random % GAP_MAX).into());
        let Some(next) = first.checked_add(PRODUCER_IDS_PER_BLOCK).filter(|next| *next < ProducerId::MAX / 2) else {
            return Decision::refuse(MetadataError::InvalidRequest("Exhausted all producer IDs.".into()));
        };
        let record = Record::ProducerIds(ProducerIdsRecord { broker_id, next });
        Decision { records: vec![record], reply: Ok(ProducerIdBlock { first, count: PRODUCER_IDS_PER_BLOCK }) }
    }
}

/// Returns the first id of a cluster. All versions must compute the same.
fn base_of(cluster_id: &str) -> ProducerId {
    let mix = |hash: u64, byte: u8| (hash.rotate_left(29) ^ u64::from(byte)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    BASE_MIN + (cluster_id.bytes().fold(1, mix) >> (u64::BITS - BASE_BITS)) as ProducerId
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clusters_with_similar_ids_have_distant_ranges_that_a_double_holds() {
        let mut bases: Vec<_> = (0..100).map(|number| base_of(&format!("cluster-{number}"))).collect();
        bases.extend([0, 1 << 53]);
        bases.sort_unstable();
        assert!(bases.windows(2).all(|pair| pair[1] - pair[0] > 1 << 32), "{bases:?}");
        assert_eq!((bases[0], bases[101]), (0, 1 << 53));
    }
}
