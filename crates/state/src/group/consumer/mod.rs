//! Consumer groups (KIP-848): the coordinator assigns partitions, and each member moves to its share on its own.
//!
//! Three epochs follow each other:
//!
//! 1. The **group epoch** grows when the members, their subscriptions or the subscribed topics change.
//! 2. The **assignment epoch** is the group epoch for which the assignor computed the target assignment.
//! 3. A **member epoch** reaches the assignment epoch once the member has revoked all partitions outside its target.
//!
//! A member gets a partition of its target only while no other member holds it.

mod assignor;
mod classic_members;
mod describe;
mod draft;
mod embedded;
mod group;
mod heartbeat;
mod message;
mod migrate;
mod reconcile;
mod record;
#[cfg(test)]
mod tests;
mod timeouts;

pub use describe::{DescribedMember, Description};
pub(super) use group::ConsumerGroup;
pub use message::*;
pub use record::*;
pub(super) use timeouts::Timeout;
