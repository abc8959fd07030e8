//! Three nodes: what a replicated gigabyte costs, how long a commit takes, and what idle partitions cost.

use std::time::Duration;

use anyhow::{Context, Result};
use chronik_load::{BatchShape, ProduceLoad, Rhythm, Until};

use super::streams::{LARGE_RECORDS, megabytes_per_second, percentiles_ms};
use crate::disk::Disk;
use crate::figure::{Figure, Measured, Outcome, turns};
use crate::lab::Lab;
use crate::machine;
use crate::peer::Peer;
use crate::sample::{Samples, median};
use crate::topic::{RECORD_BYTES, Topic, batches};
use crate::trio::Trio;

pub(crate) const FIGURE: Figure = Figure {
    name: "cluster",
    about: "three nodes on this machine, a topic of six partitions with three replicas, acks=all, \
            min.insync.replicas=2: batches of 100 records of 1 KiB, two in flight to each node, as fast as possible, at \
            half of that rate, and at the same rate for both clusters; then 1 GB in batches of 900 KiB, and 1,000 idle \
            partitions; Chronik syncs on all three nodes before it acknowledges, Kafka does not by default",
    run,
};

const PARTITIONS: usize = 6;
const RECORDS: usize = 100;
const IN_FLIGHT: usize = 2;
const BATCHES: usize = 4_000;
const BATCHES_SMALL: usize = 120;
const WARM_UP: usize = 300;
const ROUNDS: usize = 5;
const ROUNDS_AT_RATE: usize = 3;
const SECONDS_AT_RATE: u64 = 5;
const LARGE_BATCHES: usize = 1_100;
const ONE_NODE: &str = "Chronik, one node";
const IDLE_PARTITIONS: usize = 1_000;
const IDLE_SETTLE: Duration = Duration::from_secs(15);
const IDLE_WINDOW: Duration = Duration::from_secs(10);
/// Before Kafka's compiler has seen what is measured, its figures mean nothing.
const KAFKA_WARM_UP: usize = 3_000;

struct Side {
    peer: Peer,
    trio: Trio,
}

fn run(lab: &mut Lab) -> Result<Outcome> {
    // They would share the machine with six more.
    lab.stop_all();
    let mut sides = Vec::new();
    for peer in lab.present(&[Peer::Ours, Peer::Kafka]) {
        let trio = Trio::launch(lab, peer)?;
        if peer == Peer::Kafka {
            let topic = Topic::create(trio.first(), peer, "warm-up", PARTITIONS)?;
            topic.produce(&load(lab.size(KAFKA_WARM_UP, WARM_UP)))?;
            topic.delete()?;
        }
        sides.push(Side { peer, trio });
    }
    let mut outcome = Outcome::default();
    let most = fast(lab, &sides, &mut outcome)?;
    at_half(lab, &sides, &most, &mut outcome)?;
    at_same_rate(lab, &sides, &most, &mut outcome)?;
    large_batches(lab, &sides, &mut outcome)?;
    outcome.chronik_version = Some(sides[0].trio.first().chronik_version()?);
    idle(lab, &sides, &mut outcome)?;
    outcome.remark(
        "All nodes and the load generator share the cores of one machine. The throughput depends on the processor time that is left, and does not predict that of three machines.",
    );
    outcome.remark(
        "With acks=all, a response is sent when every in-sync replica has the record, and all three replicas were in sync. The commit latency is therefore an upper bound for the lag of the followers.",
    );
    Ok(outcome)
}

fn load(count: usize) -> ProduceLoad {
    batches(RECORDS, count, IN_FLIGHT)
}

/// Records per second of each side, as fast as they are taken.
fn fast(lab: &mut Lab, sides: &[Side], outcome: &mut Outcome) -> Result<Vec<f64>> {
    let count = lab.size(BATCHES, BATCHES_SMALL);
    let [mut cpu, mut rate, mut resident, mut unused]: [Vec<Samples>; 4] =
        std::array::from_fn(|_| sides.iter().map(|_| Samples::default()).collect());
    let (mut alone, mut unused_alone) = (Samples::default(), Samples::default());
    let mut records_per_second: Vec<Vec<f64>> = sides.iter().map(|_| Vec::new()).collect();
    for round in 0..=lab.rounds(ROUNDS) {
        let mut order: Vec<usize> = (0..sides.len()).collect();
        if round % 2 == 1 {
            order.reverse();
        }
        for at in order {
            let Side { peer, trio } = &sides[at];
            let topic = Topic::create(trio.first(), *peer, &lab.topic_name("replicated"), PARTITIONS)?;
            topic.produce(&load(WARM_UP.min(count))).context("warming up")?;
            let before = trio.cpu_seconds()?;
            let (produced, busy) = machine::busy_during(|| topic.produce(&load(count))).context("producing")?;
            let spent = trio.cpu_seconds()? - before;
            let gigabytes = produced.bytes as f64 / 1e9;
            if round > 0 {
                cpu[at].add(spent / gigabytes);
                rate[at].add(gigabytes * 1e3 / produced.seconds);
                unused[at].add(100.0 - busy);
                resident[at].add(trio.resident_mib()?);
                records_per_second[at].push(produced.records as f64 / produced.seconds);
            }
            topic.delete()?;
            machine::settle();
        }
        let (megabytes, busy) = one_node(lab, count)?;
        if round > 0 {
            alone.add(megabytes);
            unused_alone.add(100.0 - busy);
        }
    }
    if let [ours, kafka] = &cpu[..] {
        let what = "cluster of three: CPU time per replicated GB, all nodes together, relative to Kafka";
        outcome.ratio(what, ours.over(kafka));
    }
    let share = Samples { values: rate[0].over(&alone), loads: alone.loads.clone() };
    let names = || sides.iter().map(|side| side.peer.name());
    outcome.row("produce to three replicas: all nodes together", "CPU-s/GB", names().zip(cpu).collect());
    outcome.row(
        "produce to three replicas: throughput",
        "MB/s",
        names().zip(rate).chain([(ONE_NODE, alone)]).collect(),
    );
    outcome.row("the same, relative to one node on the same cores", "×", vec![(Peer::Ours.name(), share)]);
    let unused = names().zip(unused).chain([(ONE_NODE, unused_alone)]).collect();
    outcome.row("idle processor time during these runs", "% of all cores", unused);
    outcome.row("resident memory of all nodes at the end of a run", "MiB", names().zip(resident).collect());
    Ok(records_per_second.iter().map(|rates| median(rates)).collect())
}

/// Returns the MB/s of a single node under the same load, and the busy share of the machine in percent.
fn one_node(lab: &mut Lab, count: usize) -> Result<(f64, f64)> {
    let name = lab.topic_name("alone");
    let broker = lab.broker(Peer::Ours)?;
    let topic = Topic::create(broker, Peer::Ours, &name, PARTITIONS)?;
    // Two for each of three leaders there: six here.
    let load = |count| batches(RECORDS, count, 3 * IN_FLIGHT);
    topic.produce(&load(WARM_UP.min(count)))?;
    let (produced, busy) = machine::busy_during(|| topic.produce(&load(count)))?;
    topic.delete()?;
    machine::settle();
    Ok((megabytes_per_second(&produced), busy))
}

/// Runs a load on the sides in turns, each time on a new topic. `one` gets the position of the side.
fn on_each_side<const N: usize>(
    lab: &mut Lab,
    sides: &[Side],
    rounds: usize,
    one: impl Fn(usize, &Topic) -> Result<[f64; N]>,
) -> Result<Measured<N>> {
    let peers: Vec<Peer> = sides.iter().map(|side| side.peer).collect();
    turns(lab, &peers, rounds, |lab, peer, _| {
        let at = peers.iter().position(|side| *side == peer).context("no such cluster")?;
        Topic::temporary(sides[at].trio.first(), peer, &lab.topic_name("replicated"), PARTITIONS, |topic| {
            one(at, topic)
        })
    })
}

/// Returns p50 and p99 of the commit latency. `rate` gives the records per second for the position of a side.
fn commit_latency(lab: &mut Lab, sides: &[Side], rate: impl Fn(usize) -> f64) -> Result<Measured<2>> {
    let time = lab.time(Duration::from_secs(SECONDS_AT_RATE));
    on_each_side(lab, sides, ROUNDS_AT_RATE, |at, topic| {
        let load = ProduceLoad {
            in_flight: usize::MAX,
            rhythm: Rhythm::Rate(rate(at)),
            warm_up: Duration::from_secs(1),
            ..ProduceLoad::new(BatchShape::plain(RECORDS, RECORD_BYTES), Until::Time(time))
        };
        Ok(percentiles_ms(&topic.produce(&load)?))
    })
}

/// Measures the commit latency of each side at half of its own maximum rate.
fn at_half(lab: &mut Lab, sides: &[Side], most: &[f64], outcome: &mut Outcome) -> Result<()> {
    let measured = commit_latency(lab, sides, |at| most[at] / 2.0)?;
    outcome.row("commit latency at half of the maximum rate, p50", "ms", measured.row(0));
    outcome.row("commit latency at half of the maximum rate, p99", "ms", measured.row(1));
    Ok(())
}

/// Measures the commit latency of both sides at half of the slower side's maximum rate.
fn at_same_rate(lab: &mut Lab, sides: &[Side], most: &[f64], outcome: &mut Outcome) -> Result<()> {
    let [ours, kafka] = most else { return Ok(()) };
    let rate = ours.min(*kafka) / 2.0;
    let measured = commit_latency(lab, sides, |_| rate)?;
    let what = "cluster of three: commit latency p99 at the same rate, relative to Kafka";
    let ratio = measured.ratio(1, Peer::Ours, Peer::Kafka);
    outcome.ratio(what, ratio);
    outcome.row("commit latency at the same rate, p50", "ms", measured.row(0));
    outcome.row("commit latency at the same rate, p99", "ms", measured.row(1));
    let megabytes = rate * RECORD_BYTES as f64 / 1e6;
    outcome
        .remark(format!("The rate for both clusters was {megabytes:.0} MB/s, half of the maximum of the slower one."));
    Ok(())
}

/// Measures how often each node writes a byte of a large batch.
fn large_batches(lab: &mut Lab, sides: &[Side], outcome: &mut Outcome) -> Result<()> {
    let count = lab.size(LARGE_BATCHES, 50);
    let disk = Disk::under(&lab.directory)?;
    let measured = on_each_side(lab, sides, 1, |at, topic| {
        topic.produce(&batches(LARGE_RECORDS, count / 10, IN_FLIGHT)).context("warming up")?;
        let before = disk.written_when_idle()?;
        let produced = topic.produce(&batches(LARGE_RECORDS, count, IN_FLIGHT))?;
        let per_node = (disk.written_when_idle()? - before) / sides[at].trio.brokers().count() as f64;
        Ok([megabytes_per_second(&produced), per_node / produced.bytes as f64])
    })?;
    outcome.row("900 KiB batches: throughput", "MB/s", measured.row(0));
    outcome.row("900 KiB batches: bytes written to the device per produced byte and node", "×", measured.row(1));
    Ok(())
}

/// What partitions cost that nobody uses; every node has a copy of each.
fn idle(lab: &mut Lab, sides: &[Side], outcome: &mut Outcome) -> Result<()> {
    let count = lab.size(IDLE_PARTITIONS, 30);
    let window = lab.time(IDLE_WINDOW);
    let [mut cpu, mut memory]: [Vec<Samples>; 2] =
        std::array::from_fn(|_| sides.iter().map(|_| Samples::default()).collect());
    for (at, Side { peer, trio }) in sides.iter().enumerate() {
        let settle = if lab.small { Duration::from_secs(1) } else { IDLE_SETTLE };
        std::thread::sleep(settle);
        let before = trio.resident_mib()?;
        let topic = Topic::create(trio.first(), *peer, "idle", count)?;
        std::thread::sleep(settle);
        memory[at].add((trio.resident_mib()? - before) * 1024.0 / (count * trio.brokers().count()) as f64);
        let began = trio.brokers().map(|broker| broker.cpu_seconds()).collect::<Result<Vec<_>>>()?;
        std::thread::sleep(window);
        for (broker, began) in trio.brokers().zip(began) {
            cpu[at].add((broker.cpu_seconds()? - began) / window.as_secs_f64() * 100.0);
        }
        topic.delete()?;
    }
    let names = || sides.iter().map(|side| side.peer.name());
    outcome.row("1,000 idle partitions: processor time per node", "% of a core", names().zip(cpu).collect());
    outcome.row("1,000 idle partitions: added memory per replica", "KiB", names().zip(memory).collect());
    Ok(())
}
