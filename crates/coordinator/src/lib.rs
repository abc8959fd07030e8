//! Runs the coordinators of groups, transactions and share groups.

pub(crate) mod groups;
pub(crate) mod pattern;
pub(crate) mod share;
pub(crate) mod transaction;
