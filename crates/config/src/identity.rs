//! Reads the identity of a data directory before its node starts.

use std::path::Path;
use std::sync::Arc;

use chronik_log::disk::RealDisk;
use chronik_log::{CopyingDisk, Identity, IdentityError};

/// Returns the identity that the start will find, which reads the second copy in the place of an unreadable sector.
pub(crate) fn read(directory: &Path) -> Result<Option<Identity>, IdentityError> {
    Identity::read_any(&CopyingDisk::new(Arc::new(RealDisk), directory, drop), directory)
}
