//! Points expire before their bases do. A restore then has only the bases to tell it of a deleted topic.

use chronik_operations::patterns::{Patterns, is_pattern};
use chronik_state::backup::journal::Head;
use chronik_state::backup::reach::Shortfall;
use chronik_tier::backup::{BackupError, Manifest, Repository, Summary, Topic};
use chronik_units::text::{harmless, listed};
use chronik_units::time::rfc3339;
use futures_util::{StreamExt, stream};

use super::known_topics::KnownTopics;
use super::reach;
use super::tail::Tail;
use crate::chain::{Chain, is_damage};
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

/// Returns the line for the topics that still exist, and that such a backup takes back.
pub(super) fn taken_back(backup: &Summary, present: &[String]) -> Option<String> {
    let topics = listed("topic", &Vec::from_iter(present.iter().map(String::as_str)));
    (!present.is_empty()).then(|| {
        format!(
            "the records of {topics} after {}: a restore without the deleted topic has them",
            rfc3339(backup.point_ms)
        )
    })
}

/// Returns whether the base before `--until` stands for that time. Fails with the choices that have the wanted topics if it is too
/// old. If neither it nor the base `after` that time has them, another backup may.
pub(super) async fn check_base(
    repository: &Repository,
    (before, after): (&Summary, Option<&Summary>),
    options: &RestoreOptions,
) -> Result<bool, Error> {
    let until_ms = options.until_ms.unwrap_or(before.point_ms);
    if Shortfall::of(until_ms, before.point_ms, 0) != Shortfall::Long {
        return Ok(true);
    }
    let mut offered = [Some(before), after];
    for base in &mut offered {
        let Some(id) = base.map(|base| &base.id) else { continue };
        let names = match repository.manifest(id).await {
            Err(error) if is_damage(&error) => continue,
            manifest => manifest?.contents.topics.into_iter().map(|topic| topic.name),
        };
        let has_all = Patterns::new(&options.transfer.topics).choose(names, |_| false).without_match.is_empty();
        base.take_if(|_| !has_all);
    }
    match offered {
        [None, None] => Ok(false),
        [earlier, later] => Err(reach::no_point(before, (earlier, later), until_ms)),
    }
}

/// Returns the other wanted topics, which the point has. Fails without `--newest`, because the backup with the deleted topic
/// `absent` would take them back.
pub(super) fn check_all_deleted(
    absent: &str,
    point: &Manifest,
    options: &RestoreOptions,
) -> Result<Vec<String>, Error> {
    let names = point.contents.topics.iter().filter(|topic| !is_registry(topic)).map(|topic| topic.name.clone());
    let present = Patterns::new(&options.transfer.topics).choose(names, |_| false).names;
    if present.is_empty() || options.newest {
        return Ok(Vec::from_iter(present));
    }
    let topics = listed("topic", &Vec::from_iter(present.iter().map(String::as_str)));
    Err(Error::NeedsChoice {
        what: harmless(&format!(
            "no point of the journal has `{absent}`. If a backup has it, that one lacks later records of {topics}"
        )),
        fix: "check the name, or restore each topic by a command of its own, which takes its last state".to_owned(),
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
        // It has expired after the listing.
        Err(BackupError::Missing(_)) => Ok(Vec::new()),
        Err(error) if is_damage(&error) => {
            observer.remark(&harmless(&format!(
                "warning: base {} may have a deleted topic, and cannot be read: {error}",
                base.id
            )));
            Ok(Vec::new())
        }
        read => read.map(|base| Vec::from_iter(base.contents.topics.into_iter().filter(is_wanted))),
    };
    let mut known = KnownTopics::default();
    known.extend(&point.summary.cluster_id, &point.contents.topics);
    // A name that has had one topic since the oldest base has had no other.
    if !names.iter().any(|name| is_pattern(name))
        && read(oldest).await?.iter().filter(|topic| known.has_id(topic)).count() == names.len()
    {
        return Ok(());
    }
    // The restore names the points of the topics that were deleted since the first kept one.
    let chain = Chain::new(repository);
    if tail.deleted.keys().any(|name| Patterns::new(names).covers(name))
        && let Some(first) = chain.try_read(last.first_point_number).await?
        && let Some(snapshot) = chain.try_snapshot(last.first_point_number).await?
    {
        let deleted = snapshot.definitions.topics.iter().filter(|topic| tail.deleted.contains_key(&topic.name));
        known.extend(&first.entry.head.cluster_id, deleted);
    }
    let mut manifests =
        stream::iter(bases.iter().rev()).map(async |base| (base, read(base).await)).buffered(PARALLEL_MANIFESTS);
    let mut warnings = 0;
    while let Some((base, topics)) = manifests.next().await.filter(|_| warnings < WARNINGS_MAX) {
        let mut deleted = topics?;
        deleted.retain(|topic| known.insert(&base.cluster_id, topic));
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
