//! The processor time of three nodes: that of the busiest thread, and of idle replicas.

use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use chronik_load::{BatchShape, ProduceLoad, Rhythm, Until};

use super::streams::percentiles_ms;
use crate::figure::{Figure, Outcome, turns};
use crate::lab::Lab;
use crate::peer::Peer;
use crate::process::Broker;
use crate::topic::{RECORD_BYTES, Topic};
use crate::trio::{NODES, Options, Trio};

pub(crate) const BUSIEST_THREAD: Figure = Figure {
    name: "busiest-thread",
    about: "three nodes with 16 threads, eight producers and a group that follows: batches of 100, 16 and 1 KiB, also with TLS",
    run: busiest_thread,
};
pub(crate) const IDLE_REPLICAS: Figure = Figure {
    name: "idle-replicas",
    about: "three nodes, 500 batches of 1 KiB per second: alone, and beside 100,000 idle replicas on each node",
    run: idle_replicas,
};

const PROGRAMS: &[Peer] = &[Peer::Ours, Peer::Baseline];
/// The nodes share the cores, and a failover would be measured too.
const PATIENT: &str = "\n[replication]\nsession_timeout_ms = 30000\n[raft]\nelection_timeout_ms = 5000\n";
const LARGE: Load = Load { records: 100, partitions: 24, batches: 5_000, in_flight: 5 };
const MEDIUM: Load = Load { records: 16, partitions: 1_000, batches: 25_000, in_flight: 5 };
const SMALL: Load = Load { records: 1, partitions: 1_000, batches: 300_000, in_flight: 64 };

#[derive(Clone, Copy)]
struct Load {
    /// In one batch.
    records: usize,
    partitions: usize,
    batches: usize,
    in_flight: usize,
}

fn busiest_thread(lab: &mut Lab) -> Result<Outcome> {
    lab.stop_all();
    let (mut outcome, certs) = (Outcome::default(), lab.scratch("certs"));
    let nodes = (0..NODES).map(|at| format!("--node=node{at}=127.0.0.1"));
    succeed(Command::new(&lab.programs.server).args(["certs", "create", "--dir"]).arg(&certs).args(nodes))?;
    let certs = certs.display();
    for (name, load) in
        [("large", LARGE), ("large-tls", LARGE), ("medium", MEDIUM), ("small", SMALL), ("small-tls", SMALL)]
    {
        if !lab.selects(name) {
            continue;
        }
        let tables = |at, peer| {
            // At the ceiling the load has opened all lanes. A baseline may not know this key: 0.13 always uses all.
            let lanes = if peer == Peer::Ours { "[replication]\nlanes_min = 8" } else { "[replication]" };
            let patient = PATIENT.replace("[replication]", lanes);
            let tls = format!(
                "[security]\ncluster_secret_file = '{certs}/cluster.secret'\n[tls]\nca_file = '{certs}/ca.crt'\n\
                 cert_file = '{certs}/node{at}.crt'\nkey_file = '{certs}/node{at}.key'\n"
            );
            format!("{patient}[limits]\nthreads = 16\n{}", if name.ends_with("-tls") { &tls } else { "" })
        };
        let measured = turns(lab, PROGRAMS, 1, |lab, peer, _| {
            let tables = |at| tables(at, peer);
            let trio = Trio::launch_on(lab, peer, &Options { network: None, tables: &tables, kafka_settings: &[] })?;
            let [total, busiest] = load.seconds_per_batch(lab, &trio, peer)?;
            let gigabytes = (load.records * RECORD_BYTES) as f64 / 1e9;
            Ok([total / busiest, total / gigabytes, busiest / gigabytes])
        })?;
        outcome.row(&format!("{name}: a node's processor time over its busiest thread's"), "×", measured.row(0));
        outcome.row(&format!("{name}: processor time of a node"), "CPU-s/GB", measured.row(1));
        outcome.row(&format!("{name}: processor time of its busiest thread"), "CPU-s/GB", measured.row(2));
    }
    Ok(outcome)
}

fn idle_replicas(lab: &mut Lab) -> Result<Outcome> {
    lab.stop_all();
    let time = lab.time(Duration::from_secs(20));
    let load = ProduceLoad {
        in_flight: usize::MAX,
        rhythm: Rhythm::Rate(500.0),
        warm_up: time / 2,
        ..ProduceLoad::new(BatchShape::plain(1, RECORD_BYTES), Until::Time(time))
    };
    let measured = turns(lab, PROGRAMS, 1, |lab, peer, _| {
        let trio = Trio::launch_with(lab, peer, PATIENT)?;
        let topic = Topic::create(trio.first(), peer, "active", NODES)?;
        let [_, alone_ms] = percentiles_ms(&topic.produce(&load)?);
        for number in 0..lab.size(50, 1) {
            Topic::create(trio.first(), peer, &format!("idle-{number}"), lab.size(2_000, 100))?;
        }
        std::thread::sleep(time);
        let [_, beside_ms] = percentiles_ms(&topic.produce(&load)?);
        Ok([alone_ms, beside_ms, beside_ms / alone_ms])
    })?;
    let mut outcome = Outcome::default();
    outcome.row("acknowledgement alone, p99", "ms", measured.row(0));
    outcome.row("acknowledgement beside idle replicas, p99", "ms", measured.row(1));
    outcome.row("the second relative to the first", "×", measured.row(2));
    Ok(outcome)
}

impl Load {
    /// Returns the processor time of a node and of its busiest thread, as means of the nodes.
    fn seconds_per_batch(self, lab: &Lab, trio: &Trio, peer: Peer) -> Result<[f64; 2]> {
        let batches = lab.size(self.batches, self.batches / 100);
        Topic::create(trio.first(), peer, "load", lab.size(self.partitions, 24))?;
        // Creates the files.
        self.run(lab, trio, batches / 4)?;
        let threads = || trio.brokers().map(Broker::thread_cpu_seconds).collect::<Result<Vec<_>>>();
        let (total, before) = (trio.cpu_seconds()?, threads()?);
        self.run(lab, trio, batches)?;
        let busiest: f64 = before.iter().zip(&threads()?).map(|(before, after)| most_seconds(before, after)).sum();
        Ok([trio.cpu_seconds()? - total, busiest].map(|seconds| seconds / (NODES * batches) as f64))
    }

    fn run(self, lab: &Lab, trio: &Trio, batches: usize) -> Result<()> {
        let Load { records, in_flight, .. } = self;
        let arguments = format!(
            "bench end-to-end -b {} --topic load --warmup 0s --producers 8 --consumers 8 --batch {records} --in-flight {in_flight} --records {}",
            trio.first().address(),
            batches * records
        );
        succeed(Command::new(&lab.programs.server).args(arguments.split(' ')))
    }
}

fn most_seconds(before: &BTreeMap<u32, (String, f64)>, after: &BTreeMap<u32, (String, f64)>) -> f64 {
    after.iter().map(|(id, (_, seconds))| seconds - before.get(id).map_or(0.0, |thread| thread.1)).fold(0.0, f64::max)
}

fn succeed(command: &mut Command) -> Result<()> {
    let output = command.output()?;
    ensure!(output.status.success(), "{command:?} failed: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}
