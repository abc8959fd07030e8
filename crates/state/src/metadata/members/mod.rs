//! Nodes join and leave a cluster, and their replicas follow (ADR 0027).
//!
//! ```text
//!   add-node ──────▶ Joining ────directory admitted, unfenced────▶ member, then a rebalance
//!   replace-node ──▶ Replacing ──the same, and in sync───────────▶ member, then a rebalance
//!   remove-node ───▶ Leaving ────leaderships, replicas, vote─────▶ unregistered
//!                       └─cancel─┐
//!   long absence ──▶ Away ─back──┴─▶ Returning ──replicas back───▶ member
//! ```
//! A [`Command`] only writes the intention to the metadata log. The [`Reconciler`] of each metadata leader takes the
//! next small step from the image, and [`next_quorum_change`] makes the Raft group follow the image.

mod command;
mod enrol;
mod join;
mod leaders;
mod plan;
mod progress;
mod quorum;
mod reconciler;
pub mod recover;
mod refusal;
mod returns;
mod scaling;

pub use command::{Command, LogEnds};
pub use enrol::Enrolment;
pub use join::Applicant;
pub use plan::{FreeDisks, Plan, PlannedMove, Sizes, plan};
pub use progress::{Progress, lack_of_disk, lack_of_space, progress};
pub use quorum::{Quorum, QuorumChange, next_quorum_change};
pub use reconciler::{Milestone, Reconciler, Timeouts};
pub use refusal::{Refusal, RefusalKind};
pub use returns::Returns;
pub use scaling::{Declared, IsPod, Scaling, Undo};

use crate::ids::LogId;
use crate::metadata::record::{BrokerRecord, Record, Transition};
use crate::metadata::{Image, Partition};

/// The level of `chronik.version` from which the members of a cluster can change.
pub const LEVEL: i16 = 3;
/// The directory id of a node that waits for a new data directory, or has lost its own.
pub const NO_DIRECTORY: [u8; 16] = [0; 16];

/// Returns the id of a data directory in the Raft group. A new directory is a new member, since it does not know the
/// votes and acknowledgements of the old one.
pub fn raft_id(directory_id: [u8; 16]) -> u64 {
    // The Raft library reserves 0.
    u64::from_be_bytes(*directory_id.first_chunk().expect("it has 16 bytes")).max(1)
}

impl BrokerRecord {
    /// Returns its id in the Raft group, if it has a data directory.
    pub fn raft_id(&self) -> Option<u64> {
        (self.directory_id != NO_DIRECTORY).then(|| raft_id(self.directory_id))
    }

    /// Returns whether the node is being removed.
    pub fn is_leaving(&self) -> bool {
        matches!(self.transition, Some(Transition::Leaving { .. }))
    }

    /// Returns whether the node has joined and is not being removed, so that replicas may be assigned to it.
    pub fn takes_replicas(&self) -> bool {
        !self.is_leaving() && self.transition != Some(Transition::Joining)
    }

    fn with_transition(&self, transition: Option<Transition>) -> Record {
        Record::Broker(BrokerRecord { transition, ..self.clone() })
    }
}

impl Image {
    /// Returns whether a node is in transition or a rebalance is under way.
    pub fn has_member_changes(&self) -> bool {
        self.rebalance().is_active || self.brokers().any(|broker| broker.transition.is_some())
    }

    /// Returns all partitions, those of one topic together.
    pub fn partitions(&self) -> impl Iterator<Item = (LogId, &Partition)> {
        self.topics().flat_map(|topic| {
            topic.partitions.iter().map(|(index, partition)| (LogId { topic: topic.id, partition: *index }, partition))
        })
    }

    /// Returns the unfinished moves that the cluster has started itself.
    pub fn own_moves(&self) -> impl Iterator<Item = (LogId, &Partition)> {
        let moved = self.move_origins().filter_map(|(log, _)| Some((log, self.partition(log.topic, log.partition)?)));
        moved.filter(|(_, partition)| partition.moving.is_some())
    }
}
