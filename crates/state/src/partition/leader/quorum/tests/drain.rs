//! Planned handovers, with both kinds of commit.

use super::*;
use crate::partition::leader::{Drain, Drained, Outcome};

fn without_voters(in_sync: &[BrokerId], min_in_sync_replicas: i32) -> Led {
    let mut led =
        Led::elect(Partition { quorum: Quorum::default(), min_in_sync_replicas, ..partition(in_sync, None) }, 10);
    in_sync[1..].iter().for_each(|id| _ = led.confirm(*id, 10));
    led
}

/// Returns the acknowledged records that the followers lack at the election. They are three records behind a steady
/// producer, and the election takes five records.
fn lost(mut led: Led) -> Offset {
    let (mut drain, mut acknowledged, mut elected_at) = (Drain::default(), 0, None);
    for end in 13..100 {
        led.append(end);
        if elected_at.is_none() {
            led.confirm(2, end - 3).confirm(3, end - 3);
        }
        let answered = (0..=end).rev().find(|end| led.leader.survives_handover(*end, 0)).unwrap();
        acknowledged = if drain.acknowledge_alone(end, || 0) { end } else { answered.max(acknowledged) };
        // A pause of the producer.
        if end == 30 && elected_at.is_none() {
            led.confirm(2, end).confirm(3, end);
        }
        if end >= 20 && drain.advance(&mut led.leader, None, 0) == Drained::Done {
            elected_at.get_or_insert(end + 5);
        }
        if elected_at == Some(end) {
            return acknowledged - led.leader.confirmed(2).unwrap().durable;
        }
    }
    panic!("the drain does not end");
}

#[test]
fn a_handover_under_load_loses_no_acknowledged_record() {
    let leaders: [fn() -> Led; 4] =
        [Led::with_voters, || without_voters(ALL, 2), || without_voters(&[1, 2], 3), || without_voters(&[1], 2)];
    for leader in leaders {
        for rule in [Rule::HandoversWaitForAcknowledged, Rule::DrainingLeadersWaitForFollowers] {
            needs(rule, || lost(leader()) > 0, false, true);
        }
    }
}

#[test]
fn below_the_minimum_a_follower_joins_only_with_the_drained_records() {
    let joins_with = |end_offset| {
        let mut led = without_voters(&[1, 2], 3);
        assert!(led.append(20).confirm(2, 20).leader.survives_handover(20, 0));
        led.confirm(3, 10).confirm(3, end_offset).proposal.is_some()
    };
    needs(Rule::JoinsWithTheDrained, || joins_with(19), false, true);
    assert!(joins_with(20));
}

#[test]
fn a_drain_waits_for_a_follower_whose_proposal_it_has_delayed() {
    let mut led = without_voters(&[1, 2], 3);
    let _ = led.confirm(3, 10).leader.on_outcome(0, Outcome::Refused, 0);
    let _ = led.leader.on_append(20, 0);
    assert!(!led.confirm(2, 20).leader.survives_handover(20, 0));
    assert!(led.leader.clone().survives_handover(20, 1_001), "a stalled follower is not waited for");
    assert!(led.confirm(3, 20).leader.survives_handover(20, 0));
}

#[test]
fn only_records_that_were_acknowledged_are_waited_for() {
    let mut led = without_voters(ALL, 2);
    assert_eq!(Drain::default().advance(&mut led.append(20).leader, None, 0), Drained::Done);
}

#[test]
fn a_proposal_does_not_wait_for_the_follower_that_it_removes() {
    let (mut led, mut drain) = (without_voters(ALL, 2), Drain::default());
    assert!(drain.acknowledge_alone(20, || 0));
    led.append(20).confirm(2, 20);
    assert_eq!(drain.advance(&mut led.leader, Some(ALL), 0), Drained::Copying);
    assert_eq!(drain.advance(&mut led.leader, Some(&[1, 2]), 0), Drained::Done);
    let _ = led.leader.on_session_lost(led.leader.session_of(3).unwrap(), 0);
    assert_eq!(drain.advance(&mut led.leader, None, 0), Drained::Disconnected);
}

#[test]
fn a_leader_that_was_not_replaced_acknowledges_alone_again() {
    let mut drain = Drain::default();
    drain.advance(&mut Led::with_voters().leader, None, 0);
    assert_eq!([59_999, 60_000].map(|now_ms| drain.acknowledge_alone(11, || now_ms)), [false, true]);
}

#[test]
fn giving_up_the_voters_is_a_handover_only_with_a_successor() {
    let hands_over = |led: &mut Led| led.partition.is_handed_over_by(led.proposal.as_ref().unwrap());
    assert!(hands_over(Led::with_voters().change(|edit| edit.hand_over(|id| id == 3))));
    assert!(!hands_over(Led::with_voters().fence(3)));
}
