//! S3, Google Cloud Storage, Azure Blob Storage or a directory behind one interface.
//!
//! Keys are paths below the configured prefix. An object appears whole or not at all, and is durable when its write returns.
//! A write that has failed may still have taken effect.

mod azure;
mod budget;
mod check;
mod config;
mod credentials;
mod directory;
mod error;
mod folders;
mod google;
mod http;
mod instance;
mod listing;
mod location;
mod pace;
mod s3;
#[cfg(test)]
mod tests;
mod unsettled;
mod usage;

use std::ops::Range;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{ObjectMeta, ObjectStore, ObjectStoreExt, PutMode, PutOptions};

use budget::Budget;
pub use config::{StoreConfig, Variables};
pub use directory::{directory_birth, read_local, replace_local};
pub use error::{ErrorKind, StoreError};
pub use location::Location;
use unsettled::{Change, Unsettled};
pub use usage::{Operation, Usage};

const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// Objects up to this size may use half of the reserve: a deletion first needs a new manifest.
const SMALL_BYTES_MAX: usize = 64 << 10;

/// A handle of a store. Clones share their connections, which belong to the tokio runtime that first used them.
#[derive(Clone)]
pub struct Store {
    shared: Arc<Shared>,
    patience: Duration,
}

struct Shared {
    backend: Backend,
    url: String,
    timeout: Duration,
    concurrency: usize,
    /// The most objects that one request deletes.
    deletions_max: usize,
    budget: Arc<Budget>,
    has_answered: AtomicBool,
    /// The beginning of the first attempt after the last answer.
    unanswered_since: parking_lot::Mutex<Option<Instant>>,
    unsettled: Unsettled,
    /// See [`Store::anchor`].
    anchor: OnceLock<&'static str>,
    azure: Option<azure::Account>,
    /// Only for Google.
    pace: Option<pace::Pace>,
    node_directories: Arc<[PathBuf]>,
    reserve_bytes: u64,
}

enum Backend {
    Service(Arc<dyn ObjectStore>),
    Directory(PathBuf),
}

type Attempt<'a, T> = BoxFuture<'a, object_store::Result<T>>;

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
        Store::open_within(config, Arc::new(Budget::new(config.concurrency)))
    }

    /// Opens a handle for another runtime. The requests of both count against the same `concurrency`.
    pub fn open_another(&self, config: &StoreConfig) -> Result<Store, StoreError> {
        Store::open_within(config, Arc::clone(&self.shared.budget))
    }

    /// Returns a handle that repeats each request for so long while the store is unavailable.
    pub fn with_patience(&self, patience: Duration) -> Store {
        Store { shared: Arc::clone(&self.shared), patience }
    }

    pub fn url(&self) -> &str {
        &self.shared.url
    }

    /// Returns whether the objects are files, which have no checksums of their own.
    pub fn is_directory(&self) -> bool {
        matches!(self.shared.backend, Backend::Directory(_))
    }

    /// Returns the URLs of a store in Azure as `abfss://CONTAINER@HOST/PREFIX` and as `az://CONTAINER/PREFIX`.
    pub fn azure_urls(&self) -> Option<&[String; 2]> {
        self.shared.azure.as_ref().map(|account| &account.urls)
    }

    /// Returns the most requests that are in flight at a time. Further ones wait.
    pub fn concurrency(&self) -> usize {
        self.shared.concurrency
    }

    /// Returns the timeout of one attempt of a request.
    pub fn timeout(&self) -> Duration {
        self.shared.timeout
    }

    /// Returns whether the store has been asked, and has answered no request within the timeout of an attempt.
    pub fn is_silent(&self) -> bool {
        self.shared.unanswered_since.lock().is_some_and(|since| since.elapsed() >= self.timeout())
    }

    /// Returns how many changes so far may still take effect: deletions without an answer, and the manifests of backups that no
    /// listing has shown.
    pub fn unsettled_changes(&self) -> u64 {
        self.shared.unsettled.count()
    }

    /// Begins a change other than a deletion, for [`Store::unsettled_changes`].
    pub(crate) fn begin_change(&self) -> Change<'_> {
        self.shared.unsettled.begin()
    }

    /// Returns the number of requests that delete so many objects.
    pub fn deletion_requests(&self, objects: usize) -> usize {
        objects.div_ceil(self.shared.deletions_max)
    }

    /// Creates the directory that is the store, if its parent exists. A service needs nothing.
    pub async fn create_root(&self) -> Result<(), StoreError> {
        let Backend::Directory(root) = &self.shared.backend else { return Ok(()) };
        self.run(Operation::Put, "", &|| directory::create(root.clone()).boxed()).await
    }

    /// Lets all later writes to a directory fail while its subdirectory `key` is missing, as in a mount point whose file system
    /// has gone. A service needs nothing.
    pub fn anchor(&self, key: &'static str) {
        if let Backend::Directory(_) = self.shared.backend {
            let _ = self.shared.anchor.set(key);
        }
    }

    /// Returns whether [`Store::anchor`] has taken effect.
    pub fn is_anchored(&self) -> bool {
        self.shared.anchor.get().is_some()
    }

    /// Returns whether the subdirectory `key` belongs to another user, who could not use the files and directories of this one.
    pub async fn belongs_to_another_user(&self, key: &str) -> bool {
        let Backend::Directory(root) = &self.shared.backend else { return false };
        tokio::time::timeout(self.timeout(), directory::is_own(root.join(key))).await == Ok(false)
    }

    /// Returns the keys that a listing of `directory` omits, because they are symbolic links without a target.
    pub async fn dangling_links(&self, directory: &str) -> Result<Vec<String>, StoreError> {
        let Backend::Directory(root) = &self.shared.backend else { return Ok(Vec::new()) };
        let found = directory::within(self.timeout(), directory::dangling_links(root.clone(), directory.to_owned()));
        found.await.map_err(|error| StoreError::new(ErrorKind::Unavailable, error.to_string()))
    }

    /// Returns the free bytes of a directory that shares its disk with the node; `None` for any other store.
    pub async fn shared_free_bytes(&self) -> Option<u64> {
        let Backend::Directory(root) = &self.shared.backend else { return None };
        let free = directory::shared_free_bytes(root.clone(), Arc::clone(&self.shared.node_directories));
        tokio::time::timeout(self.timeout(), free).await.ok()?
    }

    /// Writes or replaces an object. In Google Cloud Storage, it waits until a second after the last such write of the key.
    pub async fn put(&self, key: &str, bytes: Bytes) -> Result<(), StoreError> {
        let _turn = match &self.shared.pace {
            Some(pace) => Some(pace.turn(key).await),
            None => None,
        };
        self.write(key, bytes, PutMode::Overwrite).await
    }

    /// Writes an object whose key always has these contents. A bucket that forbids overwriting may have it from an earlier attempt.
    pub async fn put_same(&self, key: &str, bytes: Bytes) -> Result<(), StoreError> {
        match self.put(key, bytes.clone()).await {
            Err(error)
                if error.kind == ErrorKind::Forbidden && self.read(key).await.is_ok_and(|found| found == bytes) =>
            {
                Ok(())
            }
            result => result,
        }
    }

    /// Writes an object, or fails with [`ErrorKind::AlreadyExists`] if the key has other contents.
    pub async fn put_new(&self, key: &str, bytes: Bytes) -> Result<(), StoreError> {
        match self.create(key, bytes.clone()).await {
            // The retry after a lost response finds the object of the first attempt.
            Err(error) if error.kind == ErrorKind::AlreadyExists && self.read(key).await? == bytes => Ok(()),
            result => result,
        }
    }

    pub async fn read(&self, key: &str) -> Result<Bytes, StoreError> {
        let request = || async { self.backend().await?.get(&Path::parse(key)?).await?.bytes().await }.boxed();
        self.run(Operation::Get, key, &request).await.inspect(|bytes| Operation::Get.count_bytes(bytes.len()))
    }

    /// Reads a range that begins inside the object. It may end beyond the object.
    pub async fn read_range(&self, key: &str, range: Range<u64>) -> Result<Bytes, StoreError> {
        if range.is_empty() {
            return Ok(Bytes::new());
        }
        let request = || async { self.backend().await?.get_range(&Path::parse(key)?, range.clone()).await }.boxed();
        self.run(Operation::Get, key, &request).await.inspect(|bytes| Operation::Get.count_bytes(bytes.len()))
    }

    pub async fn head(&self, key: &str) -> Result<Object, StoreError> {
        let request = || async { self.backend().await?.head(&Path::parse(key)?).await }.boxed();
        self.run(Operation::Head, key, &request).await.map(object)
    }

    /// Returns all objects below `directory`, at any depth, sorted by key.
    pub async fn list(&self, directory: &str) -> Result<Vec<Object>, StoreError> {
        let request = || {
            async {
                let objects = self.backend().await?.list(Some(&Path::parse(directory)?));
                objects.map_ok(object).try_collect::<Vec<_>>().await
            }
            .boxed()
        };
        let mut objects = self.run(Operation::List, directory, &request).await?;
        objects.sort_unstable_by(|a, b| a.key.cmp(&b.key));
        Ok(objects)
    }

    /// Returns the sorted names, without a path, of the directories in `directory`.
    pub async fn directories(&self, directory: &str) -> Result<Vec<String>, StoreError> {
        let request =
            || async { self.backend().await?.list_with_delimiter(Some(&Path::parse(directory)?)).await }.boxed();
        let paths = self.run(Operation::List, directory, &request).await?.common_prefixes;
        let mut names: Vec<String> = paths.iter().filter_map(Path::filename).map(str::to_owned).collect();
        names.sort_unstable();
        Ok(names)
    }

    /// Deletes an object if it exists.
    pub async fn delete(&self, key: &str) -> Result<(), StoreError> {
        self.delete_all(&[key.to_owned()]).await
    }

    /// Deletes those of the objects that exist, in any order.
    pub async fn delete_all(&self, keys: &[String]) -> Result<(), StoreError> {
        let (mut requests, mut result) = (FuturesUnordered::new(), Ok(()));
        for keys in keys.chunks(self.shared.deletions_max) {
            if requests.len() == self.concurrency()
                && let Some(Err(error)) = requests.next().await
            {
                result = Err(error);
                break;
            }
            requests.push(self.delete_together(keys));
        }
        // Also after a failure, so that no request is left on its way.
        while let Some(next) = requests.next().await {
            result = result.and(next);
        }
        result?;
        self.delete_empty_parents(keys).await;
        Ok(())
    }

    /// Deletes everything below `directory`, including unfinished writes.
    pub async fn delete_directory(&self, directory: &str) -> Result<(), StoreError> {
        let keys: Vec<String> = self.list(directory).await?.into_iter().map(|object| object.key).collect();
        self.delete_unfinished(directory, Duration::ZERO, |_| true).await?;
        self.delete_all(&keys).await?;
        self.delete_folders(directory).await;
        if let Backend::Directory(root) = &self.shared.backend {
            // It remains if it had no finished object.
            let path = root.join(directory);
            let removal = tokio::task::spawn_blocking(|| std::fs::remove_dir(path));
            let _ = tokio::time::timeout(self.timeout(), removal).await;
        }
        Ok(())
    }

    /// Deletes the files that killed writers have left below `directory`, if they have not changed for `age`. Listings omit
    /// such files. Only a directory has them. Other programs' files can look the same, so it takes only those of keys that `is_own`.
    pub async fn delete_unfinished(
        &self,
        directory: &str,
        age: Duration,
        is_own: fn(&str) -> bool,
    ) -> Result<(), StoreError> {
        let Backend::Directory(root) = &self.shared.backend else { return Ok(()) };
        let sweep = || directory::delete_unfinished(root.clone(), directory.to_owned(), age, is_own).boxed();
        self.run(Operation::List, directory, &sweep).await
    }

    fn open_within(config: &StoreConfig, budget: Arc<Budget>) -> Result<Store, StoreError> {
        let below = |prefix: &str, store: Arc<dyn ObjectStore>| {
            let prefix = Path::parse(prefix).map_err(|error| config.invalid(error))?;
            Ok::<_, StoreError>(Backend::Service(Arc::new(PrefixStore::new(store, prefix))))
        };
        let (mut azure, unsettled) = (None, Unsettled::default());
        let (backend, deletions_max) = match &config.location {
            Location::S3 { bucket, prefix } => {
                let deletions_max = if config.variables.is_true("AWS_DISABLE_BULK_DELETE") { 1 } else { 1000 };
                (below(prefix, Arc::new(s3::open(config, bucket, &unsettled)?))?, deletions_max)
            }
            Location::Google { bucket, prefix } => {
                (below(prefix, Arc::new(google::open(config, bucket, &unsettled)?))?, 1)
            }
            Location::Azure { account, container, prefix } => {
                let (store, found) = azure::open(config, account.as_deref(), container, prefix, &unsettled)?;
                azure = Some(found);
                (below(prefix, Arc::new(store))?, 256)
            }
            Location::Directory(root) => (Backend::Directory(root.clone()), 1000),
        };
        let shared = Shared {
            backend,
            url: config.location.to_string(),
            timeout: Duration::from_millis(config.timeout_ms),
            concurrency: config.concurrency,
            deletions_max,
            budget,
            has_answered: AtomicBool::new(false),
            unanswered_since: parking_lot::Mutex::new(None),
            unsettled,
            anchor: OnceLock::new(),
            azure,
            pace: matches!(config.location, Location::Google { .. }).then(pace::Pace::default),
            node_directories: config.node_directories.as_slice().into(),
            reserve_bytes: config.reserve_bytes,
        };
        Ok(Store { shared: Arc::new(shared), patience: Duration::ZERO })
    }

    /// A bucket that forbids overwriting may look at its policy before the condition.
    async fn create(&self, key: &str, bytes: Bytes) -> Result<(), StoreError> {
        match self.write(key, bytes, PutMode::Create).await {
            Err(error) if error.kind == ErrorKind::Forbidden && self.head(key).await.is_ok() => {
                Err(StoreError::new(ErrorKind::AlreadyExists, error.to_string()))
            }
            result => result,
        }
    }

    async fn write(&self, key: &str, bytes: Bytes, mode: PutMode) -> Result<(), StoreError> {
        let mut options = PutOptions::from(mode);
        options.extensions.insert(http::Contents(bytes.clone()));
        let request = || {
            async {
                let (backend, path, before) = (self.backend().await?, Path::parse(key)?, self.find_anchor().await?);
                self.check_reserve(bytes.len()).await?;
                backend.put_opts(&path, bytes.clone().into(), options.clone()).await?;
                if self.find_anchor().await? == before {
                    return Ok(());
                }
                // The mount has gone during the write, which has then created the anchor in the mount point.
                if self.shared.anchor.get().is_some_and(|anchor| key.starts_with(*anchor)) {
                    backend.delete(&path).await?;
                }
                Err(error::own(ErrorKind::Unavailable, "the directory was replaced during the write".to_owned()))
            }
            .boxed()
        };
        self.run(Operation::Put, key, &request).await.map(|()| Operation::Put.count_bytes(bytes.len()))
    }

    /// Keeps a store on a disk of the node from taking the last space of its logs and metadata.
    async fn check_reserve(&self, bytes: usize) -> object_store::Result<()> {
        let reserve_bytes = self.shared.reserve_bytes / if bytes <= SMALL_BYTES_MAX { 2 } else { 1 };
        let needed_bytes = reserve_bytes.saturating_add(bytes as u64);
        if reserve_bytes > 0 && self.shared_free_bytes().await.is_some_and(|free| free < needed_bytes) {
            let reason = "the store shares its disk with the node, and only `disk_reserve` is left. Free some space";
            return Err(error::own(ErrorKind::Full, reason.to_owned()));
        }
        Ok(())
    }

    async fn find_anchor(&self) -> object_store::Result<Option<(u64, u64)>> {
        match (&self.shared.backend, self.shared.anchor.get()) {
            (Backend::Directory(root), Some(anchor)) => directory::identity(root.join(anchor)).await.map(Some),
            _ => Ok(None),
        }
    }

    async fn delete_together(&self, keys: &[String]) -> Result<(), StoreError> {
        let request = || {
            let paths: Vec<_> = keys.iter().map(|key| Ok(Path::parse(key)?)).collect();
            async {
                let backend = self.backend().await?;
                // The HTTP client counts those of a service.
                let sent = self.is_directory().then(|| self.shared.unsettled.begin());
                let (mut results, mut failure) = (backend.delete_stream(stream::iter(paths).boxed()), None);
                while let Some(result) = results.next().await {
                    failure = failure.or(result.err().filter(|error| ErrorKind::of(error) != ErrorKind::NotFound));
                }
                if let Some(sent) = sent {
                    sent.settle();
                }
                failure.map_or(Ok(()), Err)
            }
            .boxed()
        };
        self.run(Operation::Delete, &keys[0], &request).await
    }

    async fn backend(&self) -> object_store::Result<Arc<dyn ObjectStore>> {
        match &self.shared.backend {
            Backend::Service(store) => Ok(Arc::clone(store)),
            Backend::Directory(root) => directory::open(root.clone(), self.timeout()).await,
        }
    }

    /// Sends a request within the budget, and repeats it within the patience. Timeouts exclude the wait for the budget.
    async fn run<'a, T>(
        &self,
        operation: Operation,
        key: &str,
        request: &(dyn Fn() -> Attempt<'a, T> + Sync),
    ) -> Result<T, StoreError> {
        let (mut failing_since, mut pause) = (None, PAUSE_MIN);
        loop {
            let permits = self.shared.budget.acquire(operation).await;
            let began = Instant::now();
            self.shared.unanswered_since.lock().get_or_insert(began);
            let error = match self.attempt(operation, request()).await {
                Ok(value) => {
                    self.shared.has_answered.store(true, Relaxed);
                    *self.shared.unanswered_since.lock() = None;
                    return Ok(value);
                }
                Err(error) => StoreError::of(operation, &format!("{}/{key}", self.url()), &error),
            };
            drop(permits);
            if error.kind != ErrorKind::Unavailable {
                *self.shared.unanswered_since.lock() = None;
            }
            if matches!(error.kind, ErrorKind::NotFound | ErrorKind::AlreadyExists) {
                return Err(error);
            }
            // A listing may have run well for many pages.
            let since = *failing_since.get_or_insert(if operation == Operation::List { Instant::now() } else { began });
            if !self.may_recover(&error) || since.elapsed() >= self.patience {
                operation.count_failure();
                return Err(error);
            }
            tokio::time::sleep(pause).await;
            pause = (2 * pause).min(PAUSE_MAX);
        }
    }

    async fn attempt<T>(&self, operation: Operation, request: Attempt<'_, T>) -> object_store::Result<T> {
        match &self.shared.backend {
            // The HTTP client times and counts each of its requests.
            Backend::Service(_) => request.await,
            Backend::Directory(_) => {
                operation.count_request();
                // A listing is one call, whatever its length.
                let factor = if operation == Operation::List { 20 } else { 1 };
                directory::within(self.timeout() * factor, request).await
            }
        }
    }

    /// A directory that has never been there is more likely a wrong path than an outage.
    fn may_recover(&self, error: &StoreError) -> bool {
        let is_known = matches!(self.shared.backend, Backend::Service(_)) || self.shared.has_answered.load(Relaxed);
        error.kind == ErrorKind::Unavailable && is_known
    }
}

fn object(meta: ObjectMeta) -> Object {
    Object { key: meta.location.into(), size_bytes: meta.size, modified_ms: meta.last_modified.timestamp_millis() }
}
