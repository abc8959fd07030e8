//! Compares the clock of a command with that of the cluster. Restores order backups and points by their times.

use std::time::Duration;

use chronik_client::Cluster;
use chronik_operations::backup_query::{clock_offset_ms, writer_clock_offset_ms};
use chronik_state::clock::SKEW_MS_MAX;
use chronik_tier::backup::Repository;
use chronik_units::time::{now_ms, relative, rfc3339};

use crate::options::RestoreOptions;

/// A node may be down.
const WRITER_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the line of [`Summary::lacks`](chronik_tier::backup::Summary::lacks) for a backup whose time may be wrong.
pub(crate) async fn lacks_time(cluster: &Cluster) -> Option<String> {
    let offset_ms = clock_offset_ms(cluster).await.filter(|ms| ms.saturating_abs() > SKEW_MS_MAX)?;
    let (own, node) = (rfc3339(now_ms()), rfc3339(now_ms().saturating_add(offset_ms)));
    Some(format!(
        "a reliable time, so a restore may choose the wrong backup: the command's clock has shown {own}, and a node's {node}. \
         Correct the clock, make another backup, and delete this one"
    ))
}

/// Returns the options by the clock of the node that dates the points in this store, if the cluster has one.
pub(crate) async fn in_cluster_time(
    options: &RestoreOptions,
    cluster: &Cluster,
    repository: &Repository,
) -> RestoreOptions {
    let mut options = options.clone();
    if options.automatic_number.is_some() || options.backup.is_some() {
        return options;
    }
    cluster.restart_deadline();
    let hurried = cluster.with_total_timeout(WRITER_TIMEOUT);
    if let Some(offset_ms) = writer_clock_offset_ms(&hurried, repository.store.url()).await {
        let is_relative = |text: &str| relative(text.strip_prefix('@').unwrap_or(text), 0).is_some();
        let shift_ms = if options.until_text.as_deref().is_some_and(is_relative) { offset_ms } else { 0 };
        options.until_ms = options.until_ms.map(|until_ms| until_ms.saturating_add(shift_ms));
        options.clock_offset_ms = offset_ms;
    }
    cluster.restart_deadline();
    options
}
