//! Keeps backups out of a mount point whose file system has gone. Its files would vanish at the next mount.

use chronik_client::Cluster;
use chronik_operations::backup_query::{DISAPPEARED, MOUNT, has_disappeared, journal_status_at};
use chronik_tier::backup::Repository;

use crate::chain::Chain;
use crate::error::Error;
use crate::requests::briefly;

/// Fails if the cluster misses its journal in this directory.
pub(crate) async fn check(cluster: &Cluster, repository: &Repository) -> Result<(), Error> {
    let url = repository.store.url();
    if !url.starts_with("file:") {
        return Ok(());
    }
    let status = briefly(cluster, async |cluster| journal_status_at(cluster, url).await).await;
    if status.is_some_and(|(status, _)| has_disappeared(&status))
        && Chain::new(repository).journal.last_number().await? == 0
    {
        let what = format!("the cluster's journal in {url} {DISAPPEARED}, so its file system may not be mounted");
        return Err(Error::Journal { what, fix: MOUNT });
    }
    Ok(())
}
