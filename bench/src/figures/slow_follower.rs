//! The latency of a producer while one of two followers is slow, with each kind of commit and with Kafka.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result};
use chronik_load::{BatchShape, ProduceLoad, Produced, Rhythm, Until};
use rustix::process::Signal;

use super::streams::percentiles_ms;
use crate::figure::{Figure, Measured, Outcome};
use crate::lab::Lab;
use crate::network::{Network, Path};
use crate::peer::Peer;
use crate::process::Broker;
use crate::replicated::Replicated;
use crate::sample::Samples;
use crate::topic::{RECORD_BYTES, batches};
use crate::trio::{Options, Trio};

pub(crate) const FIGURE: Figure = Figure {
    name: "slow-follower",
    about: "three nodes in network namespaces, one partition with three replicas, acks=all, min.insync.replicas=2: 250 \
            producers send one record of 1 KiB per second each, for 5 s in each state of one follower",
    run,
};

/// A broker may handle the requests of a connection one by one. With a connection for each record of a second, a commit
/// that takes less than a second delays no other record.
const PRODUCERS: usize = 250;
/// Longer than Chronik takes to fence a stopped node, so that the change of the voters is measured.
const TIME: Duration = Duration::from_secs(5);
const ROUNDS: usize = 3;
const KAFKA_WARM_UP: usize = 15_000;
const PAUSE: Duration = Duration::from_millis(200);
const BETWEEN_PAUSES: Duration = Duration::from_millis(800);

#[derive(Clone, Copy)]
enum Fault {
    Pauses,
    Stop,
    Network(Path),
}

/// The states of the follower, each with its text. The others are divided by the first.
const STATES: [(&str, Fault); 5] = [
    ("all healthy", Fault::Network(Path::DIRECT)),
    ("a follower pauses for 200 ms of each second", Fault::Pauses),
    ("a follower is stopped", Fault::Stop),
    ("a follower loses 10 % of its packets", Fault::Network(Path { loss: 0.1, ..Path::DIRECT })),
    ("a follower is 500 ms away", Fault::Network(Path::with_round_trip_ms(500))),
];

/// p50 and p99, by state.
type Latencies = [[Samples; 2]; STATES.len()];

fn run(lab: &mut Lab) -> Result<Outcome> {
    lab.stop_all();
    let mut outcome = Outcome::default();
    let peers = lab.present(&[Peer::Quorum, Peer::InSync, Peer::Kafka]);
    let measure = |peer: &Peer| Network::with(|network| measure(lab, network, *peer)).context(peer.name());
    let latencies = peers.iter().map(measure).collect::<Result<Vec<_>>>()?;
    let in_state = |state: usize| Measured::new(&peers, latencies.iter().map(|all| all[state].clone()).collect());
    for (state, (what, _)) in STATES.iter().enumerate() {
        let measured = in_state(state);
        outcome.row(&format!("{what}: p50"), "ms", measured.row(0));
        outcome.row(&format!("{what}: p99"), "ms", measured.row(1));
        if state > 0 {
            let ratio = measured.of(Peer::Quorum, 1).over(&in_state(0).of(Peer::Quorum, 1));
            let what = format!("quorum commit, {what}: p99 relative to all healthy");
            outcome.ratio(&what, ratio);
        }
    }
    outcome.remark(
        "The slow follower is not the metadata leader. Packets are lost in both directions, and 500 ms is the round trip. \
         The in-sync commit and Kafka have one round. Chronik syncs before it acknowledges, Kafka does not.",
    );
    Ok(outcome)
}

fn measure(lab: &mut Lab, network: &Network, peer: Peer) -> Result<Latencies> {
    let trio = Trio::launch_on(lab, peer, &Options::on(network))?;
    if peer == Peer::Kafka {
        let load = ProduceLoad { producers: 16, ..batches(1, lab.size(KAFKA_WARM_UP, 100), 1) };
        Replicated::on(&trio, peer, "warm-up", [0, 1, 2])?.produce(&load)?;
    }
    let load = ProduceLoad {
        producers: PRODUCERS,
        in_flight: 1,
        rhythm: Rhythm::Rate(PRODUCERS as f64),
        ..ProduceLoad::new(BatchShape::plain(1, RECORD_BYTES), Until::Time(if lab.small { TIME / 4 } else { TIME }))
    };
    // The first writes of a node prepare its files, which would make the healthy state look slower.
    Replicated::on(&trio, peer, "first", [0, 1, 2])?
        .produce(&ProduceLoad { until: Until::Time(lab.time(TIME / 2)), ..load.clone() })?;
    let mut latencies = Latencies::default();
    for _ in 0..if peer == Peer::Quorum { lab.rounds(ROUNDS) } else { 1 } {
        for ((what, fault), samples) in STATES.iter().zip(&mut latencies) {
            let [metadata_leader, leader, slow] = trio.metadata_leader_first()?;
            let name = lab.topic_name("slow");
            let mut topic = Replicated::on(&trio, peer, &name, [leader, metadata_leader, slow])?;
            let produce = || topic.produce(&load).context(*what);
            let produced = match *fault {
                Fault::Pauses => while_pausing(trio.broker(slow), produce)?,
                Fault::Stop => while_stopped(trio.broker(slow), produce)?,
                Fault::Network(path) => {
                    network.connect_to_others(slow, path)?;
                    let produced = produce()?;
                    network.connect_to_others(slow, Path::DIRECT)?;
                    produced
                }
            };
            samples.iter_mut().zip(percentiles_ms(&produced)).for_each(|(samples, value)| samples.add(value));
            topic.wait_for_replicas()?;
        }
    }
    Ok(latencies)
}

fn while_pausing(follower: &Broker, produce: impl FnOnce() -> Result<Produced>) -> Result<Produced> {
    let (running, ended) = mpsc::channel::<()>();
    thread::scope(|scope| {
        let pauses = scope.spawn(move || {
            while ended.recv_timeout(BETWEEN_PAUSES) == Err(RecvTimeoutError::Timeout) {
                follower.signal(Signal::STOP)?;
                thread::sleep(PAUSE);
                follower.signal(Signal::CONT)?;
            }
            anyhow::Ok(())
        });
        let produced = produce();
        drop(running);
        pauses.join().expect("sending signals does not panic").and(produced)
    })
}

fn while_stopped(follower: &Broker, produce: impl FnOnce() -> Result<Produced>) -> Result<Produced> {
    follower.signal(Signal::STOP)?;
    let produced = produce();
    follower.signal(Signal::CONT).and(produced)
}
