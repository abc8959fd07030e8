//! The upload of a partition's closed segments to a store in memory, so that only the node's disk is measured.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};

use super::{Neighbour, PRODUCER_TOPICS};
use crate::figures::tiering::{PENDING_UPLOAD, Store};
use crate::lab::Lab;
use crate::peer::Peer;
use crate::process::{Broker, CONFIG, free_port, server};
use crate::session::{Resource, Session, wait_until};
use crate::topic::{Topic, backlog};

const MEMORY: &str = "/dev/shm";
const SEGMENTS: usize = 8;

struct Upload {
    /// The topic, and the offset before which all segments are closed.
    current: Option<(Topic, i64)>,
    jobs: usize,
    bytes: usize,
    peer: Peer,
    session: Session,
    node: Broker,
    store: Store,
}

pub(super) fn launch(lab: &mut Lab, peer: Peer, bytes: usize) -> Result<Box<dyn Neighbour>> {
    let store = Store::start_in(lab, Some(Path::new(MEMORY)))?;
    let (directory, port) = (lab.node_directory()?, free_port()?);
    let command = server(lab.programs.chronik(peer)?, &directory, port, "commit", &[])?;
    fs::write(directory.join(CONFIG), fs::read_to_string(directory.join(CONFIG))? + &store.table)?;
    let node = Broker::start(command, port, directory)?;
    node.wait()?;
    lab.fill_wal(&node)?;
    Topic::create(&node, peer, PRODUCER_TOPICS[0], 1)?;
    Ok(Box::new(Upload { current: None, jobs: 0, bytes, peer, session: Session::open(&node)?, node, store }))
}

impl Neighbour for Upload {
    fn prepare(&mut self) -> Result<()> {
        self.current.take().map_or(Ok(()), |(topic, _)| topic.delete())?;
        self.node.wait_until_idle()?;
        self.store.delete_parts();
        self.jobs += 1;
        let name = format!("uploaded-{}", self.jobs);
        let topic = Topic::create(&self.node, self.peer, &name, 1)?;
        self.session.configure(Resource::Topic, &name, "segment.bytes", &(self.bytes / SEGMENTS).to_string())?;
        let records = topic.produce(&backlog(self.bytes))?.records;
        // These records close the last segment of the job, and are too few to close another.
        topic.produce(&backlog(self.bytes / SEGMENTS / 2))?;
        self.current = Some((topic, (records - records / SEGMENTS as u64 / 2) as i64));
        Ok(())
    }

    fn nodes(&self) -> Vec<(&Broker, &'static str)> {
        vec![(&self.node, PRODUCER_TOPICS[0])]
    }

    fn work(&mut self) -> Result<()> {
        let (topic, closed) = self.current.as_ref().context("not prepared")?;
        let name = topic.target.topic();
        self.session.configure(Resource::Topic, name, "remote.storage.enable", "true")?;
        wait_until("the upload", || Ok(self.session.list_offset(name, PENDING_UPLOAD)? >= *closed))
    }
}
