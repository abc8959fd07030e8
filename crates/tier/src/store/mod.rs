//! An S3-compatible store or a directory behind one interface.
//!
//! Keys are paths below the configured prefix. An object appears whole or not at all, and is durable when its write returns.
//! A write that has failed may still have taken effect.

mod check;
mod config;
mod credentials;
mod directory;
mod error;
mod s3;
#[cfg(test)]
mod tests;
mod usage;

use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::{StreamExt, TryStreamExt, stream};
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStore, ObjectStoreExt, PutMode};

pub use config::{Location, StoreConfig, Variables};
pub use error::{ErrorKind, StoreError};
pub use usage::{Operation, Usage};

/// A handle of a store. Clones share their connections, which belong to the tokio runtime that first used them.
#[derive(Clone)]
pub struct Store(Arc<Shared>);

struct Shared {
    backend: Backend,
    url: String,
    timeout: Duration,
}

enum Backend {
    S3(Arc<dyn ObjectStore>),
    Directory(PathBuf),
}

/// An entry of a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Object {
    pub key: String,
    pub size_bytes: u64,
    /// By the clock of the store.
    pub modified_ms: i64,
}

impl Store {
    /// Checks the configuration. It does not access the store.
    pub fn open(config: &StoreConfig) -> Result<Store, StoreError> {
        let backend = match &config.location {
            Location::S3 { bucket, prefix } => Backend::S3(s3::open(config, bucket, prefix)?),
            Location::Directory(root) => Backend::Directory(root.clone()),
        };
        let timeout = Duration::from_millis(config.timeout_ms);
        Ok(Store(Arc::new(Shared { backend, url: config.location.to_string(), timeout })))
    }

    pub fn url(&self) -> &str {
        &self.0.url
    }

    /// Writes or replaces an object.
    pub async fn put(&self, key: &str, bytes: Bytes) -> Result<(), StoreError> {
        self.write(key, bytes, PutMode::Overwrite).await
    }

    /// Writes an object, or fails with [`ErrorKind::AlreadyExists`] if the key has other contents.
    pub async fn put_new(&self, key: &str, bytes: Bytes) -> Result<(), StoreError> {
        match self.write(key, bytes.clone(), PutMode::Create).await {
            // The retry after a lost response finds the object of the first attempt.
            Err(error) if error.kind == ErrorKind::AlreadyExists && self.read(key).await? == bytes => Ok(()),
            result => result,
        }
    }

    pub async fn read(&self, key: &str) -> Result<Bytes, StoreError> {
        let request = async { self.backend().await?.get(&Path::parse(key)?).await?.bytes().await };
        self.run(Operation::Get, key, Box::pin(request)).await.inspect(|bytes| Operation::Get.count_bytes(bytes.len()))
    }

    /// Reads a range that begins inside the object. It may end beyond the object.
    pub async fn read_range(&self, key: &str, range: Range<u64>) -> Result<Bytes, StoreError> {
        if range.is_empty() {
            return Ok(Bytes::new());
        }
        let request = async { self.backend().await?.get_range(&Path::parse(key)?, range).await };
        self.run(Operation::Get, key, Box::pin(request)).await.inspect(|bytes| Operation::Get.count_bytes(bytes.len()))
    }

    pub async fn head(&self, key: &str) -> Result<Object, StoreError> {
        let request = async { self.backend().await?.head(&Path::parse(key)?).await };
        self.run(Operation::Head, key, Box::pin(request)).await.map(object)
    }

    /// Returns all objects below `directory`, at any depth, sorted by key.
    pub async fn list(&self, directory: &str) -> Result<Vec<Object>, StoreError> {
        let request = async {
            let objects = self.backend().await?.list(Some(&Path::parse(directory)?));
            objects.map_ok(object).try_collect::<Vec<_>>().await
        };
        let mut objects = self.run(Operation::List, directory, Box::pin(request)).await?;
        objects.sort_unstable_by(|a, b| a.key.cmp(&b.key));
        Ok(objects)
    }

    /// Returns the sorted names, without a path, of the directories in `directory`.
    pub async fn directories(&self, directory: &str) -> Result<Vec<String>, StoreError> {
        let request = async { self.backend().await?.list_with_delimiter(Some(&Path::parse(directory)?)).await };
        let paths = self.run(Operation::List, directory, Box::pin(request)).await?.common_prefixes;
        let mut names: Vec<String> = paths.iter().filter_map(Path::filename).map(str::to_owned).collect();
        names.sort_unstable();
        Ok(names)
    }

    /// Deletes an object if it exists.
    pub async fn delete(&self, key: &str) -> Result<(), StoreError> {
        self.delete_all(&[key.to_owned()]).await
    }

    /// Deletes those of the objects that exist, in any order, with one request for each thousand.
    pub async fn delete_all(&self, keys: &[String]) -> Result<(), StoreError> {
        for keys in keys.chunks(1000) {
            let paths: Vec<_> = keys.iter().map(|key| Ok(Path::parse(key)?)).collect();
            let request = async {
                let mut results = self.backend().await?.delete_stream(stream::iter(paths).boxed());
                while let Some(result) = results.next().await {
                    match result {
                        Err(error) if ErrorKind::of(&error) != ErrorKind::NotFound => return Err(error),
                        _ => {}
                    }
                }
                Ok(())
            };
            self.run(Operation::Delete, &keys[0], Box::pin(request)).await?;
        }
        Ok(())
    }

    /// Deletes everything below `directory`, including unfinished writes.
    pub async fn delete_directory(&self, directory: &str) -> Result<(), StoreError> {
        let keys: Vec<String> = self.list(directory).await?.into_iter().map(|object| object.key).collect();
        self.delete_unfinished(directory, Duration::ZERO).await?;
        self.delete_all(&keys).await?;
        if let Backend::Directory(root) = &self.0.backend {
            // It remains if it had no finished object.
            let path = root.join(directory);
            let removal = tokio::task::spawn_blocking(|| std::fs::remove_dir(path));
            let _ = tokio::time::timeout(self.0.timeout, removal).await;
        }
        Ok(())
    }

    /// Deletes the files that killed writers have left below `directory`, if they have not changed for `age`. Listings omit
    /// such files. S3 has none.
    pub async fn delete_unfinished(&self, directory: &str, age: Duration) -> Result<(), StoreError> {
        let Backend::Directory(root) = &self.0.backend else { return Ok(()) };
        self.run(Operation::List, directory, Box::pin(directory::delete_unfinished(root.join(directory), age))).await
    }

    async fn write(&self, key: &str, bytes: Bytes, mode: PutMode) -> Result<(), StoreError> {
        let length = bytes.len();
        let request = async { self.backend().await?.put_opts(&Path::parse(key)?, bytes.into(), mode.into()).await };
        self.run(Operation::Put, key, Box::pin(request)).await.map(|_| Operation::Put.count_bytes(length))
    }

    async fn backend(&self) -> object_store::Result<Arc<dyn ObjectStore>> {
        match &self.0.backend {
            Backend::S3(store) => Ok(Arc::clone(store)),
            Backend::Directory(root) => directory::open(root.clone(), self.0.timeout).await,
        }
    }

    async fn run<T>(
        &self,
        operation: Operation,
        key: &str,
        request: BoxFuture<'_, object_store::Result<T>>,
    ) -> Result<T, StoreError> {
        let result = match &self.0.backend {
            // The HTTP client times and counts each of its requests.
            Backend::S3(_) => request.await,
            Backend::Directory(_) => {
                operation.count_request();
                // A listing is one call, whatever its length.
                let factor = if operation == Operation::List { 20 } else { 1 };
                directory::within(self.0.timeout * factor, request).await
            }
        };
        result.map_err(|error| {
            let error = StoreError::of(operation, &format!("{}/{key}", self.url()), &error);
            if !matches!(error.kind, ErrorKind::NotFound | ErrorKind::AlreadyExists) {
                operation.count_failure();
            }
            error
        })
    }
}

fn object(meta: ObjectMeta) -> Object {
    Object { key: meta.location.into(), size_bytes: meta.size, modified_ms: meta.last_modified.timestamp_millis() }
}
