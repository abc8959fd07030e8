//! The object that marks the directory of a cluster.

use chronik_state::tier::Catalog;
use chronik_state::tier::owner::{self, NotOwner, Owner};
use tokio::sync::Mutex;

use super::{TierError, names};
use crate::{ErrorKind, Store};

const HEADER: &str = "chronik-tier 1\nstore ";

/// Of the parallel uploads of a node, one writes the marker and the others read it again.
static WRITING: Mutex<()> = Mutex::const_new(());

/// Checks that this cluster may change the store, and writes the marker if necessary. Returns the id of the store.
/// Only with `may_take_over` does it supersede another owner.
pub async fn claim(store: &Store, catalog: &Catalog, random: u64, may_take_over: bool) -> Result<u64, TierError> {
    let key = names::owner(catalog).ok_or(NotOwner::OtherStore)?;
    let mut has_lost = false;
    loop {
        let found = match store.read(&key).await {
            Err(error) if error.kind == ErrorKind::NotFound => None,
            read => Some(parse(&read?).ok_or_else(|| TierError::Damaged(key.clone()))?),
        };
        let wanted = match (owner::claim(catalog, found, random), found, catalog.root()) {
            (Err(NotOwner::OtherStore), None, Some(root)) => {
                let contents = text(Owner { store_id: root.store_id, epoch: root.owner_epoch });
                return Err(TierError::OwnerMissing { key, contents });
            }
            (wanted, ..) => wanted?,
        };
        if found == Some(wanted) {
            return Ok(wanted.store_id);
        }
        if found.is_some() && !may_take_over {
            return Err(TierError::TakeoverHeld);
        }
        let Ok(_writing) = WRITING.try_lock() else {
            drop(WRITING.lock().await);
            continue;
        };
        let written = match found {
            None => store.put_new(&key, text(wanted).into()).await,
            Some(_) => store.put(&key, text(wanted).into()).await,
        };
        match written {
            // Another node was faster.
            Err(error) if error.kind == ErrorKind::AlreadyExists && !std::mem::replace(&mut has_lost, true) => {}
            written => return Ok(written.map(|()| wanted.store_id)?),
        }
    }
}

fn text(owner: Owner) -> String {
    format!("{HEADER}{:016x}\nepoch {}\n", owner.store_id, owner.epoch)
}

fn parse(bytes: &[u8]) -> Option<Owner> {
    let (store_id, epoch) = str::from_utf8(bytes).ok()?.strip_prefix(HEADER)?.split_once("\nepoch ")?;
    Some(Owner { store_id: u64::from_str_radix(store_id, 16).ok()?, epoch: epoch.trim_end().parse().ok()? })
}
