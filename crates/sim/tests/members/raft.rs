//! The membership of the Raft group reaches new members and survives power cuts.

use chronik_consensus::Change::{Learner, Remove, Voter};
use chronik_metadata_raft::order::{Order, without};

use crate::group::Group;

/// A member stores and applies a change within so many disk operations.
const OPERATIONS: u64 = 8;
/// Each operation is interrupted several times, since the disk may keep or lose the interrupted write.
const CUTS: u64 = 6 * OPERATIONS;

fn with_two_learners() -> Group {
    let mut group = Group::of_three();
    group.start_empty(4);
    group.start_empty(5);
    group.change(&[Learner(4), Learner(5)]);
    group
}

fn replace(group: &mut Group, old: u64, new: u64) {
    group.lose(old);
    group.start_empty(new);
    group.change(&[Learner(new), Learner(old), Remove(old), Voter(new)]);
}

/// Restarts members 2 and 3 apart from the others. Returns whether both sides commit entries of their own.
fn splits(mut group: Group) -> bool {
    let shared = group.raft(1).standing().last_index;
    group.isolate(&[2, 3]);
    group.power_cycle(2);
    group.power_cycle(3);
    group.commits();
    [1, 2].iter().all(|id| group.raft(*id).standing().commit > shared)
}

#[test]
fn a_new_member_gets_the_log_before_a_second_disk_is_lost() {
    let survives = || {
        let mut group = Group::of_three();
        replace(&mut group, 3, 13);
        group.lose(2);
        group.commits()
    };
    assert!(survives());
    assert!(!without(Order::SnapshotFollowsMembership, survives));
}

#[test]
fn all_members_restart_after_two_disks_were_replaced() {
    let mut group = Group::of_three();
    replace(&mut group, 3, 13);
    replace(&mut group, 2, 12);
    for id in [1, 12, 13] {
        group.power_cycle(id);
        assert_eq!(group.voters(id), [1, 12, 13]);
    }
    assert!(group.commits());
}

#[test]
fn two_of_the_first_three_are_no_majority_of_five_after_a_restart() {
    let mut group = with_two_learners();
    group.change(&[Voter(4), Voter(5)]);
    assert!((1..=5).all(|id| group.voters(id) == [1, 2, 3, 4, 5]));
    assert!(!splits(group));
}

#[test]
fn a_member_that_confirmed_two_changes_forms_no_second_majority() {
    let splits_at = |cut| {
        let mut group = with_two_learners();
        // Advances the random numbers of its disk.
        (0..cut / OPERATIONS).for_each(|_| group.power_cycle(2));
        // Member 2 learns of the first commit only with the second change, and member 3 of neither change.
        group.delivers = Box::new(|message| message.to != 3 && (message.to != 2 || !message.entries.is_empty()));
        group.change(&[Voter(4)]);
        group.cut_power_after(2, cut % OPERATIONS);
        group.change(&[Voter(5)]);
        splits(group)
    };
    assert!(!(0..CUTS).any(splits_at));
    assert!(without(Order::EarlierChangesAreCommitted, || (0..CUTS).any(splits_at)));
}

#[test]
fn an_applied_change_survives_a_power_cut_before_its_snapshot() {
    let forgets_at = |operations| {
        let mut group = with_two_learners();
        let index = group.raft(1).next_index();
        group.cut_power_after(2, operations);
        group.change(&[Voter(4)]);
        let was_applied = group.raft(2).applied_index() >= index;
        group.power_cycle(2);
        was_applied && group.voters(2) != [1, 2, 3, 4]
    };
    assert!(!(0..2 * OPERATIONS).any(forgets_at));
    assert!(without(Order::CommitIsKept, || (0..2 * OPERATIONS).any(forgets_at)));
}
