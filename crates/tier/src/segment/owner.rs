//! The object that marks the directory of a cluster.

use chronik_state::tier::Catalog;
use chronik_state::tier::owner::{self, NotOwner, Owner};

use super::{TierError, names};
use crate::{ErrorKind, Store};

const HEADER: &str = "chronik-tier 1\nstore ";

/// Checks that this cluster may change the store, and writes the marker if necessary. Returns the id of the store.
pub async fn claim(store: &Store, catalog: &Catalog, random: u64) -> Result<u64, TierError> {
    let key = format!("{}/owner", names::root(catalog).ok_or(NotOwner::OtherStore)?);
    match claim_once(store, &key, catalog, random).await {
        // Another node was faster.
        Err(TierError::Store(error)) if error.kind == ErrorKind::AlreadyExists => {
            claim_once(store, &key, catalog, random).await
        }
        claimed => claimed,
    }
}

async fn claim_once(store: &Store, key: &str, catalog: &Catalog, random: u64) -> Result<u64, TierError> {
    let found = match store.read(key).await {
        Err(error) if error.kind == ErrorKind::NotFound => None,
        read => Some(parse(&read?).ok_or_else(|| TierError::Damaged(key.to_owned()))?),
    };
    let wanted = owner::claim(catalog, found, random)?;
    let text = format!("{HEADER}{:016x}\nepoch {}\n", wanted.store_id, wanted.epoch);
    match found {
        None => store.put_new(key, text.into()).await?,
        Some(found) if found != wanted => store.put(key, text.into()).await?,
        Some(_) => {}
    }
    Ok(wanted.store_id)
}

fn parse(bytes: &[u8]) -> Option<Owner> {
    let (store_id, epoch) = str::from_utf8(bytes).ok()?.strip_prefix(HEADER)?.split_once("\nepoch ")?;
    Some(Owner { store_id: u64::from_str_radix(store_id, 16).ok()?, epoch: epoch.trim_end().parse().ok()? })
}
