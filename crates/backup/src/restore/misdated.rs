//! Finds a backup that has an earlier time than the chosen one only because a clock was wrong. The store's clock tells.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use chronik_operations::patterns::Patterns;
use chronik_tier::backup::{Manifest, Repository, Summary, Topic};
use chronik_units::text::harmless;

use super::newer::{EARLIER_BACKUPS_MAX, list, longer_topics};
use crate::chain::is_damage;
use crate::clocks::is_misdated;
use crate::error::Error;
use crate::progress::Observer;
use crate::schemas::is_registry;

/// Examines those of the `earlier` backups that the store has got after the chosen one. Fails if one with all wanted topics
/// has noted its wrong clock.
/// Returns a line for [`Summary::lacks`] if one has further records of the chosen topics.
pub(super) async fn check(
    wanted: &[String],
    chosen: &Manifest,
    earlier: impl Iterator<Item = &Summary>,
    repository: &Repository,
    observer: &dyn Observer,
) -> Result<Option<String>, Error> {
    let is_rival = |summary: &&Summary| {
        summary.cluster_id == chosen.summary.cluster_id && Patterns::new(&summary.selection).may_overlap(wanted)
    };
    let mut rivals = Vec::from_iter(earlier.filter(is_rival));
    if rivals.is_empty() {
        return Ok(None);
    }
    let (stored_ms, own) = (repository.stored_ms().await?, &chosen.summary.id);
    rivals.retain(|summary| stored_ms.get(&summary.id) > stored_ms.get(own));
    rivals.sort_by_key(|summary| Reverse(stored_ms.get(&summary.id)));
    let ids = BTreeSet::from_iter(chosen.contents.topics.iter().map(|topic| &topic.id));
    let wanted_of = |topics: Vec<&Topic>| {
        let names = Patterns::new(wanted).choose(topics.iter().map(|topic| topic.name.clone()), |_| false).names;
        list("topic", &names)
    };
    let mut lacks = None;
    for summary @ Summary { id, .. } in rivals.into_iter().take(EARLIER_BACKUPS_MAX) {
        let backup = match repository.manifest(id).await {
            Err(error) if is_damage(&error) => continue,
            read => read?,
        };
        let names = backup.contents.topics.iter().map(|topic| topic.name.clone());
        let has_all = Patterns::new(&summary.selection).covers_all(wanted)
            && Patterns::new(wanted).choose(names, |_| false).without_match.is_empty();
        if has_all && is_misdated(summary) {
            return Err(Error::NeedsChoice {
                what: harmless(&format!(
                    "the store has got backup {id} after {own}, and a wrong clock has given it an earlier time"
                )),
                fix: harmless(&format!("choose one with --backup; the later one is --backup {id}")),
            });
        }
        let longer = longer_topics(&backup, chosen).into_iter().filter(|topic| !is_registry(topic));
        let (known, further) = longer.partition(|topic| ids.contains(&topic.id) || is_misdated(summary));
        let why = format!(
            "which backup {id} has. The store has got it later, so a clock may have been wrong: restore it with --backup {id}"
        );
        lacks = lacks.or(wanted_of(known).map(|topics| format!("further records of {topics}, {why}")));
        // A copy of the store has other times, so these may also have been deleted before the chosen backup.
        if let Some(topics) = wanted_of(further) {
            observer.remark(&harmless(&format!("warning: the restore leaves out {topics}, {why}")));
        }
    }
    Ok(lacks)
}
