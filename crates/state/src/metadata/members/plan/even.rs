//! A rebalance. Each goal keeps the ones before it, and a replica moves only for a goal that is not met:
//!
//! 1. The replicas of a partition are in different sites and racks, one in the site that its topic names for the leader.
//! 2. The numbers of replicas per node differ by at most one, for each topic and for all together.
//! 3. The bytes per node differ by at most a fifth of their mean.
//! 4. The numbers of preferred leaders are even. This copies nothing.
//! 5. The partitions of each leader have many successors. This copies only if an operator has asked for the rebalance.

use alloc::collections::BTreeSet;
use alloc::vec;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::ops::{Range, RangeInclusive};

use super::layout::{Layout, Node};
use super::preferred::even_leaders;
use super::successors::Successors;

/// Replicas among which the one with the best size is chosen.
const CANDIDATES_MAX: usize = 32;
/// Disks that differ by less are even.
const DISK_GAP_BYTES_MIN: u64 = 64 << 20;
/// Replicas of two nodes that are considered for an exchange.
const EXCHANGES_MAX: usize = 256;
/// Passes over the disks, and over the successors.
const PASSES_MAX: usize = 16;

pub(super) fn rebalance(layout: &mut Layout<'_>, is_requested: bool) {
    spread_over_racks(layout);
    let nodes = layout.receivers().len().max(1);
    let mean = Mean {
        replicas: layout.receivers().map(|node| layout.nodes[node].held.len()).sum::<usize>() / nodes,
        bytes: layout.receivers().map(|node| layout.nodes[node].bytes).sum::<u64>() / nodes as u64,
    };
    let mut counts = vec![0; layout.nodes.len()];
    for scope in layout.topics.clone().into_iter().chain(core::iter::once(0..layout.partitions.len())) {
        even_counts(layout, scope, mean, &mut counts);
    }
    let gap_bytes_max = (mean.bytes / 5).max(DISK_GAP_BYTES_MIN);
    for _ in 0..PASSES_MAX {
        if !even_disks(layout, gap_bytes_max) {
            break;
        }
    }
    even_leaders(layout);
    let mut successors = Successors::of(layout);
    for _ in 0..PASSES_MAX {
        if successors.reorder(layout) {
            continue;
        }
        if !is_requested || !successors.exchange(layout, &even_bytes(layout, gap_bytes_max)) {
            break;
        }
        // The new replicas may allow better leaders.
        even_leaders(layout);
        successors = Successors::of(layout);
    }
}

/// Returns the bytes per node within which the disks stay even, or get no worse.
fn even_bytes(layout: &Layout<'_>, gap_bytes_max: u64) -> RangeInclusive<u64> {
    let bytes = || layout.receivers().map(|node| layout.nodes[node].bytes);
    let (least, most) = (bytes().min().unwrap_or(0), bytes().max().unwrap_or(0));
    let margin = gap_bytes_max.saturating_sub(most - least) / 2;
    least.saturating_sub(margin)..=most + margin
}

/// The share of one node.
#[derive(Clone, Copy)]
struct Mean {
    replicas: usize,
    bytes: u64,
}

fn spread_over_racks(layout: &mut Layout<'_>) {
    for partition in 0..layout.partitions.len() {
        for at in (0..layout.partitions[partition].replicas.len()).rev() {
            let node = layout.partitions[partition].replicas[at];
            let from = Some(node);
            let shared = layout.crowding(partition, node, from);
            if shared > layout.crowding_min(partition, from)
                && layout.is_movable(partition)
                && let Some(to) = layout.destination(partition, from)
                && layout.crowding(partition, to, from) < shared
            {
                layout.shift(partition, from, Some(to));
            }
        }
    }
}

/// Evens out the replicas of one topic, or of all. `counts` is all zeros before and after.
fn even_counts(layout: &mut Layout<'_>, scope: Range<usize>, mean: Mean, counts: &mut [usize]) {
    let mut sources = Vec::new();
    for node in layout.partitions[scope.clone()].iter().flat_map(|placed| &placed.replicas) {
        counts[*node] += 1;
        sources.extend((counts[*node] == 2 && layout.nodes[*node].receives).then_some(*node));
    }
    // Continues after the last choice, so that replicas which cannot move are not looked at again and again.
    let mut cursor = scope.start;
    let fullness = |layout: &Layout<'_>, node: usize| (layout.nodes[node].held.len(), layout.nodes[node].bytes);
    while let Some(from) = sources.iter().copied().max_by_key(|node| (counts[*node], fullness(layout, *node))) {
        let mut emptier: Vec<usize> = layout.receivers().filter(|to| counts[*to] + 2 <= counts[from]).collect();
        if emptier.is_empty() {
            break;
        }
        emptier.sort_by_key(|to| counts[*to]);
        // The emptiest node stands for its rack, unless its disk is full.
        let mut racks = BTreeSet::new();
        emptier.retain(|to| layout.has_free_space(*to) && racks.insert(layout.nodes[*to].rack));
        match emptier.into_iter().find_map(|to| Some((choose(layout, &scope, cursor, (from, to), mean)?, to))) {
            Some((partition, to)) => {
                layout.shift(partition, Some(from), Some(to));
                (counts[from], counts[to], cursor) = (counts[from] - 1, counts[to] + 1, partition);
            }
            None => sources.retain(|node| *node != from),
        }
    }
    layout.partitions[scope].iter().flat_map(|placed| &placed.replicas).for_each(|node| counts[*node] = 0);
}

/// Chooses the replica whose size takes `to` closest to its share of the bytes. One that moves anyway costs nothing.
fn choose(
    layout: &Layout<'_>,
    scope: &Range<usize>,
    cursor: usize,
    (from, to): (usize, usize),
    mean: Mean,
) -> Option<usize> {
    let (held, receiver) = (&layout.nodes[from].held, &layout.nodes[to]);
    let wanted_bytes =
        mean.bytes.saturating_sub(receiver.bytes) / mean.replicas.saturating_sub(receiver.held.len()).max(1) as u64;
    let mut last = None;
    let mut keeps_topic_even = |topic: usize| {
        last = last.filter(|(known, _)| *known == topic);
        last.get_or_insert_with(|| (topic, layout.topics[topic] == *scope || layout.has_more_of(topic, from, to))).1
    };
    let in_turn = held.range(cursor..scope.end).chain(held.range(scope.start..cursor)).copied();
    let candidates =
        in_turn.filter(|at| layout.may_shift(*at, from, to) && keeps_topic_even(layout.partitions[*at].topic));
    candidates.take(CANDIDATES_MAX).min_by_key(|at| {
        let copies = layout.is_stored(from, *at) && !layout.is_stored(to, *at);
        (copies, layout.partitions[*at].bytes.abs_diff(wanted_bytes))
    })
}

/// Lets each full node exchange replicas with the emptiest one, and with the emptiest of its site and rack. False if none did.
fn even_disks(layout: &mut Layout<'_>, gap_bytes_max: u64) -> bool {
    let mut fullest: Vec<usize> = layout.receivers().collect();
    fullest.sort_by_key(|node| Reverse(layout.nodes[*node].bytes));
    let mut has_changed = false;
    for full in fullest {
        let (site, rack) = (layout.nodes[full].site, layout.nodes[full].rack);
        let in_site = site.map(|_| (site, None));
        for (site, rack) in [(None, None)].into_iter().chain(in_site).chain([(site, Some(rack))]) {
            let is_near =
                |node: &Node<'_>| (site.is_none() || node.site == site) && rack.is_none_or(|rack| node.rack == rack);
            let partners = layout.receivers().filter(|node| is_near(&layout.nodes[*node]));
            if let Some(empty) = partners.min_by_key(|node| layout.nodes[*node].bytes) {
                has_changed |= exchange(layout, full, empty, gap_bytes_max);
            }
        }
    }
    has_changed
}

/// The exchanges in which a small replica may still take part. Without this note it would be examined for each large one.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum Offer {
    Never,
    WithinTopic,
    Any,
}

fn exchange(layout: &mut Layout<'_>, full: usize, empty: usize, gap_bytes_max: u64) -> bool {
    let gap_bytes = |layout: &Layout<'_>| layout.nodes[full].bytes.saturating_sub(layout.nodes[empty].bytes);
    if gap_bytes(layout) <= gap_bytes_max {
        return false;
    }
    let by_size = |node: usize| {
        let mut held: Vec<_> = layout.nodes[node].held.iter().map(|at| (layout.partitions[*at].bytes, *at)).collect();
        held.sort_unstable();
        held
    };
    let larger = by_size(full).into_iter().rev().filter(|(_, large)| layout.may_shift(*large, full, empty));
    let larger: Vec<(u64, usize)> = larger.take(EXCHANGES_MAX).collect();
    let mut smaller: Vec<_> = by_size(empty).into_iter().map(|(bytes, small)| (bytes, small, Offer::Any)).collect();
    let mut has_changed = false;
    for (given_bytes, large) in larger {
        let (gap, topic) = (gap_bytes(layout), layout.partitions[large].topic);
        if gap <= gap_bytes_max {
            break;
        }
        let (may_leave_topic, of_topic) = (layout.has_more_of(topic, full, empty), &layout.topics[topic]);
        let fitting = |(_, small, offer): &mut (u64, usize, Offer)| {
            let needed = if of_topic.contains(small) { Offer::WithinTopic } else { Offer::Any };
            if *offer < needed || (needed == Offer::Any && !may_leave_topic) {
                return None;
            }
            if !layout.may_shift(*small, empty, full) {
                *offer = Offer::Never;
            } else if needed == Offer::Any && !layout.has_more_of(layout.partitions[*small].topic, empty, full) {
                *offer = Offer::WithinTopic;
            }
            (*offer >= needed).then_some(*small)
        };
        let first = smaller.partition_point(|(bytes, ..)| *bytes < given_bytes.saturating_sub(gap / 4 * 3));
        // An exchange of similar sizes copies much and gains little.
        let mut worthwhile = smaller[first..].iter_mut().take_while(|(bytes, ..)| *bytes < given_bytes / 2);
        if let Some(small) = worthwhile.find_map(fitting).filter(|_| layout.may_shift(large, full, empty)) {
            layout.shift(large, Some(full), Some(empty));
            layout.shift(small, Some(empty), Some(full));
            has_changed = true;
        }
    }
    has_changed
}
