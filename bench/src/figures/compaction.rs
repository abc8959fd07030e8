//! Compaction of a gigabyte: its time and memory, and the latency of a producer meanwhile.

use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use chronik_client::records::{BatchBuilder, Batches, Compression};
use chronik_load::Latencies;
use chronik_wire::message;
use chronik_wire::messages::FetchRequest;
use chronik_wire::messages::fetch_request::{FetchPartition, FetchTopic};

use crate::figure::{Figure, Outcome, turns};
use crate::lab::Lab;
use crate::machine;
use crate::peer::Peer;
use crate::process::Broker;
use crate::session::{
    PRODUCE, Resource, Session, TIMEOUT, produce_code, produce_request, read_committed, record, succeeded,
};
use crate::topic::Topic;

pub(crate) const FIGURE: Figure = Figure {
    name: "compaction",
    about: "a partition with 4,000,000 records of 250 bytes and 1,000,000 keys, in segments of 128 MiB, is switched to \
            `cleanup.policy=compact`; a producer sends 1,000 records per second to another topic meanwhile",
    run,
};

const SETTINGS: &[(&str, &str)] = &[("log.cleaner.backoff.ms", "100")];
const PEERS: &[Peer] = &[Peer::Ours, Peer::Kafka];
const ROUNDS: usize = 3;
const RECORDS_PER_KEY: usize = 4;
const KEY_BYTES: usize = 16;
const VALUE_BYTES: usize = 234;
pub(super) const BYTES_PER_KEY: usize = RECORDS_PER_KEY * (KEY_BYTES + VALUE_BYTES);
const BATCH_RECORDS: usize = 400;
const REQUESTS_IN_FLIGHT: usize = 16;
const SEGMENT_AGE: Duration = Duration::from_secs(1);
const POLL: Duration = Duration::from_millis(20);
pub(super) const PRODUCER_TOPIC: &str = "beside";
const PRODUCER_INTERVAL: Duration = Duration::from_millis(1);

fn run(lab: &mut Lab) -> Result<Outcome> {
    let keys = lab.size(1_000_000, 10_000);
    let measured = lab.with_settings(SETTINGS, |lab| {
        for peer in lab.present(PEERS) {
            Topic::create(lab.broker(peer)?, peer, PRODUCER_TOPIC, 1)?;
            one(lab, peer, keys / 4).context("warming up")?;
        }
        turns(lab, PEERS, ROUNDS, |lab, peer, _| one(lab, peer, keys))
    })?;
    let mut outcome = Outcome::default();
    outcome.row("from the switch until the last segment is compacted", "s", measured.row(0));
    outcome.row("broker, without its cost for the producer", "CPU-s", measured.row(1));
    outcome.row("peak resident memory before compaction", "MiB", measured.row(2));
    outcome.row("peak resident memory during compaction", "MiB", measured.row(3));
    outcome.row("p99 of the producer before compaction", "ms", measured.row(4));
    outcome.row("p99 of the producer during compaction", "ms", measured.row(5));
    outcome.ratio("compaction of 1 GB: time relative to Kafka", measured.ratio(0, Peer::Ours, Peer::Kafka));
    outcome.ratio("compaction of 1 GB: CPU time relative to Kafka", measured.ratio(1, Peer::Ours, Peer::Kafka));
    outcome.ratio(
        "compaction of 1 GB: peak resident memory relative to Kafka",
        measured.ratio(3, Peer::Ours, Peer::Kafka),
    );
    outcome.ratio(
        "compaction of 1 GB: p99 of a synced producer relative to Kafka",
        measured.ratio(5, Peer::Ours, Peer::Kafka),
    );
    outcome.remark(
        "Both brokers run with `log.cleaner.backoff.ms=100` and first compact a quarter of the size. Kafka has the \
         segments in the page cache, which is not counted as its memory, and does not sync the producer's records. After \
         each run a consumer must get the newest record of every key, at its offset, and no other record.",
    );
    Ok(outcome)
}

/// Fills a topic, compacts it and verifies it. Returns the quantities in the order of the rows.
fn one(lab: &mut Lab, peer: Peer, keys: usize) -> Result<[f64; 6]> {
    let (name, prefault_bytes) = (lab.topic_name("compaction"), lab.size(512 << 20, 0));
    let broker = &*lab.broker(peer)?;
    let topic = Topic::create(broker, peer, &name, 1)?;
    let mut log = Log { session: Session::open(broker)?, topic: name, keys };
    log.fill()?;
    machine::settle();
    machine::prefault(prefault_bytes);
    let before = observe(broker, |elapsed| {
        ensure!(!log.is_compacted()?, "records were removed under `cleanup.policy=delete`");
        Ok(elapsed > Duration::from_secs(2))
    })?;
    log.configure("cleanup.policy", "compact")?;
    let during = observe(broker, |_| log.is_compacted())?;
    log.verify(broker)?;
    topic.delete()?;
    let cpu_seconds = during.cpu_seconds - before.cpu_seconds * during.seconds / before.seconds;
    Ok([during.seconds, cpu_seconds, before.peak_mib, during.peak_mib, before.p99_ms, during.p99_ms])
}

pub(super) struct Observed {
    seconds: f64,
    cpu_seconds: f64,
    peak_mib: f64,
    pub(super) p99_ms: f64,
}

/// Runs the producer and samples the broker's memory until `is_done`, which gets the elapsed time.
pub(super) fn observe(broker: &Broker, mut is_done: impl FnMut(Duration) -> Result<bool>) -> Result<Observed> {
    let (cpu_before, started, stop) = (broker.lifetime_cpu_seconds()?, Instant::now(), AtomicBool::new(false));
    let mut sample = || {
        let mut peak_mib = broker.resident_mib()?;
        while !is_done(started.elapsed())? {
            ensure!(started.elapsed() < TIMEOUT, "the topic is not compacted after {TIMEOUT:?}");
            std::thread::sleep(POLL);
            peak_mib = peak_mib.max(broker.resident_mib()?);
        }
        Ok(peak_mib)
    };
    std::thread::scope(|scope| {
        let producer = scope.spawn(|| produce_until(broker, &stop));
        let peak_mib = sample();
        stop.store(true, Relaxed);
        Ok(Observed {
            seconds: started.elapsed().as_secs_f64(),
            cpu_seconds: broker.lifetime_cpu_seconds()? - cpu_before,
            peak_mib: peak_mib?,
            p99_ms: producer.join().expect("the producer does not panic")?.percentile_us(99.0) / 1e3,
        })
    })
}

/// Produces at a fixed rate. Each request carries all records that are due, and their latency counts from then.
fn produce_until(broker: &Broker, stop: &AtomicBool) -> Result<Latencies> {
    let (mut session, mut builder, mut latencies) =
        (Session::open(broker)?, BatchBuilder::default(), Latencies::default());
    let mut next = Instant::now();
    loop {
        std::thread::sleep(next.saturating_duration_since(Instant::now()));
        let is_last = stop.load(Relaxed);
        let due = 1 + next.elapsed().as_nanos() / PRODUCER_INTERVAL.as_nanos();
        (0..due).for_each(|_| builder.push(&record(None, &[0; 100])));
        session.ask(&produce_request(PRODUCER_TOPIC, seal(&mut builder)), PRODUCE, produce_code)?;
        for _ in 0..due {
            latencies.record(next.elapsed());
            next += PRODUCER_INTERVAL;
        }
        if is_last {
            return Ok(latencies);
        }
    }
}

fn seal(builder: &mut BatchBuilder) -> Vec<u8> {
    builder.seal(Compression::None).finish(-1, -1, -1)
}

/// The partition to be compacted. Its content is a function of the offset.
pub(super) struct Log {
    pub(super) session: Session,
    pub(super) topic: String,
    pub(super) keys: usize,
}

impl Log {
    fn records(&self) -> usize {
        self.keys * RECORDS_PER_KEY
    }

    /// Every key once, then random keys, so that each segment keeps some records. The last two records repeat the first
    /// key, so that the first and the last segment both lose a known record.
    fn key_at(&self, offset: usize) -> usize {
        if offset < self.keys {
            return offset;
        }
        if offset + 2 >= self.records() {
            return 0;
        }
        let mixed = (offset as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        ((mixed ^ (mixed >> 31)).wrapping_mul(0xbf58_476d_1ce4_e5b9) >> 32) as usize % self.keys
    }

    fn content_at(&self, offset: usize) -> ([u8; KEY_BYTES], [u8; VALUE_BYTES]) {
        let mut value = [0; VALUE_BYTES];
        value[..8].copy_from_slice(&(offset as u64).to_be_bytes());
        ((self.key_at(offset) as u128).to_be_bytes(), value)
    }

    /// Writes all records, and one more in a new segment: the active segment is never compacted.
    pub(super) fn fill(&mut self) -> Result<()> {
        self.configure("segment.bytes", &(128 << 20).to_string())?;
        let mut builder = BatchBuilder::default();
        let bases: Vec<usize> = (0..self.records()).step_by(BATCH_RECORDS).collect();
        for bases in bases.chunks(REQUESTS_IN_FLIGHT) {
            for &base in bases {
                for offset in base..self.records().min(base + BATCH_RECORDS) {
                    let (key, value) = self.content_at(offset);
                    builder.push(&record(Some(&key), &value));
                }
                self.session.send(&produce_request(&self.topic, seal(&mut builder)), PRODUCE)?;
            }
            bases.iter().try_for_each(|_| succeeded(produce_code(&self.session.receive(PRODUCE)?)))?;
        }
        self.configure("segment.ms", &SEGMENT_AGE.as_millis().to_string())?;
        std::thread::sleep(SEGMENT_AGE + POLL);
        builder.push(&record(Some(b"last"), b""));
        self.session.ask(&produce_request(&self.topic, seal(&mut builder)), PRODUCE, produce_code)?;
        Ok(())
    }

    pub(super) fn configure(&mut self, name: &str, value: &str) -> Result<()> {
        self.session.configure(Resource::Topic, &self.topic, name, value)
    }

    pub(super) fn is_compacted(&mut self) -> Result<bool> {
        Ok(!self.holds(self.records() as i64 - 2)? && !self.holds(0)?)
    }

    fn holds(&mut self, offset: i64) -> Result<bool> {
        let partitions = vec![message!(FetchPartition { fetch_offset: offset, partition_max_bytes: 1 })];
        let topics = vec![message!(FetchTopic { topic: self.topic.as_str().into(), partitions })];
        let response = self.session.ask(&message!(FetchRequest { topics }), 12, |response| response.error_code)?;
        let partition =
            response.responses.first().and_then(|topic| topic.partitions.first()).context("no partition")?;
        succeeded(partition.error_code)?;
        let batch = Batches::new(partition.records.as_deref().unwrap_or_default()).next().context("no batch")??;
        Ok(batch.records(&batch.unpack()?).flatten().any(|record| record.offset == offset))
    }

    fn verify(&self, broker: &Broker) -> Result<()> {
        let mut newest = vec![0; self.keys];
        (0..self.records()).for_each(|offset| newest[self.key_at(offset)] = offset);
        let (mut right, mut wrong) = (0, 0);
        read_committed(broker, &self.topic, |record| {
            let offset = record.offset as usize;
            if offset >= self.records() {
                return ControlFlow::Break(());
            }
            let (key, value) = self.content_at(offset);
            match newest[self.key_at(offset)] == offset && record.key == Some(&key) && record.value == Some(&value) {
                true => right += 1,
                false => wrong += 1,
            }
            ControlFlow::Continue(())
        })?;
        ensure!((right, wrong) == (self.keys, 0), "{right} of {} newest records remain, and {wrong} others", self.keys);
        Ok(())
    }
}
