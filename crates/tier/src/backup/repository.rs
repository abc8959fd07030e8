//! The objects of all backups in one store.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep};

use super::{BackupError, Chunk, LEASE_DURATION, Manifest, Summary, checksum};
use crate::{ErrorKind, Store, StoreError};

const ROOT: &str = "backups";
const MANIFESTS: &str = "backups/manifests";
pub(super) const DATA: &str = "backups/data";
/// A listing reads so much of a manifest, and the rest only if the first line is longer.
const SUMMARY_BYTES: u64 = 4096;
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// The sizes of chunks by their keys.
pub type Inventory = BTreeMap<String, u64>;

pub struct Repository {
    pub store: Store,
    /// For so long a transfer is repeated while the store is unavailable.
    pub patience: Duration,
}

impl Repository {
    /// Returns the IDs of all backups, oldest first.
    pub async fn ids(&self) -> Result<Vec<String>, StoreError> {
        let objects = self.store.list(MANIFESTS).await?;
        let names = objects.iter().filter_map(|object| object.key[MANIFESTS.len() + 1..].strip_suffix(".manifest"));
        Ok(names.map(str::to_owned).collect())
    }

    pub async fn summary(&self, id: &str) -> Result<Summary, BackupError> {
        let key = manifest_key(id);
        let bytes = match self.store.read_range(&key, 0..SUMMARY_BYTES).await {
            Ok(head) if head.contains(&b'\n') => head,
            _ => self.read(&key).await?,
        };
        Ok(Summary { id: id.to_owned(), ..Summary::decode(&key, &bytes)? })
    }

    pub async fn manifest(&self, id: &str) -> Result<Manifest, BackupError> {
        let key = manifest_key(id);
        Manifest::decode(&key, &self.read(&key).await?)
    }

    /// Completes a backup, after a check that all its chunks exist.
    pub async fn commit(&self, manifest: &Manifest) -> Result<(), BackupError> {
        let inventory = self.inventory().await?;
        for topic in &manifest.contents.topics {
            for key in topic.chunks().map(|(partition, chunk)| chunk.key(&topic.id, partition)) {
                // Some stores list a new object late.
                if !inventory.contains_key(&key) {
                    self.retry(async || self.store.head(&key).await).await.map_err(|error| missing(&key, error))?;
                }
            }
        }
        let (key, bytes) = (manifest_key(&manifest.summary.id), Bytes::from(manifest.encode()));
        Ok(self.retry(async || self.store.put_new(&key, bytes.clone()).await).await?)
    }

    pub async fn inventory(&self) -> Result<Inventory, StoreError> {
        let objects = self.retry(async || self.store.list(DATA).await).await?;
        Ok(objects.into_iter().map(|object| (object.key, object.size_bytes)).collect())
    }

    pub async fn write_chunk(&self, key: &str, bytes: Bytes) -> Result<(), StoreError> {
        self.retry(async || self.store.put(key, bytes.clone()).await).await
    }

    /// Reads a chunk and compares it with its entry in the manifest.
    pub async fn read_chunk(&self, key: &str, chunk: &Chunk) -> Result<Bytes, BackupError> {
        let bytes = self.read(key).await?;
        if bytes.len() as u64 != chunk.size_bytes {
            return Err(BackupError::damaged(
                key,
                format!("it has {} bytes instead of {}", bytes.len(), chunk.size_bytes),
            ));
        }
        if checksum(&bytes) == chunk.checksum {
            Ok(bytes)
        } else {
            Err(BackupError::damaged(key, "its checksum does not match"))
        }
    }

    /// Returns the chunks that no backup needs, apart from the backups `ids`. Fails if another manifest cannot be read.
    pub async fn unused_without(&self, ids: &[String]) -> Result<Inventory, BackupError> {
        let mut unused = self.inventory().await?;
        for id in self.ids().await?.iter().filter(|id| !ids.contains(id)) {
            for topic in self.manifest(id).await?.contents.topics {
                topic.chunks().for_each(|(partition, chunk)| _ = unused.remove(&chunk.key(&topic.id, partition)));
            }
        }
        Ok(unused)
    }

    /// Deletes backups and returns the chunks that went with them. The caller holds a lease for deletion.
    pub async fn delete(&self, ids: &[String]) -> Result<Inventory, BackupError> {
        let unused = self.unused_without(ids).await?;
        // Manifests first, so that an interruption leaves no backup without its chunks.
        self.store.delete_all(&ids.iter().map(|id| manifest_key(id)).collect::<Vec<_>>()).await?;
        self.store.delete_all(&unused.keys().cloned().collect::<Vec<_>>()).await?;
        self.store.delete_unfinished(ROOT, LEASE_DURATION).await?;
        Ok(unused)
    }

    async fn read(&self, key: &str) -> Result<Bytes, BackupError> {
        self.retry(async || self.store.read(key).await).await.map_err(|error| missing(key, error))
    }

    async fn retry<T>(&self, request: impl AsyncFn() -> Result<T, StoreError>) -> Result<T, StoreError> {
        let mut failing_since = None;
        loop {
            let result = request().await;
            let is_unavailable = result.as_ref().is_err_and(|error| error.kind == ErrorKind::Unavailable);
            if !is_unavailable || failing_since.get_or_insert_with(Instant::now).elapsed() >= self.patience {
                return result;
            }
            sleep(RETRY_PAUSE).await;
        }
    }
}

fn manifest_key(id: &str) -> String {
    format!("{MANIFESTS}/{id}.manifest")
}

fn missing(key: &str, error: StoreError) -> BackupError {
    if error.kind == ErrorKind::NotFound { BackupError::Missing(key.to_owned()) } else { error.into() }
}
