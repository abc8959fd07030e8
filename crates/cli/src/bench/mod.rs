//! `bench`: puts load on a Kafka-compatible cluster, and reports throughput and latency.

pub(crate) mod arguments;
mod contest;
mod failure;
mod report;
mod topics;

use chronik_client::Settings;
use chronik_config::Problem;
use chronik_load::{BatchShape, CLIENT_ID, ConsumeLoad, ProduceLoad};

use crate::arguments::{OldFlags, Output};
use crate::connection::{BrokerArguments, Failure, Properties};
use crate::exit::Exit;
use crate::print;
use arguments::{At, BenchCommand, filling};

/// The load of a run.
pub(super) enum Load {
    Produce(ProduceLoad),
    /// The first load fills the topic, if it is new.
    Consume(ProduceLoad, ConsumeLoad),
    EndToEnd(ProduceLoad, ConsumeLoad),
}

impl Load {
    pub(super) fn name(&self) -> &'static str {
        match self {
            Load::Produce(_) => "produce",
            Load::Consume(..) => "consume",
            Load::EndToEnd(..) => "end-to-end",
        }
    }

    pub(super) fn producing(&self) -> Option<&ProduceLoad> {
        match self {
            Load::Produce(load) | Load::EndToEnd(load, _) => Some(load),
            Load::Consume(..) => None,
        }
    }

    pub(super) fn consuming(&self) -> Option<&ConsumeLoad> {
        match self {
            Load::Produce(_) => None,
            Load::Consume(_, load) | Load::EndToEnd(_, load) => Some(load),
        }
    }

    /// The size and form of the batches.
    pub(super) fn batch(&self) -> &BatchShape {
        match self {
            Load::Produce(load) | Load::Consume(load, _) | Load::EndToEnd(load, _) => &load.batch,
        }
    }
}

/// Runs the load, prints the results, and deletes the topics that it created.
pub(crate) fn run(command: &BenchCommand, old: &OldFlags) -> Exit {
    let (at, output) = match command {
        BenchCommand::Produce { at, output, .. }
        | BenchCommand::Consume { at, output, .. }
        | BenchCommand::EndToEnd { at, output, .. } => (at, output.output),
    };
    let (clusters, properties) = match clusters(at, old) {
        Ok(found) => found,
        Err(problems) => {
            print::problems(&problems);
            return Exit::Configuration;
        }
    };
    measure(command, at, clusters, &properties, output).unwrap_or_else(Failure::print)
}

/// The settings for connecting to each cluster, and Kafka's properties, which apply to both.
fn clusters(at: &At, old: &OldFlags) -> Result<(Vec<Settings>, Properties), Vec<Problem>> {
    let connection = &at.connection;
    let (first, properties) = connection.brokers.settings(connection.config.as_ref(), old)?;
    let mut clusters = vec![first];
    if !at.against.is_empty() {
        let client_config = at.against_client_config.clone().or(connection.brokers.client_config.clone());
        let against =
            BrokerArguments { bootstrap_server: at.against.clone(), client_config, ..connection.brokers.clone() };
        clusters.push(against.settings(None, old)?.0);
    }
    if properties.value("client.id").is_none() {
        clusters.iter_mut().for_each(|settings| settings.client_id = CLIENT_ID.to_owned());
    }
    Ok((clusters, properties))
}

fn measure(
    command: &BenchCommand,
    at: &At,
    clusters: Vec<Settings>,
    properties: &Properties,
    output: Output,
) -> Result<Exit, Failure> {
    let load = match command {
        BenchCommand::Produce { producing, .. } => Load::Produce(producing.load(at, properties)?),
        BenchCommand::Consume { shape, consuming, .. } => {
            Load::Consume(filling(at, shape, properties)?, consuming.load(at))
        }
        BenchCommand::EndToEnd { producing, consuming, .. } => {
            Load::EndToEnd(producing.load(at, properties)?, consuming.load(at))
        }
    };
    let contest = contest::run(at, clusters, &load).map_err(failure::explain)?;
    match output {
        Output::Table => print::out(&report::table(at, &load, &contest)),
        other => print::document(&report::json(at, &load, &contest), other),
    }
    Ok(Exit::Done)
}
