//! `cluster move`: moves partitions to the nodes that the operator chooses.
//!
//! ```text
//! check ──▶ question (fewer replicas) ──▶ throttle ──▶ start ──▶ follow ──▶ remove the throttle
//! ```
//! A repeated command continues where an interrupted one has stopped.

pub(crate) mod arguments;
mod follow;
mod hangs;
mod plan;
mod space;
mod throttle;

use std::collections::{BTreeMap, BTreeSet};

use chronik_client::Cluster;
use chronik_config::{Code, Problem, Severity};
use chronik_operations::OperationError;
use chronik_operations::moves as requests;
use chronik_operations::topics::named::{Selected, select};
use serde_json::{Value as Json, json};

use crate::arguments::OldFlags;
use crate::confirm::confirm;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::partitions::{self, PartitionId, named};
use crate::{listing, print};
use arguments::MoveArguments;
use follow::End;
use plan::Plan;
use requests::Moves;

const COLUMNS: [(&str, &str); 4] = [("TOPIC", "topic"), ("PARTITION", "partition"), ("FROM", "from"), ("TO", "to")];

pub(crate) fn run(arguments: &MoveArguments, old: &OldFlags) -> Exit {
    let file = check(arguments).and_then(|()| arguments.file.as_deref().map(plan::read).transpose());
    let file = match file {
        Ok(file) => file,
        Err(failure) => return failure.print(),
    };
    arguments.connection.run(old, async |session| {
        let cluster = &session.cluster;
        match (arguments.list, arguments.cancel) {
            (true, _) => list(arguments, file.as_ref(), cluster).await,
            (_, true) => cancel(arguments, file.as_ref(), cluster).await,
            _ => start(arguments, file.as_ref(), cluster).await,
        }
    })
}

fn check(arguments: &MoveArguments) -> Result<(), Failure> {
    let usage = |what: String, fix: &str| Failure::new(Problem::error(Code::Argument, what).fix(fix), Exit::Usage);
    if arguments.cancel && !arguments.all && arguments.file.is_none() && arguments.selection.topic.is_none() {
        return Err(usage("no move is named".to_owned(), "give --topic, --file or --all"));
    }
    if arguments.to.is_empty() {
        return Ok(());
    }
    plan::check_replicas(&arguments.to).map_err(|what| usage(what, "name each node once: --to 3,1,2"))
}

async fn list(arguments: &MoveArguments, file: Option<&Plan>, cluster: &Cluster) -> Result<Exit, Failure> {
    let mut moves = requests::list(cluster).await?;
    if let Some(selected) = selected(arguments, file, cluster).await? {
        moves.retain(|id, _| selected.contains_key(id));
    }
    let bytes_left = requests::bytes_left(cluster, &moves).await;
    let rows = moves.iter().map(|(id, moving)| {
        let mut row = row(id, &moving.origin(), &moving.target());
        row["remaining_bytes"] = bytes_left[id].into();
        row
    });
    listing::print(
        &[&COLUMNS[..], &[("BYTES LEFT", "remaining_bytes")]].concat(),
        rows.collect(),
        arguments.output.output,
    );
    Ok(Exit::Done)
}

async fn cancel(arguments: &MoveArguments, file: Option<&Plan>, cluster: &Cluster) -> Result<Exit, Failure> {
    let (mut moves, selected) = (requests::list(cluster).await?, selected(arguments, file, cluster).await?);
    moves.retain(|id, _| selected.as_ref().is_none_or(|selected| selected.contains_key(id)));
    if moves.is_empty() {
        print::remark("none of these partitions is moving");
    }
    let origins = Plan::from_iter(moves.iter().map(|(id, moving)| (id.clone(), moving.origin())));
    let present = Plan::from_iter(moves.iter().map(|(id, moving)| (id.clone(), moving.replicas.clone())));
    hangs::check(cluster, &origins, &present).await?;
    let mut refused = BTreeMap::new();
    if !arguments.dry_run {
        refused = requests::alter(cluster, &moves.keys().map(|id| (id, None)).collect::<Vec<_>>()).await?;
        let still: BTreeSet<_> = moves.keys().chain(selected.iter().flat_map(Plan::keys)).collect();
        remove_throttle(cluster, still.into_iter().filter(|id| !refused.contains_key(*id))).await;
        let listed = requests::list(cluster).await.unwrap_or_default();
        let returning =
            Vec::from_iter(moves.keys().filter(|id| listed.contains_key(*id) && !refused.contains_key(*id)));
        if !returning.is_empty() {
            print::remark(&format!(
                "note: the new replicas of {} stay until an original one has read its records: see chronik-server cluster status",
                named(returning)
            ));
        }
    }
    let done = if arguments.dry_run { "would be cancelled" } else { "cancelled" };
    let rows = moves.iter().map(|(id, moving)| {
        (row(id, &moving.origin(), &moving.target()), refused.remove(id).map_or(Ok(done), |error| Err(error.into())))
    });
    Ok(listing::finish(&COLUMNS, rows.collect(), arguments.output.output))
}

async fn start(arguments: &MoveArguments, file: Option<&Plan>, cluster: &Cluster) -> Result<Exit, Failure> {
    let present = selected(arguments, file, cluster).await?.unwrap_or_default();
    let plan = file.cloned().unwrap_or_else(|| present.keys().map(|id| (id.clone(), arguments.to.clone())).collect());
    check_nodes(cluster, &plan).await?;
    let moves = requests::list(cluster).await?;
    let origin = |id: &PartitionId| moves.get(id).map_or_else(|| present[id].clone(), requests::Move::origin);
    let mut moving = plan.clone();
    moving.retain(|id, target| moves.contains_key(id) || present[id] != *target);
    space::check(cluster, &moving, &present, &moves).await?;
    hangs::check(cluster, &moving, &present).await?;
    let (mut exit, mut refused, mut ended) = (Exit::Done, BTreeMap::new(), BTreeMap::new());
    if !arguments.dry_run {
        refused = begin(arguments, cluster, &moving, &present, &moves).await?;
        moving.retain(|id, _| !refused.contains_key(id));
        if !arguments.no_wait && !moving.is_empty() {
            let timeout = arguments.connection.brokers.timeout.map(|_| cluster.time_left());
            cluster.lift_deadline();
            (exit, ended) = follow::follow(cluster, &moving, timeout).await?;
        }
        let is_at_rest = |id: &&PartitionId| match moving.contains_key(*id) {
            true => ended.get(*id) == Some(&End::Arrived),
            false => !moves.contains_key(*id),
        };
        remove_throttle(cluster, plan.keys().filter(is_at_rest)).await;
        if ended.len() < moving.len() {
            print::remark(
                "the cluster continues the moves. Run the command again to see their progress, and to remove a throttle at their end",
            );
        }
    }
    let rows = plan.iter().map(|(id, target)| {
        let result = match (refused.remove(id), ended.get(id)) {
            (Some(failure), _) => Err(failure.into()),
            (None, Some(End::Arrived)) => Ok("moved"),
            (None, Some(End::Overruled)) => Err(overruled(id)),
            (None, None) if !moving.contains_key(id) => Ok("unchanged"),
            (None, None) => Ok(if arguments.dry_run { "would be moved" } else { "moving" }),
        };
        (row(id, &origin(id), target), result)
    });
    let of_rows = listing::finish(&COLUMNS, rows.collect(), arguments.output.output);
    Ok(if exit == Exit::Done { of_rows } else { exit })
}

/// Starts the moves that are not under way yet. Returns those that were refused.
async fn begin(
    arguments: &MoveArguments,
    cluster: &Cluster,
    moving: &Plan,
    present: &Plan,
    moves: &Moves,
) -> Result<BTreeMap<PartitionId, OperationError>, Failure> {
    let heading = |id: &PartitionId| moves.get(id).map_or_else(|| present[id].clone(), requests::Move::target);
    let shrinking: Vec<_> = moving.keys().filter(|id| moving[*id].len() < heading(id).len()).collect();
    let change = format!("lower the number of replicas of {}", named(shrinking.iter().copied()));
    confirm(cluster, &change, arguments.yes || shrinking.is_empty()).await?;
    if let Some(rate) = arguments.throttle {
        let leaders = moving.iter().map(|(id, target)| {
            (id.clone(), present[id].iter().chain(target).copied().collect::<BTreeSet<_>>().into_iter().collect())
        });
        throttle::set(cluster, &leaders.collect(), rate).await?;
    }
    // A move is requested again even if it is under way: after an unclean election it waits for that.
    Ok(requests::alter(cluster, &moving.iter().map(|(id, target)| (id, Some(target))).collect::<Vec<_>>()).await?)
}

/// Returns the present replicas of the partitions of `--topic` or `--file`; none without these options.
async fn selected(arguments: &MoveArguments, file: Option<&Plan>, cluster: &Cluster) -> Result<Option<Plan>, Failure> {
    let Some(file) = file else {
        if arguments.selection.topic.is_none() {
            return Ok(None);
        }
        let found = arguments.selection.find(cluster).await?;
        return Ok(Some(found.into_iter().map(|(id, partition)| (id, partition.replicas)).collect()));
    };
    let names: Vec<String> = partitions::by_topic(file.keys()).into_keys().map(str::to_owned).collect();
    let Selected { topics, missing } = select(cluster, &names).await?;
    if let Some((_, failure)) = missing.into_iter().next() {
        return Err(failure.into());
    }
    let topics: BTreeMap<_, _> = topics.iter().map(|topic| (&topic.name, topic)).collect();
    let replicas = file.keys().map(|id| {
        let unknown = || chronik_client::ClusterError::UnknownTopic(id.0.clone());
        Ok((id.clone(), partitions::require(topics.get(&id.0).ok_or_else(unknown)?, id.1)?.replicas.clone()))
    });
    replicas.collect::<Result<_, Failure>>().map(Some)
}

async fn check_nodes(cluster: &Cluster, plan: &Plan) -> Result<(), Failure> {
    let Some(registered) = requests::registered(cluster).await? else { return Ok(()) };
    let Some(unknown) = plan.values().flatten().find(|id| !registered.contains(id)) else { return Ok(()) };
    let problem = Problem::error(Code::NoTopic, format!("the cluster has no node {unknown}; nothing was changed"));
    Err(Failure::new(problem.fix("list the nodes: chronik-server cluster list-nodes"), Exit::NotFound))
}

/// The moves themselves are done, so a failure is a warning.
async fn remove_throttle(cluster: &Cluster, partitions: impl Iterator<Item = &PartitionId>) {
    if let Err(Failure { problem, .. }) = throttle::remove(cluster, partitions).await {
        let what = format!("a throttle may still be set: {}", problem.what);
        print::problems(&[Problem { severity: Severity::Warning, what, ..*problem }]);
    }
}

fn overruled(id: &PartitionId) -> Failure {
    let problem = Problem::error(Code::Refused, format!("the move of {} was ended by another command", named([id])));
    Failure::new(problem.fix("list the moves: chronik-server cluster move --list"), Exit::Failed)
}

fn row((topic, index): &PartitionId, from: &[i32], to: &[i32]) -> Json {
    json!({"topic": topic, "partition": index, "from": from, "to": to})
}
