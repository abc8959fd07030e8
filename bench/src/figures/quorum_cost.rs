//! The cost of quorum commit beside the in-sync commit: processor time per GB, failover, and idle partitions.

use std::collections::BTreeMap;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use chronik_client::records::{BatchBuilder, Compression};
use rustix::process::Signal;

use crate::figure::{Figure, Measured, Outcome, turns};
use crate::lab::Lab;
use crate::machine;
use crate::network::Network;
use crate::peer::Peer;
use crate::replicated::Replicated;
use crate::sample::Samples;
use crate::session::{PRODUCE, Session, TIMEOUT, produce_code, produce_request, record};
use crate::topic::batches;
use crate::trio::{NODES, Options, Trio};

pub(crate) const FIGURE: Figure = Figure {
    name: "quorum-cost",
    about: "a cluster of three healthy nodes for each kind of commit, in network namespaces, three replicas, acks=all: \
            300 MB in batches of 100 KiB to six partitions; the time from kill -9 or SIGSTOP of a leader to the first \
            acknowledged record; 10,000 idle partitions",
    run,
};

const PARTITIONS: usize = 6;
const BATCHES: usize = 3_000;
const ROUNDS: usize = 5;
const KILL_ROUNDS: usize = 21;
const IDLE_TOPICS: usize = 10;
const IDLE_PARTITIONS_EACH: usize = 1_000;
/// A node has then written its checkpoint, and has returned the memory for it.
const IDLE_SETTLE: Duration = Duration::from_secs(27);
const IDLE_WINDOW: Duration = Duration::from_secs(5);
const IDLE_WINDOWS: usize = 3;
const RETRY_BACKOFF: Duration = Duration::from_millis(2);

type Clusters = BTreeMap<Peer, Trio>;

fn run(lab: &mut Lab) -> Result<Outcome> {
    lab.stop_all();
    Network::with(|network| {
        let mut outcome = Outcome::default();
        // The metrics of all idle partitions show that they have voters.
        let options = Options { tables: &|_| "\n[metrics]\nmax_series = 1000000\n".to_owned(), ..Options::on(network) };
        let launch = |lab: &mut Lab, peers: &[Peer]| -> Result<Clusters> {
            lab.present(peers).into_iter().map(|peer| Ok((peer, Trio::launch_on(lab, peer, &options)?))).collect()
        };
        let clusters = launch(lab, &[Peer::Quorum, Peer::InSync, Peer::Kafka])?;
        produce(lab, &clusters, &mut outcome).context("producing")?;
        failovers(lab, clusters, &mut outcome).context("failover")?;
        // New nodes have no memory left from the load.
        let clusters = launch(lab, &[Peer::Quorum, Peer::InSync])?;
        idle(lab, &clusters, &mut outcome).context("idle partitions")?;
        outcome.remark(
            "The processor time of a run includes the time until both followers have all records. The failed leader is not \
             the metadata leader. Kafka has one failover and no idle partitions here; the figure `cluster` has 1,000 of them.",
        );
        Ok(outcome)
    })
}

/// Adds the row of a quantity, and the ratio of the two kinds of commit.
fn compare<const N: usize>(outcome: &mut Outcome, measured: &Measured<N>, quantity: usize, names: [&str; 2]) {
    let [what, unit] = names;
    outcome.row(what, unit, measured.row(quantity));
    let ratio = measured.ratio(quantity, Peer::Quorum, Peer::InSync);
    let what = format!("quorum relative to in-sync commit, {what}");
    outcome.ratio(&what, ratio);
}

fn produce(lab: &mut Lab, clusters: &Clusters, outcome: &mut Outcome) -> Result<()> {
    let count = lab.size(BATCHES, 60);
    let measured = turns(lab, &Vec::from_iter(clusters.keys().copied()), ROUNDS, |lab, peer, round| {
        let trio = &clusters[&peer];
        let mut topic = Replicated::placed(trio, peer, &lab.topic_name("cost"), PARTITIONS, &[])?.warm()?;
        topic.produce(&batches(100, if round == 0 { count } else { count / 10 }, 2)).context("warming up")?;
        topic.wait_for_replicas()?;
        let before = trio.cpu_seconds()?;
        let produced = topic.produce(&batches(100, count, 2))?;
        topic.wait_for_replicas()?;
        let (spent, gigabytes) = (trio.cpu_seconds()? - before, produced.bytes as f64 / 1e9);
        topic.delete()?;
        machine::settle();
        Ok([spent / gigabytes, gigabytes * 1e3 / produced.seconds])
    })?;
    compare(outcome, &measured, 0, ["produce: processor time of all nodes", "CPU-s/GB"]);
    outcome.row("produce: throughput", "MB/s", measured.row(1));
    Ok(())
}

/// The other nodes see at once that a killed process has ended, and wait for the session timeout of a stopped one.
fn failovers(lab: &mut Lab, mut clusters: Clusters, outcome: &mut Outcome) -> Result<()> {
    let peers = Vec::from_iter(clusters.keys().copied());
    let ends = [
        (Signal::KILL, KILL_ROUNDS, ["failover after kill -9", "ms"]),
        (Signal::STOP, ROUNDS, ["failover from a silent leader", "ms"]),
    ];
    for (signal, rounds, names) in ends {
        let measured = turns(lab, &peers, rounds, |lab, peer, _| {
            let Some(trio) = clusters.get_mut(&peer) else { return Ok([f64::NAN]) };
            let took_ms = failover_ms(trio, peer, &lab.topic_name("failover"), signal)?;
            // Kafka waits for the session timeout in both cases, and takes long to start.
            if peer == Peer::Kafka {
                clusters.remove(&peer);
            }
            Ok([took_ms])
        })?;
        compare(outcome, &measured, 0, names);
    }
    Ok(())
}

/// Returns the time from the signal to the first acknowledged record. A leader of ours is back in sync afterwards.
fn failover_ms(trio: &mut Trio, peer: Peer, name: &str, signal: Signal) -> Result<f64> {
    let [metadata_leader, leader, follower] = trio.metadata_leader_first()?;
    let mut topic = Replicated::on(trio, peer, name, [leader, follower, metadata_leader])?;
    let mut sessions = [Session::open(trio.broker(follower))?, Session::open(trio.broker(metadata_leader))?];
    let began = Instant::now();
    trio.broker(leader).signal(signal)?;
    first_acknowledgement(&mut sessions, name)?;
    let took_ms = began.elapsed().as_secs_f64() * 1e3;
    if peer != Peer::Kafka {
        let leader = trio.broker_mut(leader);
        leader.kill()?;
        leader.launch_again()?;
        leader.wait()?;
        topic.wait_for_replicas()?;
        topic.delete()?;
    }
    Ok(took_ms)
}

/// Sends a record to the nodes in turn, until one of them acknowledges it.
fn first_acknowledgement(sessions: &mut [Session], topic: &str) -> Result<()> {
    let (mut builder, deadline) = (BatchBuilder::default(), Instant::now() + TIMEOUT);
    builder.push(&record(None, b"after the failover"));
    let request = produce_request(topic, builder.seal(Compression::None).finish(-1, -1, -1));
    loop {
        for session in sessions.iter_mut() {
            session.send(&request, PRODUCE)?;
            if produce_code(&session.receive(PRODUCE)?) == 0 {
                return Ok(());
            }
        }
        ensure!(Instant::now() < deadline, "no node acknowledges a record {TIMEOUT:?} after the leader has failed");
        thread::sleep(RETRY_BACKOFF);
    }
}

/// Both clusters are measured during the same seconds.
fn idle(lab: &mut Lab, clusters: &Clusters, outcome: &mut Outcome) -> Result<()> {
    let (each, mut topics) = (lab.size(IDLE_PARTITIONS_EACH, 10), Vec::new());
    for (peer, trio) in clusters {
        for _ in 0..IDLE_TOPICS {
            topics.push(Replicated::placed(trio, *peer, &lab.topic_name("idle"), each, &[])?);
        }
    }
    thread::sleep(lab.time(IDLE_SETTLE));
    let mut samples: Vec<[Samples; 2]> = clusters.values().map(|_| Default::default()).collect();
    let window = lab.time(IDLE_WINDOW);
    for _ in 0..lab.rounds(IDLE_WINDOWS) {
        let before = clusters.values().map(Trio::cpu_seconds).collect::<Result<Vec<_>>>()?;
        thread::sleep(window);
        for ((trio, before), [cpu, memory]) in clusters.values().zip(before).zip(&mut samples) {
            cpu.add((trio.cpu_seconds()? - before) / window.as_secs_f64() * 100.0 / NODES as f64);
            memory.add(trio.resident_mib()? / NODES as f64);
        }
    }
    // Only afterwards, because a scrape of so many partitions takes memory.
    topics.iter_mut().try_for_each(Replicated::wait_for_replicas)?;
    let measured = Measured::new(&Vec::from_iter(clusters.keys().copied()), samples);
    compare(outcome, &measured, 0, ["10,000 idle partitions: processor time per node", "% of a core"]);
    compare(outcome, &measured, 1, ["10,000 idle partitions: resident memory per node", "MiB"]);
    Ok(())
}
