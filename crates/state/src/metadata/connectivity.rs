//! The metadata leader gives way to a voter that is connected to more nodes, or that has the disk space which it lacks.
//!
//! Raft keeps any leader that a majority hears. That leader fences the nodes that it does not hear, although they and
//! their links for records may be sound. And a leader without space refuses the new topics of the whole cluster.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::ids::{BrokerId, TimestampMs};
use crate::metadata::Image;
use crate::rule::{Rule, upheld};

/// The nodes' latest reports of their connections for the metadata. The metadata leader keeps them in memory.
#[derive(Debug, Default)]
pub struct Connectivity {
    /// The nodes to which each one has a connection. A fenced voter is among them only if its messages arrive too.
    peers: BTreeMap<BrokerId, Vec<BrokerId>>,
    /// Whether the disk of each node's metadata has space. A node before version 0.20.4 does not say.
    has_space: BTreeMap<BrokerId, Option<bool>>,
    /// The voter that would be a better leader, and the time since which it is.
    better: Option<(BrokerId, TimestampMs)>,
}

impl Connectivity {
    /// Notes the report in a heartbeat. A node before version 0.12 sends none.
    pub fn note(&mut self, id: BrokerId, peers: Option<Vec<BrokerId>>) {
        match peers {
            Some(peers) => self.peers.insert(id, peers),
            None => self.peers.remove(&id),
        };
    }

    /// Notes another report in the same heartbeat.
    pub fn note_space(&mut self, id: BrokerId, has_space: Option<bool>) {
        self.has_space.insert(id, has_space);
    }

    /// Returns whether a node has reported that it would refuse new topics.
    pub fn lacks_space(&self, id: BrokerId) -> bool {
        self.has_space.get(&id) == Some(&Some(false))
    }

    /// Returns the one of the `voters` that has been a better leader than `leader` for `patience_ms`, at most once in
    /// that time.
    pub fn successor(
        &mut self,
        image: &Image,
        leader: BrokerId,
        voters: &[BrokerId],
        patience_ms: i64,
        now_ms: TimestampMs,
    ) -> Option<BrokerId> {
        let earlier = self.better.take();
        let has_fenced = image.brokers().any(|broker| broker.fenced) && upheld(Rule::BestConnectedVoterLeads);
        let best = has_fenced.then(|| self.better_voter(image, leader, voters)).flatten();
        let best = best.or_else(|| self.voter_with_space(image, leader, voters))?;
        let since_ms = earlier.filter(|(id, _)| *id == best).map_or(now_ms, |(_, since_ms)| since_ms);
        if now_ms - since_ms >= patience_ms {
            return Some(best);
        }
        self.better = Some((best, since_ms));
        None
    }

    /// No voter is better connected than that one, or it would fence a node and give way again.
    fn voter_with_space(&self, image: &Image, leader: BrokerId, voters: &[BrokerId]) -> Option<BrokerId> {
        let is_fit = |id: &BrokerId| {
            self.has_space.get(id) == Some(&Some(true))
                && stays(image, *id)
                && self.better_voter(image, *id, voters).is_none()
        };
        self.lacks_space(leader).then(|| voters.iter().copied().find(is_fit))?
    }

    fn better_voter(&self, image: &Image, leader: BrokerId, voters: &[BrokerId]) -> Option<BrokerId> {
        let connected = |id: BrokerId| {
            let connects_back = |peer: &&BrokerId| {
                !image.is_active(**peer) || self.peers.get(*peer).is_none_or(|peers| peers.contains(&id))
            };
            Some(self.peers.get(&id)?.iter().filter(connects_back).count())
        };
        let staying = voters.iter().filter(|id| stays(image, **id));
        let (most, best) = staying.filter_map(|id| Some((connected(*id)?, *id))).max()?;
        (most > connected(leader)?).then_some(best)
    }
}

fn stays(image: &Image, id: BrokerId) -> bool {
    image.broker(id).is_some_and(|node| node.may_lead() && !node.is_leaving())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::record::{BrokerRecord, Record};

    #[test]
    fn a_full_leader_gives_way_only_to_a_voter_that_would_stay() {
        let mut image = Image::default();
        for id in 1..=3 {
            let broker = BrokerRecord::unregistered(id, [id as u8; 16], Vec::new(), None);
            image.apply(&Record::Broker(BrokerRecord { fenced: false, ..broker }));
        }
        let successor = |has_space: [Option<bool>; 3], peers: [&[BrokerId]; 3]| {
            let mut connectivity = Connectivity::default();
            for ((id, has_space), peers) in (1..).zip(has_space).zip(peers) {
                connectivity.note(id, Some(peers.to_vec()));
                connectivity.note_space(id, has_space);
            }
            connectivity.successor(&image, 1, &[1, 2, 3], 0, 0)
        };
        let (full, free, all) = (Some(false), Some(true), [&[2, 3][..], &[1, 3], &[1, 2]]);
        assert_eq!(successor([full, full, free], all), Some(3));
        assert_eq!(successor([free, free, free], all), None);
        assert_eq!(successor([full, full, None], all), None);
        assert_eq!(successor([full, free, free], [&[2, 3], &[1], &[1]]), None);
    }
}
