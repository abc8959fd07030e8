//! Sustained streams from several producers, and the latency of small records beside such a stream.

use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use chronik_load::{BatchShape, ProduceLoad, Produced, Rhythm, Until};

use super::baseline;
use super::throughput::{BusiestThreads, ThreadMeter};
use crate::disk::Disk;
use crate::figure::{Figure, Measured, Outcome, turns};
use crate::lab::Lab;
use crate::peer::Peer;
use crate::topic::{RECORD_BYTES, Topic};
use crate::{machine, raw};

pub(crate) const LARGE: Figure = Figure {
    name: "large-batches",
    about: "batches of 900 records of 1 KiB from 4 producers to 4 partitions, five in flight per producer, at least \
            20 s and 10 GB per run; Kafka does not sync by default; for comparison, a file that grows to 4 GiB by \
            O_DIRECT writes of 4 MiB and is synced at the end",
    run: large,
};
pub(crate) const MEDIUM: Figure = Figure {
    name: "medium-batches",
    about: "batches of 10 records of 1 KiB from 16 producers to 64 partitions, five in flight per producer, 5 s per \
            run; Kafka does not sync by default",
    run: medium,
};
pub(crate) const LOCAL_DISK: Figure = Figure {
    name: "local-disk",
    about: "batches of 100 records of 1 KiB from 4 producers to 16 partitions, five in flight per producer, at least 5 s \
            and 10 GB per run; Kafka does not sync by default",
    run: local_disk,
};
pub(crate) const SMALL_BESIDE_LARGE: Figure = Figure {
    name: "small-beside-large",
    about: "200 synced records of 1 KiB per second on a topic and a connection of their own, each timed from the \
            moment when it was due, while 4 producers send batches of 900 KiB to 4 partitions at full speed; 5 s per run",
    run: small_beside_large,
};

/// Records in a large batch. Kafka accepts batches of up to 1 MiB by default.
pub(super) const LARGE_RECORDS: usize = 900;
const ROUNDS: usize = 3;
const WARM_UP: Duration = Duration::from_secs(1);
/// Before its first run, Kafka's virtual machine has to compile the code for this load.
const WARM_UP_KAFKA: Duration = Duration::from_secs(5);
const PREFAULT_BYTES: usize = 512 << 20;
const RAW_BYTES: usize = 4 << 30;
const SMALL_PER_SECOND: f64 = 200.0;
const SMALL_TIME: Duration = Duration::from_secs(5);

// Positions of the quantities of a run.
const RATE: usize = 0;
const P50: usize = 1;
const P99: usize = 2;
const CPU: usize = 3;
const WRITTEN: usize = 4;
const BUSIEST: usize = 5;

/// A load at full speed. A run ends when it has reached both `time` and `bytes`.
struct Stream {
    /// The prefix of its topics.
    name: &'static str,
    what: &'static str,
    records: usize,
    producers: usize,
    partitions: usize,
    time: Duration,
    bytes: usize,
    /// About as much page cache as a broker fills in a run without syncs.
    cached_bytes: usize,
    /// The wait after such a run. A virtual machine returns the freed page cache to its host, which slows the disk.
    pause: Duration,
}

const LARGE_STREAM: Stream = Stream {
    name: "large-batches",
    what: "900 KiB batches, 4 producers, 4 partitions",
    records: LARGE_RECORDS,
    producers: 4,
    partitions: 4,
    time: Duration::from_secs(20),
    bytes: 10_000_000_000,
    cached_bytes: 10 << 30,
    pause: Duration::from_secs(40),
};
const MEDIUM_STREAM: Stream = Stream {
    name: "medium-batches",
    what: "10 KiB batches, 16 producers, 64 partitions",
    records: 10,
    producers: 16,
    partitions: 64,
    time: Duration::from_secs(5),
    bytes: 0,
    cached_bytes: 1_536 << 20,
    pause: Duration::from_secs(4),
};
const LOCAL_DISK_STREAM: Stream = Stream {
    name: "local-disk",
    what: "local disk, 100 KiB on 16 partitions",
    records: 100,
    partitions: 16,
    time: Duration::from_secs(5),
    pause: Duration::from_secs(20),
    ..LARGE_STREAM
};

fn large(lab: &mut Lab) -> Result<Outcome> {
    LARGE_STREAM.measure(lab, &[Peer::Ours, Peer::RawDisk, Peer::Kafka, Peer::OursUnsynced])
}

fn medium(lab: &mut Lab) -> Result<Outcome> {
    MEDIUM_STREAM.measure(lab, &[Peer::Ours, Peer::Kafka, Peer::OursUnsynced])
}

fn local_disk(lab: &mut Lab) -> Result<Outcome> {
    LOCAL_DISK_STREAM.measure(lab, &[Peer::Ours, Peer::Kafka, Peer::OursUnsynced])
}

impl Stream {
    fn load(&self, until: Until) -> ProduceLoad {
        let batch = BatchShape::plain(self.records, RECORD_BYTES);
        ProduceLoad { producers: self.producers, ..ProduceLoad::new(batch, until) }
    }

    fn measure(&self, lab: &mut Lab, peers: &[Peer]) -> Result<Outcome> {
        let mut busiest = BusiestThreads::default();
        let measured = turns(lab, peers, ROUNDS, |lab, peer, round| match peer {
            Peer::RawDisk => raw_disk(lab),
            _ => {
                let quantities = self.run(lab, peer, round, busiest.of(peer))?;
                if peer.is_unsynced() {
                    std::thread::sleep(lab.time(self.pause));
                }
                Ok(quantities)
            }
        })?;
        let mut outcome = Outcome::default();
        let what = self.what;
        outcome.row(what, "MB/s", measured.row(RATE));
        outcome.row(&format!("{what}, p50"), "ms", measured.row(P50));
        outcome.row(&format!("{what}, p99"), "ms", measured.row(P99));
        outcome.row("processor time of the broker", "CPU-s/GB", measured.row(CPU));
        outcome.row("bytes written to the device per produced byte", "×", measured.row(WRITTEN));
        outcome.row("busiest thread of the broker", "CPU-s/GB", measured.row(BUSIEST));
        outcome.remark(busiest.remark(what));
        self.ratios(&measured, &mut outcome);
        outcome.remark(
            "Throughput and processor time count up to the last acknowledgement. The bytes written to the device also \
             include the write-back after it.",
        );
        Ok(outcome)
    }

    fn ratios(&self, measured: &Measured<6>, outcome: &mut Outcome) {
        let what = self.what;
        let text = format!("{what}, synced: throughput relative to the raw disk");
        let share = measured.ratio(RATE, Peer::Ours, Peer::RawDisk);
        outcome.ratio(&text, share);
        for peer in [Peer::Ours, Peer::OursUnsynced] {
            let class = peer.class();
            let ratio = |quantity| measured.ratio(quantity, peer, Peer::Kafka);
            let text = format!("{what}, {class}: throughput relative to Kafka");
            outcome.ratio(&text, ratio(RATE));
            let text = format!("{what}, {class}: p99 relative to Kafka");
            outcome.ratio(&text, ratio(P99));
        }
    }

    fn run(&self, lab: &mut Lab, peer: Peer, round: usize, busiest: &mut Vec<String>) -> Result<[f64; 6]> {
        let warm_up = lab.time(if peer == Peer::Kafka && round == 0 { WARM_UP_KAFKA } else { WARM_UP });
        let prefault = lab.size(if peer.is_unsynced() { self.cached_bytes } else { PREFAULT_BYTES }, 16 << 20);
        let (time, bytes) = (lab.time(self.time), lab.size(self.bytes, self.bytes / 200));
        let disk = Disk::under(&lab.directory)?;
        let name = lab.topic_name(self.name);
        let broker = &*lab.broker(peer)?;
        Topic::temporary(broker, peer, &name, self.partitions, |topic| {
            topic.produce(&self.load(Until::Time(warm_up))).context("warming up")?;
            let before = disk.written_when_idle()?;
            machine::prefault(prefault.min(machine::available_bytes()? / 2));
            let brokers = [broker];
            let meter = ThreadMeter::start(&brokers)?;
            let mut produced = topic.produce(&self.load(Until::Time(time)))?;
            let missing = (bytes as u64).saturating_sub(produced.bytes).div_ceil(RECORD_BYTES as u64);
            if missing > 0 {
                produced.add(&topic.produce(&self.load(Until::Records(missing)))?);
            }
            let [cpu, busiest] = meter.stop(produced.bytes, busiest)?;
            let written = disk.written_when_idle()? - before;
            let [p50, p99] = percentiles_ms(&produced);
            Ok([megabytes_per_second(&produced), p50, p99, cpu, written / produced.bytes as f64, busiest])
        })
    }
}

fn raw_disk(lab: &mut Lab) -> Result<[f64; 6]> {
    let disk = Disk::under(&lab.directory)?;
    let (path, bytes) = (lab.scratch("direct"), lab.size(RAW_BYTES, 64 << 20));
    let mut quantities = [f64::NAN; 6];
    let before = disk.written_when_idle()?;
    quantities[RATE] = raw::write_direct(&path, bytes)? / 1e6;
    quantities[WRITTEN] = (disk.written_when_idle()? - before) / bytes as f64;
    std::fs::remove_file(path)?;
    disk.wait_until_idle()?;
    Ok(quantities)
}

fn small_beside_large(lab: &mut Lab) -> Result<Outcome> {
    let measured = turns(lab, baseline::PROGRAMS, ROUNDS, both_loads)?;
    let mut outcome = Outcome::default();
    let what = "one small synced record beside 900 KiB batches";
    outcome.row(&format!("{what}, p50"), "ms", measured.row(P50));
    outcome.row(&format!("{what}, p99"), "ms", measured.row(P99));
    outcome.row("throughput of the large batches", "MB/s", measured.row(RATE));
    let what = format!("{what}: p99 relative to the earlier program");
    let ratio = measured.ratio(P99, Peer::Ours, Peer::Baseline);
    outcome.ratio(&what, ratio);
    outcome.remark(baseline::remark(lab)?);
    Ok(outcome)
}

/// Returns the throughput of the large batches and the latencies of the small records.
fn both_loads(lab: &mut Lab, peer: Peer, _: usize) -> Result<[f64; 3]> {
    let (warm_up, until) = (lab.time(WARM_UP), Until::Time(lab.time(SMALL_TIME)));
    let large_load = ProduceLoad { warm_up, ..LARGE_STREAM.load(until) };
    let small_load = ProduceLoad {
        in_flight: usize::MAX,
        rhythm: Rhythm::Rate(SMALL_PER_SECOND),
        warm_up,
        ..ProduceLoad::new(BatchShape::plain(1, RECORD_BYTES), until)
    };
    let (large_name, small_name) = (lab.topic_name("large"), lab.topic_name("small"));
    let broker = lab.broker(peer)?;
    Topic::temporary(broker, peer, &large_name, LARGE_STREAM.partitions, |large_topic| {
        let small_topic = Topic::create(broker, peer, &small_name, 1)?;
        let (small, large) = std::thread::scope(|scope| {
            let large = scope.spawn(|| large_topic.produce(&large_load));
            (small_topic.produce(&small_load), large.join())
        });
        let large = large.map_err(|_| anyhow!("the thread of the large batches panicked"))??;
        let [p50, p99] = percentiles_ms(&small?);
        small_topic.delete()?;
        Ok([megabytes_per_second(&large), p50, p99])
    })
}

pub(super) fn megabytes_per_second(produced: &Produced) -> f64 {
    produced.bytes as f64 / 1e6 / produced.seconds
}

/// Returns p50 and p99.
pub(super) fn percentiles_ms(produced: &Produced) -> [f64; 2] {
    [50.0, 99.0].map(|percentile| produced.latency.percentile_us(percentile) / 1e3)
}
