//! Reads and writes the object store: tiered segments and backups.

pub mod backup;
pub mod segment;
mod store;

pub use store::{ErrorKind, Location, Object, Operation, Store, StoreConfig, StoreError, Usage, Variables};
