//! Keeps the tables that another cluster has too, until an operator declares that cluster lost (ADR 0108).
//!
//! A silent node may only be down. So its heartbeat counts as long as the object exists, if it names another cluster.

use std::collections::BTreeSet;

use bytes::Bytes;
use chronik_tier::{ErrorKind, Object};
use twox_hash::XxHash32;

use crate::context::Context;
use crate::error::Trouble;
use crate::names::{BEATS_FOLDER, HOLDER_PREFIX, OWNER_PREFIX};

/// Returns the last word of this cluster's heartbeats in the store; empty before the cluster has an ID.
pub(crate) fn cluster_word(context: &Context) -> String {
    let image = context.tables.handles.metadata.image();
    image.cluster_id().map(|id| format!("{:08x}", XxHash32::oneshot(0, id.as_bytes()))).unwrap_or_default()
}

/// Fails if one of a table's `objects` is the mark of a node whose heartbeat names another cluster.
pub(crate) async fn check_deletion(context: &Context, objects: &[Object]) -> Result<(), Trouble> {
    let (warehouse, own_word, mut urls) = (context.catalog()?.warehouse(), cluster_word(context), Vec::new());
    for key in BTreeSet::from_iter(objects.iter().filter_map(|object| beat_of_mark(&object.key))) {
        let beat = match warehouse.store().read(&key).await {
            Err(error) if error.kind == ErrorKind::NotFound => continue,
            beat => beat?,
        };
        if String::from_utf8_lossy(&beat).split_ascii_whitespace().nth(3).is_some_and(|word| word != own_word) {
            urls.push(warehouse.url_of(&key));
        }
    }
    if urls.is_empty() {
        return Ok(());
    }
    Err(Trouble::Wait(format!(
        "another cluster has the table too, or one that it has replaced, and may only be down. So those files stay. If that \
         cluster is still in use, give the copy another `tables.url`. Once that cluster is gone for good or has left this store, delete {}",
        urls.join(" and ")
    )))
}

/// Marks a table that no member has written, so that other clusters do not delete it. `beat_key` is that of this node.
pub(crate) async fn hold(context: &Context, directory: &str, beat_key: &str) -> Result<(), Trouble> {
    let store = context.catalog()?.warehouse().store();
    let objects = store.list(&format!("{directory}/metadata")).await?;
    if !objects.is_empty() && !objects.iter().any(|object| is_mark_of_member(context, object)) {
        let node = beat_key.rsplit('/').next().unwrap_or_default();
        store.put_new(&format!("{directory}{HOLDER_PREFIX}{node}"), Bytes::new()).await?;
    }
    Ok(())
}

/// Removes this cluster's marks of [`hold`] among the `objects` of a table that it gives up.
pub(crate) async fn release(context: &Context, objects: &[Object]) -> Result<(), Trouble> {
    for mark in objects.iter().filter(|object| is_holder_mark(object) && is_mark_of_member(context, object)) {
        // A store that denies it lets no cluster delete the table.
        match context.catalog()?.warehouse().store().delete(&mark.key).await {
            Err(error) if error.kind == ErrorKind::Forbidden => {}
            deleted => deleted?,
        }
    }
    Ok(())
}

pub(crate) fn is_holder_mark(object: &Object) -> bool {
    object.key.contains(HOLDER_PREFIX)
}

fn is_mark_of_member(context: &Context, object: &Object) -> bool {
    let Some(beat) = beat_of_mark(&object.key) else { return false };
    let image = context.tables.handles.metadata.image();
    image.brokers().any(|broker| beat.contains(&format!("/{:032x}-", u128::from_be_bytes(broker.directory_id))))
}

fn beat_of_mark(key: &str) -> Option<String> {
    let of_writer = || Some(key.rsplit_once(OWNER_PREFIX)?.1.rsplit_once('-')?.0);
    let node = key.rsplit_once(HOLDER_PREFIX).map(|(_, node)| node).or_else(of_writer)?;
    Some(format!("{BEATS_FOLDER}/{node}"))
}
