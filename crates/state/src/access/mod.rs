//! Principals, their credentials and sessions, and their rights.

pub mod acl;
mod principal;
pub mod quota;
pub mod session;
pub mod users;

pub use principal::Principal;
