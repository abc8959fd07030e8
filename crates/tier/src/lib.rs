//! Reads and writes the object store: tiered segments and backups.

mod store;

pub use store::{ErrorKind, Location, Object, Operation, Store, StoreConfig, StoreError, Upload, Usage, Variables};
