//! The tiered records of a partition, as its readers see them. Nothing here waits for the object store on a reader's thread.

mod cache;
pub mod read;

use std::sync::Arc;

use chronik_state::ids::LogId;
use chronik_state::metadata::Image;
use chronik_state::tier::TieredLog;
use chronik_tier::segment::names;

pub(crate) use cache::{Item, Loaded, TierCache};

/// The tiered records of a partition in one image.
pub struct Tiered {
    id: LogId,
    pub log: Arc<TieredLog>,
    pub directory: Arc<str>,
    /// `None` on a node without a store.
    pub cache: Option<Arc<TierCache>>,
}

/// The store has not delivered. The cause is logged and shown in the status; clients retry.
#[derive(Debug)]
pub struct Unavailable;

impl Tiered {
    /// Returns `None` if the partition has no tiered log in `image`.
    pub fn of(cache: Option<&Arc<TierCache>>, image: &Image, id: LogId) -> Option<Arc<Tiered>> {
        let log = Arc::clone(image.tier().log(id)?);
        let directory = names::partition(image.tier(), id)?.into();
        Some(Arc::new(Tiered { id, log, directory, cache: cache.cloned() }))
    }
}
