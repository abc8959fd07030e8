//! Plans where replicas go. Moves that a transition requires come first, then those of a rebalance.

mod disks;
mod even;
mod layout;
mod preferred;
mod required;
mod successors;

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::ids::{BrokerId, LogId};
use crate::metadata::Image;
use crate::metadata::record::{Room, Transition};
pub use disks::FreeDisks;
use layout::Layout;

/// The sizes that nodes have reported. A missing partition counts as empty, and a missing node as having room.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Sizes {
    /// The size of the largest replica.
    pub partition_bytes: BTreeMap<LogId, u64>,
    /// The space that replicas may still take on each disk.
    pub free_bytes: BTreeMap<BrokerId, Vec<u64>>,
}

/// The moves that take an image to its goal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan {
    pub moves: Vec<PlannedMove>,
    /// Replicas of a removal, or additional copies, for which no node has room.
    pub stranded_replicas: usize,
    pub stranded_bytes: u64,
    /// Nodes that are down. A rebalance waits for them, or it would move their share twice.
    pub waits_for: Vec<BrokerId>,
    pub(super) bytes_in_flight: BTreeMap<LogId, u64>,
    pub(super) basis: Basis,
}

/// New replicas for one partition, the preferred leader first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlannedMove {
    pub log: LogId,
    pub from: Vec<BrokerId>,
    pub to: Vec<BrokerId>,
    /// The size of one replica.
    pub bytes: u64,
}

/// The facts whose change makes a plan obsolete.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Basis {
    nodes: Vec<(BrokerId, i64, bool, Option<Transition>, Room)>,
    rebalance: (bool, u16),
}

/// Plans the moves that the transitions and the rebalance of `image` ask for.
pub fn plan(image: &Image, sizes: &Sizes) -> Plan {
    let mut layout = Layout::of(image, sizes);
    let stranded = required::place(&mut layout, image);
    let rebalance = image.rebalance();
    let expected = image.brokers().filter(|node| node.takes_replicas() && node.transition != Some(Transition::Away));
    let waits_for: Vec<BrokerId> =
        expected.filter(|node| rebalance.is_active && !node.may_lead()).map(|node| node.id).collect();
    if rebalance.is_active && waits_for.is_empty() {
        even::rebalance(&mut layout, rebalance.copies > 0);
    }
    let mut moves = layout.moves();
    // Copies on dead nodes are restored first, and copies are given up last.
    moves.sort_by_cached_key(|planned| {
        (planned.from.iter().all(|id| image.is_active(*id)), planned.to.len() < planned.from.len())
    });
    let in_flight = image.own_moves().filter_map(|(log, _)| Some((log, *sizes.partition_bytes.get(&log)?)));
    Plan {
        moves,
        stranded_replicas: stranded.len(),
        stranded_bytes: stranded.iter().sum(),
        waits_for,
        bytes_in_flight: in_flight.collect(),
        basis: Basis::of(image),
    }
}

impl Plan {
    /// Returns the bytes that all moves copy.
    pub fn bytes(&self) -> u64 {
        self.moves.iter().map(PlannedMove::copied_bytes).sum()
    }

    pub(super) fn fits(&self, image: &Image) -> bool {
        self.basis == Basis::of(image)
    }
}

impl PlannedMove {
    /// Returns the nodes that get a new replica.
    pub fn added(&self) -> impl Iterator<Item = BrokerId> {
        self.to.iter().copied().filter(|id| !self.from.contains(id))
    }

    /// Returns the bytes that the move copies.
    pub fn copied_bytes(&self) -> u64 {
        self.bytes * self.added().count() as u64
    }
}

impl Basis {
    fn of(image: &Image) -> Self {
        let nodes =
            image.brokers().map(|node| (node.id, node.epoch, node.may_lead(), node.transition, node.room)).collect();
        Basis { nodes, rebalance: (image.rebalance().is_active, image.rebalance().copies) }
    }
}
