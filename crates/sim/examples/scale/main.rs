//! Measures planning, reconciling, electing and snapshots on one large metadata image (docs/internals/simulation.md).

mod cluster;
mod meter;

use std::process::ExitCode;

use chronik_metadata_raft::decision;
use chronik_state::metadata::members::{Command, Plan, Quorum, Reconciler, Sizes, Timeouts, next_quorum_change, plan};
use chronik_state::metadata::record::Record;
use chronik_state::metadata::{Controller, Decision};
use meter::{measure, mebibytes};

fn main() -> ExitCode {
    let numbers: Result<Vec<i32>, _> = std::env::args().skip(1).map(|word| word.parse()).collect();
    let (nodes, partitions, per_topic) = match numbers.as_deref() {
        Ok([]) => (1_000, 1_000_000, 100),
        Ok(&[nodes @ 10..=100_000, partitions @ 1..=100_000_000, per_topic @ 1..=i32::MAX]) => {
            (nodes, partitions, per_topic)
        }
        _ => {
            eprintln!("usage: scale [NODES PARTITIONS PARTITIONS_PER_TOPIC], with at least 10 nodes");
            return ExitCode::from(2);
        }
    };
    println!("| operation | time | additional memory | result |\n|---|---|---|---|");
    let shape =
        |it: &Controller| format!("{nodes} nodes, {} topics, {partitions} partitions", it.image().topic_count());
    let controller = measure("build the image", || cluster::even(nodes, partitions, per_topic), shape);
    change_members(&controller, nodes);
    elect(&controller);
    let encode = || decision::encode(&controller.image().to_records());
    let snapshot = measure("encode a snapshot", encode, |bytes| mebibytes(bytes.len()));
    let decoded = measure("decode it", || decision::image(&snapshot), |_| "a second image".into());
    assert!(decoded.as_ref() == Ok(controller.image()), "the snapshot holds another image");
    ExitCode::SUCCESS
}

fn change_members(controller: &Controller, nodes: i32) {
    let sizes = cluster::sizes(controller.image(), 0);
    let rebalancing =
        after(controller, controller.change_members(&Command::Rebalance { copies: 0 }, None, &[]).records);
    measure_plan("rebalance", &rebalancing, &sizes);
    let hot = cluster::sizes(controller.image(), nodes / 10);
    measure_plan("rebalance, a tenth of the nodes has 4 × the bytes", &rebalancing, &hot);
    measure_plan("add a node", &after(&rebalancing, [cluster::node(nodes)]), &sizes);
    let grown = after(&rebalancing, (nodes..nodes + nodes / 10).map(cluster::node));
    let planned = measure_plan("add a tenth more nodes", &grown, &sizes);
    measure_steps(grown, planned, &["start moves to these nodes"]);

    let remove = Command::RemoveNode { id: 7, force: false, fewer_copies: false, accept_data_loss: false };
    let decided = measure("check `remove-node`", || controller.change_members(&remove, None, &[]), records);
    let leaving = after(controller, decided.records);
    let planned = measure_plan("remove a node", &leaving, &sizes);
    measure_steps(leaving, planned, &["move its leaderships", "start moves of its replicas"]);
}

fn measure_plan(name: &str, controller: &Controller, sizes: &Sizes) -> Plan {
    let describe = |plan: &Plan| {
        let copied: usize = plan.moves.iter().map(|planned| planned.added().count()).sum();
        format!("{copied} replicas with {} GiB move", plan.bytes() >> 30)
    };
    measure(&format!("plan: {name}"), || plan(controller.image(), sizes), describe)
}

/// Measures the first steps of a plan, and a step that can start no further move.
fn measure_steps(mut controller: Controller, plan: Plan, names: &[&str]) {
    let mut reconciler = Reconciler::new(Timeouts { replace_voter_ms: 30_000, restore_copies_ms: None });
    reconciler.set_plan(plan, 0);
    let mut step = || {
        let step = reconciler.step(&controller, Some(&[]), &[], 0);
        step.records.iter().for_each(|record| controller.apply(record));
        step
    };
    names.iter().for_each(|name| _ = measure(&format!("step: {name}"), &mut step, records));
    while !step().records.is_empty() {}
    measure("step: wait for these moves", step, records);
}

fn elect(controller: &Controller) {
    let fenced = measure("fence a node and elect leaders", || controller.fence_broker(7, 1), records);
    measure("apply that decision", || after(controller, fenced.records), |_| "the next image".into());
    measure("look for preferred leaders", || controller.rebalance_leaders(&[]), records);
    let mut ids: Vec<u64> = controller.image().brokers().filter_map(|node| node.raft_id()).collect();
    ids.sort_unstable();
    let quorum = Quorum { leader: ids[0], voters: ids[..5].to_vec(), learners: ids[5..].to_vec(), caught_up: ids };
    let choose = || next_quorum_change(controller.image(), &quorum, 5, &[]);
    measure("choose the voters", choose, |change| format!("{} changes", change.iter().len()));
}

fn after(controller: &Controller, records: impl IntoIterator<Item = Record>) -> Controller {
    let mut next = controller.clone();
    records.into_iter().for_each(|record| next.apply(&record));
    next
}

fn records<R>(decision: &Decision<R>) -> String {
    format!("{} records", decision.records.len())
}
