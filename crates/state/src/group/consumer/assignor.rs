//! The server-side assignors. `uniform` balances all partitions and moves as few as it can. `range` gives each member
//! the same range of every topic, for topics that are joined by key.

use alloc::collections::{BTreeMap, BTreeSet, BinaryHeap};
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;
use core::cmp::Reverse;

use super::group::ConsumerGroup;
use super::message::Context;
use crate::group::topics::Assignment;
use crate::ids::{PartitionIndex, TopicId};
use crate::metadata::Image;
use crate::metadata::configs::ConsumerGroupSettings;

/// Bounds the search for moves between members with different subscriptions. Beyond it the assignment is complete
/// but less even.
const MISSES_MAX: usize = 4_000_000;
/// The number of topics from which a move picks the one that is spread least evenly.
const CHOICES_MAX: usize = 64;

/// A subscribed topic. Members are indexes into the sorted list of members.
struct Topic {
    id: TopicId,
    partitions: usize,
    /// Ascending and not empty.
    subscribers: Vec<usize>,
}

impl ConsumerGroup {
    /// Returns the assignor that most members ask for. The order of `group.consumer.assignors` breaks a tie.
    pub(super) fn assignor<'a>(&self, settings: &'a ConsumerGroupSettings) -> &'a str {
        let votes = |name| self.members.values().filter(|member| member.assignor.as_ref() == Some(name)).count();
        settings.assignors.iter().min_by_key(|name| Reverse(votes(*name))).map_or("uniform", String::as_str)
    }

    /// Runs the assignor and returns the targets that differ from the stored ones, by member ID.
    pub(super) fn changed_targets(&self, context: &Context) -> Vec<(String, Assignment)> {
        let mut members: Vec<_> = self.members.iter().collect();
        // A static member keeps its range although its member ID changes.
        members.sort_by_key(|(_, member)| (member.instance_id.is_none(), member.instance_id.as_deref()));
        let member_ids: Vec<&str> = members.into_iter().map(|(member_id, _)| member_id.as_str()).collect();
        let topics = self.topics(&member_ids, &context.image);
        let targets = match self.assignor(&context.settings) {
            "range" => range(&topics, member_ids.len()),
            _ => uniform(&topics, member_ids.iter().map(|member_id| self.target(member_id))),
        };
        let changed =
            member_ids.into_iter().zip(targets).filter(|(member_id, target)| self.target(member_id) != target);
        changed.map(|(member_id, target)| (member_id.into(), target)).collect()
    }

    /// Returns the subscribed topics that exist, those with the fewest subscribers first.
    fn topics(&self, member_ids: &[&str], image: &Image) -> Vec<Topic> {
        let mut by_name: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        for (index, member_id) in member_ids.iter().enumerate() {
            let member = &self.members[*member_id];
            let matched = self.patterns.get(&member.pattern).into_iter().flat_map(|matched| &matched.topics);
            for name in member.topics.iter().chain(matched.filter(|name| !member.topics.contains(*name))) {
                by_name.entry(name).or_default().push(index);
            }
        }
        let existing = |(name, subscribers)| {
            image.topic(name).map(|topic| Topic { id: topic.id, partitions: topic.partitions.len(), subscribers })
        };
        let mut topics: Vec<Topic> = by_name.into_iter().filter_map(existing).collect();
        topics.sort_by_key(|topic| topic.subscribers.len());
        topics
    }
}

impl Topic {
    fn is_read_by(&self, member: usize) -> bool {
        self.subscribers.binary_search(&member).is_ok()
    }
}

fn range(topics: &[Topic], members: usize) -> Vec<Assignment> {
    let mut targets = vec![Assignment::new(); members];
    for topic in topics {
        let (each, extra) = (topic.partitions / topic.subscribers.len(), topic.partitions % topic.subscribers.len());
        let start = |rank: usize| (rank * each + rank.min(extra)) as PartitionIndex;
        for (rank, member) in topic.subscribers.iter().take(topic.partitions).enumerate() {
            targets[*member].insert(topic.id, (start(rank)..start(rank + 1)).collect());
        }
    }
    targets
}

fn uniform<'a>(topics: &[Topic], previous: impl ExactSizeIterator<Item = &'a Assignment>) -> Vec<Assignment> {
    let mut plan =
        Plan { topics, shares: vec![BTreeMap::new(); previous.len()], loads: vec![0; previous.len()], misses: 0 };
    let taken = plan.keep(previous);
    taken.iter().enumerate().for_each(|(topic, taken)| plan.fill(topic, taken));
    while plan.balance() {}
    let by_id = |(topic, partitions): (usize, Vec<PartitionIndex>)| (topics[topic].id, BTreeSet::from_iter(partitions));
    plan.shares.into_iter().map(|share| share.into_iter().map(by_id).collect()).collect()
}

/// The state of the uniform assignor. Topics and members are indexes.
struct Plan<'a> {
    topics: &'a [Topic],
    /// The partitions of each member by topic, the newest last.
    shares: Vec<BTreeMap<usize, Vec<PartitionIndex>>>,
    /// The number of partitions of each member.
    loads: Vec<usize>,
    misses: usize,
}

impl Plan<'_> {
    /// Leaves each member its partitions of subscribed topics. Returns for each partition whether it has an owner.
    fn keep<'a>(&mut self, previous: impl Iterator<Item = &'a Assignment>) -> Vec<Vec<bool>> {
        let indexes: BTreeMap<TopicId, usize> = self.topics.iter().map(|topic| topic.id).zip(0..).collect();
        let mut taken: Vec<_> = self.topics.iter().map(|topic| vec![false; topic.partitions]).collect();
        for (member, target) in previous.enumerate() {
            for (id, partitions) in target {
                let Some(&topic) = indexes.get(id).filter(|topic| self.topics[**topic].is_read_by(member)) else {
                    continue;
                };
                for partition in partitions {
                    if taken[topic].get_mut(*partition as usize).is_some_and(|taken| !core::mem::replace(taken, true)) {
                        self.give(member, topic, *partition);
                    }
                }
            }
        }
        taken
    }

    /// Gives each free partition of a topic to the subscriber with the fewest partitions.
    fn fill(&mut self, topic: usize, taken: &[bool]) {
        if !taken.contains(&false) {
            return;
        }
        let subscribers = self.topics[topic].subscribers.iter();
        let mut by_load: BinaryHeap<_> = subscribers.map(|member| Reverse((self.loads[*member], *member))).collect();
        for (partition, _) in (0..).zip(taken).filter(|(_, taken)| !**taken) {
            let Some(Reverse((load, member))) = by_load.pop() else { return };
            self.give(member, topic, partition);
            by_load.push(Reverse((load + 1, member)));
        }
    }

    /// Moves partitions from the fullest members to the emptiest that can read them. Returns whether any moved.
    fn balance(&mut self) -> bool {
        let mut by_load: BTreeSet<(usize, usize)> = self.loads.iter().copied().zip(0..).collect();
        let mut has_moved = false;
        while let Some((load, from)) = by_load.pop_last().filter(|_| self.misses < MISSES_MAX) {
            let mut emptier = by_load.iter().take_while(|(other, _)| other + 1 < load);
            let Some((to, topic)) = emptier.find_map(|(_, to)| Some((*to, self.topic_to_move(from, *to)?))) else {
                continue;
            };
            by_load.remove(&(self.loads[to], to));
            self.transfer(from, to, topic);
            by_load.extend([(self.loads[from], from), (self.loads[to], to)]);
            has_moved = true;
        }
        has_moved
    }

    fn topic_to_move(&mut self, from: usize, to: usize) -> Option<usize> {
        let shared = self.shares[from].iter().filter(|(topic, _)| {
            let is_shared = self.topics[**topic].is_read_by(to);
            self.misses += usize::from(!is_shared);
            is_shared
        });
        let count = |topic| self.shares[to].get(topic).map_or(0, Vec::len) as isize;
        let best = shared.take(CHOICES_MAX).max_by_key(|(topic, partitions)| partitions.len() as isize - count(*topic));
        best.map(|(topic, _)| *topic)
    }

    fn transfer(&mut self, from: usize, to: usize, topic: usize) {
        let partitions = self.shares[from].get_mut(&topic).expect("the topic was chosen from this share");
        let partition = partitions.pop().expect("a share has no empty lists");
        if partitions.is_empty() {
            self.shares[from].remove(&topic);
        }
        self.loads[from] -= 1;
        self.give(to, topic, partition);
    }

    fn give(&mut self, member: usize, topic: usize, partition: PartitionIndex) {
        self.shares[member].entry(topic).or_default().push(partition);
        self.loads[member] += 1;
    }
}
