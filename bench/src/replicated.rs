//! A topic with a replica on each of three nodes, whose kind of commit is checked before it is measured.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use anyhow::{Context, Result, ensure};
use chronik_client::Partition;
use chronik_load::{Cluster, ProduceLoad, Produced, Target};

use crate::peer::Peer;
use crate::session::{Session, wait_until};
use crate::topic::batches;
use crate::trio::{NODES, Trio};

pub(crate) struct Replicated {
    target: Target,
    cluster: Cluster,
    peer: Peer,
    http: Vec<SocketAddr>,
}

impl Replicated {
    /// Creates one partition on the nodes at these positions, of which the first leads.
    pub(crate) fn on(trio: &Trio, peer: Peer, name: &str, replicas: [usize; NODES]) -> Result<Replicated> {
        let ids = replicas.map(|at| at as i32 + 1);
        Session::open(trio.broker(replicas[0]))?.create_assigned_topic(name, &ids, peer.topic_settings())?;
        let mut cluster = Cluster::connect(&trio.broker(replicas[0]).address().to_string())?;
        let target = cluster.wait_for_topic(name, 1)?;
        Replicated { target, cluster, peer, http: trio.http() }.warm()?.led_by(replicas[0])
    }

    /// Creates partitions where the cluster places them, with these configs beside those of the peer.
    pub(crate) fn placed(
        trio: &Trio,
        peer: Peer,
        name: &str,
        partitions: usize,
        configs: &[(&str, &str)],
    ) -> Result<Replicated> {
        let mut cluster = Cluster::connect(&trio.first().address().to_string())?;
        let target = cluster.create_topic(name, partitions, &[peer.topic_settings(), configs].concat())?;
        Ok(Replicated { target, cluster, peer, http: trio.http() })
    }

    /// Waits until all replicas take part, and commits a record in each partition.
    pub(crate) fn warm(mut self) -> Result<Replicated> {
        self.wait_for_replicas()?;
        self.produce(&batches(1, NODES * self.target.partitions(), 1))?;
        Ok(self)
    }

    /// Fails unless the node at this position leads all partitions.
    pub(crate) fn led_by(mut self, at: usize) -> Result<Replicated> {
        let id = at as i32 + 1;
        let partitions = self.partitions()?;
        ensure!(partitions.iter().all(|partition| partition.leader == Some(id)), "node {id} is to lead {partitions:?}");
        Ok(self)
    }

    pub(crate) fn name(&self) -> &str {
        self.target.topic()
    }

    pub(crate) fn produce(&self, load: &ProduceLoad) -> Result<Produced> {
        Ok(chronik_load::produce(&self.target, load)?)
    }

    /// Waits until all replicas are in sync. With quorum commit they must also be voters, and have the committed records.
    pub(crate) fn wait_for_replicas(&mut self) -> Result<()> {
        wait_until("three in-sync replicas", || Ok(self.partitions()?.iter().all(|known| known.isr.len() == NODES)))?;
        if self.peer != Peer::Quorum {
            return Ok(());
        }
        wait_until("three voters that have the committed records", || {
            let metrics = self.http.iter().map(|address| scrape(*address)).collect::<Result<String>>()?;
            let voters = values(&metrics, "chronik_partition_voters", self.name());
            let lags = values(&metrics, "chronik_replica_lag_committed_records", self.name());
            Ok(voters == vec![NODES as f64; self.target.partitions()] && lags.iter().all(|lag| *lag == 0.0))
        })
    }

    pub(crate) fn delete(mut self) -> Result<()> {
        Ok(self.cluster.delete_topic(self.target.topic())?)
    }

    fn partitions(&mut self) -> Result<Vec<Partition>> {
        Ok(self.cluster.placement(self.target.topic())?.partitions)
    }
}

fn scrape(address: SocketAddr) -> Result<String> {
    let (mut stream, mut text) = (TcpStream::connect(address).context("a node's HTTP port")?, String::new());
    stream.write_all(format!("GET /metrics HTTP/1.1\r\nhost: {address}\r\nconnection: close\r\n\r\n").as_bytes())?;
    stream.read_to_string(&mut text)?;
    ensure!(text.starts_with("HTTP/1.1 200"), "/metrics of {address}: {}", text.lines().next().unwrap_or_default());
    Ok(text)
}

/// Returns the values of a metric's lines for one topic.
fn values(metrics: &str, name: &str, topic: &str) -> Vec<f64> {
    let (start, label) = (format!("{name}{{"), format!("topic=\"{topic}\""));
    let lines = metrics.lines().filter(|line| line.starts_with(&start) && line.contains(&label));
    lines.filter_map(|line| line.rsplit(' ').next()?.parse().ok()).collect()
}
