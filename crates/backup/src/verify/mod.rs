//! Verifies a backup: reads every chunk, and compares it with the checksum in the manifest.

pub mod journal;

use std::ops::Range;

use chronik_tier::backup::{BackupError, Manifest, Repository};
use futures_util::{StreamExt, TryStreamExt, stream};

use crate::budget::Budget;
use crate::catalogue::no_backup;
use crate::error::Error;
use crate::progress::{Observer, Progress};

/// A chunk that is missing or damaged.
pub struct Damage {
    pub key: String,
    pub topic: String,
    pub partition: i32,
    pub offsets: Range<i64>,
    pub error: BackupError,
}

/// Returns the damaged chunks in the order of the manifest. Fails if the store does not answer, or the backup is deleted.
pub async fn run(repository: &Repository, manifest: &Manifest, observer: &dyn Observer) -> Result<Vec<Damage>, Error> {
    let progress = Progress::default();
    let damaged = progress.during(observer, Box::pin(read_chunks(repository, manifest, &progress))).await?;
    let id = &manifest.summary.id;
    if !damaged.is_empty() && has_vanished(repository, id).await {
        return Err(no_backup(repository, &format!("{id}: it was deleted during the verification")));
    }
    Ok(damaged)
}

/// A backup may be deleted or expire during the verification.
async fn has_vanished(repository: &Repository, id: &str) -> bool {
    matches!(repository.check_exists(id).await, Err(BackupError::Missing(_)))
}

async fn read_chunks(repository: &Repository, manifest: &Manifest, progress: &Progress) -> Result<Vec<Damage>, Error> {
    let chunks = manifest.contents.topics.iter().flat_map(|topic| topic.chunks().map(move |chunk| (topic, chunk)));
    let budget = &Budget::new(repository, &Default::default());
    progress.revise(0, manifest.contents.topics.iter().map(|topic| topic.size_bytes()).sum());
    let reads = stream::iter(chunks).map(|(topic, (partition, chunk))| async move {
        let (key, offsets) = (chunk.key(&topic.id, partition), chunk.start_offset..chunk.end_offset);
        let _memory = budget.for_chunk(chunk.size_bytes).await;
        let result = repository.read_chunk(&key, chunk).await;
        progress.advance(chunk.size_bytes);
        match result {
            Ok(_) => Ok(None),
            Err(BackupError::Store(error)) => Err(error),
            Err(error) => Ok(Some(Damage { key, topic: topic.name.clone(), partition, offsets, error })),
        }
    });
    let found: Vec<_> = reads.buffered(budget.parallel).try_collect().await?;
    Ok(found.into_iter().flatten().collect())
}
