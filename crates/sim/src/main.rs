//! Runs the simulations by hand: a long soak, or one seed with everything it did.

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use chronik_metadata_raft::order::Order;
use chronik_sim::{bank, link, tier};
use chronik_sim::cluster::{self, MEMBER_ORDERS, MEMBER_RULES};
use chronik_sim::crash::{self, Plan, Statistics};
use chronik_sim::model::{self, Action, BY_SCENARIO, Bounds, LARGE, Push, SMALL, WALKED, WALKED_WITH_QUORUM};
use chronik_state::rule::Rule;

const USAGE: &str = "chronik-sim soak                        whole clusters, seed after seed, until one breaks a promise or it is stopped\n\
                     chronik-sim soak --seeds N [--from S]   lives through N seeds of one log\n\
                     chronik-sim replay SEED                 lives through one and prints what happened\n\
                     chronik-sim cluster soak --seeds N [--from S]   the same with whole clusters\n\
                     chronik-sim cluster replay SEED\n\
                     chronik-sim cluster rules --seeds N     takes out one rule after the other, and says which seed misses it\n\
                     chronik-sim members soak|replay|rules   as `cluster`, with nodes that join and leave\n\
                     chronik-sim quorum soak|replay|rules    as `cluster`, with both kinds of commit; also quorum-members\n\
                     chronik-sim lanes soak|replay|rules     several connections between two nodes; also lane-outages\n\
                     chronik-sim outages soak|replay|rules   a disk that loses writes, and lasting faults of disks and links\n\
                     chronik-sim stores soak|replay|rules    nodes with several disks that fail, hang, or return empty, old or swapped\n\
                     chronik-sim switches soak|replay|rules  the same, while replicas are closed for moves between disks\n\
                     chronik-sim handovers soak|replay|rules stops, elections and moves under producers with acks=1\n\
                     chronik-sim bank soak|replay|rules      transactions, compaction and a consumer group\n\
                     chronik-sim acks soak|rules             cumulative acks of many partitions on one connection\n\
                     chronik-sim tier soak|replay            a tiered partition and a failing object store\n\
                     chronik-sim link soak|replay|rules      two clusters that copy each other's topics\n\
                     chronik-sim rules --seeds N             takes out each rule, in the model and in N clusters; see docs/internals/simulation.md\n\
                     chronik-sim model                       explores the model of the push stream\n\
                     chronik-sim model rules                 takes out one rule after the other, and says when it is missed";

/// How many walks through each world are taken.
const WALKS: u64 = 20_000;
/// And without each rule, at most.
const WALKS_TO_MISS: u64 = 2_000;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match words.as_slice() {
        ["soak"] => soak_for_hours(),
        ["soak", "--seeds", seeds] => with_numbers(seeds, "0", soak),
        ["soak", "--seeds", seeds, "--from", from] => with_numbers(seeds, from, soak),
        ["cluster", rest @ ..] => clusters(&cluster::Plan::default(), rest),
        ["members", rest @ ..] => clusters(&cluster::Plan::MEMBERS, rest),
        ["quorum", "rules", "--seeds", seeds] => with_numbers(seeds, "0", |seeds, _| quorum_rules(seeds)),
        ["quorum", rest @ ..] => clusters(&cluster::Plan::QUORUM, rest),
        ["lanes", rest @ ..] => clusters(&cluster::Plan::LANES, rest),
        ["lane-outages", rest @ ..] => clusters(&cluster::Plan::LANE_OUTAGES, rest),
        ["outages", rest @ ..] => clusters(&cluster::Plan::OUTAGES, rest),
        ["switches", rest @ ..] => clusters(&cluster::Plan::SWITCHES, rest),
        ["stores", rest @ ..] => clusters(&cluster::Plan::STORES, rest),
        ["handovers", rest @ ..] => clusters(&cluster::Plan::HANDOVERS, rest),
        ["quorum-members", rest @ ..] => clusters(&cluster::Plan::QUORUM_MEMBERS, rest),
        ["bank", "rules", "--seeds", seeds] => with_numbers(seeds, "0", |seeds, _| scenario_rules(&Vec::from_iter(bank::rules()), bank::missed, seeds)),
        ["bank", rest @ ..] => scenario("bank", bank::run, rest),
        ["link", "rules", "--seeds", seeds] => with_numbers(seeds, "0", |seeds, _| scenario_rules(&Rule::LINKS, link::missed, seeds)),
        ["link", rest @ ..] => scenario("link", link::run, rest),
        ["acks", "soak", "--seeds", seeds] => with_numbers(seeds, "0", |seeds, _| acks_soak(seeds)),
        ["acks", "rules", "--seeds", seeds] => with_numbers(seeds, "0", |seeds, _| scenario_rules(&Rule::ACKS, chronik_sim::acks::missed, seeds)),
        ["tier", rest @ ..] => scenario("tier", tier::run, rest),
        ["rules", "--seeds", seeds] => with_numbers(seeds, "0", |seeds, _| table(seeds)),
        ["model"] => model(),
        ["model", "rules"] => rules(),
        ["replay", seed] => with_numbers(seed, "0", |seed, _| replay(seed)),
        _ => usage(),
    }
}

fn acks_soak(seeds: u64) -> ExitCode {
    let (mut cumulative, mut full, mut failures) = (0, 0, 0);
    for seed in 0..seeds {
        match chronik_sim::acks::run(seed) {
            Ok(counts) => (cumulative, full) = (cumulative + counts.cumulative, full + counts.full),
            Err(check) => {
                failures += 1;
                println!("seed {seed}: {check}");
            }
        }
    }
    println!("{seeds} seeds: {failures} failures; {cumulative} cumulative acks of partitions, {full} in full");
    if failures == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn clusters(plan: &cluster::Plan, words: &[&str]) -> ExitCode {
    let soak = |seeds, from| cluster_soak(plan, seeds, from);
    match words {
        ["soak", "--seeds", seeds] => with_numbers(seeds, "0", soak),
        ["soak", "--seeds", seeds, "--from", from] => with_numbers(seeds, from, soak),
        ["replay", seed] => with_numbers(seed, "0", |seed, _| cluster_replay(plan, seed)),
        ["rules", "--seeds", seeds] => with_numbers(seeds, "0", |seeds, _| cluster_rules(plan, seeds)),
        _ => usage(),
    }
}

/// Seeds between two lines of totals.
const SEEDS_AT_ONCE: u64 = 100;

fn soak_for_hours() -> ExitCode {
    let mut from = 0;
    let plans = [cluster::Plan::default(), cluster::Plan::MEMBERS, cluster::Plan::QUORUM, cluster::Plan::QUORUM_MEMBERS, cluster::Plan::STORES, cluster::Plan::OUTAGES, cluster::Plan::LANES, cluster::Plan::LANE_OUTAGES, cluster::Plan::HANDOVERS];
    while plans.iter().all(|plan| cluster_soak(plan, SEEDS_AT_ONCE, from) == ExitCode::SUCCESS) {
        from += SEEDS_AT_ONCE;
    }
    ExitCode::FAILURE
}

fn cluster_soak(plan: &cluster::Plan, seeds: u64, from: u64) -> ExitCode {
    let kind = match (plan.mixes_commits, plan.changes_members) {
        _ if plan.has_lanes && plan.has_outages => "lane-outages",
        _ if plan.has_lanes => "lanes",
        _ if plan.has_outages => "outages",
        _ if plan.has_switches => "switches",
        _ if plan.has_stores => "stores",
        _ if plan.has_handovers => "handovers",
        (false, false) => "cluster",
        (false, true) => "members",
        (true, false) => "quorum",
        (true, true) => "quorum-members",
    };
    let begun = Instant::now();
    let (mut total, mut failures) = (cluster::Statistics::default(), 0_u64);
    for seed in from..from.saturating_add(seeds) {
        let outcome = cluster::run(seed, plan);
        total.add(&outcome.statistics);
        if let Some(what) = outcome.broken {
            failures += 1;
            println!("seed {seed}: {what}");
            println!("    cargo run --release -p chronik-sim -- {kind} replay {seed}");
        }
    }
    println!("{seeds} seeds from {from}: {failures} failures; {total}; {:.0} s", begun.elapsed().as_secs_f64());
    if failures == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn cluster_replay(plan: &cluster::Plan, seed: u64) -> ExitCode {
    let (outcome, trace) = cluster::run_traced(seed, plan);
    trace.iter().for_each(|line| println!("{line}"));
    println!("seed {seed}: {}", outcome.statistics);
    if outcome.broken.is_none() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn cluster_rules(plan: &cluster::Plan, seeds: u64) -> ExitCode {
    let rules = Rule::REPLICATION.into_iter().chain(Rule::ELECTIONS).filter(|rule| MEMBER_RULES.contains(rule) == plan.changes_members);
    let orders = Order::ALL.into_iter().filter(|order| MEMBER_ORDERS.contains(order) == plan.changes_members);
    let (rules, orders) = if plan.has_lanes {
        (if plan.has_outages { Rule::LANE_OUTAGES.to_vec() } else { Rule::LANES.to_vec() }, Vec::new())
    } else if plan.has_outages {
        (Rule::OUTAGES.to_vec(), Order::OUTAGES.to_vec())
    } else if plan.has_switches {
        (Rule::SWITCHES.to_vec(), Vec::new())
    } else if plan.has_stores {
        (Rule::STORES.to_vec(), Vec::new())
    } else if plan.has_handovers {
        (Rule::HANDOVERS.to_vec(), Vec::new())
    } else {
        (rules.collect(), orders.collect())
    };
    for rule in rules {
        match cluster::missed(rule, plan, seeds) {
            Some((seed, what)) => println!("{rule:?}: seed {seed}: {what}"),
            None => println!("{rule:?}: not missed in {seeds} seeds"),
        }
    }
    for order in orders {
        match cluster::order_missed(order, plan, seeds) {
            Some((seed, what)) => println!("{order:?}: seed {seed}: {what}"),
            None => println!("{order:?}: not missed in {seeds} seeds"),
        }
    }
    ExitCode::SUCCESS
}

/// Prints which walk and which cluster misses each rule of quorum commit.
fn quorum_rules(seeds: u64) -> ExitCode {
    println!("| rule removed | first model run that fails | first cluster that fails |\n|---|---|---|");
    let are_missed = print_rows(&Rule::QUORUM, |rule| {
        let walk = model::missed(*rule, WALKS_TO_MISS).map_or("–".to_owned(), |(seed, _)| seed.to_string());
        let cluster = cluster::missed(*rule, &cluster::Plan::QUORUM, seeds).map_or("–".to_owned(), |(seed, _)| seed.to_string());
        (format!("| `{rule:?}` | {walk} | {cluster} |"), walk != "–" || cluster != "–")
    });
    ExitCode::from(u8::from(!are_missed))
}

/// Runs one seed of a scenario, with or without a trace.
type Run = fn(u64, bool) -> bank::Outcome;

fn scenario(name: &str, run: Run, words: &[&str]) -> ExitCode {
    match words {
        ["soak", "--seeds", seeds] => scenario(name, run, &["soak", "--seeds", seeds, "--from", "0"]),
        ["soak", "--seeds", seeds, "--from", from] => with_numbers(seeds, from, |seeds, from| scenario_soak(name, run, seeds, from)),
        ["replay", seed] => with_numbers(seed, "0", |seed, _| scenario_replay(run, seed)),
        _ => usage(),
    }
}

fn scenario_soak(name: &str, run: Run, seeds: u64, from: u64) -> ExitCode {
    let (mut total, mut failures) = (bank::Statistics::default(), 0_u64);
    for seed in from..from.saturating_add(seeds) {
        let outcome = run(seed, false);
        total.add(&outcome.statistics);
        if let Some(failure) = outcome.failure {
            failures += 1;
            println!("seed {seed}: {failure}\n    cargo run --release -p chronik-sim -- {name} replay {seed}");
        }
    }
    println!("{seeds} seeds from {from}: {failures} failures; {total}");
    ExitCode::from(u8::from(failures > 0))
}

fn scenario_replay(run: Run, seed: u64) -> ExitCode {
    let bank::Outcome { failure, statistics, trace } = run(seed, true);
    trace.iter().chain(&failure).for_each(|line| println!("{line}"));
    println!("seed {seed}: {statistics}");
    ExitCode::from(u8::from(failure.is_some()))
}

fn scenario_rules(rules: &[Rule], missed: fn(Rule, u64) -> Option<(u64, String)>, seeds: u64) -> ExitCode {
    println!("| rule removed | first seed that fails | failed check |\n|---|---|---|");
    let are_missed = print_rows(rules, |rule| match missed(*rule, seeds) {
        Some((seed, failure)) => (format!("| `{rule:?}` | {seed} | {} |", promise(&failure)), true),
        None => (format!("| `{rule:?}` | – | nothing |"), false),
    });
    ExitCode::from(u8::from(!are_missed))
}

/// Which simulation misses which rule, as a table for the documentation.
fn table(seeds: u64) -> ExitCode {
    println!("| rule removed | first model run that fails | first cluster that fails | failed check |\n|---|---|---|---|");
    let plan = cluster::Plan::default();
    let rules: Vec<Rule> = Rule::REPLICATION.into_iter().filter(|rule| !MEMBER_RULES.contains(rule)).collect();
    let orders: Vec<Order> = Order::ALL.into_iter().filter(|order| !MEMBER_ORDERS.contains(order)).collect();
    let rules_are_missed = print_rows(&rules, |rule| {
        let walk = model::missed(*rule, WALKS_TO_MISS);
        let cluster = cluster::missed(*rule, &plan, seeds);
        let what = match (&walk, &cluster) {
            (Some((_, what)), _) => (*what).to_owned(),
            (None, Some((_, what))) => promise(what),
            (None, None) if BY_SCENARIO.contains(rule) => "a scenario test".to_owned(),
            (None, None) => return (format!("| `{rule:?}` | – | – | nothing |"), false),
        };
        let number = |found: Option<u64>| found.map_or("–".to_owned(), |number| number.to_string());
        let (walk, cluster) = (number(walk.map(|(seed, _)| seed)), number(cluster.map(|(seed, _)| seed)));
        (format!("| `{rule:?}` | {walk} | {cluster} | {} |", what.replace('|', "/")), true)
    });
    println!("\n| Raft rule removed | first cluster that fails | failed check |\n|---|---|---|");
    let orders_are_missed = print_rows(&orders, |order| match cluster::order_missed(*order, &plan, seeds) {
        Some((seed, what)) => (format!("| `{order:?}` | {seed} | {} |", promise(&what)), true),
        None => (format!("| `{order:?}` | – | nothing |"), false),
    });
    println!("\n{WALKS_TO_MISS} walks through each of {} worlds, {seeds} clusters", WALKED.len());
    if rules_are_missed && orders_are_missed { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Prints the row of each item, in order, and says whether all were good. Every processor works on one.
fn print_rows<T: Sync>(items: &[T], row: impl Fn(&T) -> (String, bool) + Sync) -> bool {
    let next = AtomicUsize::new(0);
    let rows = Mutex::new(BTreeMap::new());
    let work = || {
        loop {
            let index = next.fetch_add(1, Ordering::Relaxed);
            let Some(item) = items.get(index) else { return };
            let row = row(item);
            rows.lock().expect("no row panics").insert(index, row);
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(work);
        }
    });
    let rows = rows.into_inner().expect("no row panics");
    rows.values().for_each(|(row, _)| println!("{row}"));
    rows.into_values().all(|(_, is_good)| is_good)
}

/// Which promise was broken, without where.
fn promise(what: &str) -> String {
    what.split(": ").next().unwrap_or(what).replace('|', "/")
}

fn model() -> ExitCode {
    println!("records crashes fencings breaks lags min changed quorum switches handovers short deletes turns durable eager |   worlds depth");
    let explored = SMALL.iter().chain(&LARGE).map(|bounds| {
        let explored = model::explore(*bounds);
        println!("{} | {:8} {:5}", columns(bounds), explored.unique, explored.depth);
        explored.broken.is_none_or(|(what, actions)| tell_way(what, &actions))
    });
    let walked = WALKED.iter().chain(&WALKED_WITH_QUORUM).map(|bounds| {
        let (mut steps, mut good) = (0, true);
        for seed in 0..WALKS {
            let walked = model::walk(&Push { bounds: *bounds }, seed);
            steps += walked.actions.len();
            good &= walked.broken.is_none_or(|what| tell_way(what, &walked.actions));
        }
        println!("{} | {WALKS} walks, {steps} steps", columns(bounds));
        good
    });
    let good: Vec<bool> = explored.chain(walked).collect();
    if good.into_iter().all(|good| good) { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn columns(bounds: &Bounds) -> String {
    let Bounds { records, crashes, fencings, breaks, lags, min_in_sync_replicas, minimums, quorum, switches, handovers, short_disk, deletes, turns_durable, durable, eager } = bounds;
    format!("{records:7} {crashes:7} {fencings:8} {breaks:6} {lags:4} {min_in_sync_replicas:3} {minimums:7} {quorum:6} {switches:8} {handovers:9} {short_disk:5} {deletes:7} {turns_durable:5} {durable:7} {eager:5}")
}

fn tell_way(what: &str, actions: &[Action]) -> bool {
    println!("broken: {what}");
    actions.iter().for_each(|action| println!("    {action:?}"));
    false
}

/// After how many walks each rule is missed.
fn rules() -> ExitCode {
    let mut good = true;
    for rule in Rule::REPLICATION {
        let missed = model::missed(rule, WALKS_TO_MISS);
        good &= missed.is_some();
        match missed {
            Some((seed, what)) => println!("{rule:?}: walk {seed}: {what}"),
            None => println!("{rule:?}: not missed in {WALKS_TO_MISS} walks"),
        }
    }
    if good { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn usage() -> ExitCode {
    eprintln!("{USAGE}");
    ExitCode::from(2)
}

fn with_numbers(first: &str, second: &str, run: impl FnOnce(u64, u64) -> ExitCode) -> ExitCode {
    match (first.parse(), second.parse()) {
        (Ok(first), Ok(second)) => run(first, second),
        _ => usage(),
    }
}

fn soak(seeds: u64, from: u64) -> ExitCode {
    let begun = Instant::now();
    let mut total = Statistics::default();
    let mut failures = 0_u64;
    for seed in from..from.saturating_add(seeds) {
        let outcome = crash::run(seed, &Plan::default());
        total.recoveries += outcome.statistics.recoveries;
        total.interrupted_recoveries += outcome.statistics.interrupted_recoveries;
        total.wal_moves += outcome.statistics.wal_moves;
        total.wal_dir_lives += outcome.statistics.wal_dir_lives;
        total.torn_tails += outcome.statistics.torn_tails;
        total.torn_logs += outcome.statistics.torn_logs;
        total.referred += outcome.statistics.referred;
        total.overlapped += outcome.statistics.overlapped;
        total.appended += outcome.statistics.appended;
        if let Some(failure) = outcome.failure {
            failures += 1;
            println!("seed {seed}: {}", failure.what);
            println!("    cargo run --release -p chronik-sim -- replay {seed}");
        }
        if (seed - from + 1).is_multiple_of(10_000) {
            println!("{} seeds, {failures} failures, {:.0} s", seed - from + 1, begun.elapsed().as_secs_f64());
        }
    }
    println!(
        "{seeds} seeds from {from}: {failures} failures; {} batches ({} waited for a segment), {} overlapping commits, {} recoveries ({} interrupted), {} torn tails, {} torn references, {} lives with a wal_dir, {} moves of the log; {:.0} s",
        total.appended,
        total.referred,
        total.overlapped,
        total.recoveries,
        total.interrupted_recoveries,
        total.torn_tails,
        total.torn_logs,
        total.wal_dir_lives,
        total.wal_moves,
        begun.elapsed().as_secs_f64(),
    );
    if failures == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn replay(seed: u64) -> ExitCode {
    let (outcome, trace) = crash::run_traced(seed, &Plan::default());
    trace.iter().for_each(|line| println!("{line}"));
    match outcome.failure {
        Some(failure) => {
            println!("seed {seed}: {}", failure.what);
            ExitCode::FAILURE
        }
        None => {
            println!("seed {seed}: nothing wrong; {:?}", outcome.statistics);
            ExitCode::SUCCESS
        }
    }
}
