//! A coordinator with a log in memory, for the tests of consumer groups.

mod assignors;
mod clients;
mod histories;
mod migration;
mod requests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::*;
use crate::group::topics::Assignment;
use crate::group::*;
use crate::ids::TopicId;
use crate::metadata::configs::ConsumerGroupSettings;
use crate::metadata::record::{PartitionRecord, Record, RemoveTopicRecord, TopicRecord};

const GROUP: &str = "g";
const REBALANCE_MS: i32 = 20_000;
/// The ID of the topic `t`.
const T: TopicId = TopicId([1; 16]);

struct Coordinator {
    groups: Groups,
    context: Context,
    log: Vec<GroupRecord>,
    replies: BTreeMap<Ticket, Reply>,
    refuses_appends: bool,
    now: i64,
    tickets: u64,
    topics: u8,
}

impl Coordinator {
    /// Returns a coordinator with the topic `t` and no assignment interval.
    fn new(partitions: i32) -> Self {
        let settings = ConsumerGroupSettings { assignment_interval_ms: 0, ..Default::default() };
        let mut coordinator = Coordinator {
            groups: Groups::new(GroupConfig::default()),
            context: Context { image: Arc::default(), settings, acl_fingerprint: 0 },
            log: Vec::new(),
            replies: BTreeMap::new(),
            refuses_appends: false,
            now: 1_000_000,
            tickets: 0,
            topics: 0,
        };
        coordinator.add_partitions("t", partitions);
        coordinator
    }

    /// Creates the topic if it is missing.
    fn add_partitions(&mut self, name: &str, count: i32) {
        let image = Arc::make_mut(&mut self.context.image);
        self.topics += 1;
        image.apply(&Record::Topic(TopicRecord { topic_id: TopicId([self.topics; 16]), name: name.into() }));
        let (topic_id, first) = image.topic(name).map(|topic| (topic.id, topic.partitions.len() as i32)).unwrap();
        for partition in first..first + count {
            image.apply(&Record::Partition(PartitionRecord {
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

    fn delete_topic(&mut self, name: &str) {
        if let Some(topic_id) = self.context.image.topic(name).map(|topic| topic.id) {
            Arc::make_mut(&mut self.context.image).apply(&Record::RemoveTopic(RemoveTopicRecord { topic_id }));
        }
    }

    fn carry_out(&mut self, effects: Effects) {
        self.replies.extend(effects.replies);
        let Some(append) = effects.append else { return };
        let outcome =
            if self.refuses_appends { Err(GroupError::CoordinatorNotAvailable) } else { Ok(self.log.len() as i64) };
        self.log.extend(append.records.iter().filter(|_| outcome.is_ok()).cloned());
        let next = self.groups.on_appended(append, outcome, self.now);
        self.carry_out(next);
    }

    fn send(&mut self, event: impl FnOnce(&mut Groups, Ticket, &Context, i64) -> Effects) -> Ticket {
        self.tickets += 1;
        let effects = event(&mut self.groups, Ticket(self.tickets), &self.context, self.now);
        self.carry_out(effects);
        Ticket(self.tickets)
    }

    fn ask(&mut self, event: impl FnOnce(&mut Groups, Ticket, &Context, i64) -> Effects) -> Reply {
        let ticket = self.send(event);
        self.replies.remove(&ticket).expect("the request is answered at once")
    }

    /// Returns the member epoch and the assignment of the response. Here a pattern is a prefix.
    fn heartbeat(&mut self, request: Heartbeat) -> Result<(i32, Option<Assignment>), GroupError> {
        match self.outcome(&request)? {
            Outcome::Accepted { member_epoch, assignment, .. } => Ok((member_epoch, assignment)),
            Outcome::Evaluate(pattern) => {
                let image = &self.context.image;
                let topics = image
                    .topics()
                    .map(|topic| topic.name.to_string())
                    .filter(|name| name.starts_with(&pattern))
                    .collect();
                let matched =
                    Some(Matched { pattern, topics, hidden: [].into(), topic_set_hash: image.topic_set_hash() });
                self.heartbeat(Heartbeat { matched, ..request })
            }
        }
    }

    fn outcome(&mut self, request: &Heartbeat) -> Result<Outcome, GroupError> {
        match self.ask(|groups, ticket, context, now| groups.on_consumer_heartbeat(ticket, request, context, now)) {
            Reply::ConsumerHeartbeat(outcome) => outcome.map_err(|refusal| refusal.error),
            other => panic!("{other:?}"),
        }
    }

    fn pass(&mut self, time_ms: i32) {
        self.now += i64::from(time_ms);
        while self.groups.next_deadline().is_some_and(|deadline| deadline <= self.now) {
            let effects = self.groups.on_deadline(self.now);
            self.carry_out(effects);
        }
    }

    /// Replays the log after compacting its first `compacted` records.
    fn replayed(&self, compacted: usize, keeps_tombstones: bool) -> Groups {
        let latest: BTreeMap<String, usize> = self.log[..compacted].iter().map(key).zip(0..).collect();
        let mut groups = Groups::new(GroupConfig::default());
        for (offset, record) in self.log.iter().enumerate() {
            if offset >= compacted || (latest[&key(record)] == offset && (keeps_tombstones || !record.is_tombstone())) {
                groups.replay(record, offset as i64);
            }
        }
        groups
    }

    fn fail_over(&mut self) {
        self.replies.extend(self.groups.resign());
        self.groups = self.replayed(self.log.len(), true);
        self.send(|groups, _, _, now| groups.on_loaded(now));
        self.groups.resume_consumer_groups(&|_| self.context.settings.session_timeout_ms, self.now);
    }

    fn described(&self) -> Description {
        self.groups.describe_consumer_group(GROUP, &self.context.settings).unwrap()
    }

    fn member_ids(&self) -> Vec<String> {
        let classic = self.groups.classic(GROUP).into_iter().flat_map(|group| group.members.keys());
        classic
            .chain(self.groups.consumer_group(GROUP).into_iter().flat_map(|group| group.members.keys()))
            .cloned()
            .collect()
    }
}

fn key(record: &GroupRecord) -> String {
    match record {
        // The undo of a record in an empty group is its tombstone.
        GroupRecord::Consumer { record, .. } => format!("{:?}", ConsumerGroup::default().apply(record.clone())),
        GroupRecord::Offset { topic, partition, .. } => format!("{topic}/{partition}"),
        _ => "classic".into(),
    }
}

fn names(names: &[&str]) -> BTreeSet<String> {
    names.iter().map(ToString::to_string).collect()
}

/// Returns these partitions of the topic `t`.
fn of_t(partitions: &[i32]) -> Option<Assignment> {
    Some(partitions.first().map(|_| (T, partitions.iter().copied().collect())).into_iter().collect())
}

fn beat(member_id: &str, member_epoch: i32) -> Heartbeat {
    Heartbeat { group_id: GROUP.into(), member_id: member_id.into(), member_epoch, ..Heartbeat::default() }
}

fn report(member_id: &str, member_epoch: i32, owned: &[i32]) -> Heartbeat {
    Heartbeat { owned: of_t(owned), ..beat(member_id, member_epoch) }
}

fn join(member_id: &str) -> Heartbeat {
    Heartbeat { rebalance_timeout_ms: Some(REBALANCE_MS), topics: Some(names(&["t"])), ..report(member_id, 0, &[]) }
}

/// Runs a test, and checks that it fails without each of the rules.
fn guards(rules: &[crate::rule::Rule], test: fn()) {
    test();
    for rule in rules {
        assert!(crate::rule::without(*rule, || std::panic::catch_unwind(test)).is_err(), "{rule:?} is not missed");
    }
}
