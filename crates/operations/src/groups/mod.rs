//! Groups of all types: their members, offsets and lag, and changes of their offsets.

pub mod catalogue;
pub mod changes;
pub mod committed;
mod copy;
pub mod gather;
pub mod lag;
pub mod members;
pub mod plan;
pub mod queue;
pub mod share;
mod streams;

pub use copy::{
    Group, GroupOffset, Members, Survey, Wanted, may_hide_groups, pending_offsets, read, read_shares, restore, survey,
};
