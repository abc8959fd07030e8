//! The only replica of a partition, which moves back and forth between the first two of three nodes.

use anyhow::{Result, ensure};
use chronik_load::Cluster;

use super::{Neighbour, PRODUCER_TOPICS};
use crate::disk::allocated_bytes;
use crate::lab::Lab;
use crate::peer::Peer;
use crate::process::Broker;
use crate::session::{Session, wait_until};
use crate::topic::backlog;
use crate::trio::Trio;

const TOPIC: &str = "moved";

struct Move {
    session: Session,
    cluster: Cluster,
    /// The positions of the node that has the replica and of the one that gets it. Node ids begin at 1.
    ends: [usize; 2],
    bytes: u64,
    trio: Trio,
}

pub(super) fn launch(lab: &mut Lab, peer: Peer, bytes: usize) -> Result<Box<dyn Neighbour>> {
    let trio = Trio::launch(lab, peer)?;
    let mut session = Session::open(trio.first())?;
    let mut cluster = Cluster::connect(&format!("127.0.0.1:{}", trio.first().port))?;
    for (topic, node) in PRODUCER_TOPICS.into_iter().zip(1..).chain([(TOPIC, 1)]) {
        session.create_topic_on(topic, node)?;
        cluster.wait_for_topic(topic, 1)?;
    }
    chronik_load::produce(&cluster.describe_topic(TOPIC)?, &backlog(bytes))?;
    Ok(Box::new(Move { session, cluster, ends: [0, 1], bytes: bytes as u64, trio }))
}

impl Neighbour for Move {
    fn prepare(&mut self) -> Result<()> {
        let owner = [self.ends[0] as i32 + 1];
        wait_until("the end of the move", || Ok(self.cluster.placement(TOPIC)?.partitions[0].replicas == owner))?;
        let id = self.cluster.placement(TOPIC)?.id;
        let name: String = id.as_bytes().iter().map(|byte| format!("{byte:02x}")).collect();
        let [new, old] = [0, 1].map(|at| self.nodes()[at].0.directory().join("data/topics").join(&name));
        ensure!(new.exists(), "the replica is not in {}", new.display());
        wait_until("the removal of the old replica", || Ok(allocated_bytes(&old) < self.bytes / 10))
    }

    fn nodes(&self) -> Vec<(&Broker, &'static str)> {
        let nodes: Vec<_> = self.trio.brokers().collect();
        self.ends.iter().map(|&at| (nodes[at], PRODUCER_TOPICS[at])).collect()
    }

    fn work(&mut self) -> Result<()> {
        self.ends.reverse();
        let target = self.ends[0] as i32 + 1;
        self.session.reassign(TOPIC, vec![target])?;
        wait_until("the new replica", || Ok(self.cluster.placement(TOPIC)?.partitions[0].isr.contains(&target)))
    }
}
