//! `start --dev`: a whole cluster on this machine, each node a process of its own with its log under its number, gone with its
//! data when this process ends.

mod nodes;
mod place;
mod plan;

use std::time::Duration;

use chronik_config::{Code, Problem};
use chronik_node::stop_signals;

use crate::arguments::{NodeArguments, OldFlags, StartArguments};
use crate::cluster::{self, Look};
use crate::exit::Exit;
use crate::hangup;
use crate::print::{self, Column, aligned};
use crate::version::VERSION;
use nodes::Nodes;
use place::{NoPlace, Place};
use plan::Plan;

/// Between looks whether all nodes serve.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// Runs the cluster until it is told to stop, or none of its nodes is left.
pub(crate) fn run(arguments: &StartArguments, old: &OldFlags) -> Exit {
    crate::file_modes::restrict_new_files();
    let plan = match Plan::of(arguments, old) {
        Ok(plan) => plan,
        Err(problem) => return refuse(vec![problem], Exit::Configuration),
    };
    let place = match Place::make(arguments.node.data_dir.as_deref(), arguments.dev.keep, &plan.file()) {
        Ok(place) => place,
        Err(NoPlace::Io(error)) => {
            let problem = Problem::error(Code::Disk, format!("cannot create the data directory: {error}"));
            return refuse(vec![problem.fix("give a writable directory: --data-dir DIR")], Exit::Failed);
        }
        Err(NoPlace::Taken(what)) => {
            let problem =
                Problem::error(Code::OtherDirectory, what).why("existing files in this directory would be overwritten");
            return refuse(vec![problem.fix("give another directory: --data-dir DIR")], Exit::Configuration);
        }
    };
    // What is wrong with the file is said once, not by every node.
    let first = NodeArguments { config: Some(place.file()), ..NodeArguments::default() };
    let node_id = [("CHRONIK_NODE_ID".to_owned(), "1".to_owned())];
    let exit = match crate::configuration::read(&first, &OldFlags::default(), &node_id) {
        Err(problems) => refuse(problems, Exit::Configuration),
        Ok(_) => match (plan.taken(), tokio::runtime::Builder::new_current_thread().enable_all().build()) {
            (Some(problem), _) => refuse(vec![problem], Exit::Failed),
            (None, Ok(runtime)) => runtime.block_on(live(&plan, &place, arguments)),
            (None, Err(error)) => refuse(vec![system(&error)], Exit::Failed),
        },
    };
    place.leave();
    exit
}

async fn live(plan: &Plan, place: &Place, arguments: &StartArguments) -> Exit {
    let (mut terminate, mut interrupt) = match stop_signals(!hangup::is_ignored()) {
        Ok(signals) => signals,
        Err(error) => return refuse(vec![system(&error)], Exit::Failed),
    };
    let mut nodes = match Nodes::start(plan, place, arguments.node.log_level.as_deref()) {
        Ok(nodes) => nodes,
        Err(error) => return refuse(vec![system(&error)], Exit::Failed),
    };
    let mut is_up = false;
    let exit = loop {
        tokio::select! {
            look = all_up(plan), if !is_up => {
                is_up = true;
                print::remark(&card(plan, place, &nodes, &look));
            }
            (id, ended) = nodes.ended() => {
                print::remark(&format!("node {id} has stopped: {ended}"));
                if !is_up || nodes.none_left() {
                    break Exit::Failed;
                }
                print::remark(&format!("the other nodes continue. To start node {id} again: {}", plan.command_line(id, place)));
            }
            _ = interrupt.recv() => break Exit::Done,
            _ = terminate.recv() => break Exit::Done,
        }
    };
    // What is thrown away need not be put in order.
    if !place.is_kept() {
        nodes.kill();
    } else {
        nodes.ask_to_stop();
    }
    while !nodes.none_left() {
        tokio::select! {
            _ = nodes.ended() => {}
            _ = interrupt.recv() => nodes.kill(),
            // A terminal that closes meanwhile asks for no haste.
            signal = terminate.recv() => if signal == "SIGTERM" { nodes.kill() },
        }
    }
    exit
}

/// Returns when every node serves, and the cluster says that it is well.
async fn all_up(plan: &Plan) -> Look {
    loop {
        if let Some(look) =
            cluster::look(&plan.addresses()).await.filter(|look| look.is_healthy && look.nodes_up == plan.nodes.len())
        {
            return look;
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

fn card(plan: &Plan, place: &Place, nodes: &Nodes, look: &Look) -> String {
    let mut columns = vec![Column::right("NODE"), Column::left("KAFKA"), Column::left("WAL"), Column::left("RAFT")];
    let has_http = plan.nodes.iter().all(|node| node.http.is_some());
    columns.extend(has_http.then(|| Column::left("HTTP")));
    columns.extend([Column::right("PID"), Column::left("DATA")]);
    let rows = plan.nodes.iter().map(|node| {
        let mut row = vec![node.id.to_string(), node.kafka.clone(), node.wal.clone(), node.raft.clone()];
        row.extend(node.http.clone());
        row.extend([nodes.pid(node.id), place.of_node(node.id).display().to_string()]);
        row
    });
    let first = &plan.nodes[0].kafka;
    let mut text =
        format!("Chronik {VERSION}  cluster of {} on this machine, {}\n\n", plan.nodes.len(), look.cluster_id);
    text.push_str(&aligned(&columns, &rows.collect::<Vec<_>>()));
    let all = plan.addresses().join(",");
    for (name, value) in [
        ("data", place.fate()),
        ("status", format!("chronik-server cluster status -b {all}")),
        ("try", format!("echo hello | chronik-server produce greetings -b {first}")),
        ("", format!("chronik-server consume greetings --exit -b {first}")),
        ("break", format!("kill -9 {}, and continue to produce", nodes.pid(1))),
        ("stop", "Ctrl-C".to_owned()),
    ] {
        text.push_str(&format!("\n  {name:<7} {value}"));
    }
    text.push('\n');
    text
}

fn refuse(problems: Vec<Problem>, exit: Exit) -> Exit {
    print::problems(&problems);
    exit
}

fn system(error: &std::io::Error) -> Problem {
    Problem::error(Code::SystemLimit, format!("the system could not create a process or an event queue: {error}"))
        .fix("check the limits of this machine (ulimit -u, ulimit -n)")
}
