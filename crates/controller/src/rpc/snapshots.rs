//! Metadata snapshots that go through the object store.

use crate::cluster::events::{Events, TierEvent, call_tier};
use crate::messages::SnapshotRequest;

/// Returns the request with the name of its snapshot in the place of the bytes, if the store has taken them.
pub(super) async fn by_reference(events: &Events, request: &SnapshotRequest) -> Option<SnapshotRequest> {
    let mut request = request.clone();
    let snapshot = request.message.as_mut()?.snapshot.as_mut()?;
    let contents = (snapshot.metadata.as_ref()?.index, std::mem::take(&mut snapshot.data));
    request.stored = Some(call_tier(events, contents, TierEvent::StoreSnapshot).await?);
    Some(request)
}

/// The inverse of [`by_reference`]. A request that has its bytes is returned as it is.
pub(super) async fn resolve(events: &Events, mut request: SnapshotRequest) -> Option<SnapshotRequest> {
    if let Some(stored) = request.stored {
        request.message.as_mut()?.snapshot.as_mut()?.data = call_tier(events, stored, TierEvent::LoadSnapshot).await?;
    }
    Some(request)
}
