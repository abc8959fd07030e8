//! Evens out the preferred leaders by changing the order of replicas.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec;
use alloc::vec::Vec;

use super::layout::Layout;

const PASSES_MAX: usize = 16;
/// Bounds the time of a plan: the search for chains looks at so many partitions at most.
const SEARCH_STEPS_MAX: usize = 4_000_000;

pub(super) fn even_leaders(layout: &mut Layout<'_>) {
    put_leader_sites_first(layout);
    let mut steps_left = SEARCH_STEPS_MAX;
    for _ in 0..PASSES_MAX {
        if !pass_directly(layout) && !pass_along_chains(layout, &mut steps_left) {
            break;
        }
    }
}

fn put_leader_sites_first(layout: &mut Layout<'_>) {
    for partition in 0..layout.partitions.len() {
        if layout.is_movable(partition) {
            let mut replicas = core::mem::take(&mut layout.partitions[partition].replicas);
            replicas.sort_by_key(|node| !layout.may_lead(partition, *node));
            layout.partitions[partition].replicas = replicas;
        }
    }
}

/// Puts other replicas first where that evens out the leaders of their topic, or of all topics. False if none does.
fn pass_directly(layout: &mut Layout<'_>) -> bool {
    let (mut in_all, mut in_topic) = (vec![0usize; layout.nodes.len()], vec![0usize; layout.nodes.len()]);
    layout.partitions.iter().filter_map(|placed| placed.replicas.first()).for_each(|node| in_all[*node] += 1);
    let mut has_changed = false;
    for topic in layout.topics.clone() {
        layout.partitions[topic.clone()]
            .iter()
            .filter_map(|placed| placed.replicas.first())
            .for_each(|node| in_topic[*node] += 1);
        for partition in topic.clone() {
            let replicas = &layout.partitions[partition].replicas;
            let candidates = (1..replicas.len()).filter(|at| layout.may_lead(partition, replicas[*at]));
            let Some(at) = candidates.min_by_key(|at| (in_topic[replicas[*at]], in_all[replicas[*at]])) else {
                continue;
            };
            let (from, to) = (replicas[0], replicas[at]);
            if (in_topic[from], in_all[from]) > (in_topic[to] + 1, in_all[to] + 1) && layout.is_movable(partition) {
                layout.partitions[partition].replicas.swap(0, at);
                for counts in [&mut in_all, &mut in_topic] {
                    (counts[from], counts[to]) = (counts[from] - 1, counts[to] + 1);
                }
                has_changed = true;
            }
        }
        layout.partitions[topic]
            .iter()
            .filter_map(|placed| placed.replicas.first())
            .for_each(|node| in_topic[*node] = 0);
    }
    has_changed
}

/// Two nodes may share no partition. Then each node between them takes one leadership and gives another. False if none does.
fn pass_along_chains(layout: &mut Layout<'_>, steps_left: &mut usize) -> bool {
    let mut led = vec![BTreeSet::new(); layout.nodes.len()];
    for (partition, placed) in layout.partitions.iter().enumerate() {
        placed.replicas.iter().take(1).for_each(|node| _ = led[*node].insert(partition));
    }
    let mut has_changed = false;
    for start in layout.receivers().collect::<Vec<_>>() {
        while layout.receivers().any(|node| led[node].len() + 2 <= led[start].len())
            && let Some(chain) = find_chain(layout, &led, start, steps_left)
        {
            for (partition, at) in chain {
                let replicas = &mut layout.partitions[partition].replicas;
                led[replicas[0]].remove(&partition);
                led[replicas[at]].insert(partition);
                replicas.swap(0, at);
            }
            has_changed = true;
        }
    }
    has_changed
}

/// Searches breadth first for a node that leads two fewer than `start`, by steps that keep each topic even. Returns the
/// partitions on the way, each with the position of its next leader.
fn find_chain(
    layout: &Layout<'_>,
    led: &[BTreeSet<usize>],
    start: usize,
    steps_left: &mut usize,
) -> Option<Vec<(usize, usize)>> {
    let mut reached_by = BTreeMap::new();
    let mut queue = VecDeque::from([start]);
    while let Some(from) = queue.pop_front() {
        let mut tried = BTreeSet::new();
        for partition in led[from].iter().copied() {
            *steps_left = steps_left.checked_sub(1)?;
            let placed = &layout.partitions[partition];
            let in_topic = |node: usize| led[node].range(layout.topics[placed.topic].clone()).count();
            for (at, to) in placed.replicas.iter().copied().enumerate().skip(1) {
                let is_new = to != start && !reached_by.contains_key(&to) && layout.is_movable(partition);
                if !is_new
                    || !layout.may_lead(partition, to)
                    || !tried.insert((placed.topic, to))
                    || in_topic(from) <= in_topic(to)
                {
                    continue;
                }
                reached_by.insert(to, (partition, at));
                if led[to].len() + 2 <= led[start].len() {
                    let before =
                        |step: &(usize, usize)| reached_by.get(&layout.partitions[step.0].replicas[0]).copied();
                    return Some(core::iter::successors(Some((partition, at)), before).collect());
                }
                queue.push_back(to);
            }
        }
    }
    None
}
