//! The metadata snapshot in the store. The metadata leader uploads it once and sends each node only its name.

use std::time::Duration;

use bytes::Bytes;
use chronik_controller::messages::StoredSnapshot;
use chronik_tier::Store;
use chronik_tier::segment::{TierError, read_checked};
use tracing::{info, warn};

use super::TierManager;
use super::thread::within;

/// After this time the snapshot is sent directly. A further second is allowed for each 8 MiB.
const STORE_TIMEOUT: Duration = Duration::from_secs(3);

fn key(stored: &StoredSnapshot, manager: &TierManager) -> String {
    format!("{}/{:020}-{:08x}.snapshot", directory(manager), stored.index, stored.checksum)
}

fn timeout(stored: &StoredSnapshot) -> Duration {
    STORE_TIMEOUT + Duration::from_secs((stored.bytes >> 23).into())
}

/// Returns `None` if the snapshot has to be sent directly.
pub async fn store(manager: &TierManager, index: u64, data: Bytes) -> Option<StoredSnapshot> {
    let client = manager.tier.as_ref()?.client.get().filter(|_| manager.metadata.image().is_level_5())?;
    let stored = StoredSnapshot { index, checksum: crc32c::crc32c(&data), bytes: data.len().try_into().ok()? };
    let written =
        client.run(|store| within(timeout(&stored), replace(store, directory(manager), key(&stored, manager), data)));
    written.await.map(|()| stored).map_err(|error| warn!("the metadata snapshot cannot be uploaded: {error}")).ok()
}

/// Returns `None` if the sender has to send the snapshot directly.
pub async fn load(manager: &TierManager, stored: StoredSnapshot) -> Option<Bytes> {
    let (client, key) = (manager.tier.as_ref()?.client.get()?, key(&stored, manager));
    let read =
        client.run(|store| within(timeout(&stored), async move { read_checked(&store, &key, stored.checksum).await }));
    let data =
        read.await.map_err(|error| warn!("the metadata snapshot cannot be read from the store: {error}")).ok()?;
    info!(index = stored.index, bytes = stored.bytes, "metadata snapshot read from the store");
    Some(data)
}

async fn replace(store: Store, directory: String, key: String, data: Bytes) -> Result<(), TierError> {
    let mut keys: Vec<String> = store.list(&directory).await?.into_iter().map(|object| object.key).collect();
    if !keys.contains(&key) {
        store.put(&key, data).await?;
    }
    keys.retain(|older| *older < key && older.ends_with(".snapshot"));
    Ok(store.delete_all(&keys).await?)
}

fn directory(manager: &TierManager) -> String {
    format!("metadata/{}", manager.cluster_id)
}
