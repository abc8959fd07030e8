//! Checks that the store still has the files of a table's current snapshot. A commit reads none of them, and would not notice.

use std::collections::BTreeMap;
use std::time::Duration;

use chronik_tier::ErrorKind;
use tokio::time::Instant;

use crate::error::Trouble;
use crate::names;
use crate::open::{OpenTable, unsigned};

const DIRECTORY_PAUSE: Duration = Duration::from_secs(10);
/// A bucket charges for each listing.
const BUCKET_PAUSE: Duration = Duration::from_secs(300);
/// The checks of a large table take at most the inverse part of the time.
const PAUSE_FACTOR: u32 = 100;

impl OpenTable<'_> {
    /// Returns the time of the next check.
    pub(crate) async fn verify_files(&self) -> Result<Instant, Trouble> {
        let (warehouse, began) = (self.catalog.warehouse(), Instant::now());
        let listed = warehouse.store().list(&self.loaded.address.directory).await?;
        let sizes = BTreeMap::from_iter(listed.into_iter().map(|object| (object.key, object.size_bytes)));
        for manifest in &self.manifests {
            for file in self.live_entries(manifest).await?.into_iter().map(|entry| entry.file) {
                // Another program may have added a file from any place.
                let Ok(key) = warehouse.key_of(&file.path) else { continue };
                let size_bytes = match sizes.get(&key) {
                    Some(size_bytes) => *size_bytes,
                    None => match warehouse.store().head(&key).await {
                        Err(error) if error.kind == ErrorKind::NotFound => return Err(lost(&file.path, "is missing")),
                        found => found?.size_bytes,
                    },
                };
                if size_bytes != unsigned(file.size_bytes) && names::parse(&key).is_some() {
                    return Err(lost(&file.path, "has another size than it was written with"));
                }
            }
        }
        if self.progress.sequence > 0 {
            self.catalog.keep_published(&self.loaded.address).await?;
        }
        let pause = if warehouse.url_of("").starts_with("file:") { DIRECTORY_PAUSE } else { BUCKET_PAUSE };
        Ok(Instant::now() + pause.max(began.elapsed() * PAUSE_FACTOR))
    }
}

fn lost(path: &str, state: &str) -> Trouble {
    Trouble::Wait(format!(
        "{path} {state}, so queries of the table fail. Restore the file, or replace all rows with `table rebuild`"
    ))
}
