//! The group coordinator: drives [`chronik_state::group`] on `__consumer_offsets`, for groups of all types.

pub(crate) mod codec;
mod consumer;
mod coordinator;
mod group;
mod memory;
#[cfg(test)]
mod tests;
mod transactional;

pub use self::coordinator::{GroupCoordinator, GroupStats};
