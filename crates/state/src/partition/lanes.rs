//! Divides the partitions that one node replicates to another among several connections, the *lanes* (ADR 0074).
//!
//! Lane `i` belongs to replication thread `i` on both nodes. Sessions keep the records safe on any connection. The rules
//! here keep them moving.

use crate::ids::LogId;
use crate::rule::{Rule, upheld};

/// The most lanes between two nodes, and so the most replication threads.
pub const LANES_MAX: u8 = 16;

/// 2³² divided by the golden ratio. Its multiples spread evenly, also if a node leads only every n-th partition.
const GOLDEN: u32 = 0x9e37_79b9;

/// One of the connections from a leader's node to a follower's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Lane {
    /// Below `count`.
    pub index: u8,
    /// The number of lanes between the two nodes.
    pub count: u8,
}

impl Lane {
    /// The connection of two nodes that have no other.
    pub const ONLY: Lane = Lane { index: 0, count: 1 };

    /// Returns the lane of a partition. Both nodes compute it, so it is part of the protocol.
    #[inline]
    pub fn of(id: LogId, count: u8) -> Lane {
        let [.., a, b, c, d] = id.topic.0;
        let hash = u32::from_be_bytes([a, b, c, d]).wrapping_add(id.partition.cast_unsigned()).wrapping_mul(GOLDEN);
        Lane { index: ((u64::from(hash) * u64::from(count)) >> 32) as u8, count }
    }

    /// Returns whether the messages of a partition use this lane.
    #[inline]
    pub fn carries(self, id: LogId) -> bool {
        Lane::of(id, self.count) == self || !upheld(Rule::PartitionsKeepToOneLane)
    }
}

/// Returns the number of lanes that a node uses with another, from the numbers that each of them can serve.
pub fn agreed_count(own: u8, other: u8) -> u8 {
    if upheld(Rule::LanesAreAgreed) { own.min(other) } else { own }
}

/// Returns the number of replication threads beside so many reactors. With TLS, replication is half of a node's work.
pub fn thread_count(reactors: usize) -> u8 {
    (reactors / 2).clamp(1, LANES_MAX.into()) as u8
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::TopicId;

    fn index(topic: u8, partition: i32, count: u8) -> u8 {
        Lane::of(LogId { topic: TopicId([topic; 16]), partition }, count).index
    }

    #[test]
    fn the_hash_is_as_documented() {
        assert_eq!([0, 1, 2, 3, 4].map(|partition| index(0, partition, 8)), [0, 4, 1, 6, 3]);
        assert_eq!(index(7, 3, 16), 1);
    }

    #[test]
    fn the_leaderships_of_one_node_spread_over_all_lanes() {
        for nodes in 1..=16 {
            for count in 1..=LANES_MAX {
                let mut loads = [0; LANES_MAX as usize];
                (0..20 * i32::from(count)).for_each(|led| loads[usize::from(index(9, led * nodes, count))] += 1);
                assert!(loads[..count.into()].iter().all(|load| (10..=30).contains(load)), "{nodes} nodes: {loads:?}");
            }
        }
    }
}
