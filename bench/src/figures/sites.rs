//! One cluster over three sites: the latency of a commit, and the throughput of one partition over the long link.

use std::time::Duration;

use anyhow::{Context, Result};
use chronik_load::{BatchShape, ProduceLoad, Rhythm, Until};

use super::streams::{LARGE_RECORDS, megabytes_per_second, percentiles_ms};
use crate::figure::{Figure, Measured, Outcome};
use crate::lab::Lab;
use crate::machine;
use crate::network::{Network, Path};
use crate::peer::Peer;
use crate::replicated::Replicated;
use crate::sample::Samples;
use crate::topic::RECORD_BYTES;
use crate::trio::{NODES, Options, Trio};

pub(crate) const FIGURE: Figure = Figure {
    name: "sites",
    about: "three sites of one node in network namespaces, two of them 20 ms apart and the third 140 ms from both, one \
            partition with three replicas, acks=all, the client beside the leader: 100 records of 1 KiB per second to a \
            leader in a near site for 2 s; then batches of 900 KiB with 64 in flight to a leader in the far site for 3 s",
    run,
};

const SITES: [&str; NODES] = ["home", "near", "far"];
const HOME: usize = 0;
const NEAR: usize = 1;
const FAR: usize = 2;
const SHORT: Path = Path::with_round_trip_ms(20);
const LONG: Path = Path::with_round_trip_ms(140);
/// Each sends one record per second, so that no record waits for another on its connection.
const PRODUCERS: usize = 100;
const LATENCY_TIME: Duration = Duration::from_secs(2);
const STREAM_TIME: Duration = Duration::from_secs(3);
/// TCP needs about ten round trips to open its window.
const STREAM_WARM_UP: Duration = Duration::from_secs(2);
const ROUNDS: usize = 3;
/// Linux limits a send buffer to 4 MiB by default, which is less than 30 MB/s at 140 ms.
const TCP_BUFFER_BYTES: usize = 64 << 20;
/// With its defaults, a follower of Kafka fetches 1 MiB per round trip through a buffer of 64 KiB.
const KAFKA_SETTINGS: &[&str] = &[
    "socket.send.buffer.bytes=-1",
    "socket.receive.buffer.bytes=-1",
    "replica.socket.receive.buffer.bytes=-1",
    "replica.fetch.max.bytes=50000000",
    "replica.fetch.response.max.bytes=50000000",
];
const LINK: &str = "TCP alone";

/// The quantities of a round.
const P50: usize = 0;
const P99: usize = 1;
const RATE: usize = 2;

fn run(lab: &mut Lab) -> Result<Outcome> {
    lab.stop_all();
    Network::with(|network| measure(lab, network))
}

fn measure(lab: &mut Lab, network: &Network) -> Result<Outcome> {
    let mut outcome = Outcome::default();
    separate(network, SHORT, LONG)?;
    let (short_ms, long_ms) = (network.round_trip_ms(HOME, NEAR)?, network.round_trip_ms(HOME, FAR)?);
    let (warm_up, time) = (lab.time(STREAM_WARM_UP), lab.time(STREAM_TIME));
    let with_default_buffers = network.throughput(FAR, HOME, warm_up, time)?;

    let options = Options { tables: &datacenters, kafka_settings: KAFKA_SETTINGS, ..Options::on(network) };
    let ours = Trio::launch_on(lab, Peer::Quorum, &options)?;
    let mut peers = vec![Peer::Quorum, Peer::InSync];
    let rounds = lab.rounds(ROUNDS);
    let mut samples = vec![sample(lab, &ours, Peer::Quorum, rounds)?, sample(lab, &ours, Peer::InSync, 1)?];
    separate(network, Path::DIRECT, Path::DIRECT)?;
    let without_delay = stream(lab, &ours, Peer::Quorum).context("without delay")?;
    drop(ours);

    separate(network, SHORT, LONG)?;
    network.allow_buffers(TCP_BUFFER_BYTES)?;
    let link = network.throughput(FAR, HOME, warm_up, time)?;
    for peer in lab.present(&[Peer::Kafka]) {
        let kafka = Trio::launch_on(lab, peer, &options)?;
        stream(lab, &kafka, peer).context("warming Kafka up")?;
        peers.push(peer);
        samples.push(sample(lab, &kafka, peer, 1)?);
    }
    let measured = Measured::new(&peers, samples);

    outcome.row("round trip to the near site", "ms", vec![(LINK, single(short_ms))]);
    outcome.row("round trip to the far site", "ms", vec![(LINK, single(long_ms))]);
    outcome.row("sites 20 and 140 ms away: commit p50", "ms", measured.row(P50));
    outcome.row("sites 20 and 140 ms away: commit p99", "ms", measured.row(P99));
    outcome.row("one partition over 140 ms", "MB/s", [measured.row(RATE), vec![(LINK, single(link))]].concat());
    outcome.row("the same with the system's default buffers", "MB/s", vec![(LINK, single(with_default_buffers))]);
    outcome.row("the same without delay", "MB/s", vec![(Peer::Quorum.name(), single(without_delay))]);

    let ratio = measured.of(Peer::Quorum, P50).values.iter().map(|p50| p50 / short_ms).collect();
    let what = "sites 20 and 140 ms away: commit p50 relative to the nearer round trip";
    outcome.ratio(what, ratio);
    outcome.remark(format!(
        "Chronik runs with the system's default TCP buffers. For TCP alone, which is one connection, and for Kafka they may \
         grow to 64 MiB (`tcp_wmem`, `tcp_rmem`), and Kafka has `{}`. The in-sync commit and Kafka have one round.",
        KAFKA_SETTINGS.join("`, `")
    ));
    Ok(outcome)
}

fn sample(lab: &mut Lab, trio: &Trio, peer: Peer, rounds: usize) -> Result<[Samples; 3]> {
    let mut samples: [Samples; 3] = Default::default();
    for _ in 0..rounds {
        let [p50, p99] = latency(lab, trio, peer).with_context(|| format!("{}: latency", peer.name()))?;
        let rate = stream(lab, trio, peer).with_context(|| format!("{}: throughput", peer.name()))?;
        samples.iter_mut().zip([p50, p99, rate]).for_each(|(samples, value)| samples.add(value));
    }
    Ok(samples)
}

fn separate(network: &Network, short: Path, long: Path) -> Result<()> {
    network.connect(HOME, NEAR, short)?;
    network.connect_to_others(FAR, long)
}

/// Returns the table of the node at this position.
fn datacenters(at: usize) -> String {
    let (local, remotes) = (SITES[at], Vec::from_iter(SITES.iter().filter(|site| **site != SITES[at])));
    format!("\n[cluster.datacenters]\nlocal = \"{local}\"\nremotes = {remotes:?}\nreplication_mode = \"sync\"\n")
}

/// Creates one partition whose leader is in this site.
fn topic(lab: &mut Lab, trio: &Trio, peer: Peer, site: usize) -> Result<Replicated> {
    let name = lab.topic_name("sites");
    if peer == Peer::Kafka {
        return Replicated::on(trio, peer, &name, std::array::from_fn(|place| (site + place) % NODES));
    }
    Replicated::placed(trio, peer, &name, 1, &[("chronik.leader.datacenter", SITES[site])])?.warm()?.led_by(site)
}

/// Returns p50 and p99.
fn latency(lab: &mut Lab, trio: &Trio, peer: Peer) -> Result<[f64; 2]> {
    let load = ProduceLoad {
        producers: PRODUCERS,
        in_flight: 1,
        rhythm: Rhythm::Rate(PRODUCERS as f64),
        warm_up: lab.time(LATENCY_TIME / 4),
        ..ProduceLoad::new(BatchShape::plain(1, RECORD_BYTES), Until::Time(lab.time(LATENCY_TIME)))
    };
    let topic = topic(lab, trio, peer, HOME)?;
    let produced = topic.produce(&load)?;
    topic.delete()?;
    Ok(percentiles_ms(&produced))
}

/// Returns the MB/s of a partition that is led from the far site, so that every commit crosses the long link.
fn stream(lab: &mut Lab, trio: &Trio, peer: Peer) -> Result<f64> {
    let load = ProduceLoad {
        producers: 64,
        in_flight: 1,
        warm_up: lab.time(STREAM_WARM_UP),
        ..ProduceLoad::new(BatchShape::plain(LARGE_RECORDS, RECORD_BYTES), Until::Time(lab.time(STREAM_TIME)))
    };
    let topic = topic(lab, trio, peer, FAR)?;
    let produced = topic.produce(&load)?;
    topic.delete()?;
    machine::settle();
    trio.brokers().try_for_each(|node| node.wait_until_idle())?;
    // The rate is 0/0 if the batches of the warm-up took the whole run.
    Ok(megabytes_per_second(&produced).max(0.0))
}

fn single(value: f64) -> Samples {
    let mut samples = Samples::default();
    samples.add(value);
    samples
}
