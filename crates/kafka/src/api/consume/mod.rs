//! The APIs with which consumers read records and look up offsets.

pub(crate) mod fetch;
pub(crate) mod list_offsets;
pub(crate) mod offset_for_leader_epoch;
