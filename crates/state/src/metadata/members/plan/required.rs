//! The moves that are not optional: back to nodes that return, off nodes that leave or are away, and further copies.

use alloc::vec::Vec;
use core::cmp::Reverse;

use super::layout::Layout;
use crate::metadata::Image;
use crate::metadata::record::Transition;
use crate::rule::{Rule, upheld};

/// Changes the layout. Returns the size of each replica that an operator has asked for and that found no place.
pub(super) fn place(layout: &mut Layout<'_>, image: &Image) -> Vec<u64> {
    let mut stranded = Vec::new();
    let remaining = image.brokers().filter(|node| node.takes_replicas()).count();
    for node in 0..layout.nodes.len() {
        if layout.nodes[node].record.transition == Some(Transition::Returning) {
            bring_back(layout, image, node);
        }
    }
    for node in 0..layout.nodes.len() {
        let transition = layout.nodes[node].record.transition;
        if !matches!(transition, Some(Transition::Leaving { .. } | Transition::Away)) {
            continue;
        }
        let may_drop =
            transition == Some(Transition::Leaving { fewer_copies: true }) || !upheld(Rule::RemovalKeepsCopies);
        let mut held: Vec<usize> = layout.nodes[node].held.iter().copied().collect();
        // Large replicas first, so that the small ones even out the disks.
        held.sort_by_key(|partition| Reverse(layout.partitions[*partition].bytes));
        for partition in held {
            let placed = &layout.partitions[partition];
            let is_away = transition == Some(Transition::Away);
            match layout.destination(partition, Some(node)) {
                // Without a leader there is nothing to copy, and an unclean election could choose the empty replica.
                Some(_) if is_away && !image.is_active(placed.agreed.leader) => {}
                Some(to) => layout.shift(partition, Some(node), Some(to)),
                None if may_drop && placed.replicas.len() > remaining.max(1) => {
                    layout.shift(partition, Some(node), None)
                }
                None if is_away => {}
                None => stranded.push(placed.bytes),
            }
        }
    }
    let copies = usize::from(image.rebalance().copies).min(remaining);
    for partition in 0..layout.partitions.len() {
        for _ in layout.partitions[partition].replicas.len()..copies {
            match layout.destination(partition, None) {
                Some(to) => layout.shift(partition, None, Some(to)),
                None => stranded.push(layout.partitions[partition].bytes),
            }
        }
    }
    stranded
}

/// Gives a node the replicas that it had, in their old order.
fn bring_back(layout: &mut Layout<'_>, image: &Image, node: usize) {
    for partition in 0..layout.partitions.len() {
        let Some(origin) = image.move_origin(layout.partitions[partition].log) else { continue };
        let had: Vec<usize> = origin.iter().filter_map(|id| layout.node(*id)).collect();
        if !had.contains(&node) || !layout.accepts(node, partition) {
            continue;
        }
        let replicas = &layout.partitions[partition].replicas;
        let substitutes =
            replicas.iter().copied().filter(|other| !had.contains(other) && replicas.len() >= origin.len());
        let substitute = substitutes.min_by_key(|other| layout.nodes[*other].site != layout.nodes[node].site);
        layout.shift(partition, substitute, Some(node));
        let position = |node: &usize| had.iter().position(|other| other == node).unwrap_or(usize::MAX);
        layout.partitions[partition].replicas.sort_by_key(position);
    }
}
