//! Keeps `backup delete --keep` away from the backup of an unfinished restore.
//!
//! Unlike a lease, a pin outlasts its command, because an interrupted restore continues from the same backup.

use std::time::Duration;

use bytes::Bytes;

use super::checksum;
use super::lease::LEASES;
use super::repository::ROOT;
use crate::{ErrorKind, Store, StoreError};

/// The pin of a restore that is given up ends so long after its last run began.
pub const PIN_DURATION: Duration = Duration::from_hours(7 * 24);
/// A restore goes on without its pin, and so does not wait long for it.
const PATIENCE: Duration = Duration::from_secs(5);
/// Follows [`LEASES`]. Versions up to 0.20.5 take such a key for no lease.
const PREFIX: &str = "/restore.";

/// The note of one restore in the store.
pub struct Pin {
    pub backup_id: String,
    key: String,
}

impl Pin {
    /// `target` tells the restore from others of the same backup, and is the same in each of its runs.
    pub fn new(backup_id: &str, target: &str) -> Pin {
        let key = format!("{LEASES}{PREFIX}{backup_id}.{}", checksum(target.as_bytes()));
        Pin { backup_id: backup_id.to_owned(), key }
    }

    /// Returns all pins, expired ones too, each with the time at which the store has written it.
    pub async fn list(store: &Store) -> Result<Vec<(Pin, i64)>, StoreError> {
        let pins = store.list(LEASES).await?.into_iter().filter_map(|object| {
            let (backup_id, _) = object.key.strip_prefix(LEASES)?.strip_prefix(PREFIX)?.rsplit_once('.')?;
            Some((Pin { backup_id: backup_id.to_owned(), key: object.key.clone() }, object.modified_ms))
        });
        Ok(pins.collect())
    }

    /// Writes the pin, or renews it.
    pub async fn write(&self, store: &Store) -> Result<(), StoreError> {
        // After a restore under `sudo`, the backups of the service's user could take no lease.
        if store.belongs_to_another_user(ROOT).await {
            return Err(StoreError::new(ErrorKind::Forbidden, "the directory belongs to another user".to_owned()));
        }
        store.with_patience(PATIENCE).put(&self.key, Bytes::new()).await
    }

    /// A pin that cannot be deleted expires.
    pub async fn remove(&self, store: &Store) -> Result<(), StoreError> {
        store.with_patience(PATIENCE).delete(&self.key).await
    }
}
