//! The loads that tell whether a rule of the write path pays, on this program and an earlier one (docs/internals/disk-policy.md).

use anyhow::Result;
use chronik_load::ProduceLoad;

use super::baseline::{self, PROGRAMS};
use crate::disk::Disk;
use crate::figure::{Figure, Outcome, turns};
use crate::lab::Lab;
use crate::peer::Peer;
use crate::process::{Broker, free_port, server};
use crate::topic::{RECORD_BYTES, Topic, batches};

pub(crate) const LOCAL: Figure = Figure {
    name: "write-path",
    about: "this program and an earlier one in turns: 1 GB in batches of 1 to 900 KiB at full speed, with the disk's counts",
    run: |lab| run(lab, SHAPES, 1_000_000, one),
};
pub(crate) const NETWORK: Figure = Figure {
    name: "write-path-network",
    about: "the loads of `write-path` with 300 MB each on a network disk",
    run: |lab| {
        run(lab, SHAPES, 300_000, |lab, peer, load, records| {
            lab.with_network_disks(|lab| one(lab, peer, load, records))
        })
    },
};
pub(crate) const PARTITIONS: Figure = Figure {
    name: "active-partitions",
    about: "2 GB in batches of 1 KiB on 300 and on 3,000 partitions, with the disk's counts; needs `ulimit -Hn` of 20,000",
    run: |lab| run(lab, &[Load { partitions: 300, ..SMALL }, Load { partitions: 3_000, ..SMALL }], 2_000_000, one),
};

struct Load {
    batch_records: usize,
    partitions: usize,
    producers: usize,
    in_flight: usize,
}

const SMALL: Load = Load { batch_records: 1, partitions: 1_000, producers: 4, in_flight: 64 };
const SHAPES: &[Load] = &[
    Load { batch_records: 100, partitions: 1, producers: 1, in_flight: 4 },
    Load { batch_records: 100, partitions: 16, producers: 4, in_flight: 5 },
    Load { batch_records: 900, partitions: 4, producers: 4, in_flight: 5 },
    Load { batch_records: 16, partitions: 64, producers: 16, in_flight: 5 },
    SMALL,
];
const QUANTITIES: [(&str, &str); 5] = [
    ("throughput", "MB/s"),
    ("p99", "µs"),
    ("processor time", "CPU-s/GB"),
    ("disk requests", "1/GB"),
    ("bytes to the disk", "×"),
];
const ROUNDS: usize = 3;

type One = fn(&mut Lab, Peer, &Load, usize) -> Result<[f64; 5]>;

fn run(lab: &mut Lab, loads: &[Load], records: usize, one: One) -> Result<Outcome> {
    let (mut outcome, records) = (Outcome::default(), lab.size(records, 20_000));
    outcome.remark(baseline::remark(lab)?);
    lab.stop_all();
    for load in loads {
        let measured = turns(lab, PROGRAMS, ROUNDS, |lab, peer, _| one(lab, peer, load, records))?;
        for (at, (what, unit)) in QUANTITIES.into_iter().enumerate() {
            let what = format!("{} KiB on {} partitions: {what}", load.batch_records, load.partitions);
            outcome.row(&what, unit, measured.row(at));
        }
    }
    Ok(outcome)
}

fn one(lab: &mut Lab, peer: Peer, load: &Load, records: usize) -> Result<[f64; 5]> {
    let (directory, port) = (lab.node_directory()?, free_port()?);
    let mut command = server(lab.programs.chronik(peer)?, &directory, port, "commit", &[])?;
    // Leaves the descriptors to the segments.
    command.env("CHRONIK_LIMITS__MAX_CONNECTIONS", "100");
    let (disk, broker) = (Disk::under(&directory)?, Broker::start(command, port, directory)?);
    broker.wait()?;
    let topic = Topic::create(&broker, peer, "write-path", load.partitions)?;
    let count = records / load.batch_records;
    let produce = |count| {
        topic.produce(&ProduceLoad { producers: load.producers, ..batches(load.batch_records, count, load.in_flight) })
    };
    produce(count / 2)?;
    let counts = || anyhow::Ok([disk.written_when_idle()?, disk.write_requests()?, broker.lifetime_cpu_seconds()?]);
    let (before, began) = (counts()?, std::time::Instant::now());
    let p99_us = produce(count)?.latency.percentile_us(99.0);
    let (seconds, after) = (began.elapsed().as_secs_f64(), counts()?);
    let gigabytes = (count * load.batch_records * RECORD_BYTES) as f64 / 1e9;
    let [bytes, requests, cpu] = [0, 1, 2].map(|at| (after[at] - before[at]) / gigabytes);
    Ok([1e3 * gigabytes / seconds, p99_us, cpu, requests, bytes / 1e9])
}
