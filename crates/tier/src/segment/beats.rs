//! The names and bytes of the [beats](chronik_state::tier::copies), of the [`Successor`], and of the mark that a copy has run.

use chronik_state::table::FileHold;
use chronik_state::tier::copies::Beat;
use chronik_state::tier::owner::Successor;

use crate::{ErrorKind, Store, StoreError};

/// In the data directory.
pub const FILE: &str = "tier-beats";
const MARK_TEXT: &str = "Two copies of a cluster have used this store. \
     No node deletes tiered segments while this object exists.\n";

/// The objects that one node watches.
#[derive(Debug)]
pub struct Keys {
    pub beat: String,
    pub mark: String,
    pub successor: String,
}

impl Keys {
    /// `root` is the [directory of the cluster](super::names::root).
    pub fn new(root: &str, directory_id: [u8; 16]) -> Keys {
        let beat = format!("{root}/node-{:032x}", u128::from_be_bytes(directory_id));
        Keys { beat, mark: format!("{root}/deletions-held"), successor: format!("{root}/successor") }
    }

    /// Returns the beat, and whether the store is marked.
    pub async fn read(&self, store: &Store) -> Result<(Option<Beat>, bool), StoreError> {
        Ok((self.read_beat(store).await?, if_found(store.read(&self.mark).await)?.is_some()))
    }

    /// A damaged beat counts as none, so that its node replaces it.
    pub async fn read_beat(&self, store: &Store) -> Result<Option<Beat>, StoreError> {
        Ok(if_found(store.read(&self.beat).await)?.and_then(|bytes| parse(&bytes).pop()))
    }

    /// A damaged object counts as none.
    pub async fn read_successor(&self, store: &Store) -> Result<Option<Successor>, StoreError> {
        Ok(if_found(store.read(&self.successor).await)?.and_then(|bytes| {
            let mut fields = str::from_utf8(&bytes).ok()?.trim_end().splitn(3, ' ');
            let (epoch, leader) = (fields.next()?.parse().ok()?, u128::from_str_radix(fields.next()?, 16).ok()?);
            Some(Successor { epoch, leader, cluster_id: fields.next()?.into() })
        }))
    }

    pub async fn write_successor(&self, store: &Store, successor: &Successor) -> Result<(), StoreError> {
        let Successor { epoch, leader, cluster_id } = successor;
        store.put(&self.successor, format!("{epoch} {leader:032x} {cluster_id}\n").into()).await
    }

    /// Writes the mark, unless another node has done that.
    pub async fn mark(&self, store: &Store) -> Result<(), StoreError> {
        store.put_new(&self.mark, MARK_TEXT.into()).await
    }
}

/// Returns a line for each beat.
pub fn text(beats: &[Beat]) -> String {
    let line = |Beat { run, count, machine, hold }: &Beat| format!("{run} {count} {machine} {}\n", hold.since_ms);
    beats.iter().map(line).collect()
}

/// Returns the beats of all lines that are whole.
pub fn parse(bytes: &[u8]) -> Vec<Beat> {
    let beat = |line: &str| {
        let mut fields = line.split_ascii_whitespace();
        Some(Beat {
            run: fields.next()?.parse().ok()?,
            count: fields.next()?.parse().ok()?,
            machine: fields.next()?.parse().ok()?,
            hold: FileHold { since_ms: fields.next()?.parse().ok()? },
        })
    };
    String::from_utf8_lossy(bytes).lines().filter_map(beat).collect()
}

fn if_found<T>(result: Result<T, StoreError>) -> Result<Option<T>, StoreError> {
    match result {
        Err(error) if error.kind == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
