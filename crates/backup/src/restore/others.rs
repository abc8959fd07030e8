//! A store can have the backups of several jobs and clusters. A restore takes one point, and names the wanted topics of the others.

use std::collections::{BTreeMap, BTreeSet};

use chronik_operations::patterns::Patterns;
use chronik_tier::backup::{Manifest, Repository, Summary, Topic};
use chronik_units::text::{harmless, listed};

use super::omitted::has_topics;
use crate::catalogue::Catalogue;
use crate::error::Error;
use crate::options::RestoreOptions;
use crate::progress::Observer;
use crate::schemas::is_registry;

/// Returns the lines for `Summary::lacks`.
pub(super) async fn left_out(
    point: &Manifest,
    options: &RestoreOptions,
    repository: &Repository,
    observer: &dyn Observer,
) -> Result<Vec<String>, Error> {
    let (wanted, scope) = (&options.transfer.topics, Patterns::new(&point.summary.selection));
    let is_own = |other: &Summary| other.cluster_id == point.summary.cluster_id;
    let mut catalogue = Catalogue::load(repository).await?;
    catalogue.summaries.retain(|other| match is_own(other) {
        true => wanted.is_empty() && !scope.covers_all(&other.selection),
        // The journal continues the bases of its earlier writers, and `newer` names the later backups.
        false => other.journal_number.is_none() && other.point_ms <= point.summary.point_ms,
    });
    let restored = BTreeMap::from_iter(point.contents.topics.iter().map(|topic| (&topic.name, topic)));
    let (mut named, mut lacks) = (BTreeSet::new(), Vec::new());
    for other @ Summary { id, cluster_id, .. } in catalogue.newest_of_jobs() {
        let backup = match repository.manifest(id).await {
            Err(error) if crate::chain::is_damage(&error) && is_own(other) => {
                lacks.push(format!("any further topics of backup {id}, whose manifest cannot be read"));
                continue;
            }
            Err(error) if crate::chain::is_damage(&error) => {
                observer
                    .remark(&harmless(&format!("warning: backup {id} is damaged, and may have had further topics")));
                continue;
            }
            read => read?,
        };
        let is_left_out = |topic: &&Topic| match is_own(other) {
            true => !scope.covers(&topic.name),
            false => restored.get(&topic.name).is_none_or(|namesake| is_longer(topic, namesake)),
        };
        let topics = backup.contents.topics.iter().filter(|topic| !is_registry(topic)).filter(is_left_out);
        let mut names = Patterns::new(wanted).choose(topics.map(|topic| topic.name.clone()), |_| false).names;
        names.retain(|name| named.insert(name.clone()));
        if names.is_empty() {
            if !is_own(other) {
                observer.remark(&harmless(&format!(
                    "note: the store also has backup {id} of the earlier cluster {cluster_id}"
                )));
            }
            continue;
        }
        let topics = listed("topic", &Vec::from_iter(names.iter().map(String::as_str)));
        let owner = if is_own(other) { String::new() } else { format!(" of the earlier cluster {cluster_id}") };
        let line =
            format!("the records of {topics} that backup {id}{owner} has: restore them by name with --backup {id}");
        if is_own(other) || !has_topics(point) {
            lacks.push(line);
        } else {
            // The cluster may have restored that backup, and then deleted the topic.
            let level = if options.automatic_number.is_some() { "note" } else { "warning" };
            observer.remark(&harmless(&format!("{level}: the restore leaves out {line}")));
        }
    }
    Ok(lacks)
}

/// A restored topic has the offsets of its original, so a shorter namesake does not continue it.
fn is_longer(topic: &Topic, namesake: &Topic) -> bool {
    let end_offset = |index: usize| namesake.partitions.get(index).map_or(0, |saved| saved.end_offset);
    topic.partitions.iter().enumerate().any(|(index, saved)| saved.end_offset > end_offset(index))
}
