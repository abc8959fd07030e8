//! Finds the requests that switch on a table. They need the right Read, because a table copies records to a place without ACLs.
//! Those that end a table's reading wait for it.

use std::time::Duration;

use chronik_runtime::config::Config;
use chronik_state::table::{Mode, SUBJECTS_CONFIG, TABLE_CONFIG, subject_topic, subjects};

/// The wait of a request on a single node. In a cluster, the node that has forwarded it must get its response in time.
const WAIT: Duration = Duration::from_secs(6);

/// Returns the time for which a request waits for tables and the journal.
pub(crate) fn reader_wait(config: &Config) -> Duration {
    config.cluster.as_ref().map_or(WAIT, |cluster| WAIT.min(Duration::from_millis(cluster.rpc_timeout_ms * 3 / 5)))
}

/// Returns whether this config switches on a table.
pub(crate) fn enables_table(name: &str, value: Option<&str>) -> bool {
    name == TABLE_CONFIG && value.and_then(Mode::of_config).is_some()
}

/// Returns the topics whose schemas this config shows to the readers of a table. The client needs Read on each.
pub(crate) fn schema_topics<'a>(name: &str, value: Option<&'a str>) -> impl Iterator<Item = &'a str> + use<'a> {
    subjects(value.filter(|_| name == SUBJECTS_CONFIG).unwrap_or_default()).map(subject_topic)
}
