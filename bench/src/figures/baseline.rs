//! Regressions: this program and an earlier one in turns, under the loads of other figures.

use std::collections::BTreeMap;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::streams::LARGE_RECORDS;
use super::{fetch, idle, latency, produce, restart, start};
use crate::disk::Disk;
use crate::figure::{Figure, Measured, Outcome, turns};
use crate::lab::Lab;
use crate::machine;
use crate::peer::Peer;
use crate::sample::Samples;
use crate::topic::{Topic, batches};

pub(crate) const FIGURE: Figure = Figure {
    name: "baseline",
    about: "this program and an earlier one in turns: the loads of `start`, `idle`, `one-record` and `produce-synced`, \
            kill -9 after 300 to 500 MB on a new node, and 500 MB fetched from the cache with 1 MiB per fetch",
    run,
};

pub(super) const PROGRAMS: &[Peer] = &[Peer::Ours, Peer::Baseline];
/// Rounds of runs that take less than a second.
const ROUNDS_SHORT: usize = 11;
/// The time varies tenfold with the bytes that were written since the last checkpoint.
const ROUNDS_RECOVERY: usize = 15;
const ROUNDS_LONG: usize = 3;
/// Enough for an interval that shows a difference of a few percent; even, so that each program runs first equally often.
const ROUNDS_PRODUCE: usize = 16;
/// A round takes 0.2 s, and varies by a third with the cores on which broker and consumer run.
const ROUNDS_FETCH: usize = 60;
const SINGLE_RECORDS: usize = 1_000;
const FETCHED_RECORDS: usize = 500_000;
const RECORDS_BEFORE_KILL: usize = 290_000;
/// Added in each round, so that the kills fall into different phases between two checkpoints.
const RECORDS_MORE: usize = 50_000;
const PHASES: usize = 5;

/// The text and the unit of a row.
type Quantity<'a> = (&'a str, &'a str);

type Part = fn(&mut Lab, &mut Outcome) -> Result<()>;

fn run(lab: &mut Lab) -> Result<Outcome> {
    let mut outcome = Outcome::default();
    outcome.remark(remark(lab)?);
    if lab.programs.baseline.is_none() {
        return Ok(outcome);
    }
    lab.stop_all();
    let parts: [(&str, Part); 6] = [
        ("start", starts),
        ("idle", idle_memory),
        ("recovery", recovery),
        ("one-record", one_record),
        ("produce", produced),
        ("fetch", fetched),
    ];
    for (name, part) in parts {
        if !lab.selects(name) {
            continue;
        }
        Disk::under(&lab.directory)?.wait_until_idle()?;
        part(lab, &mut outcome)?;
    }
    Ok(outcome)
}

/// Returns a sentence that names the earlier program, or says that it is absent.
pub(super) fn remark(lab: &Lab) -> Result<String> {
    let Some(program) = &lab.programs.baseline else {
        return Ok("No earlier program was given (`--baseline PATH`): the comparison with it is left out.".to_owned());
    };
    let output = Command::new(program).arg("--version").output().context("the earlier program does not start")?;
    ensure!(output.status.success(), "`{} --version` ended with {}", program.display(), output.status);
    let version = String::from_utf8_lossy(&output.stdout);
    Ok(format!("The earlier program is `{}`.", version.lines().next().unwrap_or_default()))
}

/// Adds a row with both programs and their ratio for each quantity.
fn compare<const N: usize>(outcome: &mut Outcome, measured: &Measured<N>, quantities: [Quantity<'_>; N]) {
    for (at, (what, unit)) in quantities.into_iter().enumerate() {
        let ratio = measured.ratio(at, Peer::Ours, Peer::Baseline);
        let mut columns = measured.row(at);
        columns.push(("ratio", Samples { values: ratio, ..measured.of(Peer::Ours, at) }));
        outcome.row(what, unit, columns);
    }
}

fn starts(lab: &mut Lab, outcome: &mut Outcome) -> Result<()> {
    compare(outcome, &start_times(lab)?, [("start to first acknowledged record", "ms")]);
    Ok(())
}

/// Returns the milliseconds from the start of each program to its first acknowledged record.
pub(super) fn start_times(lab: &mut Lab) -> Result<Measured<1>> {
    // The first start reads the program into the page cache.
    for peer in PROGRAMS {
        start::one(lab, *peer)?;
    }
    turns(lab, PROGRAMS, ROUNDS_SHORT, |lab, peer, _| {
        machine::settle();
        Ok([start::one(lab, peer)?])
    })
}

fn idle_memory(lab: &mut Lab, outcome: &mut Outcome) -> Result<()> {
    compare(outcome, &idle_memories(lab)?, [("idle: resident memory", "MiB")]);
    Ok(())
}

/// Returns the resident MiB of idle nodes of each program.
pub(super) fn idle_memories(lab: &mut Lab) -> Result<Measured<1>> {
    let brokers = idle::brokers(lab, &PROGRAMS.repeat(lab.rounds(ROUNDS_LONG)))?;
    turns(lab, PROGRAMS, ROUNDS_LONG, |_, peer, round| {
        let (_, broker) = brokers.iter().filter(|(of, _)| *of == peer).nth(round).context("too few brokers")?;
        Ok([broker.resident_mib()?])
    })
}

fn recovery(lab: &mut Lab, outcome: &mut Outcome) -> Result<()> {
    for records in [100, LARGE_RECORDS] {
        let measured = turns(lab, PROGRAMS, ROUNDS_RECOVERY, |lab, peer, round| {
            Disk::under(&lab.directory)?.wait_until_idle()?;
            let count = lab.size(RECORDS_BEFORE_KILL + round % PHASES * RECORDS_MORE, 10_000) / records;
            let mut broker = lab.fresh(peer)?;
            broker.wait()?;
            let topic = Topic::create(&broker, peer, "recovery", 1)?;
            topic.produce(&batches(records, count, 4))?;
            broker.kill()?;
            Ok([restart::start_again(&mut broker, &topic.target)?])
        })?;
        let what = format!("kill -9 after {records} KiB batches: start to first acknowledged record");
        compare(outcome, &measured, [(&what, "ms")]);
    }
    Ok(())
}

fn one_record(lab: &mut Lab, outcome: &mut Outcome) -> Result<()> {
    let load = batches(1, lab.size(SINGLE_RECORDS, 50), 1);
    let mut topics = BTreeMap::new();
    for peer in PROGRAMS {
        let topic = Topic::create(lab.broker(*peer)?, *peer, "single-records", 1)?;
        topic.produce(&load).context("warming up")?;
        topics.insert(*peer, topic);
    }
    Disk::under(&lab.directory)?.wait_until_idle()?;
    machine::real_time(std::process::id(), true);
    let measured = turns(lab, PROGRAMS, ROUNDS_SHORT, |lab, peer, _| {
        let (produced, _) = latency::first_in_line(lab, peer, || topics[&peer].produce(&load))?;
        Ok([50.0, 99.0].map(|percentile| produced.latency.percentile_us(percentile)))
    });
    machine::real_time(std::process::id(), false);
    let p50 = ("one record at a time: p50", "µs");
    let p99 = ("one record at a time: p99", "µs");
    compare(outcome, &measured?, [p50, p99]);
    topics.into_values().try_for_each(Topic::delete)
}

fn produced(lab: &mut Lab, outcome: &mut Outcome) -> Result<()> {
    let measured = turns(lab, PROGRAMS, ROUNDS_PRODUCE, |lab, peer, round| {
        Disk::under(&lab.directory)?.wait_until_idle()?;
        let [cpu, _, rate, _] = produce::one(lab, peer, round)?;
        Ok([rate, cpu])
    })?;
    let rate = ("produce, 100 × 1 KiB batches: throughput", "MB/s");
    let cpu = ("produce, 100 × 1 KiB batches: processor time", "CPU-s/GB");
    compare(outcome, &measured, [rate, cpu]);
    Ok(())
}

fn fetched(lab: &mut Lab, outcome: &mut Outcome) -> Result<()> {
    let records = lab.size(FETCHED_RECORDS, 20_000) as u64;
    let mut topics = BTreeMap::new();
    for peer in PROGRAMS {
        let mut topic = fetch::filled_topic(lab, *peer, records)?;
        Disk::under(&lab.directory)?.wait_until_idle()?;
        topic.read(records, 1, fetch::PIECE_DEFAULT).context("filling the page cache")?;
        topics.insert(*peer, topic);
    }
    let measured = turns(lab, PROGRAMS, ROUNDS_FETCH, |lab, peer, _| {
        let topic = topics.get_mut(&peer).context("no topic")?;
        let [rate, cpu, _] = fetch::metered(lab.broker(peer)?, topic, records, 1, fetch::PIECE_DEFAULT)?;
        Ok([rate, cpu])
    })?;
    let rate = ("fetch from cache: throughput", "MB/s");
    let cpu = ("fetch from cache: processor time", "CPU-s/GB");
    compare(outcome, &measured, [rate, cpu]);
    topics.into_values().try_for_each(Topic::delete)
}
