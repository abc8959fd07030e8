//! A tombstone or a marker stays for `delete.retention.ms` after the last replica has removed the records that it ends.

use chronik_log::Compact;
use chronik_log::batch::{BatchView, batches};
use chronik_sim::disk::Stop;
use chronik_state::ids::Offset;
use chronik_state::rule::{Rule, without};

use crate::node::{Node, RETENTION_MS};
use crate::plain;

const LATER_MS: i64 = 10 * RETENTION_MS;

/// Runs passes from [`LATER_MS`] on, and returns how long after the first one `is_there` became false.
fn lifetime_ms(mut node: Node, is_there: impl Fn(&Node) -> bool) -> i64 {
    let mut passes = [0, 1, RETENTION_MS - 1, RETENTION_MS, 2 * RETENTION_MS].into_iter();
    let removes = |after_ms: &i64| {
        node.compact(LATER_MS + after_ms);
        node = node.restart(Stop::PowerCut);
        !is_there(&node)
    };
    passes.find(removes).expect("it goes at last")
}

/// Returns a leader and a replica that has copied the horizons of its passes, and still has the old records.
fn after_an_outage(old: impl Fn(&Node), end: impl Fn(&Node)) -> [Node; 2] {
    let (leader, away) = (Node::new(1), Node::new(2));
    old(&leader);
    away.follow(&leader);
    end(&leader);
    for now_ms in [0, 1] {
        leader.log.compact(&Compact { shared_offset: 0, ..leader.pass(now_ms) }, &mut |_| true).unwrap();
    }
    away.follow(&leader);
    [leader, away]
}

#[test]
fn a_tombstone_outlives_the_value_on_a_replica_that_was_away() {
    let lifetimes = || {
        let replicas = after_an_outage(|node| node.put(plain(), &[(1, 5)]), |node| node.put(plain(), &[(1, 0)]));
        replicas.map(|node| lifetime_ms(node, |node| node.offsets().contains(&1)))
    };
    assert_eq!(lifetimes(), [RETENTION_MS; 2]);
    assert_eq!(without(Rule::HorizonsFollowTheLastValue, lifetimes), [0, 1]);
}

#[test]
fn a_marker_outlives_the_aborted_records_on_a_replica_that_was_away() {
    let lifetimes = || {
        let abort = |node: &Node| {
            node.end_transaction(9, false);
            node.put(node.next_of(9).transactional(), &[(2, 5)]);
            node.end_transaction(9, true);
        };
        let markers = |node: &Node| -> Vec<Offset> {
            batches(&node.bytes(0)).flatten().filter(BatchView::is_control).map(|batch| batch.base_offset()).collect()
        };
        let replicas = after_an_outage(|node| node.put(node.next_of(9).transactional(), &[(1, 5)]), abort);
        replicas.map(|node| lifetime_ms(node, |node| markers(node).contains(&1)))
    };
    assert_eq!(lifetimes(), [RETENTION_MS; 2]);
    assert_eq!(without(Rule::HorizonsFollowTheLastValue, lifetimes), [0, 1]);
}
