//! Random histories of a group with members of both protocols.

use proptest::prelude::*;

use super::clients::{Client, Style, check_owners, settle};
use super::*;

const STYLES: [Style; 5] = [Style::Eager, Style::Cooperative, Style::Names, Style::Pattern, Style::Static];

/// An action out of 100, and two numbers that choose its client and details.
type Step = (u8, usize, usize);

fn run(steps: &[Step]) {
    let mut group = Coordinator::new(7);
    group.context.settings.assignment_interval_ms = 1_000;
    let mut clients: Vec<_> = (0..3).map(|slot| Client::new(STYLES[slot % 2], slot)).collect();
    // A classic assignment names its topics, so it cannot tell a topic from an earlier one of the same name.
    let mut was_deleted = false;
    for &(action, slot, choice) in steps {
        let written = group.log.len();
        match action {
            0..70 => clients[slot].step(&mut group, action < 6),
            70..74 => {
                group.refuses_appends = true;
                clients[slot].step(&mut group, false);
                group.refuses_appends = false;
            }
            74..82 => std::mem::replace(&mut clients[slot], Client::new(STYLES[choice % 5], slot)).leave(&mut group),
            82 => clients[slot].restart(),
            83..86 => group.fail_over(),
            86 | 87 if !was_deleted => group.add_partitions("t2", 2),
            88 => {
                group.delete_topic("t2");
                was_deleted = true;
            }
            _ => group.pass(choice as i32),
        }
        check_owners(&group, &mut clients);
        if group.log.len() > written {
            check_replay(&group, choice);
        }
    }
    check_replay(&group, steps.len());
    // The leader of a classic group would notice the changed topics; here a new member causes that rebalance.
    clients.push(Client::new(Style::Eager, 3));
    settle(&mut group, &mut clients);
    let expected = if clients.iter().all(Client::is_classic) { GroupType::Classic } else { GroupType::Consumer };
    assert_eq!(group.groups.group_type(GROUP), Some(expected));
}

fn check_replay(group: &Coordinator, choice: usize) {
    let stored = |groups: &Groups| {
        let mut consumer = groups.consumer_group(GROUP).cloned();
        if let Some(group) = &mut consumer {
            group.patterns_checked.clear();
            group.confirmed.clear();
        }
        (groups.group_type(GROUP), consumer)
    };
    let replayed = group.replayed(choice / 2 % (group.log.len() + 1), choice.is_multiple_of(2));
    assert_eq!(stored(&replayed), stored(&group.groups));
}

#[test]
fn a_classic_member_gives_up_a_deleted_topic_when_it_joins_again() {
    let step = |slot| (0, slot, 0);
    let (second, deletion) = ((89, 0, 1000), (88, 0, 0));
    let growth = [(74, 2, 862), step(2), (86, 0, 0), step(0), step(1), step(1), second];
    let newcomer = [(74, 0, 2), step(1), step(1), second, step(1), step(0), step(1)];
    run(&[&growth[..], &newcomer, &[deletion, step(1), step(0), step(0), step(0)]].concat());
}

proptest! {
    #[test]
    fn partitions_have_one_owner_and_a_compacted_log_replays_to_the_live_group(
        steps in prop::collection::vec((0..100_u8, 0..3_usize, 0..6_000_usize), 0..250),
    ) {
        run(&steps);
    }
}
