//! Finds backups in a store.

use std::collections::BTreeSet;

use chronik_operations::patterns::{Patterns, is_pattern};
use chronik_state::link::MIRROR_CONFIG;
use chronik_state::metadata::schemas::SCHEMAS_TOPIC;
use chronik_tier::backup::journal::{Entry, Journal, Snapshot};
use chronik_tier::backup::{BackupError, Manifest, Repository, Summary, Topic};
use chronik_units::text::listed;
use chronik_units::time::rfc3339;
use futures_util::{StreamExt, stream};

use crate::error::Error;

/// Ends the line of [`Summary::lacks`] for a topic that is being restored.
const UNFINISHED: &str = "`, whose restore is not complete";
const DELETED: &str = "` that were deleted during the backup";
const HIDDEN: &str = "` that the user may not describe";

/// The backups of a store, oldest first.
#[derive(Default)]
pub struct Catalogue {
    pub summaries: Vec<Summary>,
    /// With their IDs.
    pub unreadable: Vec<(String, BackupError)>,
}

impl Catalogue {
    pub async fn load(repository: &Repository) -> Result<Catalogue, Error> {
        let (ids, mut catalogue) = (repository.ids().await?, Catalogue::default());
        let mut summaries = stream::iter(&ids)
            .map(|id| repository.summary(id))
            .buffered(repository.store.concurrency())
            .zip(stream::iter(&ids));
        while let Some((summary, id)) = summaries.next().await {
            match summary {
                Ok(summary) => catalogue.summaries.push(summary),
                Err(BackupError::Store(error)) => return Err(error.into()),
                // It was deleted after the listing.
                Err(BackupError::Missing(_)) => {}
                Err(error) => catalogue.unreadable.push((id.clone(), error)),
            }
        }
        Ok(catalogue)
    }

    /// Returns the newest backup of each cluster and choice of topics, newest first. One of all topics replaces the earlier ones.
    pub(super) fn newest_of_jobs(&self) -> Vec<&Summary> {
        let (mut jobs, mut whole, mut newest) = (BTreeSet::new(), BTreeSet::new(), Vec::new());
        for summary @ Summary { cluster_id, selection, .. } in self.summaries.iter().rev() {
            if !whole.contains(cluster_id) && jobs.insert((cluster_id, selection)) {
                whole.extend(Patterns::new(selection).covers("*").then_some(cluster_id));
                newest.push(summary);
            }
        }
        newest
    }

    /// Returns all summaries, for a choice that an unreadable one could falsify.
    pub(super) fn complete(mut self) -> Result<Vec<Summary>, Error> {
        self.unreadable.pop().map_or(Ok(self.summaries), |(_, error)| Err(Error::UnreadableSummary(error)))
    }
}

/// Returns the ID for a backup of this time. IDs sort by their times.
pub(crate) fn id_at(point_ms: i64) -> String {
    rfc3339(point_ms).replace(['-', ':'], "")
}

/// Returns the line of [`Summary::lacks`] for a topic that is being restored.
pub(crate) fn lacks_unfinished(topic: &str) -> String {
    format!("topic `{topic}{UNFINISHED}")
}

/// Returns the topic of such a line.
pub(crate) fn unfinished_topic(line: &str) -> Option<&str> {
    line.strip_prefix("topic `")?.strip_suffix(UNFINISHED)
}

/// Returns the line of [`Summary::lacks`] for a topic that was deleted or purged between the point and its copy.
pub(crate) fn lacks_deleted(topic: &str) -> String {
    format!("the records of topic `{topic}{DELETED}")
}

/// Returns the topic of such a line.
pub(crate) fn deleted_topic(line: &str) -> Option<&str> {
    line.strip_prefix("the records of topic `")?.strip_suffix(DELETED)
}

/// Returns the line of [`Summary::lacks`] for a name or a pattern of topics that ACLs hide.
pub(crate) fn lacks_hidden(pattern: &str) -> String {
    format!("any topic `{pattern}{HIDDEN}")
}

/// Returns the name or the pattern of such a line.
pub(crate) fn hidden_topics(line: &str) -> Option<&str> {
    line.strip_prefix("any topic `")?.strip_suffix(HIDDEN)
}

/// Reads the backup `id`, or the newest.
pub async fn manifest(repository: &Repository, id: Option<&str>) -> Result<Manifest, Error> {
    let found = repository.ids().await?.into_iter().rfind(|found| id.is_none_or(|id| id == found));
    Ok(repository.manifest(&found.ok_or_else(|| no_backup(repository, id.unwrap_or_default()))?).await?)
}

/// Reads the backups that a restore takes for the topics outside of the scope of the `newest` one. Like a restore, it fails if
/// any summary is unreadable.
pub async fn of_other_topics(repository: &Repository, newest: &Summary) -> Result<Vec<Manifest>, Error> {
    let (mut manifests, mut summaries) = (Vec::new(), Catalogue::load(repository).await?.complete()?);
    if !Patterns::new(&newest.selection).covers("*") {
        summaries.retain(|other| other.cluster_id == newest.cluster_id && other.selection != newest.selection);
        let catalogue = Catalogue { summaries, ..Catalogue::default() };
        let mut newer = newest.selection.clone();
        for other in catalogue.newest_of_jobs() {
            let (manifest, scope) = (repository.manifest(&other.id).await?, Patterns::new(&newer));
            let is_further = |topic: &Topic| topic.name != SCHEMAS_TOPIC && !scope.covers(&topic.name);
            // The restore of all topics prefers a backup of all, and that of a pattern one of the whole pattern.
            let is_wider = other.selection.iter().any(|name| is_pattern(name) && !scope.covers(name));
            if is_wider
                || Patterns::new(&other.selection).covers("*")
                || manifest.contents.topics.iter().any(is_further)
            {
                manifests.push(manifest);
            }
            newer.extend_from_slice(&other.selection);
        }
    }
    Ok(manifests)
}

/// Marks a base as incomplete if the store lacks its journal, or the end of that. The base shows that there were later points.
pub async fn note_lost_journal(repository: &Repository, summary: &mut Summary) -> Result<(), Error> {
    let Some(number) = summary.journal_number else { return Ok(()) };
    if Journal::new(&repository.store).last_number().await? < number.max(1) {
        summary.lacks.push(format!(
            "any changes after backup {}, which is the base of a journal whose entries the store lacks",
            summary.id
        ));
    }
    Ok(())
}

/// Returns the summary of the point that `entry` has with this base.
pub(crate) fn summary_of_point(mut base: Summary, entry: &Entry) -> Summary {
    // A topic whose restore has ended since the base comes through the journal.
    base.lacks.retain(|line| !line.ends_with(UNFINISHED) && !entry.lacks.contains(line));
    base.lacks.extend_from_slice(&entry.lacks);
    base.skipped.retain(|part| !entry.skipped.contains(part));
    base.skipped.extend(entry.skipped.iter().cloned());
    Summary {
        point_ms: entry.head.time_ms,
        inexact: entry.inexact.clone(),
        cluster_id: entry.head.cluster_id.clone(),
        ..base
    }
}

/// Returns the reason why no point is exact for these topics. A link copies each partition by itself, and without the markers.
pub fn inexact_mirrors<'a>(topics: impl IntoIterator<Item = &'a Topic>) -> Option<String> {
    let has_records = |topic: &Topic| topic.partitions.iter().any(|saved| saved.start_offset < saved.end_offset);
    let mirrors =
        topics.into_iter().filter(|topic| topic.link_configs.contains_key(MIRROR_CONFIG) && has_records(topic));
    inexact_reason(&Vec::from_iter(mirrors.map(|topic| topic.name.as_str())))
}

/// The same for the last point of a journal.
pub(crate) fn inexact_mirrors_in(snapshot: &Snapshot) -> Option<String> {
    let has_records = |topic: &&Topic| {
        snapshot.logs.get(&topic.id).is_some_and(|logs| logs.iter().any(|log| log.start_offset < log.end_offset))
    };
    let mirrors = snapshot.definitions.topics.iter().filter(|topic| topic.link_configs.contains_key(MIRROR_CONFIG));
    inexact_reason(&Vec::from_iter(mirrors.filter(has_records).map(|topic| topic.name.as_str())))
}

fn inexact_reason(mirrors: &[&str]) -> Option<String> {
    (!mirrors.is_empty())
        .then(|| format!("the link of {} may have copied only a part of a transaction", listed("mirror", mirrors)))
}

/// `which` completes "has no backup".
pub(super) fn no_backup(repository: &Repository, which: &str) -> Error {
    Error::NoBackup { url: repository.store.url().to_string(), which: which.to_owned() }
}
