//! A gigabyte produced in compressed batches, which a broker has to look into: what that costs it.

use anyhow::{Context, Result};
use chronik_load::{BatchShape, Compression, ProduceLoad, Until};

use crate::figure::{Figure, Outcome, rounds};
use crate::lab::Lab;
use crate::machine;
use crate::meter::Meter;
use crate::peer::Peer;
use crate::topic::{RECORD_BYTES, Topic};

pub(crate) const FIGURE: Figure = Figure {
    name: "produce-compressed",
    about: "batches of 100 records of 1 KiB, compressed with each codec, four in flight on one connection; gigabytes \
            are counted before compression; Chronik syncs before each acknowledgement, Kafka does not by default",
    run,
};

const CODECS: [(&str, Compression); 4] = [
    ("zstd", Compression::Zstd),
    ("lz4", Compression::Lz4),
    ("snappy", Compression::Snappy),
    ("gzip", Compression::Gzip),
];
const RECORDS: usize = 100;
const IN_FLIGHT: usize = 4;
const BATCHES: usize = 5_000;
const BATCHES_SMALL: usize = 200;
const WARM_UP: usize = 500;
const ROUNDS: usize = 3;
const PREFAULT_BYTES: usize = 768 << 20;

fn run(lab: &mut Lab) -> Result<Outcome> {
    let peers = lab.present(&[Peer::Ours, Peer::Kafka]);
    let kept = lab.rounds(ROUNDS);
    let mut outcome = Outcome::default();
    for (codec, compression) in CODECS {
        let samples = rounds(lab, &peers, kept, |lab, peer, _| one(lab, peer, compression).context(codec))?;
        let row = |quantity: usize| {
            peers.iter().zip(&samples).map(|(peer, of)| (peer.name(), of[quantity].clone())).collect()
        };
        outcome.row(&format!("produce, 100 × 1 KiB batches, {codec}: broker"), "CPU-s/GB", row(0));
        outcome.row(&format!("throughput, {codec}"), "MB/s", row(1));
        if let [ours, kafka] = samples.as_slice() {
            outcome.ratio(
                &format!("produce, 100 × 1 KiB batches compressed with {codec}: CPU time per GB relative to Kafka"),
                ours[0].over(&kafka[0]),
            );
        }
    }
    Ok(outcome)
}

/// CPU-s/GB and MB/s.
fn one(lab: &mut Lab, peer: Peer, compression: Compression) -> Result<[f64; 2]> {
    let count = lab.size(BATCHES, BATCHES_SMALL);
    let prefault = lab.size(PREFAULT_BYTES, 64 << 20);
    let name = lab.topic_name("compressed");
    let broker = lab.broker(peer)?;
    let topic = Topic::create(broker, peer, &name, 1)?;
    machine::prefault(prefault);
    topic.produce(&load(compression, WARM_UP.min(count))).context("warming up")?;
    let meter = Meter::start(broker)?;
    let produced = topic.produce(&load(compression, count)).context("producing")?;
    let (cpu, _) = meter.stop(broker)?;
    topic.delete()?;
    machine::settle();
    let gigabytes = produced.bytes as f64 / 1e9;
    Ok([cpu / gigabytes, gigabytes * 1e3 / produced.seconds])
}

fn load(compression: Compression, batches: usize) -> ProduceLoad {
    let shape = BatchShape { compression, ..BatchShape::plain(RECORDS, RECORD_BYTES) };
    ProduceLoad { in_flight: IN_FLIGHT, ..ProduceLoad::new(shape, Until::Records((RECORDS * batches) as u64)) }
}
