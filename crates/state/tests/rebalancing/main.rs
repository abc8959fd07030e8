//! Changes of the members on one metadata image, whose followers catch up at once.

mod cluster;
mod failover;
mod leaders;
mod plans;
mod sites;
mod transitions;
