//! The compaction of a partition with four records per key.

use anyhow::{Context, Result};

use super::{Neighbour, PRODUCER_TOPICS};
use crate::figures::compaction::{BYTES_PER_KEY, Log};
use crate::lab::Lab;
use crate::peer::Peer;
use crate::process::Broker;
use crate::session::{Session, wait_until};
use crate::topic::Topic;

struct Compaction {
    current: Option<(Topic, Log)>,
    jobs: usize,
    keys: usize,
    peer: Peer,
    node: Broker,
}

pub(super) fn launch(lab: &mut Lab, peer: Peer, bytes: usize) -> Result<Box<dyn Neighbour>> {
    let node = lab.with_settings(&[("log.cleaner.backoff.ms", "20")], |lab| lab.warm(peer))?;
    Topic::create(&node, peer, PRODUCER_TOPICS[0], 1)?;
    Ok(Box::new(Compaction { current: None, jobs: 0, keys: bytes / BYTES_PER_KEY, peer, node }))
}

impl Neighbour for Compaction {
    fn prepare(&mut self) -> Result<()> {
        self.current.take().map_or(Ok(()), |(topic, _)| topic.delete())?;
        self.node.wait_until_idle()?;
        self.jobs += 1;
        let name = format!("compacted-{}", self.jobs);
        let topic = Topic::create(&self.node, self.peer, &name, 1)?;
        let mut log = Log { session: Session::open(&self.node)?, topic: name, keys: self.keys };
        log.fill()?;
        self.current = Some((topic, log));
        Ok(())
    }

    fn nodes(&self) -> Vec<(&Broker, &'static str)> {
        vec![(&self.node, PRODUCER_TOPICS[0])]
    }

    fn work(&mut self) -> Result<()> {
        let (_, log) = self.current.as_mut().context("not prepared")?;
        log.configure("cleanup.policy", "compact")?;
        wait_until("compaction", || log.is_compacted())
    }
}
