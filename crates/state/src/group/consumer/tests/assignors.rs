//! The targets that the assignors compute.

use proptest::prelude::*;

use super::*;
use crate::ids::LogId;

fn owners(group: &Coordinator) -> BTreeMap<LogId, String> {
    let mut owners = BTreeMap::new();
    for member in group.described().members {
        for id in partitions(&member.target) {
            assert_eq!(owners.insert(id, member.member_id.clone()), None, "{id} is assigned twice");
        }
    }
    owners
}

#[test]
fn uniform_moves_only_the_share_of_the_member_that_joins_or_leaves() {
    let mut group = Coordinator::new(500);
    group.add_partitions("u", 500);
    let mut before = BTreeMap::new();
    for count in 1..=100 {
        group.heartbeat(Heartbeat { topics: Some(names(&["t", "u"])), ..join(&format!("m{count}")) }).unwrap();
        let after = owners(&group);
        assert_eq!(after.iter().filter(|(id, owner)| before.get(*id) != Some(*owner)).count(), 1_000 / count);
        before = after;
    }
    for member in group.described().members {
        assert_eq!((partitions(&member.target).count(), member.target.len()), (10, 2));
    }
    group.heartbeat(beat("m7", LEAVE_EPOCH)).unwrap();
    group.heartbeat(beat("m1", 2)).unwrap();
    assert_eq!(owners(&group).iter().filter(|(id, owner)| before[*id] != **owner).count(), 10);
}

#[test]
fn range_gives_the_same_partitions_of_each_topic_in_the_order_of_instances() {
    let mut group = Coordinator::new(5);
    group.add_partitions("u", 5);
    for (member_id, instance_id) in [("a", None), ("b", Some("2")), ("c", Some("1"))] {
        let (instance_id, topics) = (instance_id.map(String::from), Some(names(&["t", "u"])));
        group.heartbeat(Heartbeat { instance_id, topics, assignor: Some("range".into()), ..join(member_id) }).unwrap();
    }
    assert_eq!(owners(&group).into_values().collect::<String>(), "ccbbaccbba");
}

proptest! {
    #[test]
    fn uniform_is_complete_and_no_move_makes_it_more_even(
        sizes in prop::array::uniform4(1..20),
        joins in prop::collection::vec((0..8, prop::collection::btree_set("[a-e]", 0..4)), 1..16),
    ) {
        let mut group = Coordinator::new(1);
        ["a", "b", "c", "d"].into_iter().zip(sizes).for_each(|(name, size)| group.add_partitions(name, size));
        for (member, topics) in joins {
            group.heartbeat(Heartbeat { topics: Some(topics), ..join(&format!("m{member}")) }).unwrap();
        }
        let (owners, members) = (owners(&group), group.described().members);
        for topic in group.context.image.topics() {
            let subscribers = members.iter().filter(|member| member.member.topics.contains(&*topic.name));
            let loads: BTreeMap<_, _> = subscribers.map(|one| (&one.member_id, partitions(&one.target).count())).collect();
            for (&partition, _) in topic.partitions.iter() {
                let owner = owners.get(&LogId { topic: topic.id, partition });
                prop_assert_eq!(owner.is_none(), loads.is_empty());
                prop_assert!(owner.is_none_or(|owner| loads.values().all(|load| load + 1 >= loads[owner])));
            }
        }
    }
}
