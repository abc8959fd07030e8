//! Keeps backups out of a mount point whose file system has gone. Its files would vanish at the next mount.

use std::time::Duration;

use chronik_client::Cluster;
use chronik_operations::backup_query::journal_status;
use chronik_tier::backup::Repository;

use crate::chain::Chain;
use crate::error::Error;

/// A part of the trouble that a writer reports in its status.
pub(crate) const DISAPPEARED: &str = "has disappeared";
pub(crate) const MOUNT: &str =
    "Mount its file system. If the journal is lost, `chronik-server backup take-over` begins a new one";
/// A node may be down.
const WRITER_TIMEOUT: Duration = Duration::from_secs(5);

/// Fails if the cluster misses its journal in this directory.
pub(crate) async fn check(cluster: &Cluster, repository: &Repository) -> Result<(), Error> {
    let url = repository.store.url();
    if !url.starts_with("file:") {
        return Ok(());
    }
    let status = journal_status(&cluster.with_total_timeout(WRITER_TIMEOUT)).await;
    cluster.restart_deadline();
    let trouble = status.filter(|status| status.url == url).and_then(|status| status.trouble);
    if trouble.is_some_and(|text| text.contains(DISAPPEARED))
        && Chain::new(repository).journal.last_number().await? == 0
    {
        let what = format!("the cluster's journal in {url} {DISAPPEARED}, so its file system may not be mounted");
        return Err(Error::Journal { what, fix: MOUNT });
    }
    Ok(())
}
