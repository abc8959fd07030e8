//! The crash property over some thousands of seeds, and the test of that test: with a rule taken out, it fails.

use chronik_log::Mutation;
use chronik_sim::crash::{Plan, run, run_traced};
use chronik_sim::disk::Lies;
use chronik_sim::seeds;

/// So many lives are lived through here; `cargo run --release -p chronik-sim -- soak` lives through more.
const SEEDS: u64 = 3_000;
const SEEDS_IN_GATE: u64 = 600;
/// Within so many seeds a missing rule must show.
const SEEDS_TO_NOTICE: u64 = 2_000;

#[test]
fn nothing_acknowledged_is_lost_and_nothing_is_invented() {
    let mut overlapped = 0;
    let (mut torn_tails, mut torn_logs, mut wal_moves) = (0, 0, 0);
    for seed in 0..seeds(SEEDS_IN_GATE, SEEDS) {
        let outcome = run(seed, &Plan::default());
        overlapped += outcome.statistics.overlapped;
        torn_tails += outcome.statistics.torn_tails;
        torn_logs += outcome.statistics.torn_logs;
        wal_moves += outcome.statistics.wal_moves;
        if let Some(failure) = outcome.failure {
            panic!("{}\n    cargo run -p chronik-sim -- replay {seed}", failure.what);
        }
    }
    assert!(torn_tails > 0 && torn_logs > 0, "the disk tears writes");
    assert!(overlapped > 0, "commits overlap");
    assert!(wal_moves > 0, "the write-ahead log moves between the disks");
}

#[test]
fn the_power_may_fail_at_any_operation() {
    for seed in 0..seeds(1, 5) {
        let whole = run(seed, &Plan { cut_at: Some(u64::MAX / 2), ..Plan::default() });
        assert!(whole.failure.is_none(), "{:?}", whole.failure);
        for cut_at in 1..=250 {
            let outcome = run(seed, &Plan { cut_at: Some(cut_at), ..Plan::default() });
            assert!(outcome.failure.is_none(), "seed {seed}, cut at {cut_at}: {:?}", outcome.failure);
        }
    }
}

#[test]
fn a_seed_tells_the_same_story_twice() {
    for seed in [3, 77, 1_234] {
        assert_eq!(run_traced(seed, &Plan::default()).1, run_traced(seed, &Plan::default()).1);
    }
}

#[test]
fn it_is_noticed_when_syncs_are_left_out() {
    let lies = Lies { ignores_syncs: true, ..Lies::default() };
    assert_noticed(&Plan { lies, ..Plan::default() });
}

#[test]
fn it_is_noticed_when_only_the_syncs_of_the_write_ahead_log_are_left_out() {
    let lies = Lies { ignores_wal_syncs: true, ..Lies::default() };
    assert_noticed(&Plan { lies, ..Plan::default() });
}

#[test]
fn it_is_noticed_when_directory_syncs_are_left_out() {
    let lies = Lies { ignores_directory_syncs: true, ..Lies::default() };
    assert_noticed(&Plan { lies, ..Plan::default() });
}

#[test]
fn it_is_noticed_when_entry_checksums_are_not_checked() {
    assert_noticed(&Plan { mutation: Some(Mutation::EntriesUnchecked), ..Plan::default() });
}

#[test]
fn it_is_noticed_when_a_checkpoint_does_not_wait_for_segments() {
    assert_noticed(&Plan { mutation: Some(Mutation::CheckpointBeforeSegments), ..Plan::default() });
}

/// `PruneBeforeMark`, `CutBeforeSegments` and the three checks of a referred batch need rare orders of events. Their tests are in
/// `references.rs`.
#[test]
fn it_is_noticed_when_any_rule_of_references_is_left_out() {
    for mutation in [
        Mutation::ReferenceBeforeSegments,
        Mutation::VerifiedUnsynced,
        Mutation::TornUnrecorded,
        Mutation::SmallBeforeLarge,
        Mutation::OwnReferenceIgnored,
        Mutation::ReferenceToNewSegment,
        Mutation::RollBeforeReference,
    ] {
        assert_noticed(&Plan { mutation: Some(mutation), two_disks: Some(false), ..Plan::default() });
    }
}

#[test]
fn it_is_noticed_when_any_rule_of_commits_in_flight_is_left_out() {
    for mutation in [
        Mutation::DurableOutOfOrder,
        Mutation::WrittenBehindGap,
        Mutation::SyncCoversLaterWrites,
        Mutation::DurableWriteAfterCached,
        Mutation::BlockExtendedAfterSync,
        Mutation::NextFileDuringWrite,
        Mutation::RoundBeforeAllSegments,
    ] {
        assert_noticed(&Plan { mutation: Some(mutation), ..Plan::default() });
    }
}

#[test]
fn it_is_noticed_when_files_are_closed_before_they_are_synced() {
    assert_noticed(&Plan { mutation: Some(Mutation::ClosedBeforeSync), ..Plan::default() });
}

#[test]
fn it_is_noticed_when_a_long_replay_omits_batches_that_it_needs() {
    for mutation in [Mutation::OmittedBeforeReference, Mutation::OmittedBeforeCut] {
        assert_noticed(&Plan { mutation: Some(mutation), ..Plan::default() });
    }
}

#[test]
fn it_is_noticed_when_the_changed_producers_of_a_row_are_lost() {
    assert_noticed(&Plan { mutation: Some(Mutation::ProducerChangesIgnored), ..Plan::default() });
}

/// The other rules of `wal_dir` have their tests in `wal_directory.rs`.
#[test]
fn it_is_noticed_when_any_rule_of_moves_and_stamps_is_left_out() {
    for mutation in [
        Mutation::MoveUnannounced,
        Mutation::SwitchBeforeCopies,
        Mutation::SwitchBeforeNames,
        Mutation::RemovalBeforeSwitch,
        Mutation::StampUnannounced,
    ] {
        assert_noticed(&Plan { mutation: Some(mutation), two_disks: Some(true), ..Plan::default() });
    }
}

fn assert_noticed(plan: &Plan) {
    let noticed = (0..SEEDS_TO_NOTICE).find_map(|seed| noticed_in(seed, plan));
    let (seed, what) = noticed.unwrap_or_else(|| panic!("a missing rule goes unnoticed: {plan:?}"));
    let all_rules = Plan { two_disks: plan.two_disks, ..Plan::default() };
    assert!(run(seed, &all_rules).failure.is_none(), "seed {seed} fails with all rules as well");
    println!("{:?} noticed at seed {seed}: {what}", plan.mutation);
}

/// What is found; a storage that trusts garbage may also panic on it.
fn noticed_in(seed: u64, plan: &Plan) -> Option<(u64, String)> {
    let plan = plan.clone();
    match std::panic::catch_unwind(move || run(seed, &plan)) {
        Ok(outcome) => outcome.failure.map(|failure| (seed, failure.what)),
        Err(_) => Some((seed, "a panic".into())),
    }
}
