//! The leaders of the partitions that a producer or consumer works on, and its connections to them: one each, for one
//! exchange at a time.

use std::collections::{HashMap, HashSet};
use std::hash::Hash;

use crate::{Broker, ClusterError, NodeClient, Settings};

/// Leaders of partitions, which are named by `P`.
#[derive(Debug)]
pub(crate) struct Leaders<P> {
    of_partition: HashMap<P, Broker>,
    busy: HashSet<i32>,
    idle: HashMap<i32, NodeClient>,
}

/// A connection to a leader, which may still have to be opened.
#[derive(Debug)]
pub(crate) struct Line {
    pub(crate) broker: Broker,
    node: Option<NodeClient>,
}

impl<P> Default for Leaders<P> {
    fn default() -> Leaders<P> {
        Leaders { of_partition: HashMap::new(), busy: HashSet::new(), idle: HashMap::new() }
    }
}

impl<P: Eq + Hash> Leaders<P> {
    pub(crate) fn learn(&mut self, partition: P, leader: Broker) {
        self.of_partition.insert(partition, leader);
    }

    pub(crate) fn forget(&mut self, partition: &P) {
        self.of_partition.remove(partition);
    }

    pub(crate) fn get(&self, partition: &P) -> Option<&Broker> {
        self.of_partition.get(partition)
    }

    /// Whether the leader of a partition is known, and its connection is in use.
    pub(crate) fn is_busy(&self, partition: &P) -> bool {
        self.get(partition).is_some_and(|leader| self.busy.contains(&leader.id))
    }

    /// Takes the connection to a broker. None while it is in use.
    pub(crate) fn take(&mut self, broker: &Broker) -> Option<Line> {
        let is_free = self.busy.insert(broker.id);
        is_free.then(|| Line { broker: broker.clone(), node: self.idle.remove(&broker.id) })
    }

    /// Gives it back, without a connection if that failed.
    pub(crate) fn put(&mut self, broker_id: i32, node: Option<NodeClient>) {
        self.busy.remove(&broker_id);
        self.idle.extend(node.map(|node| (broker_id, node)));
    }
}

impl Line {
    /// Returns the connection, opened if need be.
    pub(crate) async fn node(&mut self, settings: &Settings) -> Result<NodeClient, ClusterError> {
        let address = settings.address_of(self.broker.id, self.broker.address());
        match self.node.take().filter(|node| node.address() == address) {
            Some(mut node) => {
                node.connection().set_timeout(settings.request_timeout);
                Ok(node)
            }
            None => NodeClient::connect(&address, settings).await.map_err(|source| ClusterError::Advertised {
                broker_id: self.broker.id,
                address,
                source: source.into(),
            }),
        }
    }
}
