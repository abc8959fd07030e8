//! `cluster list-nodes`, `add-node`, `remove-node`, `replace-node` and `rebalance`.
//!
//! The metadata leader checks a change and carries it out. A command only starts it and shows its progress:
//!
//! ```text
//! describe ──▶ consent (dry run, question) ──▶ commit ──▶ follow ──▶ summary
//! ```

pub(crate) mod arguments;
mod bundle;
mod client;
mod consent;
mod follow;
mod node_file;
mod nodes;
mod plan;
pub(super) mod progress;
mod summary;

use chronik_client::Cluster;
use chronik_client::members::{Action, Cause, MemberReport, Stage};
use chronik_config::{Code, Problem};
use serde_json::Value as Json;

use super::advice::Advice;
use crate::arguments::{OldFlags, Output};
use crate::connection::{ConnectionArguments, Failure};
use crate::exit::Exit;
use crate::print;
use arguments::{Change, ListArguments};
use bundle::Bundle;
use client::{MemberClient, accepted, cause};

pub(crate) fn list(arguments: &ListArguments, old: &OldFlags, program: fn() -> clap::Command) -> Exit {
    connected(&arguments.connection, old, program, async |_, mut client| {
        let report = client.describe().await?;
        match arguments.output.output {
            Output::Table => print::out(&(nodes::table(&report) + &summary::work(&report))),
            output => print::document(&nodes::json(&report), output),
        }
        Ok(Exit::Done)
    })
}

pub(crate) fn change(change: &Change<'_>, old: &OldFlags, program: fn() -> clap::Command) -> Exit {
    connected(&change.options.connection, old, program, async |cluster, client| run(change, cluster, client).await)
}

/// Runs `work`, and adds the connection options to the commands that its failure advises.
fn connected(
    connection: &ConnectionArguments,
    old: &OldFlags,
    program: fn() -> clap::Command,
    work: impl AsyncFnOnce(&Cluster, MemberClient) -> Result<Exit, Failure>,
) -> Exit {
    connection.run(old, async |session| {
        let client = MemberClient::new(&session.cluster, Advice::of(connection, program)).await?;
        work(&session.cluster, client).await.map_err(|mut failure| {
            failure.problem.fix = Advice::of(connection, program).complete(&failure.problem.fix);
            failure
        })
    })
}

async fn run(change: &Change<'_>, cluster: &Cluster, mut client: MemberClient) -> Result<Exit, Failure> {
    let options = change.options;
    let bundle = Bundle::prepare(&change.files, change.command.node_id)?;
    let before = client.describe().await?;
    let command = consent::obtain(change, cluster, &mut client).await?;
    let (id, action) = (command.node_id, command.action());
    let answer = client.send(&command).await?;
    // A removal can end before a command whose answer was lost is sent again.
    let is_gone = cause(&answer) == Some(Cause::UnknownNode) && nodes::find(&before, id).is_some();
    let mut report = if is_gone && action == Action::RemoveNode { client.describe().await? } else { accepted(answer)? };
    summary::notes(&command, &before).iter().for_each(|note| print::remark(&format!("note: {note}")));
    let needs_config =
        action == Action::AddNode && nodes::find(&report, id).is_none_or(|node| node.stage() == Stage::Joining);
    let mut config = node_file::text(&command, &report);
    if needs_config || action == Action::ReplaceNode {
        bundle::note_missing_files(&config, bundle.is_some());
    }
    if let Some(bundle) = bundle {
        config = bundle.adapt(&config);
        if !options.dry_run {
            bundle.write(&config, &node_file::addresses(&command, &report))?;
        }
    }
    if change.prints_only_config {
        return print_config(&config);
    }
    if needs_config && options.output.output == Output::Table {
        print::out(&format!("{config}\n"));
    }
    let (has_changed, mut exit) = (report.has_changed, Exit::Done);
    if !options.dry_run && !options.no_wait {
        let time_left = options.connection.brokers.timeout.map(|_| cluster.time_left());
        exit = follow::follow(&mut client, &command, &mut report, time_left).await?;
    }
    let phase = if options.dry_run { None } else { follow::phase(&command, &report)? };
    match (options.output.output, &phase) {
        (Output::Table, _) if options.dry_run => print::out(&plan::table(&command, &report)),
        (Output::Table, Some(phase)) => print::out(&format!("{phase}\n{}", summary::work(&report))),
        (Output::Table, None) => print::out(&(summary::done(&command, &before, &report) + "\n")),
        (output, _) => print::document(&document(change, &report, config, has_changed, phase.is_none()), output),
    }
    if phase.is_some() {
        let reason = if exit == Exit::StillRunning { "--timeout has passed" } else { "detached" };
        print::remark(&format!("{reason}: the cluster continues the work. Run the command again to see its progress"));
    }
    Ok(exit)
}

fn print_config(text: &str) -> Result<Exit, Failure> {
    print::bytes_out(text.as_bytes()).map(|()| Exit::Done).map_err(|error| {
        let problem = Problem::error(Code::Output, format!("the configuration could not be written: {error}"));
        Failure::new(problem.fix("run the command again; it prints the same file"), Exit::Failed)
    })
}

fn document(change: &Change<'_>, report: &MemberReport, config: String, has_changed: bool, is_done: bool) -> Json {
    let (command, mut document) = (&change.command, nodes::json(report));
    document["changed"] = has_changed.into();
    document["status"] = if is_done { "done" } else { "running" }.into();
    if command.dry_run {
        document["status"] = "dry_run".into();
        plan::add_to(&mut document, report);
    }
    if command.action() == Action::AddNode {
        document["config"] = config.into();
    }
    document
}
