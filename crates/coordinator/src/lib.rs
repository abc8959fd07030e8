//! Runs the coordinators of groups, transactions and share groups.

pub(crate) mod fields;
pub(crate) mod groups;
pub(crate) mod internal_topic;
pub(crate) mod pattern;
pub(crate) mod runtime;
pub(crate) mod share;
pub(crate) mod transaction;
