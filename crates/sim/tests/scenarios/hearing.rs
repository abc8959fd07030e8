//! A leader whose records do not arrive, while it lives for all else.

use std::collections::BTreeMap;

use chronik_state::ids::BrokerId;
use chronik_state::metadata::Controller;
use chronik_state::metadata::fitness::Conditions;
use chronik_state::metadata::hearing::{Hearing, unheard};
use chronik_state::rule::Rule;

use crate::people::{fence, partition, two_of_three};
use crate::told;

/// From whom each of three nodes hears nothing.
fn said(silence: [&[BrokerId]; 3]) -> BTreeMap<BrokerId, Hearing> {
    let hearing = |unheard: &[BrokerId]| Hearing { unheard: unheard.to_vec(), heard: 2 - unheard.len() };
    (1..).zip(silence.map(hearing)).collect()
}

fn conditions(controller: &Controller, silence: [&[BrokerId]; 3]) -> Conditions {
    let mut conditions = Conditions::default();
    said(silence).into_iter().for_each(|(id, hearing)| conditions.note(id, Some(hearing), false));
    conditions.review(controller.image(), 3_000, 0);
    conditions
}

#[test]
fn one_running_node_that_hears_others_keeps_leaderships_off_an_unheard_one() {
    let mut controller = two_of_three();
    assert_eq!(conditions(&controller, [&[], &[], &[2]]).avoided(controller.image()), [2]);
    assert!(conditions(&controller, [&[], &[], &[1, 2]]).avoided(controller.image()).is_empty());
    fence(&mut controller, 3);
    assert!(conditions(&controller, [&[], &[], &[2]]).avoided(controller.image()).is_empty());
}

#[test]
fn who_is_not_heard_by_most_is_at_fault() {
    let unheard = |silence| unheard(&[1, 2, 3], &said(silence));
    assert_eq!(unheard([&[], &[1], &[1]]), [1]);
    assert!(unheard([&[], &[1], &[]]).is_empty(), "it may be node 2 that is at fault");
    assert!(unheard([&[3], &[1], &[2]]).is_empty());
}

/// Two of three nodes are cut off from all.
#[test]
fn who_hears_nobody_does_not_depose_a_leader() {
    let found = || unheard(&[1, 2, 3], &said([&[2, 3], &[1, 3], &[1, 2]]));
    told(Rule::DeafAreNotBelieved, found, vec![], vec![1, 2, 3]);
}

/// It does not say what it hears, so it need not say anything while it has no records: its silence means nothing.
#[test]
fn of_a_node_of_an_earlier_version_nothing_is_said() {
    let mut said = said([&[], &[1], &[1]]);
    said.remove(&1);
    assert!(unheard(&[1, 2, 3], &said).is_empty());
}

#[test]
fn another_in_sync_replica_leads_in_its_place_and_the_set_stays() {
    let leads = || {
        let mut controller = two_of_three();
        let records = controller.replace_unfit_leaders(&conditions(&controller, [&[], &[1], &[1]])).records;
        records.iter().for_each(|record| controller.apply(record));
        assert_eq!(controller.rebalance_leaders(&[1]).reply, 0, "it does not get it back meanwhile");
        (partition(&controller).leader, partition(&controller).in_sync.to_vec())
    };
    told(Rule::UnheardLeadNothing, leads, (2, vec![1, 2]), (1, vec![1, 2]));
    let mut alone = two_of_three();
    fence(&mut alone, 2);
    assert_eq!(
        alone.replace_unfit_leaders(&conditions(&alone, [&[], &[1], &[1]])).records,
        [],
        "who is not in sync lacks records"
    );
}
