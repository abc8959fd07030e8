//! Spreads the partitions of each preferred leader over many successors. The *successor* is the second replica: it leads
//! when the first one fails.

use alloc::collections::BTreeMap;
use alloc::vec;
use alloc::vec::Vec;
use core::ops::RangeInclusive;

use super::layout::Layout;

/// A partition looks at so many others for an exchange.
const PARTNERS_MAX: usize = 64;

pub(super) struct Successors {
    /// For each leader, the number of its partitions that each other node would take over.
    inherited: Vec<BTreeMap<usize, usize>>,
    /// For each leader, the number up to which no copy is worthwhile: twice the even share.
    inherited_max: Vec<usize>,
    /// The partitions that may change. The topics take turns, so that each of them is spread.
    movable: Vec<usize>,
}

impl Successors {
    pub(super) fn of(layout: &Layout<'_>) -> Self {
        let mut inherited = vec![BTreeMap::new(); layout.nodes.len()];
        let mut movable = Vec::new();
        for (partition, placed) in layout.partitions.iter().enumerate() {
            if let [leader, successor, ..] = placed.replicas[..] {
                *inherited[leader].entry(successor).or_default() += 1;
                movable.extend(layout.is_movable(partition).then_some(partition));
            }
        }
        movable.sort_by_key(|partition| layout.partitions[*partition].log.partition);
        let others = layout.receivers().len().max(2) - 1;
        let inherited_max = inherited.iter().map(|by| (2 * by.values().sum::<usize>() / others).max(2)).collect();
        Successors { inherited, inherited_max, movable }
    }

    /// Changes the order of followers, which copies nothing. Returns whether a partition has changed.
    pub(super) fn reorder(&mut self, layout: &mut Layout<'_>) -> bool {
        let mut has_changed = false;
        for partition in self.movable.clone() {
            let (leader, from) = first_two(layout, partition);
            let followers = layout.partitions[partition].replicas.iter().copied().enumerate().skip(2);
            let best = followers
                .filter(|(_, to)| layout.may_lead(partition, *to) == layout.may_lead(partition, from))
                .min_by_key(|(_, to)| self.count(leader, *to));
            if let Some((at, to)) = best.filter(|(_, to)| self.count(leader, *to) + 2 <= self.count(leader, from)) {
                layout.partitions[partition].replicas.swap(1, at);
                self.note(leader, from, to);
                has_changed = true;
            }
        }
        has_changed
    }

    /// Lets pairs of partitions exchange their successors, so each node keeps its number of replicas. Its bytes stay
    /// within `node_bytes`. Returns whether a partition has changed.
    pub(super) fn exchange(&mut self, layout: &mut Layout<'_>, node_bytes: &RangeInclusive<u64>) -> bool {
        let (mut has_changed, count) = (false, layout.partitions.len());
        for partition in self.movable.clone() {
            if !self.is_in_excess(layout, partition) {
                continue;
            }
            let (leader, from) = first_two(layout, partition);
            let near = (1..count).take(PARTNERS_MAX / 2).flat_map(|step| [step, count - step]);
            let partners = near.map(|step| (partition + step) % count).filter(|other| {
                layout.partitions[*other].replicas.len() > 1
                    && self.may_take_successor(layout, partition, *other, node_bytes)
                    && self.may_take_successor(layout, *other, partition, node_bytes)
            });
            let cost =
                |other: &usize| (!self.is_in_excess(layout, *other), self.count(leader, first_two(layout, *other).1));
            let Some(other) = partners.min_by_key(cost) else { continue };
            let (other_leader, to) = first_two(layout, other);
            layout.shift(partition, Some(from), Some(to));
            layout.shift(other, Some(to), Some(from));
            self.note(leader, from, to);
            self.note(other_leader, to, from);
            has_changed = true;
        }
        has_changed
    }

    /// Returns whether the earlier goals of a rebalance still hold if `partition` gets the successor of `other`.
    fn may_take_successor(
        &self,
        layout: &Layout<'_>,
        partition: usize,
        other: usize,
        node_bytes: &RangeInclusive<u64>,
    ) -> bool {
        let ((leader, from), (_, to)) = (first_two(layout, partition), first_two(layout, other));
        let (taken, given) = (&layout.partitions[partition], &layout.partitions[other]);
        self.count(leader, to) < self.inherited_max[leader]
            && layout.may_shift(partition, from, to)
            && layout.may_lead(partition, to) == layout.may_lead(partition, from)
            && (taken.topic == given.topic || layout.has_more_of(taken.topic, from, to))
            && node_bytes.contains(&(layout.nodes[to].bytes + taken.bytes - given.bytes))
    }

    fn is_in_excess(&self, layout: &Layout<'_>, partition: usize) -> bool {
        let (leader, successor) = first_two(layout, partition);
        self.count(leader, successor) > self.inherited_max[leader]
    }

    fn count(&self, leader: usize, successor: usize) -> usize {
        self.inherited[leader].get(&successor).copied().unwrap_or(0)
    }

    fn note(&mut self, leader: usize, from: usize, to: usize) {
        self.inherited[leader].entry(from).and_modify(|count| *count -= 1);
        *self.inherited[leader].entry(to).or_default() += 1;
    }
}

fn first_two(layout: &Layout<'_>, partition: usize) -> (usize, usize) {
    let replicas = &layout.partitions[partition].replicas;
    (replicas[0], replicas[1])
}
