//! The Raft group keeps a running majority while it follows the metadata.

use chronik_state::ids::BrokerId;
use chronik_state::rule::Rule;

use crate::cluster::{Cluster, reconciler};
use crate::group::Group;
use crate::with_and_without;

/// Lets member 1 reconcile while one voter is down. Unregistered nodes stop. Returns whether the group still commits.
fn commits_after_reconciling(cluster: &Cluster, down: u64) -> bool {
    let mut group = Group::with_metadata(&[1, 2, 3], &cluster.controller.image().to_records());
    group.lose(down);
    group.run(25);
    for _ in 0..10 {
        group.with(1, |raft| _ = raft.reconcile_quorum(5, &[]));
        group.with(1, |raft| {
            let (Some(controller), Some(quorum)) = (raft.decider(), raft.quorum()) else { return };
            let step = reconciler().step(controller, Some(&quorum.voters), &[], 0);
            if !step.records.is_empty() {
                raft.propose(&step.records, drop).unwrap();
            }
        });
        let image = group.raft(1).applied().clone();
        (2..=3).filter(|id| image.broker(*id as BrokerId).is_none()).for_each(|id| group.lose(id));
        group.run(3);
    }
    group.commits()
}

fn commits_with_one_leaving_and_one_down() -> bool {
    let mut cluster = Cluster::of(3);
    cluster.remove(3);
    commits_after_reconciling(&cluster, 2)
}

#[test]
fn a_leaving_node_runs_while_its_vote_is_needed() {
    assert_eq!(with_and_without(Rule::UnregisteredAfterItsVote, commits_with_one_leaving_and_one_down), (true, false));
}

#[test]
fn a_leaving_node_keeps_its_vote_while_another_is_down() {
    assert_eq!(with_and_without(Rule::DemotionKeepsMajority, commits_with_one_leaving_and_one_down), (true, false));
}

#[test]
fn a_learner_that_does_not_run_gets_no_vote() {
    let commits = || commits_after_reconciling(&Cluster::of(4), 2);
    assert_eq!(with_and_without(Rule::PromotedWhenCaughtUp, commits), (true, false));
}

#[test]
fn an_observer_takes_the_vote_of_a_node_that_is_gone() {
    let mut cluster = Cluster::of(4);
    cluster.fence(&[2]);
    let mut group = Group::with_metadata(&[1, 2, 3], &cluster.controller.image().to_records());
    group.start_empty(4);
    group.lose(2);
    for (gone, voters) in [(&[][..], [1, 2, 3]), (&[2], [1, 3, 4])] {
        for _ in 0..10 {
            group.with(1, |raft| _ = raft.reconcile_quorum(3, gone));
            group.run(3);
        }
        assert_eq!(group.voters(1), voters);
    }
    group.lose(1);
    assert!(group.commits());
}
