//! A run of the comparison as it is stored: the programs, the machine, and the rounds of each published value.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use super::plan::{Line, Step};
use crate::figure::Outcome;
use crate::lab::Lab;
use crate::machine;
use crate::peer::Peer;

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Run {
    pub(super) setup: Setup,
    /// Day and minute of its start, UTC.
    pub(super) date: String,
    pub(super) seconds: u64,
    /// By figure and row.
    figures: BTreeMap<String, BTreeMap<String, Quantity>>,
}

/// The conditions that all values of a run share.
#[derive(Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Setup {
    /// The first line of `--version`.
    pub(super) server: String,
    server_crc32c: u32,
    pub(super) kafka: String,
    pub(super) java: String,
    pub(super) machine: String,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Quantity {
    pub(super) unit: String,
    /// By the name of the peer.
    rounds: BTreeMap<String, Vec<f64>>,
}

impl Run {
    pub(super) fn begin(lab: &Lab) -> Result<Run> {
        let setup = Setup {
            server: version(&lab.programs.server)?,
            server_crc32c: crc_fast::crc32_iscsi(&fs::read(&lab.programs.server)?),
            kafka: kafka_version(lab.programs.kafka_jars.as_deref().context("the comparison needs --kafka-jars")?)?,
            java: version(Path::new("java"))?.split(' ').take(2).collect::<Vec<_>>().join(" "),
            machine: machine::describe(&lab.directory)?,
        };
        Ok(Run { setup, date: machine::now()?, ..Run::default() })
    }

    pub(super) fn read(path: &Path) -> Result<Run> {
        let failed = || format!("{} holds no run; `cargo xtask bench` writes it", path.display());
        serde_json::from_slice(&fs::read(path).with_context(failed)?).with_context(failed)
    }

    /// Replaces all values of a step, so that a row never mixes two attempts.
    pub(super) fn add(&mut self, step: &Step, outcome: &Outcome) {
        let quantities = step.lines.iter().filter_map(|line| {
            let row = outcome.rows.iter().find(|row| row.what == line.row)?;
            let rounds = line.peers.iter().filter_map(|peer| {
                let values = &row.samples(peer.name())?.values;
                let rounded = values.iter().map(|value| (value * 1e4).round() / 1e4).collect();
                values.iter().all(|value| value.is_finite()).then(|| (peer.name().to_owned(), rounded))
            });
            Some((row.what.clone(), Quantity { unit: row.unit.clone(), rounds: rounds.collect() }))
        });
        self.figures.insert(step.figure.to_owned(), quantities.collect());
    }

    pub(super) fn quantity(&self, step: &Step, line: &Line) -> Option<&Quantity> {
        self.figures.get(step.figure)?.get(line.row)
    }

    /// Returns the value of each round, or nothing if the measurement failed.
    pub(super) fn rounds(&self, step: &Step, line: &Line, peer: Peer) -> Option<&[f64]> {
        self.quantity(step, line)?.rounds.get(peer.name()).map(Vec::as_slice)
    }

    /// Names the values of a step that the run lacks.
    pub(super) fn missing(&self, step: &Step) -> Vec<String> {
        let cells = step.lines.iter().flat_map(|line| line.peers.iter().map(move |peer| (line, *peer)));
        let missing = cells.filter(|(line, peer)| self.rounds(step, line, *peer).is_none());
        missing.map(|(line, peer)| format!("{}: {} ({})", step.figure, line.row, peer.name())).collect()
    }
}

fn version(program: &Path) -> Result<String> {
    let failed = || format!("`{} --version` prints no version", program.display());
    let output = Command::new(program).arg("--version").output().with_context(failed)?;
    Ok(String::from_utf8(output.stdout)?.lines().next().with_context(failed)?.to_owned())
}

fn kafka_version(jars: &Path) -> Result<String> {
    let version = fs::read_dir(jars)?.flatten().find_map(|jar| {
        Some(jar.file_name().to_str()?.strip_prefix("kafka-clients-")?.strip_suffix(".jar")?.to_owned())
    });
    version.with_context(|| format!("{} has no jar of kafka-clients", jars.display()))
}
