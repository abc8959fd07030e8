//! `cluster`: what is asked of a running cluster, through the port for clients, of any node that answers.

mod advice;
pub(crate) mod arguments;
pub(crate) mod elect;
pub(crate) mod empty_disk;
pub(crate) mod level;
pub(crate) mod members;
mod open_ports;
pub(crate) mod reassign;
pub(crate) mod recover;
mod report;
mod sites;
mod time_limit;

use chronik_client::Settings;
use chronik_config::{Code, Place, Problem};
use chronik_operations::status::Target;
use chronik_operations::status::{document, examine, gather, speaker, versions};
use chronik_state::health::{NodeState, Verdict};

use crate::arguments::OldFlags;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::print;
use advice::Advice;
use arguments::StatusArguments;
use speaker::Silence;

/// Asks the nodes how they are, prints the verdict, and ends with it.
pub(crate) fn status(arguments: &StatusArguments, old: &OldFlags, program: fn() -> clap::Command) -> Exit {
    let (targets, settings) = match arguments.connection.brokers.targets(arguments.connection.config.as_ref(), old) {
        Ok((targets, settings, _)) => (targets, settings),
        Err(problems) => {
            print::problems(&problems);
            return Exit::Configuration;
        }
    };
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            print::problems(&[Problem::error(
                Code::SystemLimit,
                format!("the operating system could not create an event queue: {error}"),
            )
            .fix("check the limits of this machine (ulimit -n)")]);
            return Exit::Failed;
        }
    };
    let gathered = runtime.block_on(time_limit::gather(&targets, settings, arguments.connection.brokers.timeout));
    // A name lookup that hangs must not outlast the timeout.
    runtime.shutdown_background();
    let gathered = match gathered {
        Ok(gathered) => gathered,
        Err(failure) => return failure.print(),
    };
    match gathered {
        Ok(found) => {
            let (mut health, advice) = (examine::examine(&found), Advice::of(&arguments.connection, program));
            for problem in &mut health.problems {
                let store = found.backup().filter(|_| problem.code.starts_with("BACKUP_"));
                problem.fix = advice.complete_for_store(&problem.fix, store.map(|status| status.url.as_str()));
            }
            for (target, silence) in &found.silent {
                print::remark(&format!("{}{} {silence}", target.address, of_node(target)));
            }
            match arguments.output.document() {
                Some(output) => {
                    print::document(&document::json(&found, &health, &|text| advice.complete(text)), output)
                }
                None => print::out(&report::table(&found, &health, &advice, arguments.output)),
            }
            if health.verdict == Verdict::Healthy { Exit::Done } else { Exit::Unhealthy }
        }
        Err(silent) => {
            for (_, silence) in &silent {
                if let Silence::Denied(error) = silence {
                    return Failure::from((**error).clone()).print();
                }
            }
            print::problems(&[nobody(&silent)]);
            Exit::Unreachable
        }
    }
}

/// A short look at a cluster that begins.
pub(crate) struct Look {
    pub(crate) is_healthy: bool,
    pub(crate) nodes_up: usize,
    pub(crate) cluster_id: String,
}

/// How the cluster at these addresses is; none while nobody answers.
pub(crate) async fn look(addresses: &[String]) -> Option<Look> {
    let targets: Vec<Target> = addresses.iter().map(|address| Target { id: None, address: address.clone() }).collect();
    let found = gather::gather(&targets, &Settings::new(addresses)).await.ok()?;
    let health = examine::examine(&found);
    Some(Look {
        is_healthy: health.verdict == Verdict::Healthy,
        nodes_up: health.nodes.iter().filter(|node| node.state == NodeState::Up).count(),
        cluster_id: found.cluster.cluster_id.to_string(),
    })
}

fn nobody(silent: &[(Target, Silence)]) -> Problem {
    let waits = silent.iter().any(|(_, silence)| matches!(silence, Silence::NoAnswer));
    let problem =
        silent.iter().fold(Problem::error(Code::Unreachable, "no node answers"), |problem, (target, silence)| {
            problem.at(Place::Given(format!("{}{} {silence}", target.address, of_node(target))))
        });
    match waits {
        true => problem
            .why("the first start of a cluster needs all of its nodes, and every later start a majority of them")
            .fix("start the other nodes; the log of a waiting node names them, or the backup that it restores"),
        false => problem
            .why("the status is read from the nodes, and at least one of them must answer")
            .fix("start the nodes, or give the address of a running one: --bootstrap-server HOST:PORT"),
    }
}

fn of_node(target: &Target) -> String {
    target.id.map(|id| format!(" (node {id})")).unwrap_or_default()
}
