//! Names the compacted topics that were read for longer than their `delete.retention.ms`.
//!
//! A tombstone may then have come and gone between two fetches, and a restore would bring its key back.

use std::collections::BTreeSet;
use std::time::Duration;

use chronik_client::Cluster;
use chronik_tier::backup::{Configs, Manifest, Topic};
use chronik_units::text::{harmless, listed};

use crate::configs;
use crate::progress::Observer;
use crate::schemas::is_registry;

/// A shorter copy gets only a warning, so that a topic which keeps no tombstones does not make every backup incomplete.
const INCOMPLETE_AFTER: Duration = Duration::from_secs(10);

const ANY_TOMBSTONES: &str = "any tombstones of";

/// Returns whether a line of the summary's `lacks` comes from [`check`].
pub(crate) fn is_about_tombstones(line: &str) -> bool {
    line.starts_with(ANY_TOMBSTONES)
}

/// The leaders of the topics in `missed` have told of such a removal. `elapsed` is the time in which all compacted topics were read.
pub(super) async fn check(
    manifest: &mut Manifest,
    missed: &BTreeSet<String>,
    elapsed: Duration,
    cluster: &Cluster,
    observer: &dyn Observer,
) {
    if !missed.is_empty() {
        let names = Vec::from_iter(missed.iter().map(String::as_str));
        manifest.summary.lacks.push(lack(&names, ""));
    }
    let compacted = manifest.contents.topics.iter().filter(|topic| topic.is_compacted() && !is_registry(topic));
    let topics = Vec::from_iter(compacted.filter(|topic| !missed.contains(&topic.name)));
    let names = Vec::from_iter(topics.iter().map(|topic| topic.name.as_str()));
    if names.is_empty() {
        return;
    }
    // A topic that was deleted a moment ago must not cost the backup.
    let described = match configs::describe(cluster, configs::TOPIC, &names).await {
        Ok(described) => described,
        Err(error) => {
            return observer.remark(&harmless(&format!("warning: delete.retention.ms cannot be checked: {error}")));
        }
    };
    let outlasted = topics.iter().zip(&described).filter(|(topic, now)| is_outlasted(topic, &now.effective, elapsed));
    let names = Vec::from_iter(outlasted.map(|(topic, _)| topic.name.as_str()));
    if names.is_empty() {
        return;
    }
    let line = lack(&names, &format!(" of {:.1} s", elapsed.as_secs_f64()));
    match elapsed >= INCOMPLETE_AFTER {
        true => manifest.summary.lacks.push(line),
        false => observer.remark(&format!("warning: the backup lacks {line}")),
    }
}

/// The retention may have been raised since the `saved` topic was described.
fn is_outlasted(saved: &Topic, present: &Configs, elapsed: Duration) -> bool {
    [present, &saved.configs, &saved.retention]
        .into_iter()
        .filter_map(|configs| configs.get("delete.retention.ms")?.parse::<u128>().ok())
        .any(|retention_ms| elapsed.as_millis() >= retention_ms)
}

fn lack(names: &[&str], duration: &str) -> String {
    let topics = listed("topic", names);
    format!(
        "{ANY_TOMBSTONES} {topics} that expired during the copy{duration}, so deleted keys may return: raise delete.retention.ms"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_retention_that_was_raised_during_the_copy_counts_as_it_was() {
        let kept = |retention_ms: &str| Configs::from([("delete.retention.ms".to_owned(), retention_ms.to_owned())]);
        let saved = Topic {
            name: "orders".to_owned(),
            id: "1".to_owned(),
            replication_factor: 1,
            configs: kept("1000"),
            retention: Configs::new(),
            origin_id: None,
            link_configs: Configs::new(),
            partitions: Vec::new(),
        };
        let found =
            [999, 1_000].map(|elapsed_ms| is_outlasted(&saved, &kept("60000"), Duration::from_millis(elapsed_ms)));
        assert_eq!(found, [false, true]);
    }
}
