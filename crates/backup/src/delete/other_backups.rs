//! Looks at the backups that a deletion leaves: for the topics that they lack, and for damage that stops it.

use std::collections::BTreeMap;

use chronik_tier::backup::{BackupError, Repository};
use chronik_units::text::{harmless, listed};

use crate::error::Error;
use crate::progress::Observer;

/// Names the topics of which only the `deleted` ones among `all` backups have records.
pub(super) async fn warn_of_last(
    repository: &Repository,
    all: &[String],
    deleted: &[String],
    observer: &dyn Observer,
) -> Result<(), Error> {
    let mut last = BTreeMap::new();
    for id in deleted {
        last.append(&mut topics_with_records(repository, id).await?);
    }
    for id in all.iter().rev().filter(|id| !deleted.contains(id)) {
        if last.is_empty() {
            break;
        }
        let kept = topics_with_records(repository, id).await?;
        last.retain(|topic_id, _| !kept.contains_key(topic_id));
    }
    let mut names = Vec::from_iter(last.values().map(String::as_str));
    names.sort_unstable();
    names.dedup();
    if !names.is_empty() {
        observer.remark(&harmless(&format!("warning: no other backup has the records of {}", listed("topic", &names))));
    }
    Ok(())
}

/// Adds the IDs of all damaged manifests to the error for one. Each stops the deletion of the others, so they have to go together.
pub(super) async fn name_damaged<T>(repository: &Repository, result: Result<T, Error>) -> Result<T, Error> {
    let Err(Error::Repository(cause @ BackupError::Damaged { .. })) = result else { return result };
    let mut ids = Vec::new();
    for id in repository.ids().await? {
        if let Err(BackupError::Damaged { .. }) = repository.manifest(&id).await {
            ids.push(id);
        }
    }
    Err(if ids.is_empty() { cause.into() } else { Error::DamagedManifests { cause, ids } })
}

/// Returns their names by their IDs. An unreadable backup has none.
async fn topics_with_records(repository: &Repository, id: &str) -> Result<BTreeMap<String, String>, Error> {
    let topics = match repository.manifest(id).await {
        Err(BackupError::Store(error)) => return Err(error.into()),
        read => read.map(|manifest| manifest.contents.topics).unwrap_or_default(),
    };
    Ok(topics.into_iter().filter(|topic| topic.chunks().next().is_some()).map(|topic| (topic.id, topic.name)).collect())
}
