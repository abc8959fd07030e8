//! Tiered storage with a distant store: a consumer of many partitions beside a consumer of one.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use chronik_load::{Cluster, ConsumeLoad, Target, Until};
use chronik_wire::message;
use chronik_wire::messages::ListOffsetsRequest;
use chronik_wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};

use crate::distant_store::DistantStore;
use crate::figure::{Figure, Outcome};
use crate::lab::Lab;
use crate::peer::Peer;
use crate::process::{Broker, free_port, server};
use crate::sample::Samples;
use crate::session::{Resource, Session};
use crate::topic::{RECORD_BYTES, batches};

pub(crate) const FIGURE: Figure = Figure {
    name: "tiering-latency",
    about: "one consumer reads 400 MB from one tiered partition, and from 200, while the store answers after 50 ms",
    run,
};

const LATENCY: Duration = Duration::from_millis(50);
const PARTITIONS: [usize; 2] = [1, 200];
const RECORDS_PER_BATCH: usize = 50;
const ROUNDS: usize = 5;
const EARLIEST_LOCAL: i64 = -4;
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(300);

fn run(lab: &mut Lab) -> Result<Outcome> {
    lab.stop_all();
    let store = DistantStore::start(free_port()?)?;
    let mut node = launch(lab, &store)?;
    let batch_count = lab.size(400, 40) * 1_000_000 / (RECORDS_PER_BATCH * RECORD_BYTES);
    let targets =
        PARTITIONS.iter().map(|count| tiered_topic(&node, *count, batch_count)).collect::<Result<Vec<_>>>()?;
    store.set_latency(LATENCY);
    let [mut rates, mut requests] = <[[Samples; 2]; 2]>::default();
    for _ in 0..lab.rounds(ROUNDS) {
        for (index, target) in targets.iter().enumerate() {
            // With an empty cache.
            node.terminate()?;
            node.launch_again()?;
            node.wait()?;
            let mut cluster = connect(&node)?;
            cluster.wait_for_topic(target.topic(), target.partitions())?;
            let load = ConsumeLoad {
                once: true,
                ..ConsumeLoad::new(Until::Records((batch_count * RECORDS_PER_BATCH) as u64))
            };
            let (offsets, before) = (cluster.offsets(target)?, store.reads());
            let consumed = chronik_load::consume(target, &load, &offsets)?;
            rates[index].add(consumed.wire_bytes as f64 / 1e6 / consumed.seconds);
            requests[index].add((store.reads() - before) as f64);
        }
    }
    let mut outcome = Outcome { chronik_version: Some(node.chronik_version()?), ..Outcome::default() };
    let what = "tiering: read of 200 partitions relative to one, with a store that is 50 ms away";
    outcome.ratio(what, rates[1].over(&rates[0]));
    for ((count, rate), gets) in PARTITIONS.into_iter().zip(rates).zip(requests) {
        outcome.row(&format!("partitions: {count}, read"), "MB/s", vec![(Peer::Ours.name(), rate)]);
        outcome.row(&format!("partitions: {count}, requests"), "GETs", vec![(Peer::Ours.name(), gets)]);
    }
    outcome.remark(
        "The store is a part of the benchmark that keeps its objects in memory. The node has the default settings.",
    );
    Ok(outcome)
}

fn launch(lab: &mut Lab, store: &DistantStore) -> Result<Broker> {
    let (directory, port) = (lab.scratch("node"), free_port()?);
    std::fs::create_dir_all(&directory)?;
    let settings = &[("log.retention.check.interval.ms", "5000")];
    let mut command = server(&lab.programs.server, &directory, port, "commit", settings)?;
    command.envs([
        ("CHRONIK_TIER__URL", "s3://bench"),
        ("CHRONIK_TIER__ENDPOINT", &store.endpoint),
        ("AWS_ACCESS_KEY_ID", "test-key-id"),
        ("AWS_SECRET_ACCESS_KEY", "test-secret-key"),
        ("AWS_EC2_METADATA_DISABLED", "true"),
    ]);
    let node = Broker::start(command, port, directory)?;
    node.wait()?;
    Ok(node)
}

fn connect(node: &Broker) -> Result<Cluster> {
    Ok(Cluster::connect(&format!("127.0.0.1:{}", node.port))?)
}

/// Fills a topic, and returns when its records are only in the store.
fn tiered_topic(node: &Broker, partitions: usize, batch_count: usize) -> Result<Target> {
    let (name, mut cluster, mut session) = (format!("tiered-{partitions}"), connect(node)?, Session::open(node)?);
    let target = cluster.create_topic(&name, partitions, &[("retention.ms", "-1")])?;
    chronik_load::produce(&target, &batches(RECORDS_PER_BATCH, batch_count, 4))?;
    session.configure(Resource::Topic, &name, "remote.storage.enable", "true")?;
    session.configure(Resource::Topic, &name, "local.retention.ms", "1")?;
    let ends = cluster.end_offsets(&target)?;
    let asked = (0..partitions as i32)
        .map(|partition_index| message!(ListOffsetsPartition { partition_index, timestamp: EARLIEST_LOCAL }));
    let topics = vec![message!(ListOffsetsTopic { name: name.as_str().into(), partitions: asked.collect() })];
    let (request, began) = (message!(ListOffsetsRequest { replica_id: -1, topics }), Instant::now());
    loop {
        let response = session.ask(&request, 11, |response| response.topics[0].partitions[0].error_code)?;
        if response.topics[0].partitions.iter().map(|found| found.offset as u64).eq(ends.iter().copied()) {
            return Ok(target);
        }
        ensure!(began.elapsed() < UPLOAD_TIMEOUT, "`{name}` is not uploaded after {UPLOAD_TIMEOUT:?}");
        std::thread::sleep(Duration::from_millis(200));
    }
}
