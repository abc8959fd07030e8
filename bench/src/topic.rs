//! A topic on a broker under measurement.

use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use chronik_load::{BatchShape, Cluster, ConsumeLoad, Consumed, Offsets, ProduceLoad, Produced, Target, Until};

use crate::kafka;
use crate::peer::Peer;
use crate::process::Broker;

const DELETE_TIMEOUT: Duration = Duration::from_secs(180);
/// Space that a broker may keep after a topic is deleted: its write-ahead log, and files for reuse.
const RETAINED_BYTES: u64 = 2 << 30;

/// A topic that is there as long as nobody deletes it.
pub(crate) struct Topic {
    pub(crate) target: Target,
    /// Absent for the floor, which is not asked for anything but records.
    cluster: Option<Cluster>,
    /// The directory of a Kafka broker, which removes files in the background.
    kafka_directory: Option<PathBuf>,
    /// The floor begins its file anew when the last connection has left.
    _open: TcpStream,
}

impl Topic {
    /// Creates it, with the settings of the peer's class.
    pub(crate) fn create(broker: &Broker, peer: Peer, name: &str, partitions: usize) -> Result<Topic> {
        let address = SocketAddr::from(([127, 0, 0, 1], broker.port));
        let open = TcpStream::connect(address)?;
        let kafka_directory = (peer.process() == Peer::Kafka).then(|| broker.directory().to_owned());
        if !peer.has_topics() {
            return Ok(Topic {
                target: Target::plain(address, name, partitions),
                cluster: None,
                kafka_directory,
                _open: open,
            });
        }
        let mut cluster = Cluster::connect(&address.to_string())?;
        let target = cluster.create_topic(name, partitions, peer.topic_settings())?;
        Ok(Topic { target, cluster: Some(cluster), kafka_directory, _open: open })
    }

    /// Calls `run` with a new topic, deletes the topic, and waits until its space is free and the disk is idle.
    pub(crate) fn temporary<T>(
        broker: &Broker,
        peer: Peer,
        name: &str,
        partitions: usize,
        run: impl FnOnce(&Topic) -> Result<T>,
    ) -> Result<T> {
        let before = broker.disk_bytes();
        let topic = Topic::create(broker, peer, name, partitions)?;
        let outcome = run(&topic)?;
        topic.delete()?;
        wait_for_removal(name, || broker.disk_bytes() <= before + RETAINED_BYTES)?;
        broker.wait_until_idle()?;
        Ok(outcome)
    }

    pub(crate) fn produce(&self, load: &ProduceLoad) -> Result<Produced> {
        Ok(chronik_load::produce(&self.target, load)?)
    }

    /// Reads it from its beginning, `readers` times at once, in pieces of so many bytes.
    pub(crate) fn read(&mut self, records: u64, readers: usize, piece: u32) -> Result<Consumed> {
        let load = ConsumeLoad {
            groups: readers,
            max_bytes: piece,
            partition_max_bytes: piece,
            once: true,
            threads: readers,
            ..ConsumeLoad::new(Until::Records(records * readers as u64))
        };
        let offsets = self.offsets()?;
        Ok(chronik_load::consume(&self.target, &load, &offsets)?)
    }

    pub(crate) fn offsets(&mut self) -> Result<Offsets> {
        match &mut self.cluster {
            Some(cluster) => Ok(cluster.offsets(&self.target)?),
            None => Ok(Offsets::first_of(&self.target)?),
        }
    }

    pub(crate) fn delete(mut self) -> Result<()> {
        if let Some(cluster) = &mut self.cluster {
            cluster.delete_topic(self.target.topic())?;
        }
        let Some(directory) = &self.kafka_directory else { return Ok(()) };
        wait_for_removal(self.target.topic(), || !kafka::has_files(directory, self.target.topic()))
    }
}

fn wait_for_removal(topic: &str, is_removed: impl Fn() -> bool) -> Result<()> {
    let deadline = Instant::now() + DELETE_TIMEOUT;
    while !is_removed() {
        ensure!(Instant::now() < deadline, "topic `{topic}` still has files {DELETE_TIMEOUT:?} after its deletion");
        std::thread::sleep(Duration::from_millis(50));
    }
    Ok(())
}

/// Batches of so many records of 1 KiB, as fast as they are acknowledged.
pub(crate) fn batches(records_in_batch: usize, batches: usize, in_flight: usize) -> ProduceLoad {
    ProduceLoad {
        in_flight,
        ..ProduceLoad::new(
            BatchShape::plain(records_in_batch, RECORD_BYTES),
            Until::Records((records_in_batch * batches) as u64),
        )
    }
}

/// Returns a load that fills a topic with so many bytes, in batches of 100 KiB.
pub(crate) fn backlog(bytes: usize) -> ProduceLoad {
    batches(100, bytes.div_ceil(100 * RECORD_BYTES), 32)
}

/// Length of a value, unless a figure says otherwise.
pub(crate) const RECORD_BYTES: usize = 1024;
