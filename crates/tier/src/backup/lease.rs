//! Keeps `backup delete` away from chunks that a running `backup create` needs and no manifest names yet.
//!
//! Each command writes its lease and then lists the others, so at least one of two sees the other. Commands with the same purpose
//! can run together.

use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep, timeout_at};

use super::BackupError;
use crate::Store;

const LEASES: &str = "backups/leases";
/// The lease of a killed command ends after this time, by the clock of the store.
pub const LEASE_DURATION: Duration = Duration::from_secs(600);
const RENEWAL_INTERVAL: Duration = Duration::from_secs(60);
/// Short, because the command may be ending after Ctrl-C or a long outage.
const RELEASE_PATIENCE: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug)]
pub enum Purpose {
    Create,
    Delete,
}

pub struct Lease<'a> {
    store: &'a Store,
    key: String,
    written: Instant,
}

impl<'a> Lease<'a> {
    /// Fails with [`BackupError::Busy`] while a command with the other purpose has a lease.
    pub async fn acquire(store: &'a Store, purpose: Purpose) -> Result<Lease<'a>, BackupError> {
        let prefix = format!("{LEASES}/{purpose:?}-").to_ascii_lowercase();
        let lease =
            Lease { store, key: format!("{prefix}{:016x}", RandomState::new().hash_one(0)), written: Instant::now() };
        store.put(&lease.key, Bytes::new()).await?;
        if let Err(error) = lease.check_others(&prefix).await {
            lease.release().await;
            return Err(error);
        }
        Ok(lease)
    }

    /// Renews the lease. Returns only when half of its duration has passed without a renewal: the command must stop then.
    pub async fn keep(&mut self) -> BackupError {
        loop {
            sleep(RENEWAL_INTERVAL).await;
            let (now, deadline) = (Instant::now(), self.written + LEASE_DURATION / 2);
            if now >= deadline {
                return BackupError::LeaseExpired(self.key.clone());
            }
            if let Ok(Ok(())) = timeout_at(deadline, self.store.put(&self.key, Bytes::new())).await {
                self.written = now;
            }
        }
    }

    /// A lease that cannot be deleted expires.
    pub async fn release(self) {
        let _ = self.store.with_patience(RELEASE_PATIENCE).delete(&self.key).await;
    }

    async fn check_others(&self, own_prefix: &str) -> Result<(), BackupError> {
        let now_ms = self.store.head(&self.key).await?.modified_ms;
        let mut expired = Vec::new();
        for other in self.store.list(LEASES).await?.into_iter().filter(|object| is_lease(&object.key)) {
            if now_ms - other.modified_ms > LEASE_DURATION.as_millis() as i64 {
                expired.push(other.key);
            } else if !other.key.starts_with(own_prefix) {
                return Err(BackupError::Busy(other.key));
            }
        }
        // A backup must also work without the permission to delete.
        let _ = self.store.with_patience(Duration::ZERO).delete_all(&expired).await;
        Ok(())
    }
}

/// Returns whether `key` has a purpose and a number, as [`Lease::acquire`] writes them.
fn is_lease(key: &str) -> bool {
    let name = key.strip_prefix(LEASES).and_then(|rest| rest.strip_prefix('/')?.split_once('-'));
    name.is_some_and(|(purpose, number)| {
        purpose.bytes().all(|byte| byte.is_ascii_lowercase())
            && number.len() == 16
            && u64::from_str_radix(number, 16).is_ok()
    })
}
