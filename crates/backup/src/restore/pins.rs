//! Pins the sources of a restore, so that a scheduled `backup delete` and the expiry of a journal leave them in the store.

use std::time::Duration;

use chronik_client::{Cluster, Topics};
use chronik_tier::StoreError;
use chronik_tier::backup::{BackupError, Lease, Pin, Pinned, Repository, Topic};
use chronik_units::text::harmless;
use futures_util::future::LocalBoxFuture;
use tokio::time::{sleep, timeout};

use crate::catalogue::no_backup;
use crate::chain::Chain;
use crate::error::Error;
use crate::progress::Observer;

/// The lease of a killed deletion lasts for ten minutes, and a restore is urgent.
const DELETION_PATIENCE: Duration = Duration::from_secs(30);
const LOOK_EVERY: Duration = Duration::from_secs(1);
const RENEW_EVERY: Duration = Duration::from_hours(1);

/// The pins that this run has written.
#[derive(Default)]
pub(super) struct OwnPins(Vec<Pin>);

impl OwnPins {
    /// Pins the `sources` for the restore of `topics`. Fails if the deletion of a backup has come first.
    pub(super) async fn write(
        (sources, topics): (&[Pinned], &[Topic]),
        cluster: &Cluster,
        repository: &Repository,
        observer: &dyn Observer,
    ) -> Result<OwnPins, Error> {
        let mut pins = OwnPins::default();
        if sources.is_empty() {
            return Ok(pins);
        }
        let cluster_id = cluster.metadata(Topics::None).await?.cluster_id.unwrap_or_default();
        let mut names = Vec::from_iter(topics.iter().map(|topic| topic.name.as_str()));
        names.sort_unstable();
        let target = format!("{cluster_id} {}", names.join(" "));
        for pin in sources.iter().map(|source| Pin::new(source.clone(), &target)) {
            if let Err(error) = pin.write(&repository.store).await {
                let risk = match pin.source {
                    Pinned::Backup(_) => "run no `backup delete` until it is complete",
                    Pinned::Point(_) => "it fails if a running writer expires that point first",
                };
                let source = pin.source;
                observer.remark(&harmless(&format!(
                    "note: the restore cannot pin {source} in the store, so {risk}: {error}"
                )));
                break;
            }
            pins.0.push(pin);
        }
        if let Some(pin) = pins.0.iter().find(|pin| matches!(pin.source, Pinned::Backup(_))) {
            match timeout(DELETION_PATIENCE, outlast_deletions(repository, pin)).await {
                Ok(Ok(())) => {}
                Ok(Err(error)) => observer.remark(&harmless(&format!(
                    "warning: the restore cannot see whether a `backup delete` is running, which may take its backup: {error}"
                ))),
                Err(_) => observer.remark(
                    "warning: a `backup delete` that began before this restore has not ended, and may take its backup",
                ),
            }
        }
        cluster.restart_deadline();
        for source in sources {
            // Any other failure of the store shows when the restore reads the records.
            if let Pinned::Backup(id) = source
                && let Err(BackupError::Missing(_)) = repository.check_exists(id).await
            {
                // The topics of an earlier run may need the other pins.
                pins.0.retain(|pin| pin.source == *source);
                pins.remove(repository, observer).await;
                return Err(no_backup(repository, &format!("{id}: it was deleted after the restore had read it")));
            }
        }
        Ok(pins)
    }

    /// Renews the pins while `work` runs, so that none expires under it.
    pub(super) async fn renewed_during<T>(&self, repository: &Repository, work: LocalBoxFuture<'_, T>) -> T {
        let renewals = async {
            loop {
                sleep(RENEW_EVERY).await;
                for pin in &self.0 {
                    // The next renewal comes long before its end.
                    _ = pin.write(&repository.store).await;
                }
            }
        };
        tokio::select! {
            done = work => done,
            never = renewals => never,
        }
    }

    pub(super) async fn remove(self, repository: &Repository, observer: &dyn Observer) {
        for pin in self.0 {
            if let Err(error) = pin.remove(&repository.store).await {
                let time = match pin.source {
                    Pinned::Backup(_) => "seven days, so only its deletion by ID removes it earlier",
                    Pinned::Point(_) => "a day",
                };
                let source = pin.source;
                observer.remark(&harmless(&format!(
                    "note: the restore has ended, but {source} stays pinned for {time}: {error}"
                )));
            }
        }
    }
}

/// Returns whether the journal has expired the point of an entry. A failure of the store shows when the restore reads the records.
pub(super) async fn is_given_up(number: u64, repository: &Repository) -> bool {
    Chain::new(repository).last_readable().await.is_ok_and(|(_, last)| number < last.entry.head.first_point_number)
}

/// Waits for the deletions that may have chosen their backups before the pins. A later one sees the pins.
async fn outlast_deletions(repository: &Repository, own: &Pin) -> Result<(), StoreError> {
    let mut running = Lease::of_deletions(&repository.store, &own.key).await?;
    while !running.is_empty() {
        sleep(LOOK_EVERY).await;
        if let Ok(valid) = Lease::of_deletions(&repository.store, &own.key).await {
            running.retain(|key| valid.contains(key));
        }
    }
    Ok(())
}
