//! Pins the backups of a restore, so that a scheduled `backup delete` leaves them in the store.

use std::time::Duration;

use chronik_client::{Cluster, Topics};
use chronik_tier::backup::{BackupError, Lease, Pin, Repository, Topic};
use chronik_units::text::harmless;
use tokio::time::{sleep, timeout};

use crate::catalogue::no_backup;
use crate::error::Error;
use crate::progress::Observer;

/// The lease of a killed deletion lasts for ten minutes, and a restore is urgent.
const DELETION_PATIENCE: Duration = Duration::from_secs(30);
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// The pins that this run has written.
#[derive(Default)]
pub(super) struct Pins(Vec<Pin>);

impl Pins {
    /// Pins the backups with these `ids` for the restore of `topics`. Fails if a deletion has come first.
    pub(super) async fn write(
        (ids, topics): (&[String], &[Topic]),
        cluster: &Cluster,
        repository: &Repository,
        observer: &dyn Observer,
    ) -> Result<Pins, Error> {
        let mut pins = Pins::default();
        if ids.is_empty() {
            return Ok(pins);
        }
        let cluster_id = cluster.metadata(Topics::None).await?.cluster_id.unwrap_or_default();
        let mut names = Vec::from_iter(topics.iter().map(|topic| topic.name.as_str()));
        names.sort_unstable();
        let target = format!("{cluster_id} {}", names.join(" "));
        for pin in ids.iter().map(|id| Pin::new(id, &target)) {
            if let Err(error) = pin.write(&repository.store).await {
                observer.remark(&harmless(&format!(
                    "note: the restore cannot pin backup {} in the store, so run no `backup delete` until it is complete: {error}",
                    pin.backup_id
                )));
                break;
            }
            pins.0.push(pin);
        }
        if !pins.0.is_empty() && timeout(DELETION_PATIENCE, outlast_deletions(repository)).await.is_err() {
            observer.remark(
                "warning: a `backup delete` that began before this restore has not ended, and may take its backup",
            );
        }
        cluster.restart_deadline();
        for id in ids {
            // Any other failure of the store shows when the restore reads the records.
            if let Err(BackupError::Missing(_)) = repository.check_exists(id).await {
                // The topics of an earlier run may need the other pins.
                pins.0.retain(|pin| pin.backup_id == *id);
                pins.remove(repository, observer).await;
                return Err(no_backup(repository, &format!("{id}: it was deleted after the restore had read it")));
            }
        }
        Ok(pins)
    }

    pub(super) async fn remove(self, repository: &Repository, observer: &dyn Observer) {
        for pin in self.0 {
            if let Err(error) = pin.remove(&repository.store).await {
                observer.remark(&harmless(&format!(
                    "note: backup {} stays pinned for seven days, so only its deletion by ID removes it earlier: {error}",
                    pin.backup_id
                )));
            }
        }
    }
}

/// Waits for the deletions that may have chosen their backups before the pins. A later one sees the pins.
async fn outlast_deletions(repository: &Repository) {
    let mut running = Lease::of_deletions(&repository.store).await.unwrap_or_default();
    while !running.is_empty() {
        sleep(LOOK_EVERY).await;
        if let Ok(valid) = Lease::of_deletions(&repository.store).await {
            running.retain(|key| valid.contains(key));
        }
    }
}
