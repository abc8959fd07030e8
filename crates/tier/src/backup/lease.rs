//! Keeps `backup delete` away from chunks that a running `backup create` needs and no manifest names yet.
//!
//! Each command writes its lease and then lists the others, so at least one of two sees the other. Commands with the same purpose
//! can run together. In a bucket that forbids overwriting and deleting, a lease is renewed under a new key, and ended by a marker.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep, timeout_at};

use super::BackupError;
use super::repository::{LISTING_PAUSE, LISTINGS_MAX};
use crate::{ErrorKind, Object, Store, StoreError};

pub(super) const LEASES: &str = "backups/leases";
/// Follows the key of a lease that could not be deleted.
const ENDED: &str = ".ended";
/// The lease of a killed command ends after this time, by the clock of the store.
pub const LEASE_DURATION: Duration = Duration::from_secs(600);
const RENEWAL_INTERVAL: Duration = Duration::from_secs(60);
/// Short, because the command may be ending after Ctrl-C or a long outage.
const RELEASE_PATIENCE: Duration = Duration::from_secs(5);
/// Fewer than for a lease, because a restore is urgent.
const PIN_LISTINGS_MAX: usize = 10;

#[derive(Clone, Copy, Debug)]
pub enum Purpose {
    Create,
    Delete,
}

pub struct Lease<'a> {
    store: &'a Store,
    prefix: String,
    key: String,
    /// The earlier keys, which may not have expired yet.
    replaced: Vec<String>,
    written: Instant,
}

impl<'a> Lease<'a> {
    /// Writes a lease, which protects nothing before [`Lease::check_others`] has passed.
    pub async fn write(store: &'a Store, purpose: Purpose) -> Result<Lease<'a>, StoreError> {
        let prefix = prefix_of(purpose);
        let lease = Lease { store, key: new_key(&prefix), prefix, replaced: Vec::new(), written: Instant::now() };
        store.put(&lease.key, Bytes::new()).await?;
        Ok(lease)
    }

    /// Returns the keys of the deletions that may be running. The caller has just written `own_key`, which tells the time of the store.
    pub async fn of_deletions(store: &Store, own_key: &str) -> Result<BTreeSet<String>, StoreError> {
        let (objects, doubt) = match list_showing(store, own_key, PIN_LISTINGS_MAX).await {
            Ok(objects) => (objects, None),
            // A listing without that key can show a deletion, but rules none out.
            Err(error) => (store.list(LEASES).await?, Some(error)),
        };
        // Without that time, no lease counts as expired.
        let now_ms = objects.iter().find(|object| object.key == own_key).map_or(0, |own| own.modified_ms);
        let prefix = prefix_of(Purpose::Delete);
        let running = BTreeSet::from_iter(valid_keys(&objects, now_ms).filter(|key| key.starts_with(&prefix)).cloned());
        doubt.filter(|_| running.is_empty()).map_or(Ok(running), Err)
    }

    /// A renewal under a new key leaves this one in the store.
    pub fn key(&self) -> &str {
        &self.key
    }

    /// Renews the lease. Returns only when half of its duration has passed without a renewal: the command must stop then.
    pub async fn keep(&mut self) -> BackupError {
        loop {
            sleep(RENEWAL_INTERVAL).await;
            let (now, deadline) = (Instant::now(), self.written + LEASE_DURATION / 2);
            if now >= deadline {
                return BackupError::LeaseExpired(self.key.clone());
            }
            if let Ok(Ok(())) = timeout_at(deadline, self.renew()).await {
                self.written = now;
            }
        }
    }

    /// A lease that cannot be deleted expires.
    pub async fn release(self) {
        let store = self.store.with_patience(RELEASE_PATIENCE);
        let valid = (LEASE_DURATION.as_secs() / RENEWAL_INTERVAL.as_secs()) as usize;
        for key in [&self.key].into_iter().chain(self.replaced.iter().rev().take(valid)) {
            if store.delete(key).await.is_err_and(|error| error.kind != ErrorKind::Unavailable) {
                let _ = store.put(&format!("{key}{ENDED}"), Bytes::new()).await;
            }
        }
    }

    async fn renew(&mut self) -> Result<(), StoreError> {
        match self.store.put(&self.key, Bytes::new()).await {
            Err(error) if !matches!(error.kind, ErrorKind::Unavailable | ErrorKind::Full) => {
                let key = new_key(&self.prefix);
                self.store.put(&key, Bytes::new()).await?;
                self.replaced.push(std::mem::replace(&mut self.key, key));
                Ok(())
            }
            result => result,
        }
    }

    /// Fails with [`BackupError::Busy`] while a command with the other purpose has a lease. After a failure the caller releases its own.
    pub async fn check_others(&self) -> Result<(), BackupError> {
        let now_ms = self.store.head(&self.key).await?.modified_ms;
        let objects = list_showing(self.store, &self.key, LISTINGS_MAX).await?;
        if let Some(other) = valid_keys(&objects, now_ms).find(|key| !key.starts_with(&self.prefix)) {
            return Err(BackupError::Busy(other.clone()));
        }
        let is_old = |object: &&Object| is_of_lease(&object.key) && has_expired(object, now_ms);
        let expired = Vec::from_iter(objects.iter().filter(is_old).map(|object| object.key.clone()));
        // A backup must also work without the permission to delete.
        let _ = self.store.with_patience(Duration::ZERO).delete_all(&expired).await;
        Ok(())
    }
}

/// Lists the leases and pins until they show the caller's own. A listing that lacks that one may lack any other.
pub(super) async fn list_showing(store: &Store, own_key: &str, listings_max: usize) -> Result<Vec<Object>, StoreError> {
    for _ in 0..listings_max {
        let objects = store.list(LEASES).await?;
        if objects.iter().any(|object| object.key == own_key) {
            return Ok(objects);
        }
        sleep(LISTING_PAUSE).await;
    }
    let why = format!("the store does not list the new object {own_key}, so it may hide those of other commands too");
    Err(StoreError::new(ErrorKind::Unavailable, why))
}

/// Returns whether a key is that of a lease, or of the mark of its end.
pub(super) fn is_of_lease(key: &str) -> bool {
    is_lease(key.trim_end_matches(ENDED))
}

/// Returns the time of the newest object in a listing of the leases.
pub(super) fn store_time_ms(objects: &[Object]) -> i64 {
    objects.iter().map(|object| object.modified_ms).max().unwrap_or(0)
}

/// Returns the keys of the leases that have neither expired nor ended.
fn valid_keys(objects: &[Object], now_ms: i64) -> impl Iterator<Item = &String> {
    let ended = BTreeSet::from_iter(objects.iter().filter_map(|object| object.key.strip_suffix(ENDED)));
    let keys = objects.iter().filter(move |object| !has_expired(object, now_ms)).map(|object| &object.key);
    keys.filter(move |key| is_lease(key) && !ended.contains(key.as_str()))
}

fn has_expired(object: &Object, now_ms: i64) -> bool {
    now_ms - object.modified_ms > LEASE_DURATION.as_millis() as i64
}

fn prefix_of(purpose: Purpose) -> String {
    format!("{LEASES}/{purpose:?}-").to_ascii_lowercase()
}

fn new_key(prefix: &str) -> String {
    format!("{prefix}{:016x}", RandomState::new().hash_one(0))
}

/// Returns whether `key` has a purpose and a number, as [`Lease::write`] writes them.
fn is_lease(key: &str) -> bool {
    let name = key.strip_prefix(LEASES).and_then(|rest| rest.strip_prefix('/')?.split_once('-'));
    name.is_some_and(|(purpose, number)| {
        purpose.bytes().all(|byte| byte.is_ascii_lowercase())
            && number.len() == 16
            && u64::from_str_radix(number, 16).is_ok()
    })
}
