//! Keeps `backup delete --keep` and the expiry of a journal away from the source of an unfinished restore.
//!
//! Unlike a lease, a pin outlasts its command, because an interrupted restore continues from the same source.

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use chronik_state::backup::journal::POINTS_KEPT_MS;

use super::checksum;
use super::lease::{LEASES, list_showing, store_time_ms};
use super::repository::{LISTINGS_MAX, ROOT};
use crate::{ErrorKind, Object, Store, StoreError};

/// The pin of a backup ends so long after it was last written.
pub const BACKUP_PIN_MS: i64 = 7 * 86_400_000;
/// A restore goes on without its pin, and so does not wait long for it.
const PATIENCE: Duration = Duration::from_secs(5);
/// Follows [`LEASES`]. Versions up to 0.20.5 take such a key for no lease.
const PREFIX: &str = "/restore.";
/// Stands before the number of a point, in the place of a backup's ID.
const ENTRY: &str = "entry.";

/// The source of a restore.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Pinned {
    Backup(String),
    /// The point of the journal's entry with this number.
    Point(u64),
}

/// The note of one restore in the store.
pub struct Pin {
    pub source: Pinned,
    pub key: String,
}

/// All pins of a store, expired ones too.
pub struct PinListing {
    /// Each with the time at which the store has written it, oldest first.
    pub pins: Vec<(Pin, i64)>,
    /// The time of the store, for a caller that has just written a lease.
    pub store_ms: i64,
}

impl PinListing {
    fn of(objects: &[Object]) -> PinListing {
        let found = objects.iter().filter_map(|object| Some((Pin::of_key(&object.key)?, object.modified_ms)));
        let mut pins = Vec::from_iter(found);
        pins.sort_by_key(|(_, written_ms)| *written_ms);
        PinListing { pins, store_ms: store_time_ms(objects) }
    }
}

impl Pin {
    /// `target` tells the restore from others of the same source, and is the same in each of its runs.
    pub fn new(source: Pinned, target: &str) -> Pin {
        let name = match &source {
            Pinned::Backup(id) => id.clone(),
            Pinned::Point(number) => format!("{ENTRY}{number}"),
        };
        Pin { source, key: format!("{LEASES}{PREFIX}{name}.{}", checksum(target.as_bytes())) }
    }

    pub async fn list(store: &Store) -> Result<PinListing, StoreError> {
        Ok(PinListing::of(&store.list(LEASES).await?))
    }

    /// For the holder of a lease. Fails unless a listing shows that lease.
    pub async fn list_under_lease(store: &Store, lease_key: &str) -> Result<PinListing, StoreError> {
        Ok(PinListing::of(&list_showing(store, lease_key, LISTINGS_MAX).await?))
    }

    /// Returns the time at which the pin ends unless it is renewed. A pinned point keeps all later ones, so its pin is short.
    pub fn end_ms(&self, written_ms: i64) -> i64 {
        written_ms.saturating_add(match self.source {
            Pinned::Backup(_) => BACKUP_PIN_MS,
            Pinned::Point(_) => POINTS_KEPT_MS,
        })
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

    pub(super) fn of_key(key: &str) -> Option<Pin> {
        let (name, _) = key.strip_prefix(LEASES)?.strip_prefix(PREFIX)?.rsplit_once('.')?;
        let number = name.strip_prefix(ENTRY).and_then(|number| number.parse().ok());
        Some(Pin { source: number.map_or_else(|| Pinned::Backup(name.to_owned()), Pinned::Point), key: key.to_owned() })
    }
}

impl fmt::Display for Pinned {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Pinned::Backup(id) => write!(out, "backup {id}"),
            Pinned::Point(_) => write!(out, "its point of the journal"),
        }
    }
}
