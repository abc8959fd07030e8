//! Reads and writes the object store: tiered segments and backups.
