//! Compares the clock of a command with that of the cluster. Restores order backups and points by their times.

use chronik_client::Cluster;
use chronik_operations::backup_query::{clock_offsets_ms, journal_status_at};
use chronik_state::clock::outvoting_offset_ms;
use chronik_tier::backup::{Repository, Summary};
use chronik_units::time::{now_ms, relative, rfc3339};

use crate::options::RestoreOptions;
use crate::requests::briefly;

const LACKS_TIME: &str = "a reliable time";

/// Returns whether a backup has the line of [`lacks_time`].
pub(crate) fn is_misdated(summary: &Summary) -> bool {
    summary.lacks.iter().any(|line| line.starts_with(LACKS_TIME))
}

/// Returns the line of [`Summary::lacks`] for a backup whose time may be wrong.
pub(crate) async fn lacks_time(cluster: &Cluster) -> Option<String> {
    let offset_ms = outvoting_offset_ms(&briefly(cluster, clock_offsets_ms).await)?;
    let (own, node) = (rfc3339(now_ms()), rfc3339(now_ms().saturating_add(offset_ms)));
    Some(format!(
        "{LACKS_TIME}, so a restore may choose the wrong backup: the command's clock has shown {own}, and a node's {node}. \
         Correct the clock, make another backup, and delete this one"
    ))
}

/// Returns the options by the clocks of the cluster, and by that of the node that dates the points in this store, if it has one.
pub(crate) async fn in_cluster_time(
    options: &RestoreOptions,
    cluster: &Cluster,
    repository: &Repository,
) -> RestoreOptions {
    let mut options = options.clone();
    if options.automatic_number.is_some() {
        return options;
    }
    options.cluster_clock_offset_ms = outvoting_offset_ms(&briefly(cluster, clock_offsets_ms).await).unwrap_or(0);
    if options.backup.is_some() {
        return options;
    }
    let writer = briefly(cluster, async |cluster| journal_status_at(cluster, repository.store.url()).await).await;
    if let Some((_, Some(offset_ms))) = writer {
        let is_relative = |text: &str| relative(text.strip_prefix('@').unwrap_or(text), 0).is_some();
        let shift_ms = if options.until_text.as_deref().is_some_and(is_relative) { offset_ms } else { 0 };
        options.until_ms = options.until_ms.map(|until_ms| until_ms.saturating_add(shift_ms));
        options.clock_offset_ms = offset_ms;
    }
    options
}
