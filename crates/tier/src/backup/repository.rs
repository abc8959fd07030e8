//! The objects of all backups in one store. Objects of other programs are neither read nor deleted.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};

use super::journal::Journal;
use super::lease::{LEASES, is_of_lease};
use super::{BackupError, Chunk, LEASE_DURATION, Manifest, Pin, Summary, checksum};
use crate::{ErrorKind, Store, StoreError};

pub(super) const ROOT: &str = "backups";
const MANIFESTS: &str = "backups/manifests";
pub(super) const DATA: &str = "backups/data";
/// A listing reads so much of a manifest, and the rest only if the first line is longer.
const SUMMARY_BYTES: u64 = 4096;
/// A manifest can have many MiB.
const PARALLEL_MANIFESTS: usize = 8;

/// The listings, with a pause between them, in which a new manifest or lease may be missing.
pub(super) const LISTINGS_MAX: usize = 30;
pub(super) const LISTING_PAUSE: Duration = Duration::from_secs(1);

/// The sizes of chunks by their keys.
pub type Inventory = BTreeMap<String, u64>;

pub struct Repository {
    pub store: Store,
    /// The backups that any listing has shown. A later one that omits them frees no chunk.
    seen_ids: Mutex<BTreeSet<String>>,
}

impl Repository {
    pub fn new(store: Store) -> Repository {
        Repository { store, seen_ids: Mutex::default() }
    }

    /// Returns the IDs of all backups, oldest first.
    pub async fn ids(&self) -> Result<Vec<String>, StoreError> {
        let mut keys = Vec::from_iter(self.store.list(MANIFESTS).await?.into_iter().map(|object| object.key));
        keys.extend(self.store.dangling_links(MANIFESTS).await?);
        keys.sort_unstable();
        keys.dedup();
        let names = keys.iter().filter_map(|key| manifest_name(key));
        let mut ids = Vec::new();
        for name in names {
            // A manifest that an operator has renamed or copied must still keep its chunks, and its place in time.
            let original = match is_id(name) {
                true => Some(name.to_owned()),
                false => match self.stored_summary(name).await {
                    Ok(summary) => Some(summary.id),
                    Err(BackupError::Version { .. }) => Some(name.to_owned()),
                    Err(BackupError::Store(error)) => return Err(error),
                    Err(_) => None,
                },
            };
            ids.extend(original.map(|original| (original, is_id(name), name.to_owned())));
        }
        ids.sort_unstable();
        let ids = Vec::from_iter(ids.into_iter().map(|(.., name)| name));
        self.seen_ids().extend(ids.iter().cloned());
        Ok(ids)
    }

    /// Returns the times at which the store has written the manifests, by their IDs.
    pub async fn stored_ms(&self) -> Result<BTreeMap<String, i64>, StoreError> {
        let objects = self.store.list(MANIFESTS).await?;
        Ok(objects.iter().filter_map(|it| Some((manifest_name(&it.key)?.to_owned(), it.modified_ms))).collect())
    }

    pub async fn summary(&self, id: &str) -> Result<Summary, BackupError> {
        named(id, self.stored_summary(id).await?)
    }

    async fn stored_summary(&self, id: &str) -> Result<Summary, BackupError> {
        let key = manifest_key(id);
        let bytes = match self.store.read_range(&key, 0..SUMMARY_BYTES).await {
            Ok(head) if head.contains(&b'\n') => head,
            _ => self.read_manifest(&key).await?,
        };
        Summary::decode(&key, &bytes)
    }

    pub async fn manifest(&self, id: &str) -> Result<Manifest, BackupError> {
        let key = manifest_key(id);
        let Manifest { summary, contents } = Manifest::decode(&key, &self.read_manifest(&key).await?)?;
        Ok(Manifest { summary: named(id, summary)?, contents })
    }

    /// A missing manifest passes for a deleted backup, whose chunks are unused. One behind a link may return.
    async fn read_manifest(&self, key: &String) -> Result<Bytes, BackupError> {
        match self.read(key).await {
            Err(BackupError::Missing(_)) if self.store.dangling_links(MANIFESTS).await?.contains(key) => {
                Err(BackupError::damaged(key, "it is a link without a target, whose file system may be unmounted"))
            }
            read => read,
        }
    }

    /// Fails with [`BackupError::Missing`] if the backup was deleted.
    pub async fn check_exists(&self, id: &str) -> Result<(), BackupError> {
        let key = manifest_key(id);
        self.store.head(&key).await.map(drop).map_err(|error| missing(&key, error))
    }

    /// Returns a time by which a backup was complete, by the clock of the store. That may count whole seconds.
    pub async fn completed_by_ms(&self, id: &str) -> Result<i64, StoreError> {
        Ok(self.store.head(&manifest_key(id)).await?.modified_ms + 1000)
    }

    /// Completes a backup, after a check that all its chunks exist.
    pub async fn commit(&self, manifest: &Manifest) -> Result<(), BackupError> {
        let inventory = self.inventory().await?;
        let topics = manifest.contents.topics.iter();
        let keys = topics.flat_map(|topic| topic.chunks().map(|(partition, chunk)| chunk.key(&topic.id, partition)));
        // Some stores list a new object late.
        let unlisted = stream::iter(keys.filter(|key| !inventory.contains_key(key)));
        let heads = unlisted
            .map(|key| async move { self.store.head(&key).await.map(drop).map_err(|error| missing(&key, error)) });
        heads.buffer_unordered(self.store.concurrency()).try_collect::<()>().await?;
        let (key, change) = (manifest_key(&manifest.summary.id), self.store.begin_change());
        let written = self.store.put_new(&key, manifest.encode().into()).await;
        // A deletion takes the chunks of a manifest that it does not see.
        let is_settled = match &written {
            Ok(()) => self.wait_until_listed(&key).await,
            Err(error) => error.kind != ErrorKind::Unavailable,
        };
        if is_settled {
            change.settle();
        }
        written?;
        self.seen_ids().insert(manifest.summary.id.clone());
        if is_settled { Ok(()) } else { self.check_exists(&manifest.summary.id).await }
    }

    pub async fn inventory(&self) -> Result<Inventory, StoreError> {
        let objects = self.store.list(DATA).await?;
        Ok(objects
            .into_iter()
            .filter(|object| Chunk::is_key(&object.key))
            .map(|object| (object.key, object.size_bytes))
            .collect())
    }

    pub async fn write_chunk(&self, key: &str, bytes: Bytes) -> Result<(), StoreError> {
        self.store.put_same(key, bytes).await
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
        let mut all = BTreeSet::from_iter(self.ids().await?);
        let unlisted = Vec::from_iter(self.seen_ids().difference(&all).cloned());
        for id in unlisted {
            match self.check_exists(&id).await {
                Ok(()) => _ = all.insert(id),
                Err(BackupError::Missing(_)) => _ = self.seen_ids().remove(&id),
                Err(error) => return Err(error),
            }
        }
        let kept = all.iter().filter(|id| !ids.contains(id));
        let mut manifests = stream::iter(kept).map(|id| self.manifest(id)).buffer_unordered(PARALLEL_MANIFESTS);
        while let Some(manifest) = manifests.try_next().await? {
            for topic in manifest.contents.topics {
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
        self.seen_ids().retain(|id| !ids.contains(id));
        self.store.delete_all(&unused.keys().cloned().collect::<Vec<_>>()).await?;
        self.store.delete_unfinished(DATA, LEASE_DURATION, Chunk::is_key).await?;
        self.store.delete_unfinished(MANIFESTS, LEASE_DURATION, |key| manifest_name(key).is_some_and(is_id)).await?;
        self.store
            .delete_unfinished(LEASES, LEASE_DURATION, |key| is_of_lease(key) || Pin::of_key(key).is_some())
            .await?;
        Journal::new(&self.store).delete_unfinished(LEASE_DURATION).await?;
        Ok(unused)
    }

    fn seen_ids(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.seen_ids.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether a listing has shown the manifest.
    async fn wait_until_listed(&self, key: &str) -> bool {
        for _ in 0..LISTINGS_MAX {
            let Ok(objects) = self.store.list(MANIFESTS).await else { break };
            if objects.iter().any(|object| object.key == key) {
                return true;
            }
            tokio::time::sleep(LISTING_PAUSE).await;
        }
        false
    }

    async fn read(&self, key: &str) -> Result<Bytes, BackupError> {
        self.store.read(key).await.map_err(|error| missing(key, error))
    }
}

/// Gives a summary the name of its object. An operator may choose that freely, but an ID promises the backup of its time.
fn named(name: &str, summary: Summary) -> Result<Summary, BackupError> {
    if is_id(name) && summary.id != name {
        return Err(BackupError::damaged(&manifest_key(name), format!("it has the contents of backup {}", summary.id)));
    }
    Ok(Summary { id: name.to_owned(), ..summary })
}

/// Returns whether `name` has the form 20261220T100000.000Z.
pub fn is_id(name: &str) -> bool {
    let form = name.replace(|letter: char| letter.is_ascii_digit(), "0");
    ["00000000T000000.000Z", "00000000T000000Z"].contains(&&*form)
}

fn manifest_name(key: &str) -> Option<&str> {
    key.strip_prefix(MANIFESTS)?.strip_prefix('/')?.strip_suffix(".manifest")
}

fn manifest_key(id: &str) -> String {
    format!("{MANIFESTS}/{id}.manifest")
}

pub(super) fn missing(key: &str, error: StoreError) -> BackupError {
    match error.kind {
        ErrorKind::NotFound => BackupError::Missing(key.to_owned()),
        _ if error.is_archived() => {
            BackupError::damaged(key, "the store has archived it, and must bring it back first")
        }
        _ => error.into(),
    }
}
