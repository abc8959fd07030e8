//! Search: a scan beside `kcat | grep`, the index beside VictoriaLogs, and their cost for producers and for an idle node.

mod node;
mod records;
mod victoria;

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use chronik_load::{ProduceLoad, Rhythm, Until};

use self::node::Node;
use self::records::{Kind, Records};
use self::victoria::VictoriaLogs;
use super::baseline;
use crate::figure::{Figure, Outcome};
use crate::lab::Lab;
use crate::peer::Peer;
use crate::process::Broker;
use crate::sample::{Samples, median};
use crate::topic::{Topic, batches};

pub(crate) const FIGURE: Figure = Figure {
    name: "search",
    about: "JSON logs and orders in equal parts, without compression: a rare id by a scan and by the index, beside \
            `kcat | grep` and VictoriaLogs; a producer at half its highest rate meanwhile; a node that is never searched",
    run,
};

const CHRONIK: &str = "Chronik";
const VICTORIA: &str = "VictoriaLogs";
const BYTES_SMALL: usize = 50_000_000;
const ROUNDS_SCAN: usize = 3;
const ROUNDS_LOOKUP: usize = 21;
const ROUNDS_PRODUCER: usize = 7;
const PRODUCER_TIME: Duration = Duration::from_secs(4);
const PRODUCER_BATCH_RECORDS: usize = 16;
const PAGE_HITS: usize = 50;
/// In a sixth of the log lines.
const FREQUENT_WORD: &str = "timeout";
/// A process has finished its background work when it uses less than this share of a core.
const IDLE_SHARE: f64 = 0.03;

fn run(lab: &mut Lab) -> Result<Outcome> {
    let program = lab.programs.victoria_logs.clone().context("VictoriaLogs was not given")?;
    let mut outcome = Outcome::default();
    lab.stop_all();
    never_searched(lab, &mut outcome)?;

    let size_bytes = lab.search_gb.map_or(lab.size(10_000_000_000, BYTES_SMALL), |size_gb| (size_gb * 1e9) as usize);
    ensure!(size_bytes >= 1_000_000, "--search-gb is at least 0.001");
    let [logs, orders] = [Kind::Logs, Kind::Orders].map(|kind| Records::of_size(kind, size_bytes / 2));
    let node = Node::start(lab)?;
    let data_gb = (node.fill(&logs)? + node.fill(&orders)?) as f64 / 1e9;
    node.broker.wait_until_idle()?;
    let scan_ms = scans(lab, &node, &orders, data_gb, &mut outcome)?;
    producers(lab, &node, &mut outcome)?;

    let (index_bytes, indexing) = working(&node.broker, || {
        node.set_index(true)?;
        node.wait_for_index()
    })?;
    let victoria = VictoriaLogs::start(lab, &program)?;
    let ((), ingestion) = working(&victoria.process, || {
        victoria.fill(&logs, logs.count)?;
        victoria.fill(&orders, logs.count + orders.count)
    })?;
    let [ours, theirs] = [indexing, ingestion].map(|seconds| once(seconds / data_gb));
    let what = "search: processor time of indexing relative to VictoriaLogs' ingestion";
    outcome.ratio(what, ours.over(&theirs));
    outcome.row("indexing, or ingestion", "CPU-s/GB", vec![(CHRONIK, ours), (VICTORIA, theirs)]);
    let [ours, theirs] = [index_bytes, victoria.process.disk_bytes()].map(|bytes| once(bytes as f64 / 1e7 / data_gb));
    outcome.row("size of the index, or of all files", "% of the data", vec![(CHRONIK, ours), (VICTORIA, theirs)]);

    lookups(lab, &node, &victoria, &orders, scan_ms, &mut outcome)?;
    outcome.remark(format!(
        "{data_gb:.2} GB in {} records, 8 partitions and batches of 16 KiB. Each kind of search runs once before it is measured, so \
         the data is in the page cache as far as it fits. Times include a new connection. The time of `kcat | grep` leaves out the \
         broker's. VictoriaLogs also stores the records, compressed; Chronik's indexing reads them from its log. The producer's \
         node indexes the whole backlog, or scans without a pause.",
        logs.count + orders.count
    ));
    Ok(outcome)
}

fn never_searched(lab: &mut Lab, outcome: &mut Outcome) -> Result<()> {
    outcome.remark(baseline::remark(lab)?);
    if lab.programs.baseline.is_none() {
        return Ok(());
    }
    let quantities =
        [("start", "ms", baseline::start_times(lab)?), ("idle memory", "MiB", baseline::idle_memories(lab)?)];
    for (what, unit, measured) in quantities {
        outcome.row(&format!("never searched: {what}"), unit, measured.row(0));
        let what = format!("search: {what} of a node that is never searched, relative to the earlier program");
        outcome.ratio(&what, measured.ratio(0, Peer::Ours, Peer::Baseline));
    }
    Ok(())
}

/// Returns the median time of a scan for a rare id.
fn scans(lab: &Lab, node: &Node, orders: &Records, data_gb: f64, outcome: &mut Outcome) -> Result<f64> {
    let rounds = lab.rounds(ROUNDS_SCAN);
    let [mut time, mut ours, mut kcat]: [Samples; 3] = Default::default();
    for round in 0..=rounds {
        let (id, before) = (orders.order_id(round, rounds + 1), node.broker.cpu_seconds()?);
        let (hits, time_ms) = timed(|| node.api.search(&by_id(&id), PAGE_HITS))?;
        ensure!(hits == 1, "a scan has found {hits} orders with the id {id}");
        if round > 0 {
            time.add(time_ms);
            ours.add((node.broker.cpu_seconds()? - before) / data_gb);
            kcat.add(node.kcat_and_grep(&id)? / data_gb);
        }
    }
    let what = "search: processor time of a scan relative to kcat and grep";
    outcome.ratio(what, ours.over(&kcat));
    outcome.row("a rare id by a scan: processor time", "CPU-s/GB", vec![(CHRONIK, ours), ("kcat and grep", kcat)]);
    outcome.row("a rare id by a scan", "ms", vec![(CHRONIK, time.clone())]);
    Ok(median(&time.values))
}

fn lookups(
    lab: &Lab,
    node: &Node,
    victoria: &VictoriaLogs,
    orders: &Records,
    scan_ms: f64,
    outcome: &mut Outcome,
) -> Result<()> {
    let rounds = lab.rounds(ROUNDS_LOOKUP);
    let id = |round| by_id(&orders.order_id(round, rounds + 1));
    let [ours, theirs] = in_turns(
        rounds,
        Some(1),
        |round| node.api.search(&id(round), PAGE_HITS),
        |round| victoria.newest(&id(round), PAGE_HITS),
    )?;
    let against_scan = ours.values.iter().map(|time_ms| time_ms / scan_ms).collect();
    outcome.ratio("search: a rare id by the index, relative to a scan", against_scan);
    outcome.ratio("search: that id relative to VictoriaLogs", ours.over(&theirs));
    outcome.row("a rare id by the index", "ms", vec![(CHRONIK, ours), (VICTORIA, theirs)]);

    let rounds = lab.rounds(ROUNDS_SCAN);
    let newest = |_| Ok(node.api.search(FREQUENT_WORD, PAGE_HITS)?.min(PAGE_HITS as u64));
    let [ours, theirs] =
        in_turns(rounds, Some(PAGE_HITS as u64), newest, |_| victoria.newest(FREQUENT_WORD, PAGE_HITS))?;
    outcome.row("the newest 50 hits of a frequent word", "ms", vec![(CHRONIK, ours), (VICTORIA, theirs)]);
    let [ours, theirs] =
        in_turns(rounds, None, |_| node.api.search(FREQUENT_WORD, 0), |_| victoria.count(FREQUENT_WORD))?;
    let what = "search: exact count of a frequent word relative to VictoriaLogs";
    outcome.ratio(what, ours.over(&theirs));
    outcome.row("the exact count of a frequent word", "ms", vec![(CHRONIK, ours), (VICTORIA, theirs)]);
    Ok(())
}

/// Returns the milliseconds of two searches that must find the same number of hits. Round 0 is not kept.
fn in_turns(
    rounds: usize,
    hits: Option<u64>,
    ours: impl Fn(usize) -> Result<u64>,
    theirs: impl Fn(usize) -> Result<u64>,
) -> Result<[Samples; 2]> {
    let mut samples: [Samples; 2] = Default::default();
    for round in 0..=rounds {
        let ((our_hits, our_ms), (their_hits, their_ms)) = (timed(|| ours(round))?, timed(|| theirs(round))?);
        let agree = our_hits == their_hits && hits.is_none_or(|hits| hits == our_hits);
        ensure!(agree, "{CHRONIK} has found {our_hits} hits, and {VICTORIA} {their_hits}");
        if round > 0 {
            samples[0].add(our_ms);
            samples[1].add(their_ms);
        }
    }
    Ok(samples)
}

/// Measures a producer to another topic: alone, while the node indexes, and while it scans.
fn producers(lab: &mut Lab, node: &Node, outcome: &mut Outcome) -> Result<()> {
    let time = lab.time(PRODUCER_TIME);
    let fastest = ProduceLoad { until: Until::Time(time), warm_up: time / 8, ..batches(PRODUCER_BATCH_RECORDS, 1, 5) };
    let (rounds, mut count) = (lab.rounds(ROUNDS_PRODUCER), 0);
    let mut produce = |load: &ProduceLoad, end_work: &dyn Fn() -> Result<()>| {
        count += 1;
        let run = |topic: &Topic| topic.produce(load).and_then(|produced| end_work().map(|()| produced));
        Topic::temporary(&node.broker, Peer::Ours, &format!("producer-{count}"), 1, run)
    };
    let highest = produce(&fastest, &|| Ok(()))?;
    let load = ProduceLoad { rhythm: Rhythm::Rate(highest.records as f64 / highest.seconds / 2.0), ..fastest };
    let [mut rates, mut p99s]: [[Samples; 3]; 2] = Default::default();
    let has_ended_early = AtomicBool::new(false);
    for round in 0..rounds {
        for work in (0..3).map(|turn| (round + turn) % 3) {
            let produced = match work {
                0 => produce(&load, &|| Ok(()))?,
                1 => {
                    node.set_index(true)?;
                    produce(&load, &|| {
                        has_ended_early.fetch_or(node.api.index()?[0] == 0, Relaxed);
                        node.set_index(false)
                    })?
                }
                _ => while_scanning(node, |stop| produce(&load, stop))?,
            };
            rates[work].add(produced.bytes as f64 / produced.seconds / 1e6);
            p99s[work].add(produced.latency.percentile_us(99.0) / 1e3);
        }
    }
    for (work, what) in [(1, "while indexing"), (2, "during a scan")] {
        let (rate, p99) = (rates[work].over(&rates[0]), p99s[work].over(&p99s[0]));
        let text = |quantity| format!("search: a producer's {quantity} {what}, relative to alone");
        outcome.ratio(&text("throughput"), rate);
        outcome.ratio(&text("p99"), p99);
    }
    let columns =
        |samples: [Samples; 3]| ["alone", "while indexing", "during a scan"].into_iter().zip(samples).collect();
    outcome.row("a producer at half its highest rate: throughput", "MB/s", columns(rates));
    outcome.row("a producer at half its highest rate: p99", "ms", columns(p99s));
    if has_ended_early.into_inner() {
        outcome.remark("The index was complete before the producer had ended, so the data was too small for that row.");
    }
    Ok(())
}

/// Calls `run` while another thread scans for an absent id. The argument of `run` ends the scans.
fn while_scanning<T>(node: &Node, run: impl FnOnce(&dyn Fn() -> Result<()>) -> Result<T>) -> Result<T> {
    let (api, scans) = (node.api, AtomicBool::new(true));
    std::thread::scope(|scope| {
        let scanner = scope.spawn(|| {
            while scans.load(Relaxed) {
                api.search_while(&by_id("0badc0de-0000-4000-a000-000000000000"), PAGE_HITS, || scans.load(Relaxed))?;
            }
            anyhow::Ok(())
        });
        let result = run(&|| {
            scans.store(false, Relaxed);
            Ok(())
        });
        scans.store(false, Relaxed);
        scanner.join().map_err(|_| anyhow!("the scans have panicked"))??;
        result
    })
}

/// Also returns the CPU seconds of the process, until the merges that `run` has caused are over.
fn working<T>(process: &Broker, run: impl FnOnce() -> Result<T>) -> Result<(T, f64)> {
    let before = process.cpu_seconds()?;
    let result = run()?;
    loop {
        let after = process.cpu_seconds()?;
        std::thread::sleep(Duration::from_secs(2));
        if process.cpu_seconds()? - after < 2.0 * IDLE_SHARE {
            return Ok((result, after - before));
        }
    }
}

/// The same query in both languages.
fn by_id(id: &str) -> String {
    format!("order_id:\"{id}\"")
}

/// Also returns the milliseconds.
fn timed<T>(run: impl FnOnce() -> Result<T>) -> Result<(T, f64)> {
    let began = Instant::now();
    Ok((run()?, began.elapsed().as_secs_f64() * 1e3))
}

fn once(value: f64) -> Samples {
    let mut samples = Samples::default();
    samples.add(value);
    samples
}
