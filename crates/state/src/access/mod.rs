//! Principals, their credentials and sessions, and their rights.

pub mod acl;
mod groups;
pub mod names;
mod principal;
pub mod quota;
pub mod session;
pub mod users;

pub use groups::{ALL_GROUPS, GROUP_PREFIX, Groups};
pub use principal::{ANONYMOUS, Principal};
