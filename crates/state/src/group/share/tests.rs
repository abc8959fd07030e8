use alloc::collections::BTreeSet;
use core::mem::discriminant;

use proptest::prelude::*;

use super::*;
use crate::group::GroupConfig;
use crate::ids::TopicId;
use crate::metadata::Image;
use crate::metadata::configs::ShareGroupSettings;
use crate::metadata::record::{PartitionRecord, Record, TopicRecord};

/// A shard with the share group `g`. Each letter of a subscription is a topic.
struct Shard {
    groups: Groups,
    /// Compacted after every record.
    log: Vec<ShareRecord>,
    image: Image,
    settings: ShareGroupSettings,
    now: i64,
}

impl Shard {
    fn with_partitions(count: i32) -> Self {
        let settings = ShareGroupSettings { assignment_interval_ms: 0, ..ShareGroupSettings::default() };
        let mut shard = Shard {
            groups: Groups::new(GroupConfig::default()),
            log: Vec::new(),
            image: Image::default(),
            settings,
            now: 0,
        };
        shard.create_topic(b't', count);
        shard
    }

    fn create_topic(&mut self, letter: u8, partitions: i32) {
        let topic_id = TopicId([letter; 16]);
        self.image.apply(&Record::Topic(TopicRecord { topic_id, name: char::from(letter).into() }));
        for partition in 0..partitions {
            self.image.apply(&Record::Partition(PartitionRecord {
                topic_id,
                partition,
                replicas: vec![1],
                in_sync: vec![1],
                leader: 1,
                leader_epoch: 0,
                partition_epoch: 0,
                eligible_leaders: vec![],
                last_known_leader: -1,
                recovering: false,
                crashed: Default::default(),
                offline: Default::default(),
                unclean_epoch: 0,
                quorum: Default::default(),
                min_in_sync_replicas: 1,
                adding: vec![],
                removing: vec![],
            }));
        }
    }

    fn carry_out(&mut self, mut effects: Effects) -> Option<Reply> {
        let key = |record: &ShareRecord| match record {
            ShareRecord::Member(id, _) | ShareRecord::Target(id, _) | ShareRecord::Current(id, _) => {
                (discriminant(record), id.clone())
            }
            _ => (discriminant(record), String::new()),
        };
        while let Some(append) = effects.append.take() {
            for record in &append.records {
                let GroupRecord::Share { record, .. } = record else { panic!("{record:?}") };
                self.log.retain(|old| key(old) != key(record));
                self.log.push(record.clone());
            }
            effects = self.groups.on_appended(append, Ok(0), self.now);
        }
        let mut replayed = Groups::new(GroupConfig::default());
        self.log.iter().for_each(|record| replayed.apply_share("g", record));
        assert_eq!(replayed.share_group("g"), self.groups.share_group("g"));
        effects.replies.pop().map(|(_, reply)| reply)
    }

    /// Returns the member epoch and the number of partitions, if an assignment was sent.
    fn beat(&mut self, member: &str, member_epoch: i32, topics: &str) -> Result<(i32, Option<usize>), GroupError> {
        let topics = (!topics.is_empty()).then(|| topics.chars().map(String::from).collect());
        let request = ShareHeartbeat {
            group_id: "g".into(),
            member_id: member.into(),
            member_epoch,
            topics,
            ..Default::default()
        };
        let effects = self.groups.on_share_heartbeat(Ticket(0), &request, &self.image, &self.settings, self.now);
        let Some(Reply::ShareHeartbeat(reply)) = self.carry_out(effects) else { panic!("no reply") };
        let reply = reply.map_err(|refusal| refusal.error)?;
        Ok((reply.member_epoch, reply.assignment.map(|topics| topics.values().map(BTreeSet::len).sum())))
    }

    fn wait_until(&mut self, now: i64) {
        self.now = now;
        while self.groups.next_deadline().is_some_and(|deadline| deadline <= now) {
            let effects = self.groups.on_deadline(now);
            self.carry_out(effects);
        }
    }

    fn delete(&mut self) -> Option<Reply> {
        let effects = self.groups.on_delete_group(Ticket(0), "g");
        self.carry_out(effects)
    }
}

#[test]
fn assignments_follow_members_and_topics() {
    let mut shard = Shard::with_partitions(4);
    assert_eq!(shard.beat("a", 0, "tu"), Ok((1, Some(4))));
    assert_eq!(shard.beat("a", 1, ""), Ok((1, None)));
    assert_eq!(shard.beat("b", 0, "t"), Ok((2, Some(2))));
    assert_eq!(shard.beat("a", 1, ""), Ok((2, Some(2))));
    assert_eq!(shard.beat("a", 1, ""), Ok((2, Some(2))), "the response was lost");
    shard.create_topic(b'u', 3);
    assert_eq!(shard.beat("a", 2, ""), Ok((3, Some(5))));
    assert_eq!(shard.beat("b", -1, ""), Ok((-1, None)));
    assert_eq!(shard.beat("a", 3, ""), Ok((4, Some(7))));
    assert_eq!(shard.beat("a", 2, ""), Err(GroupError::FencedMemberEpoch));
    assert_eq!(shard.beat("b", 2, ""), Err(GroupError::UnknownMemberId));
}

#[test]
fn the_size_of_a_share_group_and_the_rate_of_assignments_are_limited() {
    let mut shard = Shard::with_partitions(4);
    (shard.settings.size_max, shard.settings.assignment_interval_ms) = (2, 1_000);
    assert_eq!(shard.beat("a", 0, ""), Err(GroupError::InvalidRequest));
    assert_eq!(shard.beat("a", 1, "t"), Err(GroupError::GroupIdNotFound));
    assert_eq!(shard.beat("a", 0, "t"), Ok((1, Some(4))));
    assert_eq!(shard.beat("b", 0, "t"), Ok((1, Some(2))));
    assert_eq!(shard.beat("a", 1, ""), Ok((1, None)));
    assert_eq!(shard.beat("c", 0, "t"), Err(GroupError::GroupMaxSizeReached));
    shard.wait_until(1_000);
    assert_eq!(shard.beat("a", 1, ""), Ok((2, Some(2))));
    assert_eq!(shard.beat("b", 0, "t"), Ok((2, Some(2))));
}

#[test]
fn a_silent_member_is_removed_and_its_share_group_stays_until_it_is_deleted() {
    let mut shard = Shard::with_partitions(1);
    shard.beat("a", 0, "t").unwrap();
    shard.wait_until(44_999);
    assert_eq!(shard.delete(), Some(Reply::DeleteGroup(Err(GroupError::NonEmptyGroup))));
    shard.wait_until(45_000);
    assert_eq!(shard.groups.check_share_group_empty("g"), Ok(()));
    shard.wait_until(1 << 40);
    assert_eq!(shard.delete(), Some(Reply::DeleteGroup(Ok(()))));
    assert!(shard.log.iter().all(ShareRecord::is_tombstone));
}

proptest! {
    #[test]
    fn assignments_are_complete_even_and_sticky(partitions in 1..12usize, members in prop::collection::vec(0..16u8, 1..40)) {
        let mut shard = Shard::with_partitions(partitions as i32);
        shard.beat("first", 0, "t").unwrap();
        for member in members.iter().map(u8::to_string) {
            let before = shard.groups.share_group("g").unwrap().targets.clone();
            let joins = !before.contains_key(&member);
            shard.beat(&member, if joins { 0 } else { -1 }, "t").unwrap();
            shard.beat("first", 0, "t").unwrap();
            let after = &shard.groups.share_group("g").unwrap().targets;
            let share = |target: &Assignment| target[&TopicId([b't'; 16])].clone();
            let sizes: BTreeSet<usize> = after.values().map(|target| share(target).len()).collect();
            prop_assert!(sizes.last().unwrap() - sizes.first().unwrap() <= 1);
            prop_assert_eq!(after.values().flat_map(share).collect::<BTreeSet<_>>().len(), partitions);
            if joins && after.len() <= partitions {
                prop_assert!(before.iter().all(|(id, target)| share(&after[id]).is_subset(&share(target))));
            }
        }
    }
}
