//! Several connections between two nodes: their number, the partitions on each, and faults of a single one.

use chronik_state::ids::BrokerId;
use chronik_state::partition::lanes::Lane;

use super::World;
use crate::cluster::places::{Place, log_id};
use crate::random::Random;

pub(super) const THREADS_MAX: u8 = 4;

impl World {
    /// Returns the number of replication threads of a node's present process.
    pub(super) fn thread_count(&self, id: BrokerId) -> u8 {
        let mut random = Random::new(self.seed << 24 ^ u64::from(self.nodes[&id].life) << 8 ^ id as u64);
        if self.has_lanes { *random.pick(&[1, 2, 2, 3, 3, THREADS_MAX, THREADS_MAX]) } else { 1 }
    }

    /// Returns the number of lanes that node `id` uses with `peer`.
    pub(super) fn lane_count(&self, id: BrokerId, peer: BrokerId) -> u8 {
        self.links.get(&(id.min(peer), id.max(peer))).map_or(1, |link| link.lane_counts[usize::from(id > peer)].max(1))
    }

    /// Returns a lane on which `from` may send a message of this partition.
    pub(super) fn lane_of(&self, from: BrokerId, to: BrokerId, place: Place) -> Lane {
        let count = self.lane_count(from, to);
        let lanes = (self.number..).map(|turn| Lane { index: (turn % u64::from(count)) as u8, count });
        lanes.take(count.into()).find(|lane| lane.carries(log_id(place))).expect("every partition has a lane")
    }

    pub(super) fn is_connected(&mut self, id: BrokerId, peer: BrokerId, place: Place) -> bool {
        let lane = self.lane_of(id, peer, place);
        self.connection(id, peer, lane.index).connected
    }

    /// Returns the replicas of node `id` that use this lane with `peer`.
    pub(super) fn places_on(&self, id: BrokerId, peer: BrokerId, index: u8) -> Vec<Place> {
        let lane = Lane { index, count: self.lane_count(id, peer) };
        self.places(id).into_iter().filter(|place| lane.carries(log_id(*place))).collect()
    }

    /// Sometimes breaks one lane of a node, lets it hang, or holds its messages back.
    pub(super) fn trouble_lane(&mut self, id: BrokerId) {
        for peer in self.ids() {
            if !self.has_lanes || peer == id || self.random.chance(70) {
                continue;
            }
            let count = self.lane_count(id, peer);
            let (lane, until_ms) = (self.random.below(count.into()) as u8, self.now_ms + self.soon(3_000));
            let fault = self.random.below(3) as usize;
            self.note(|| format!("--- lane {lane} between {id} and {peer} {}", ["breaks", "hangs", "is held"][fault]));
            let connection = self.connection(id, peer, lane);
            match fault {
                0 => self.break_lane(id, peer, lane),
                1 => connection.hangs_until_ms = until_ms,
                _ => connection.last_arrival_ms = connection.last_arrival_ms.map(|at_ms| at_ms.max(until_ms)),
            }
        }
    }

    /// Checks that the leaders which get no ticks would do nothing at one.
    pub(super) fn check_settled_leaders(&self, id: BrokerId) -> Result<(), String> {
        let mut replicas =
            self.nodes[&id].running.iter().filter(|_| self.has_lanes).flat_map(|running| &running.replicas);
        match replicas.find(|(_, replica)| replica.misses_tick(self.clock_ms(id))) {
            Some((place, _)) => Err(format!("a settled leader needs no tick: that of {place} on node {id} does")),
            None => Ok(()),
        }
    }
}
