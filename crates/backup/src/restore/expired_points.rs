//! Points expire before their bases do. A restore then has only the bases to tell it of a deleted topic.

use std::collections::BTreeSet;

use chronik_operations::patterns::{Patterns, is_pattern};
use chronik_state::backup::journal::Head;
use chronik_state::backup::reach::Shortfall;
use chronik_tier::backup::{Manifest, Repository, Summary, Topic};
use chronik_units::text::{harmless, listed};
use chronik_units::time::rfc3339;
use futures_util::{StreamExt, stream};

use super::tail::Tail;
use crate::chain::is_damage;
use crate::error::Error;
use crate::options::RestoreOptions;
use crate::progress::Observer;
use crate::schemas::is_registry;

const WARNINGS_MAX: usize = 8;
const PARALLEL_MANIFESTS: usize = 4;

/// Returns the line of `Summary::lacks` for the last backup that has a deleted topic.
pub(super) fn until_deletion(backup: &Summary) -> String {
    format!(
        "any changes from {} to the deletion, for which the journal has no points. To accept that, add --backup {}",
        rfc3339(backup.point_ms),
        backup.id
    )
}

/// Fails if the backup with the deleted topic `absent` would take other wanted topics back, which the point has.
pub(super) fn check_all_deleted(absent: &str, point: &Manifest, options: &RestoreOptions) -> Result<(), Error> {
    let names = point.contents.topics.iter().filter(|topic| !is_registry(topic)).map(|topic| topic.name.clone());
    let present = Patterns::new(&options.transfer.topics).choose(names, |_| false).names;
    if present.is_empty() || options.newest {
        return Ok(());
    }
    let topics = listed("topic", &Vec::from_iter(present.iter().map(String::as_str)));
    Err(Error::NeedsChoice {
        what: harmless(&format!(
            "no point of the journal has `{absent}`, and a backup with it lacks later records of {topics}"
        )),
        fix: "restore each topic by a command of its own, which takes its last state".to_owned(),
    })
}

/// Returns the line for a base that stands for a later time.
pub(super) fn until_time(base: &Summary, until_ms: i64) -> Option<String> {
    (Shortfall::of(until_ms, base.point_ms, 0) != Shortfall::Usual).then(|| {
        let (point, until) = (rfc3339(base.point_ms), rfc3339(until_ms));
        format!("any changes from {point} to {until}, for which the journal has no points")
    })
}

/// Names the last base of each wanted topic whose deletion no kept point shows.
pub(super) async fn warn_of_deleted(
    repository: &Repository,
    (summaries, last): (&[Summary], &Head),
    (point, tail): (&Manifest, &Tail),
    options: &RestoreOptions,
    observer: &dyn Observer,
) -> Result<(), Error> {
    let has_expired_points = |base: &&Summary| {
        last.owns_base(base.journal_id) && base.journal_number.is_some_and(|number| number < last.first_point_number)
    };
    let (bases, names) = (Vec::from_iter(summaries.iter().filter(has_expired_points)), &options.transfer.topics);
    let (Some(oldest), false) = (bases.first(), names.is_empty()) else { return Ok(()) };
    let is_wanted = |topic: &Topic| Patterns::new(names).covers(&topic.name) && !is_registry(topic);
    let read = async |base: &Summary| match repository.manifest(&base.id).await {
        Err(error) if is_damage(&error) => Ok(Vec::new()),
        read => read.map(|base| Vec::from_iter(base.contents.topics.into_iter().filter(is_wanted))),
    };
    let mut known = BTreeSet::from_iter(point.contents.topics.iter().map(|topic| topic.id.clone()));
    // A name that has had one topic since the oldest base has had no other.
    if !names.iter().any(|name| is_pattern(name))
        && read(oldest).await?.iter().filter(|topic| known.contains(&topic.id)).count() == names.len()
    {
        return Ok(());
    }
    let mut manifests =
        stream::iter(bases.iter().rev()).map(async |base| (base, read(base).await)).buffered(PARALLEL_MANIFESTS);
    let (present, mut warnings) = (BTreeSet::from_iter(point.contents.topics.iter().map(|topic| &topic.name)), 0);
    while let Some((base, topics)) = manifests.next().await.filter(|_| warnings < WARNINGS_MAX) {
        let mut deleted = topics?;
        // A takeover has given all topics new IDs.
        let is_taken_over =
            |topic: &Topic| base.cluster_id != point.summary.cluster_id && present.contains(&topic.name);
        deleted.retain(|topic| {
            !is_taken_over(topic) && !tail.deleted.contains_key(&topic.name) && known.insert(topic.id.clone())
        });
        if !deleted.is_empty() {
            let topics = listed("topic", &Vec::from_iter(deleted.iter().map(|topic| topic.name.as_str())));
            observer.remark(&harmless(&format!(
                "warning: {topics}: deleted after {}; to restore the records of that time, add --backup {}",
                rfc3339(base.point_ms),
                base.id
            )));
            warnings += 1;
        }
    }
    Ok(())
}
