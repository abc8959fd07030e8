//! The metadata snapshot in the store. The metadata leader uploads it once and sends each node only its name.

use std::time::Duration;

use bytes::Bytes;
use chronik_tier::Store;
use chronik_tier::segment::{TierError, read_checked};
use tracing::{info, warn};

use super::thread::within;
use crate::controller::messages::StoredSnapshot;
use crate::node::Node;

/// After this time the snapshot is sent directly. A further second is allowed for each 8 MiB.
const STORE_TIMEOUT: Duration = Duration::from_secs(3);

fn key(stored: &StoredSnapshot, node: &Node) -> String {
    format!("{}/{:020}-{:08x}.snapshot", directory(node), stored.index, stored.checksum)
}

fn timeout(stored: &StoredSnapshot) -> Duration {
    STORE_TIMEOUT + Duration::from_secs((stored.bytes >> 23).into())
}

/// Returns `None` if the snapshot has to be sent directly.
pub(crate) async fn store(node: &Node, index: u64, data: Bytes) -> Option<StoredSnapshot> {
    let client = node.tier.as_ref()?.client.get().filter(|_| node.metadata.image().is_level_5())?;
    let stored = StoredSnapshot { index, checksum: crc32c::crc32c(&data), bytes: data.len().try_into().ok()? };
    let written =
        client.run(|store| within(timeout(&stored), replace(store, directory(node), key(&stored, node), data)));
    written.await.map(|()| stored).map_err(|error| warn!("the metadata snapshot cannot be uploaded: {error}")).ok()
}

/// Returns `None` if the sender has to send the snapshot directly.
pub(crate) async fn load(node: &Node, stored: StoredSnapshot) -> Option<Bytes> {
    let (client, key) = (node.tier.as_ref()?.client.get()?, key(&stored, node));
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

fn directory(node: &Node) -> String {
    format!("metadata/{}", node.cluster_id)
}
