//! Implements the traits through which a lower layer calls a higher one.

pub(crate) mod publisher;
