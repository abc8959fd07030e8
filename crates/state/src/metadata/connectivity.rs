//! The metadata leader gives way to a voter that is connected to more nodes.
//!
//! Raft keeps any leader that a majority hears. That leader fences the nodes that it does not hear, although they and
//! their links for records may be sound.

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
    /// The voter that is better connected than the leader, and the time since which it is.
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

    /// Returns the one of the `voters` that has been better connected than `leader` for `patience_ms`, at most once in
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
        let best = self.better_voter(image, leader, voters).filter(|_| upheld(Rule::BestConnectedVoterLeads))?;
        let since_ms = earlier.filter(|(id, _)| *id == best).map_or(now_ms, |(_, since_ms)| since_ms);
        if now_ms - since_ms >= patience_ms {
            return Some(best);
        }
        self.better = Some((best, since_ms));
        None
    }

    fn better_voter(&self, image: &Image, leader: BrokerId, voters: &[BrokerId]) -> Option<BrokerId> {
        image.brokers().find(|broker| broker.fenced)?;
        let connected = |id: BrokerId| {
            let connects_back = |peer: &&BrokerId| {
                !image.is_active(**peer) || self.peers.get(*peer).is_none_or(|peers| peers.contains(&id))
            };
            Some(self.peers.get(&id)?.iter().filter(connects_back).count())
        };
        let stays = |id: &&BrokerId| image.broker(**id).is_some_and(|node| node.may_lead() && !node.is_leaving());
        let (most, best) = voters.iter().filter(stays).filter_map(|id| Some((connected(*id)?, *id))).max()?;
        (most > connected(leader)?).then_some(best)
    }
}
