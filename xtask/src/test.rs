//! `cargo xtask test`: unit, transcript, property and crash tests by cargo, then real clients against the real
//! server, then what others wrote to test those clients.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, bail};

use crate::prepare::{self, Prepared};
use crate::process::{self, cache, cargo, root};
use crate::{conformance, lint, tidy, toolchain};

/// What the command line asks for.
#[derive(Debug, Default, PartialEq, Eq)]
struct Options {
    only: Vec<String>,
    list: bool,
    against: Option<String>,
    jobs: Option<String>,
    /// Also what cases print that pass.
    show: bool,
}

/// The name that stands for `cargo test` in `--only`.
const UNIT: &str = "unit";
/// The name that stands for the short run of the conformance suites.
const CONFORMANCE: &str = "conformance";
/// The cases that have more to do when they are asked for the whole of it.
const CONNECTIONS: &str = "connections::";
/// Those of them that have clusters.
const FAULTS: [&str; 11] = ["applications_", "streams_groups::", "commands_groups::", "share_groups::a_client_", "exactly_once::", "cluster_catch_up::", "cluster_disks::", "cluster_network::", "cluster_million::", "cluster_rounds::", "members_rounds::"];
const STORE_SERVERS: [&str; 3] = ["E2E_SEAWEEDFS", "E2E_MINIO", "E2E_AZURITE"];
/// The cases that use S3 or Azure.
const STORE_CASES: [&str; 10] = ["store_parallel::", "store_faults::", "store_providers::", "the_online_check_", "s3_fails_", "killed_with_s3", "failover_during_an_upload", "backups_share_chunks", "topics_change_during_a_backup", "the_recovery_page_"];

pub(crate) fn run(arguments: &[String]) -> Result<()> {
    let options = parse(arguments)?;
    if options.list {
        return end_to_end(&options, &[]);
    }
    toolchain::require()?;
    let wants_unit =
        options.against.is_none() && (options.only.is_empty() || options.only.iter().any(|part| part == UNIT));
    if wants_unit {
        unit()?;
    }
    if options.only == [UNIT] {
        return Ok(());
    }
    if options.only == [CONFORMANCE] {
        return conformance::subset();
    }
    let prepared = prepare::all()?;
    end_to_end(&options, &environment(&prepared))?;
    if options.only.is_empty() && options.against.is_none() { conformance::subset() } else { Ok(()) }
}

/// The cases of very many connections, with all of their numbers.
pub(crate) fn stress(arguments: &[String]) -> Result<()> {
    toolchain::require()?;
    let mut options = parse(arguments)?;
    options.only.push(CONNECTIONS.to_owned());
    options.jobs = Some("1".to_owned());
    let prepared = prepare::all()?;
    let mut environment = environment(&prepared);
    environment.push(("E2E_WHOLE", Path::new("1")));
    end_to_end(&options, &environment)
}

/// The cases with an object store, against the real servers that the environment names.
pub(crate) fn stores(arguments: &[String]) -> Result<()> {
    anyhow::ensure!(
        STORE_SERVERS.iter().any(|name| std::env::var_os(name).is_some()),
        "name the program of a server in one of {STORE_SERVERS:?}; see docs/operate/object-store.md"
    );
    toolchain::require()?;
    let mut options = parse(arguments)?;
    if options.only.is_empty() {
        options.only.extend(STORE_CASES.map(str::to_owned));
    }
    end_to_end(&options, &environment(&prepare::all()?))
}

/// Clusters and what can happen to them, in the length that the gate has no time for. Without `--only` all such cases.
pub(crate) fn faults(arguments: &[String]) -> Result<()> {
    toolchain::require()?;
    let (own, rest) = rounds(arguments)?;
    let mut options = parse(&rest)?;
    if options.only.is_empty() {
        options.only.extend(FAULTS.map(str::to_owned));
    }
    options.jobs.get_or_insert_with(|| "1".to_owned());
    options.show = true;
    let mut prepared = prepare::all()?;
    if own.shipped {
        prepared.server = prepare::shipped_server()?;
    }
    let mut environment = environment(&prepared);
    environment.push(("E2E_WHOLE", Path::new("1")));
    environment.push(("E2E_ROUNDS", Path::new(&own.rounds)));
    environment.push(("E2E_MEMBER_ROUNDS", Path::new(&own.rounds)));
    environment.push(("E2E_SEED", Path::new(&own.seed)));
    end_to_end(&options, &environment)
}

struct RoundsOptions {
    rounds: String,
    seed: String,
    /// The server as users get it, and not as the unit tests are built.
    shipped: bool,
}

/// Takes `--rounds`, `--seed` and `--shipped` out of the arguments.
fn rounds(arguments: &[String]) -> Result<(RoundsOptions, Vec<String>)> {
    let mut options = RoundsOptions { rounds: "50".to_owned(), seed: "1".to_owned(), shipped: false };
    let mut others = Vec::new();
    let mut rest = arguments.iter();
    while let Some(argument) = rest.next() {
        let place = match argument.as_str() {
            "--rounds" => &mut options.rounds,
            "--seed" => &mut options.seed,
            "--shipped" => {
                options.shipped = true;
                continue;
            }
            _ => {
                others.push(argument.clone());
                continue;
            }
        };
        let value = rest.next().with_context(|| format!("{argument} needs a value"))?;
        let _: u64 = value.parse().with_context(|| format!("{argument} {value}: not a number"))?;
        place.clone_from(value);
    }
    Ok((options, others))
}

/// What needs no client: first the boundaries, since they are quickest to say no.
fn unit() -> Result<()> {
    eprintln!("== tidy");
    tidy::run()?;
    lint::format(&[])?;
    conformance::check()?;
    process::run("cargo test, compiled with clippy", process::linted(cargo().args(["test", "--workspace"])))
}

fn environment(prepared: &Prepared) -> Vec<(&'static str, &Path)> {
    vec![
        ("E2E_SERVER", &prepared.server),
        ("E2E_KAFKA_JARS", &prepared.kafka_jars),
        ("E2E_GO_CASES", &prepared.go_cases),
        ("E2E_NODE_MODULES", &prepared.node_modules),
        ("E2E_TOXIPROXY", &prepared.toxiproxy),
        ("E2E_HELM", &prepared.helm),
        ("E2E_PACKAGES", &prepared.packages),
    ]
}

/// Hands over to the runner of the cases, whose last line counts them.
fn end_to_end(options: &Options, environment: &[(&str, &Path)]) -> Result<()> {
    let mut runner = Command::new(prepare::python()?);
    runner.arg(root().join("tests/e2e/run.py")).envs(environment.iter().copied());
    runner.arg("--keep").arg(cache().join("failed"));
    for part in options.only.iter().filter(|part| *part != UNIT) {
        runner.args(["--only", part]);
    }
    if let Some(against) = &options.against {
        runner.args(["--against", against]);
    }
    if let Some(jobs) = &options.jobs {
        runner.args(["--jobs", jobs]);
    }
    if options.show {
        runner.arg("--show");
    }
    if options.list {
        runner.arg("--list");
        let status = runner.status().context("the runner of the end-to-end cases does not start")?;
        return if status.success() { Ok(()) } else { bail!("listing failed") };
    }
    process::run("end-to-end cases", &mut runner)
}

fn parse(arguments: &[String]) -> Result<Options> {
    let mut options = Options::default();
    let mut rest = arguments.iter();
    while let Some(argument) = rest.next() {
        let mut value = || rest.next().cloned().with_context(|| format!("{argument} needs a value"));
        match argument.as_str() {
            "--only" => options.only.push(value()?),
            "--against" => options.against = Some(value()?),
            "--jobs" => options.jobs = Some(value()?),
            "--list" => options.list = true,
            // `--only a b c` reads as three parts.
            part if !part.starts_with('-') && !options.only.is_empty() => options.only.push(part.to_owned()),
            other => bail!("unknown argument `{other}`"),
        }
    }
    Ok(options)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn several_parts_after_one_only() {
        let arguments: Vec<String> = ["--only", "crash", "java", "--jobs", "1"].map(String::from).to_vec();
        let options = parse(&arguments).unwrap();
        assert_eq!(options.only, ["crash", "java"]);
        assert_eq!(options.jobs.as_deref(), Some("1"));
    }

    #[test]
    fn rounds_and_seed_are_numbers_and_the_rest_is_left() {
        let arguments: Vec<String> = ["--only", "rounds", "--shipped", "--rounds", "3"].map(String::from).to_vec();
        let (options, rest) = rounds(&arguments).unwrap();
        assert_eq!((options.rounds.as_str(), options.seed.as_str(), options.shipped), ("3", "1", true));
        assert_eq!(rest, ["--only", "rounds"]);
        assert!(rounds(&["--rounds".into(), "many".into()]).is_err());
        assert!(rounds(&["--seed".into()]).is_err());
    }

    #[test]
    fn an_unknown_argument_is_an_error() {
        assert!(parse(&["--fast".into()]).is_err());
        assert!(parse(&["--only".into()]).is_err());
    }
}
