//! Reads the configs, groups, ACLs and quotas of a cluster as a Kafka client, and writes group offsets. Backups and links share it.
//!
//! Modules, lowest first. Each may import only from the lines before its own:
//!
//! - `requests`
//! - `access`, `configs`, `epochs`, `groups`, `links`

pub mod access;
pub mod configs;
pub mod epochs;
pub mod groups;
pub mod links;
mod requests;

pub use requests::{MayPass, TransferError, ask_coordinators, check, if_served, offsets, patiently};
