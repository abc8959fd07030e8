//! Pins the backup of a restore, so that a scheduled `backup delete` leaves it in the store.

use chronik_client::{Cluster, Topics};
use chronik_tier::backup::{BackupError, Pin, Repository, Summary, Topic};
use chronik_units::text::harmless;

use crate::catalogue::no_backup;
use crate::error::Error;
use crate::progress::Observer;

/// Returns the pin that the restore of these `topics` removes at its end. Fails if a deletion has come first.
pub(super) async fn write(
    (Summary { id, .. }, topics): (&Summary, &[Topic]),
    cluster: &Cluster,
    repository: &Repository,
    observer: &dyn Observer,
) -> Result<Pin, Error> {
    let cluster_id = cluster.metadata(Topics::None).await?.cluster_id.unwrap_or_default();
    let mut names = Vec::from_iter(topics.iter().map(|topic| topic.name.as_str()));
    names.sort_unstable();
    let pin = Pin::new(id, &format!("{cluster_id} {}", names.join(" ")));
    if let Err(error) = pin.write(&repository.store).await {
        observer.remark(&harmless(&format!(
            "note: the restore cannot pin backup {id} in the store, so run no `backup delete` until it is complete: {error}"
        )));
    }
    // Any other failure of the store shows when the restore reads the records.
    if let Err(BackupError::Missing(_)) = repository.check_exists(id).await {
        pin.remove(&repository.store).await;
        return Err(no_backup(repository, &format!("{id}: it was deleted after the restore had chosen it")));
    }
    Ok(pin)
}
