//! A consumer with the limits of Kafka's own, which reads a backlog of four partitions once.

use anyhow::Result;
use chronik_load::{ConsumeLoad, Until};

use super::{Neighbour, PRODUCER_TOPICS};
use crate::lab::Lab;
use crate::peer::Peer;
use crate::process::Broker;
use crate::topic::{Topic, backlog};

const PARTITIONS: usize = 4;

struct Reader {
    topic: Topic,
    records: u64,
    node: Broker,
}

pub(super) fn launch(lab: &mut Lab, peer: Peer, bytes: usize) -> Result<Box<dyn Neighbour>> {
    let node = lab.warm(peer)?;
    Topic::create(&node, peer, PRODUCER_TOPICS[0], 1)?;
    let topic = Topic::create(&node, peer, "backlog", PARTITIONS)?;
    let records = topic.produce(&backlog(bytes))?.records;
    Ok(Box::new(Reader { topic, records, node }))
}

impl Neighbour for Reader {
    fn prepare(&mut self) -> Result<()> {
        Ok(())
    }

    fn nodes(&self) -> Vec<(&Broker, &'static str)> {
        vec![(&self.node, PRODUCER_TOPICS[0])]
    }

    fn work(&mut self) -> Result<()> {
        let (load, offsets) = (ConsumeLoad::new(Until::Records(self.records)), self.topic.offsets()?);
        chronik_load::consume(&self.topic.target, &ConsumeLoad { once: true, ..load }, &offsets)?;
        Ok(())
    }
}
