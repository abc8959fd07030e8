//! The cost of TLS for each byte, and of a login for each connection.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::Result;
use chronik_client::NodeClient;
use chronik_load::Cluster;
use chronik_security::Protocol;
use tokio::task::JoinSet;

use super::fetch::{PIECE_DEFAULT, metered};
use crate::figure::{Figure, Measured, Outcome, rounds};
use crate::lab::Lab;
use crate::machine;
use crate::peer::Peer;
use crate::secured::Secured;
use crate::topic::{Topic, batches};

pub(crate) const TLS: Figure = Figure {
    name: "tls",
    about: "0.5 GB per run in batches of 100 records of 1 KiB, produced with four requests in flight and fetched 1 MiB at \
            a time, over TLS 1.3 with TLS_AES_256_GCM_SHA384; Chronik syncs before each acknowledgement, Kafka does not",
    run: tls,
};
pub(crate) const LOGINS: Figure = Figure {
    name: "logins",
    about: "eight clients that connect, send ApiVersions, log in with SCRAM-SHA-256 and disconnect, without TLS and \
            with a full TLS 1.3 handshake (ECDSA P-256); the clients keep their salted password and share one thread",
    run: logins,
};

const RECORDS: usize = 100;
const CLIENTS: usize = 8;
const ROUNDS: usize = 5;
/// Kafka's discarded first round is this many times as long, for the compiler of its virtual machine.
const KAFKA_WARM_UP: usize = 4;
/// Closed connections hold their local ports for a minute, and there are 28,000 for each listener.
const LOGINS_PER_RUN_MAX: usize = 2_000;

fn tls(lab: &mut Lab) -> Result<Outcome> {
    let measured = measure(lab, |lab, peer, secured| {
        let (broker, count, name) = (&secured.broker, lab.size(5_000, 50), lab.topic_name("tls"));
        let mut topic = Topic::create(broker, peer, &name, 1)?;
        topic.target = Cluster::with(secured.client(Protocol::Ssl)?)?.describe_topic(&name)?;
        machine::prefault(lab.size(768 << 20, 1 << 20));
        let before = broker.cpu_seconds()?;
        let produced = topic.produce(&batches(RECORDS, count, 4))?;
        let (cpu, gigabytes) = (broker.cpu_seconds()? - before, produced.bytes as f64 / 1e9);
        // The first read brings the records into the page cache.
        topic.read(produced.records, 1, PIECE_DEFAULT)?;
        let [rate, fetch_cpu, _] = metered(broker, &mut topic, produced.records, 1, PIECE_DEFAULT)?;
        topic.delete()?;
        Ok([cpu / gigabytes, gigabytes * 1e3 / produced.seconds, fetch_cpu, rate])
    })?;
    let mut outcome = Outcome::default();
    for (cpu, name) in [(0, "produce"), (2, "fetch")] {
        outcome.row(&format!("{name} over TLS: broker"), "CPU-s/GB", measured.row(cpu));
        outcome.row(&format!("{name} over TLS: throughput"), "MB/s", measured.row(cpu + 1));
        let what = format!("{name} over TLS: CPU time per GB relative to Kafka");
        let ratios = measured.ratio(cpu, Peer::Ours, Peer::Kafka);
        outcome.ratio(&what, ratios);
    }
    Ok(outcome)
}

fn logins(lab: &mut Lab) -> Result<Outcome> {
    let measured = measure(lab, |lab, _, secured| {
        let time = lab.time(Duration::from_secs(2));
        let (plain, tls) = (log_in(secured, Protocol::SaslPlaintext, time)?, log_in(secured, Protocol::SaslSsl, time)?);
        Ok([plain[0], plain[1], tls[0], tls[1]])
    })?;
    let mut outcome = Outcome::default();
    for (rate, name) in [(0, "SASL_PLAINTEXT"), (2, "SASL_SSL")] {
        outcome.row(&format!("{name}: logins"), "per second", measured.row(rate));
        outcome.row(&format!("{name}: broker"), "CPU-µs per login", measured.row(rate + 1));
    }
    outcome.ratio(
        "a SCRAM login with its TLS handshake: CPU time relative to Kafka",
        measured.ratio(3, Peer::Ours, Peer::Kafka),
    );
    Ok(outcome)
}

fn measure(lab: &mut Lab, one: fn(&mut Lab, Peer, &Secured) -> Result<[f64; 4]>) -> Result<Measured<4>> {
    lab.stop_all();
    let (peers, kept) = (lab.present(&[Peer::Ours, Peer::Kafka]), lab.rounds(ROUNDS));
    let brokers = peers.iter().map(|peer| Ok((*peer, Secured::start(lab, *peer)?)));
    let brokers = brokers.collect::<Result<BTreeMap<_, _>>>()?;
    let samples = rounds(lab, &peers, kept, |lab, peer, round| {
        if (peer, round) == (Peer::Kafka, 0) {
            (1..lab.rounds(KAFKA_WARM_UP)).try_for_each(|_| one(lab, peer, &brokers[&peer]).map(drop))?;
        }
        one(lab, peer, &brokers[&peer])
    })?;
    Ok(Measured::new(&peers, samples))
}

/// Returns logins per second, and the broker's CPU microseconds for each.
fn log_in(secured: &Secured, protocol: Protocol, time: Duration) -> Result<[f64; 2]> {
    let (settings, runtime) =
        (secured.client(protocol)?, tokio::runtime::Builder::new_current_thread().enable_all().build()?);
    let (before, began) = (secured.broker.cpu_seconds()?, Instant::now());
    let mut clients = JoinSet::new();
    for settings in std::iter::repeat_n(settings, CLIENTS) {
        let client = async move {
            let mut count = 0;
            while began.elapsed() < time && count < LOGINS_PER_RUN_MAX / CLIENTS {
                NodeClient::connect(&settings.bootstrap_servers[0], &settings).await?;
                count += 1;
            }
            anyhow::Ok(count as f64)
        };
        clients.spawn_on(client, runtime.handle());
    }
    let count = runtime.block_on(clients.join_all()).into_iter().sum::<Result<f64>>()?;
    Ok([count / began.elapsed().as_secs_f64(), (secured.broker.cpu_seconds()? - before) * 1e6 / count])
}
