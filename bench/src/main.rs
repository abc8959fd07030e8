//! `chronik-bench`: what our server costs and how fast it is, beside Apache Kafka and the floor, in one run.

mod disk;
mod figure;
mod figures;
mod http;
mod kafka;
mod lab;
mod long;
mod machine;
mod meter;
mod netdisk;
mod network;
mod peer;
mod probe;
mod process;
mod raw;
mod replicated;
mod report;
mod sample;
mod secured;
mod session;
mod topic;
mod trio;

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Instant;

use anyhow::{Context, Result, bail, ensure};
use clap::Parser;

use crate::figure::Figure;
use crate::lab::{Lab, Selection};
use crate::process::Programs;
use crate::report::page::Places;
use crate::report::record::Record;
use crate::report::text;

const PARTS: [&str; 16] = [
    "reader",
    "move",
    "compaction",
    "upload",
    "large",
    "medium",
    "interval",
    "java",
    "latency",
    "one-record",
    "throughput",
    "start",
    "idle",
    "recovery",
    "produce",
    "fetch",
];

/// Measures brokers on this machine. Started by `cargo xtask bench`, which builds and fetches what is measured.
#[derive(Parser)]
struct Arguments {
    /// Our server.
    #[arg(long)]
    server: PathBuf,
    /// The floor broker.
    #[arg(long)]
    floor: PathBuf,
    /// An earlier version of our server, for `baseline`, `small-beside-large` and `search`.
    #[arg(long)]
    baseline: Option<PathBuf>,
    /// The directory of Apache Kafka's jars.
    #[arg(long)]
    kafka_jars: Option<PathBuf>,
    /// librdkafka's shared library.
    #[arg(long)]
    librdkafka: Option<PathBuf>,
    /// The jar that runs Apicurio Registry, for `schemas`.
    #[arg(long)]
    apicurio: Option<PathBuf>,
    /// The program of VictoriaLogs, for `search`.
    #[arg(long)]
    victoria_logs: Option<PathBuf>,
    /// A place on the disk to be measured; emptied.
    #[arg(long)]
    directory: PathBuf,
    /// Where JSON and charts go; nowhere without it.
    #[arg(long)]
    results: Option<PathBuf>,
    /// The page that is written from the results; `bench/notes.toml` has its notes.
    #[arg(long, requires = "results", requires = "notes")]
    page: Option<PathBuf>,
    /// Why a figure was missed, by the name of the claim.
    #[arg(long)]
    notes: Option<PathBuf>,
    /// Commit of the tree that is measured.
    #[arg(long, default_value = "unknown")]
    commit: String,
    /// A tenth of the sizes and one round: to see that everything works. Its figures mean nothing.
    #[arg(long)]
    small: bool,
    /// Runs only these parts of a figure on network disks, of `neighbours-local` or of `baseline`.
    #[arg(long, value_delimiter = ',', value_parser = PARTS, conflicts_with = "page")]
    only: Vec<String>,
    /// The number of rounds, instead of that of each figure.
    #[arg(long, conflicts_with = "page")]
    rounds: Option<NonZeroUsize>,
    /// Starts no Kafka broker, and uses the jars only for Java's producers.
    #[arg(long, conflicts_with = "page")]
    no_kafka: bool,
    /// How long the long run takes, after its first minute.
    #[arg(long, default_value_t = 30.0)]
    minutes: f64,
    /// The gigabytes of records that `search` writes, instead of 10.
    #[arg(long)]
    search_gb: Option<f64>,
    /// Names the figures and ends.
    #[arg(long)]
    list: bool,
    /// Figures to take; all when none is named. `quick`: a few, for work on the server; `page`: only writes the page.
    figures: Vec<String>,
}

fn main() -> ExitCode {
    let result = match std::env::args_os().nth(1).is_some_and(|first| first == netdisk::command::NAME) {
        true => netdisk::command::run(),
        false => run(&Arguments::parse()).map(|()| ExitCode::SUCCESS),
    };
    match result {
        Ok(code) => code,
        Err(error) => {
            eprintln!("bench: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &Arguments) -> Result<()> {
    if arguments.list {
        for figure in figures::ALL.iter().chain(figures::APART) {
            println!("{:<22} {}", figure.name, figure.about);
        }
        return Ok(());
    }
    let resolve = |path: &PathBuf| path.canonicalize().with_context(|| format!("--baseline {}", path.display()));
    let programs = Programs {
        server: arguments.server.clone(),
        floor: arguments.floor.clone(),
        baseline: arguments.baseline.as_ref().map(resolve).transpose()?,
        kafka_jars: arguments.kafka_jars.clone(),
        librdkafka: arguments.librdkafka.clone(),
        victoria_logs: arguments.victoria_logs.clone(),
        apicurio: arguments.apicurio.clone(),
    };
    // Brokers are started in directories of their own.
    let directory = std::path::absolute(&arguments.directory)?;
    if arguments.figures == ["page"] {
        return page(arguments);
    }
    let figures = chosen(&arguments.figures)?;
    let started = Instant::now();
    let mut lab = Lab::new(programs, directory, arguments.small)?;
    lab.minutes = arguments.minutes;
    lab.search_gb = arguments.search_gb;
    lab.selection = Selection { parts: arguments.only.clone(), rounds: arguments.rounds, no_kafka: arguments.no_kafka };
    lab.results = arguments.results.clone();
    let mut failed_parts = Vec::new();
    for figure in figures {
        failed_parts.extend(take(figure, &mut lab, arguments)?);
    }
    println!("{:.1} minutes in all", started.elapsed().as_secs_f64() / 60.0);
    page(arguments)?;
    ensure!(failed_parts.is_empty(), "these parts failed with the errors above: {}", failed_parts.join("; "));
    Ok(())
}

/// Writes charts and the page from the results, where there are places for them.
fn page(arguments: &Arguments) -> Result<()> {
    let (Some(results), Some(page), Some(notes)) = (&arguments.results, &arguments.page, &arguments.notes) else {
        return Ok(());
    };
    report::page::write(&Places { results, page, notes })
}

/// The figures of these names, in the order of the registry; for none, all but those that stand apart.
fn chosen(names: &[String]) -> Result<Vec<&'static Figure>> {
    match names {
        [] => return Ok(figures::ALL.iter().collect()),
        [quick] if quick == "quick" => return Ok(figures::QUICK.iter().collect()),
        _ => {}
    }
    let known = || figures::ALL.iter().chain(figures::APART);
    if let Some(unknown) = names.iter().find(|name| known().all(|figure| figure.name != **name)) {
        bail!("there is no figure `{unknown}`; --list names them");
    }
    let selects = |name: &str, figure: &str| name == figure || (name, figure) == ("cluster", "cluster-moves");
    Ok(known().filter(|figure| names.iter().any(|name| selects(name, figure.name))).collect())
}

/// Measures and stores a figure. Returns its parts that failed.
fn take(figure: &Figure, lab: &mut Lab, arguments: &Arguments) -> Result<Vec<String>> {
    println!("{}: {}", figure.name, figure.about);
    let date = machine::now()?;
    let started = Instant::now();
    let mut outcome = (figure.run)(lab).with_context(|| figure.name)?;
    let seconds = started.elapsed().as_secs_f64();
    ensure!(arguments.only.is_empty() || !outcome.rows.is_empty(), "--only names no part of `{}`", figure.name);
    text::print(&outcome);
    let level = outcome.chronik_version.map_or_else(|| lab.chronik_version(), Ok)?;
    outcome.chronik_version = Some(level);
    println!("  {seconds:.0} s, chronik.version {level}, load average {:.2}", machine::load_average()?);
    let Some(results) = &arguments.results else { return Ok(outcome.failed_parts) };
    let record = Record {
        figure: figure.name.to_owned(),
        about: figure.about.to_owned(),
        date,
        commit: arguments.commit.clone(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        machine: machine::describe(&lab.directory)?,
        seconds,
        outcome,
    };
    record.write(results)?;
    Ok(record.outcome.failed_parts)
}
