//! The source, and the two ways to copy a topic from it to a node in another site.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use chronik_load::{Cluster, LoadError, Target};
use rustix::process::Signal;

use crate::kafka;
use crate::lab::Lab;
use crate::network::Network;
use crate::process::{Broker, CONFIG, free_port};

/// The machine of the source.
pub(super) const EAST: usize = 0;
/// The machine of both destinations and of MirrorMaker, which is faster as a remote consumer than as a remote producer.
pub(super) const WEST: usize = 1;
/// The thread of a node that runs its links.
const THREAD: &str = "links";
const START: Duration = Duration::from_secs(60);
/// Replaces the broker's heap by that of `connect-mirror-maker.sh`.
const MIRROR_MAKER_HEAP: [&str; 2] = ["-Xms256M", "-Xmx2G"];
/// With its defaults, MirrorMaker has one task, which fetches through a buffer of 64 KiB and has one request of 16 KiB per
/// partition in flight.
pub(super) const MIRROR_MAKER_TUNING: &[&str] = &[
    "tasks.max=2",
    "east.consumer.receive.buffer.bytes=-1",
    "east.consumer.max.partition.fetch.bytes=8388608",
    "west.producer.send.buffer.bytes=-1",
    "west.producer.batch.size=131072",
    "west.producer.buffer.memory=134217728",
    "west.producer.enable.idempotence=true",
    "west.producer.max.in.flight.requests.per.connection=5",
];
/// Like a link, it keeps the names of topics, reads committed records and writes nothing to the source.
const MIRROR_MAKER_SETTINGS: &str = "clusters=east, west
east->west.enabled=true
replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy
east.consumer.isolation.level=read_committed
offset-syncs.topic.location=target
emit.heartbeats.enabled=false
plugin.discovery=service_load
replication.factor=1
checkpoints.topic.replication.factor=1
heartbeats.topic.replication.factor=1
offset-syncs.topic.replication.factor=1
west.config.storage.replication.factor=1
west.offset.storage.replication.factor=1
west.status.storage.replication.factor=1
west.offset.storage.partitions=1
west.status.storage.partitions=1
west.scheduled.rebalance.max.delay.ms=0
west.session.timeout.ms=50000
";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Link,
    MirrorMaker,
}

/// A destination node that receives one topic of the source.
pub(super) struct Copier {
    pub(super) kind: Kind,
    /// The topic at the source.
    pub(super) original: Target,
    source: Cluster,
    copy: Target,
    destination: Cluster,
    mirror_maker: Option<Broker>,
    node: Broker,
}

/// Processor time in seconds, or resident memory in MiB.
#[derive(Clone, Copy)]
pub(super) struct Usage {
    /// Of the destination node, and of MirrorMaker if there is one.
    pub(super) whole: f64,
    /// Of MirrorMaker's process, or of the link's thread. NaN for the memory of a link.
    pub(super) own: f64,
}

impl Kind {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Kind::Link => "link",
            Kind::MirrorMaker => "MirrorMaker 2",
        }
    }
}

/// Starts the source. It acknowledges from the page cache, so that its producers do not wait for the destinations' disk.
pub(super) fn source(lab: &mut Lab, network: &Network) -> Result<Broker> {
    node(lab, network, EAST, "[storage]\nsync = \"interval\"\n")
}

impl Copier {
    /// Creates a topic at the source, and waits until the destination has it too.
    pub(super) fn start(
        lab: &mut Lab,
        network: &Network,
        from: &Broker,
        kind: Kind,
        partitions: usize,
    ) -> Result<Copier> {
        let mut source = Cluster::connect(&from.address().to_string())?;
        let topic = lab.topic_name("copied");
        let original = source.create_topic(&topic, partitions, &[])?;
        let (node, mirror_maker) = match kind {
            Kind::Link => (node(lab, network, WEST, &link_tables(from, &topic))?, None),
            Kind::MirrorMaker => {
                let node = node(lab, network, WEST, "")?;
                let mirror_maker = mirror_maker(lab, network, from, &node, &topic)?;
                (node, Some(mirror_maker))
            }
        };
        let mut destination = Cluster::connect(&node.address().to_string())?;
        let deadline = Instant::now() + START;
        while let Err(LoadError::NoTopic(_)) = destination.placement(&topic) {
            let log = || log_end(mirror_maker.as_ref().unwrap_or(&node).directory());
            ensure!(Instant::now() < deadline, "the destination has no topic after {START:?}; the log ends: {}", log());
            std::thread::sleep(Duration::from_millis(100));
        }
        let copy = destination.wait_for_topic(&topic, partitions)?;
        Ok(Copier { kind, original, source, copy, destination, mirror_maker, node })
    }

    /// Calls `run` while the process that copies is stopped.
    pub(super) fn stopped<T>(&self, run: impl FnOnce() -> Result<T>) -> Result<T> {
        self.process().signal(Signal::STOP)?;
        let outcome = run();
        self.process().signal(Signal::CONT)?;
        outcome
    }

    pub(super) fn source_ends(&mut self) -> Result<Vec<u64>> {
        Ok(self.source.end_offsets(&self.original)?)
    }

    pub(super) fn destination_ends(&mut self) -> Result<Vec<u64>> {
        Ok(self.destination.end_offsets(&self.copy)?)
    }

    pub(super) fn cpu_seconds(&self) -> Result<Usage> {
        let node = self.node.cpu_seconds()?;
        if let Some(mirror_maker) = &self.mirror_maker {
            let own = mirror_maker.cpu_seconds()?;
            return Ok(Usage { whole: node + own, own });
        }
        let threads = self.node.thread_cpu_seconds()?.into_values().filter(|(name, _)| name == THREAD);
        let own = threads.map(|(_, seconds)| seconds).reduce(|sum, seconds| sum + seconds);
        Ok(Usage { whole: node, own: own.with_context(|| format!("the node has no thread `{THREAD}`"))? })
    }

    pub(super) fn resident_mib(&self) -> Result<Usage> {
        let own = self.mirror_maker.as_ref().map(Broker::resident_mib).transpose()?;
        Ok(Usage { whole: self.node.resident_mib()? + own.unwrap_or(0.0), own: own.unwrap_or(f64::NAN) })
    }

    /// Returns the last lines of the log of the process that copies.
    pub(super) fn log_end(&self) -> String {
        log_end(self.process().directory())
    }

    fn process(&self) -> &Broker {
        self.mirror_maker.as_ref().unwrap_or(&self.node)
    }
}

fn link_tables(source: &Broker, topic: &str) -> String {
    format!(
        "[cluster.datacenters]\nlocal = \"west\"\nremotes = [\"east\"]\nreplication_mode = \"async\"\n\
         [cluster.datacenters.links.east]\nbootstrap = [\"{}\"]\ntopics = [\"{topic}\"]\n",
        source.address()
    )
}

fn node(lab: &mut Lab, network: &Network, machine: usize, tables: &str) -> Result<Broker> {
    let (directory, host, port) = (lab.node_directory()?, Network::address(machine), free_port()?);
    let config = directory.join(CONFIG);
    fs::write(&config, format!("[node.addresses]\nkafka = \"{host}:{port}\"\n{tables}"))?;
    let mut command = Command::new(&lab.programs.server);
    command.args(["start", "--config"]).arg(config).arg("--data-dir").arg(directory.join("data"));
    network.place(machine, &mut command);
    let node = Broker::start(command, port, directory)?.at(host);
    node.wait_for(START / 3).with_context(|| format!("the log ends: {}", log_end(node.directory())))?;
    Ok(node)
}

fn mirror_maker(
    lab: &mut Lab,
    network: &Network,
    source: &Broker,
    destination: &Broker,
    topic: &str,
) -> Result<Broker> {
    let directory = lab.node_directory()?;
    let mut command = mirror_maker_command(lab, &directory, source, destination, topic)?;
    network.place(WEST, &mut command);
    // It listens on no port.
    Broker::start(command, 0, directory)
}

pub(crate) fn mirror_maker_command(
    lab: &Lab,
    directory: &Path,
    source: &Broker,
    destination: &Broker,
    topic: &str,
) -> Result<Command> {
    let properties = directory.join("mm2.properties");
    let (east, west, tuning) = (source.address(), destination.address(), MIRROR_MAKER_TUNING.join("\n"));
    let own = format!("east.bootstrap.servers={east}\nwest.bootstrap.servers={west}\ntopics={topic}\n");
    fs::write(&properties, format!("{MIRROR_MAKER_SETTINGS}{own}{tuning}\n"))?;
    let jars = lab.programs.kafka_jars.as_deref().context("Apache Kafka's jars were not given")?;
    let mut command = kafka::client(jars, directory)?;
    command.args(MIRROR_MAKER_HEAP).arg("org.apache.kafka.connect.mirror.MirrorMaker").arg(properties);
    Ok(command)
}

/// The directory of a process is removed with it, so an error has to carry the log.
fn log_end(directory: &Path) -> String {
    let log = fs::read_to_string(directory.join("broker.log")).unwrap_or_default();
    let lines: Vec<&str> = log.lines().filter(|line| !line.starts_with('\t')).collect();
    lines[lines.len().saturating_sub(5)..].join(" / ")
}
