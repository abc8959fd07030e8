//! Whole clusters in one thread: the real machines of `chronik-state`, the real logs of `chronik-log` and the real Raft group of
//! `chronik-metadata-raft` on faked disks, a faked network and a virtual clock, all determined by a seed.
//!
//! ```text
//!   clients ──▶ nodes (replica.rs: machine + log) ◀──▶ network        faults
//!                  ▲ roles    │ registrations, heartbeats, proposals      │
//!                  │          ▼                                           ▼
//!               seat.rs: the Raft member of the metadata's Raft group      checkers/
//! ```
//! What a node asks of the metadata leader goes through the network, and so do the messages of the group, in any order.

mod agreed;
mod checkers;
mod coordinator;
mod history;
mod member_counts;
mod member_driver;
mod outcome;
mod places;
pub mod replica;
mod requests;
mod seat;
mod world;

use chronik_metadata_raft::order::Order;
use chronik_state::rule::Rule;

pub use member_counts::MemberCounts;
pub use outcome::{Outcome, Plan, Statistics};
pub use world::{missed, order_missed, run, run_traced};

/// The rules that matter only when members change. `tests/members` removes each of them.
pub const MEMBER_RULES: &[Rule] = &[
    Rule::OnlyDeadNodesAreRetired,
    Rule::DataLossNeedsConsent,
    Rule::RetiredDirectoryIsNotEligible,
    Rule::OneDirectoryTakesANumber,
    Rule::OnlyMembersRegister,
    Rule::RemovalKeepsCopies,
    Rule::UnregisteredAfterItsReplicas,
    Rule::UnregisteredAfterItsVote,
    Rule::PromotedWhenCaughtUp,
    Rule::DemotionKeepsMajority,
    Rule::StalePlansAreDropped,
];
/// The same for the Raft group.
pub const MEMBER_ORDERS: &[Order] =
    &[Order::CommitIsKept, Order::SnapshotFollowsMembership, Order::EarlierChangesAreCommitted];
