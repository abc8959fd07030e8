//! Commands and the reconciler keep the records and the copies of a partition.

use chronik_state::metadata::record::NO_LEADER;
use chronik_state::rule::Rule;

use crate::cluster::Cluster;
use crate::with_and_without;

/// Returns three nodes that went down one after the other. The first `complete` of them have all records.
fn all_down(complete: usize) -> Cluster {
    let mut cluster = Cluster::of(3).with_partition(&[1, 2, 3], complete);
    cluster.fence(&[3, 2, 1]);
    cluster
}

#[test]
fn a_wrong_number_in_a_command_does_not_stop_writes() {
    let takes_writes = || {
        let mut cluster = Cluster::of(3).with_partition(&[1, 2, 3], 2);
        cluster.fence(&[3]);
        cluster.replace(2);
        cluster.partition().in_sync.len() >= cluster.partition().required_in_sync()
    };
    assert_eq!(with_and_without(Rule::OnlyDeadNodesAreRetired, takes_writes), (true, false));
}

#[test]
fn an_incomplete_replica_does_not_lead_without_consent() {
    let leader = || {
        let mut cluster = all_down(1);
        cluster.start(2, 2);
        cluster.replace(1);
        cluster.start(1, 1);
        cluster.partition().leader
    };
    assert_eq!(with_and_without(Rule::DataLossNeedsConsent, leader), (1, 2));
}

#[test]
fn an_empty_replacement_does_not_lead() {
    let leader = || {
        let mut cluster = all_down(2);
        cluster.replace(1);
        cluster.start_empty(1, 11);
        cluster.start(2, 2);
        cluster.partition().leader
    };
    assert_eq!(with_and_without(Rule::RetiredDirectoryIsNotEligible, leader), (2, 1));
}

#[test]
fn a_node_that_starts_without_its_volume_does_not_lead() {
    let leader = || {
        let mut cluster = all_down(2);
        cluster.start_empty(1, 11);
        cluster.partition().leader
    };
    assert_eq!(with_and_without(Rule::OneDirectoryTakesANumber, leader), (NO_LEADER, 1));
}

#[test]
fn a_retired_directory_does_not_displace_its_successor() {
    let directory = || {
        let mut cluster = all_down(2);
        cluster.replace(3);
        cluster.start_empty(3, 13);
        cluster.start(3, 3);
        cluster.controller.image().broker(3).unwrap().raft_id()
    };
    assert_eq!(with_and_without(Rule::OnlyMembersRegister, directory), (Some(13), Some(3)));
}

#[test]
fn a_removal_costs_no_copy() {
    let copies = || {
        let mut cluster = Cluster::of(3).with_partition(&[1, 2, 3], 2);
        cluster.remove(3);
        cluster.plan();
        cluster.reconcile();
        cluster.partition().copies()
    };
    assert_eq!(with_and_without(Rule::RemovalKeepsCopies, copies), (3, 2));
}

#[test]
fn a_leaving_observer_serves_its_only_copy_until_that_has_moved() {
    let is_served = || {
        let mut cluster = Cluster::of(3).with_partition(&[3], 1);
        cluster.remove(3);
        cluster.plan();
        cluster.reconcile();
        cluster.controller.image().is_active(cluster.partition().leader)
    };
    assert_eq!(with_and_without(Rule::UnregisteredAfterItsReplicas, is_served), (true, false));
}

#[test]
fn a_plan_does_not_undo_a_later_assignment() {
    let copies = || {
        let mut cluster = Cluster::of(4).with_partition(&[1, 4], 1);
        cluster.remove(4);
        cluster.plan();
        cluster.reassign(&[1, 2, 3]);
        cluster.reconcile();
        cluster.partition().target().count()
    };
    assert_eq!(with_and_without(Rule::StalePlansAreDropped, copies), (3, 2));
}
