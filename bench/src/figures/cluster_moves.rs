//! A fourth node joins three: how soon it is in sync, how fast its replicas move, and what a producer notices.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use chronik_load::{BatchShape, Cluster, LoadError, ProduceLoad, Produced, Rhythm, Target, Until};

use super::streams::percentiles_ms;
use crate::disk::Disk;
use crate::figure::{Figure, Outcome, turns};
use crate::lab::Lab;
use crate::peer::Peer;
use crate::process::{Broker, free_port};
use crate::topic::{RECORD_BYTES, Topic, batches};
use crate::trio::Trio;

pub(crate) const FIGURE: Figure = Figure {
    name: "cluster-moves",
    about: "a fourth node joins three on this machine and takes 9 of the 36 replicas of a topic, once of an empty one and \
            once of one with 1 GB, with `--throttle 20MiB`; a producer writes 5 MB/s to the full topic, in batches of 10 \
            records of 1 KiB with acks=all, during the move and for an equally long time after it",
    run,
};

const TOPIC: &str = "moved";
const PARTITIONS: usize = 12;
const NEW_NODE: i32 = 4;
/// The new node's quarter of all replicas.
const SHARE: usize = PARTITIONS * 3 / 4;
const FILL_BATCHES: usize = 10_000;
const THROTTLE_MIB: u32 = 20;
const RECORDS_PER_SECOND: f64 = 5_000.0;
const ROUNDS: usize = 3;
const POLL: Duration = Duration::from_millis(20);
const MOVE_TIMEOUT: Duration = Duration::from_secs(300);
/// The load generator does not follow leaders, so it looks them up again after this time.
const SLICE: Duration = Duration::from_millis(500);
/// UNKNOWN_TOPIC_OR_PARTITION and NOT_LEADER_OR_FOLLOWER.
const LEADER_MOVED: [i16; 2] = [3, 6];

fn run(lab: &mut Lab) -> Result<Outcome> {
    lab.stop_all();
    let empty = turns(lab, &[Peer::Ours], ROUNDS, |lab, _, _| join_empty(lab))?;
    let full = turns(lab, &[Peer::Ours], ROUNDS, |lab, _, _| join_under_load(lab))?;
    let ours = |quantity| full.of(Peer::Ours, quantity);
    let mut outcome = Outcome::default();
    let what = "new node: deviation of the rate of a move from its throttle";
    let deviations = ours(3).values.iter().map(|share| (share - 1.0).abs() * 100.0).collect();
    outcome.derived(what, "%", deviations);
    let what = "new node: produce latency p99 during the move, relative to the same time without a move";
    outcome.ratio(what, ours(6).over(&ours(7)));
    outcome.row("empty topic: from the start of the node to its first in-sync replica", "s", empty.row(0));
    for (quantity, (what, unit)) in ROWS.into_iter().enumerate() {
        outcome.row(what, unit, full.row(quantity));
    }
    outcome.remark(
        "The throttle applies to each sending node. A node counts as sending while it leads a partition whose replica on \
         the new node is not in sync.",
    );
    outcome.remark(
        "The producer runs in slices of 0.5 s and does not retry. A slice in which a leader changes is left out, so the \
         latency shows the cost of copying, without the time that a client needs to find a new leader.",
    );
    Ok(outcome)
}

fn join_empty(lab: &mut Lab) -> Result<[f64; 1]> {
    let trio = Trio::launch(lab, Peer::Ours)?;
    let topic = Topic::create(trio.first(), Peer::Ours, TOPIC, PARTITIONS)?;
    let node = add_node(lab, trio.first())?;
    Ok([watch_move(&address(trio.first().port), &topic.target, node.launched())?.first_in_sync_s])
}

/// The quantities of [`join_under_load`].
const ROWS: [(&str, &str); 9] = [
    ("full topic: from the start of the node to its first in-sync replica", "s"),
    ("full topic: from the start of the node to its last in-sync replica", "s"),
    ("rate of the move per sending node", "MiB/s"),
    ("the same, relative to the throttle", "×"),
    ("produce latency p50 during the move", "ms"),
    ("produce latency p50 without a move", "ms"),
    ("produce latency p99 during the move", "ms"),
    ("produce latency p99 without a move", "ms"),
    ("slices of the producer that a leader change ended", ""),
];

fn join_under_load(lab: &mut Lab) -> Result<[f64; ROWS.len()]> {
    let (trio, disk) = (Trio::launch(lab, Peer::Ours)?, Disk::under(&lab.directory)?);
    let topic = Topic::create(trio.first(), Peer::Ours, TOPIC, PARTITIONS)?;
    let filled = topic.produce(&batches(100, lab.size(FILL_BATCHES, FILL_BATCHES / 10), 2))?;
    disk.wait_until_idle()?;
    let node = add_node(lab, trio.first())?;
    let (bootstrap, target, launched) = (address(trio.first().port), &topic.target, node.launched());
    let (moved, during, interrupted) = produce_during(&bootstrap, || watch_move(&bootstrap, target, launched))?;
    // The old replicas are deleted, and the preferred leaders elected.
    thread::sleep(lab.time(Duration::from_secs(3)));
    disk.wait_until_idle()?;
    let ((), without, interrupted_after) = produce_during(&bootstrap, || poll_for(&bootstrap, moved.last_in_sync_s))?;
    let mebibytes = moved.records as f64 * filled.wire_bytes as f64 / filled.records as f64 / f64::from(1 << 20);
    let rate = mebibytes / moved.sending_s;
    let ([p50, p99], [p50_without, p99_without]) = (percentiles_ms(&during), percentiles_ms(&without));
    let (share, slices) = (rate / f64::from(THROTTLE_MIB), f64::from(interrupted + interrupted_after));
    Ok([moved.first_in_sync_s, moved.last_in_sync_s, rate, share, p50, p50_without, p99, p99_without, slices])
}

fn address(port: u16) -> String {
    format!("127.0.0.1:{port}")
}

/// Runs `add-node`, and starts the node with the printed file.
fn add_node(lab: &mut Lab, member: &Broker) -> Result<Broker> {
    let (directory, port) = (lab.scratch("node"), free_port()?);
    let added = Command::new(&lab.programs.server)
        .args(["cluster", "add-node", &NEW_NODE.to_string(), "--print-config", "-b", &address(member.port)])
        .args(["--kafka", &address(port), "--wal", &address(free_port()?), "--raft", &address(free_port()?)])
        .args(["--throttle", &format!("{THROTTLE_MIB}MiB")])
        .output()?;
    ensure!(added.status.success(), "add-node failed: {}", String::from_utf8_lossy(&added.stderr));
    // Another node of this machine has the HTTP port.
    let printed = String::from_utf8(added.stdout)?.replace("0.0.0.0", "127.0.0.1");
    let config: String = printed.split_inclusive('\n').filter(|line| !line.starts_with("http")).collect();
    fs::create_dir_all(&directory)?;
    fs::write(directory.join("chronik.toml"), config)?;
    let mut command = Command::new(&lab.programs.server);
    command.args(["start", "--config", "chronik.toml", "--data-dir", "data"]);
    Broker::start(command, port, directory)
}

#[derive(Default)]
struct Moved {
    first_in_sync_s: f64,
    last_in_sync_s: f64,
    /// The records of each replica at the moment when it was in sync.
    records: u64,
    /// The times for which nodes were sending, added up.
    sending_s: f64,
}

/// Polls the metadata until the new node has its share in sync and receives nothing more.
fn watch_move(bootstrap: &str, target: &Target, launched: Instant) -> Result<Moved> {
    let mut cluster = Cluster::connect(bootstrap)?;
    let (mut moved, mut arrived, mut polled_s) = (Moved::default(), BTreeSet::new(), 0.0);
    loop {
        let (topic, now_s) = (cluster.placement(TOPIC)?, launched.elapsed().as_secs_f64());
        let mut senders = BTreeSet::new();
        for partition in topic.partitions.iter().filter(|partition| partition.replicas.contains(&NEW_NODE)) {
            if !partition.isr.contains(&NEW_NODE) {
                senders.insert(partition.leader);
            } else if arrived.insert(partition.index) {
                moved.records += cluster.end_offsets(target)?[partition.index as usize];
                if arrived.len() == 1 {
                    moved.first_in_sync_s = now_s;
                }
            }
        }
        moved.sending_s += senders.len() as f64 * (now_s - polled_s);
        polled_s = now_s;
        if arrived.len() >= SHARE && senders.is_empty() {
            return Ok(Moved { last_in_sync_s: now_s, ..moved });
        }
        ensure!(launched.elapsed() < MOVE_TIMEOUT, "only {} of {SHARE} replicas have moved", arrived.len());
        thread::sleep(POLL);
    }
}

/// Causes the same metadata requests as [`watch_move`].
fn poll_for(bootstrap: &str, seconds: f64) -> Result<()> {
    let (mut cluster, began) = (Cluster::connect(bootstrap)?, Instant::now());
    while began.elapsed().as_secs_f64() < seconds {
        cluster.placement(TOPIC)?;
        thread::sleep(POLL);
    }
    Ok(())
}

/// Produces at the fixed rate while `work` runs. Also returns the number of slices that a leader change ended.
fn produce_during<T: Send>(bootstrap: &str, work: impl FnOnce() -> Result<T> + Send) -> Result<(T, Produced, u32)> {
    let load = ProduceLoad {
        in_flight: usize::MAX,
        rhythm: Rhythm::Rate(RECORDS_PER_SECOND),
        ..ProduceLoad::new(BatchShape::plain(10, RECORD_BYTES), Until::Time(SLICE))
    };
    let mut cluster = Cluster::connect(bootstrap)?;
    thread::scope(|scope| {
        let (worker, mut all, mut interrupted) = (scope.spawn(work), Produced::default(), 0);
        while !worker.is_finished() {
            match chronik_load::produce(&cluster.wait_for_topic(TOPIC, PARTITIONS)?, &load) {
                Err(LoadError::Refused { code, .. }) if LEADER_MOVED.contains(&code) => interrupted += 1,
                produced => all.add(&produced?),
            }
        }
        let result = worker.join().expect("polling does not panic")?;
        ensure!(all.records > 0, "a leader change ended every slice of the producer");
        Ok((result, all, interrupted))
    })
}
