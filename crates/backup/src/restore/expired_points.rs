//! Points expire before their bases do. A restore then has only the bases to tell it of a deleted topic.

use chronik_operations::patterns::is_pattern;
use chronik_state::backup::journal::Head;
use chronik_state::backup::reach::Shortfall;
use chronik_tier::backup::{Manifest, Repository, Summary, Topic};
use chronik_units::text::harmless;
use chronik_units::time::rfc3339;

use super::tail::Tail;
use crate::chain::is_damage;
use crate::error::Error;
use crate::options::RestoreOptions;
use crate::progress::Observer;

/// Each takes a search through the bases.
const NAMES_MAX: usize = 8;

/// Returns the line of `Summary::lacks` for the last backup that has a deleted topic.
pub(super) fn until_deletion(backup: &Summary) -> String {
    format!(
        "any changes from {} to the deletion, for which the journal has no points. To accept that, add --backup {}",
        rfc3339(backup.point_ms),
        backup.id
    )
}

/// Returns the line for a base that stands for a later time.
pub(super) fn until_time(base: &Summary, until_ms: i64) -> Option<String> {
    (Shortfall::of(until_ms, base.point_ms, 0) != Shortfall::Usual).then(|| {
        let (point, until) = (rfc3339(base.point_ms), rfc3339(until_ms));
        format!("any changes from {point} to {until}, for which the journal has no points")
    })
}

/// Names the bases that have an earlier topic of a wanted name, whose deletion no kept point shows.
pub(super) async fn warn_of_namesakes(
    repository: &Repository,
    (summaries, last): (&[Summary], &Head),
    (point, tail): (&Manifest, &Tail),
    options: &RestoreOptions,
    observer: &dyn Observer,
) -> Result<(), Error> {
    let has_expired_points = |base: &&Summary| {
        last.owns_base(base.journal_id) && base.journal_number.is_some_and(|number| number < last.first_point_number)
    };
    let bases = Vec::from_iter(summaries.iter().filter(has_expired_points));
    let names = options.transfer.topics.iter().filter(|name| !is_pattern(name) && !tail.deleted.contains_key(*name));
    let topics = names.filter_map(|name| point.contents.topics.iter().find(|topic| topic.name == *name));
    for topic in topics.take(NAMES_MAX) {
        if let Some(base) = base_with_namesake(repository, &bases, topic).await? {
            observer.remark(&harmless(&format!(
                "warning: `{}` was deleted and created again after {}; to restore the earlier topic, add --backup {}",
                topic.name,
                rfc3339(base.point_ms),
                base.id
            )));
        }
    }
    Ok(())
}

/// Returns the last base from before `topic` was created, if that has another topic of its name.
async fn base_with_namesake<'a>(
    repository: &Repository,
    bases: &[&'a Summary],
    topic: &Topic,
) -> Result<Option<&'a Summary>, Error> {
    let (mut unread, mut found) = (bases, None);
    while let Some((before, [base, after @ ..])) = unread.split_at_checked(unread.len() / 2) {
        let saved = match repository.manifest(&base.id).await {
            Err(error) if is_damage(&error) => break,
            read => read?.contents.topics.into_iter().find(|saved| saved.name == topic.name),
        };
        match saved {
            Some(saved) if saved.id == topic.id => unread = before,
            other => (unread, found) = (after, other.map(|_| *base)),
        }
    }
    Ok(found)
}
