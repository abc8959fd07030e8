//! Decides at a start whether a directory of `data_dirs` may be used.

use alloc::vec::Vec;

use super::{FIRST_STORE_ID, Ledger, Stamp, StartId, StoreId};
use crate::rule::{Rule, upheld};

/// The file that makes a directory a store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Label {
    /// The directory id of the node's `data_dir`.
    pub owner: [u8; 16],
    pub id: StoreId,
    pub stamp: Stamp,
    /// The last start that has opened the store.
    pub start: StartId,
    /// The write-ahead log of `data_dir` was durable up to here at the stamp. Versions before 0.21 write none, which is 0.
    pub first_lsn: u64,
}

/// The contents of a directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Contents {
    /// It has no files, or does not exist.
    Empty,
    Store(Label),
    /// It has files, and no readable label.
    Other,
}

/// The use of a directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// It becomes a new store.
    Format,
    /// With `is_torn`, the node may lack writes that it has confirmed.
    Open { id: StoreId, is_torn: bool },
}

/// The reason why the node leaves a directory untouched.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    #[error("it is empty or missing, so its disk is not mounted or was replaced")]
    Empty,
    #[error("it has files, but no readable label of a store")]
    Unlabelled,
    #[error("it belongs to another node, or to another data_dir of this node")]
    Foreign,
    #[error("it is an older copy, and lacks later records, or it has run with a clone of data_dir")]
    Old,
    #[error("another directory of data_dirs has the same store, or a copy of it")]
    Twice,
    /// The node must not start: it would delete the topics that its metadata lacks.
    #[error("it is newer than data_dir, which must be an older copy or a clone")]
    Newer,
    /// The node must not start either: it cannot tell whether the store or `data_dir` is the wrong one.
    #[error("it has run with another copy of data_dir, so one of the two comes from a clone or a snapshot")]
    Diverged,
}

impl Ledger {
    /// Judges the directory at `path`, one of `all`. With `is_accepted`, an operator has allowed one that is empty,
    /// or does not fit the ledger.
    pub fn identify(
        &self,
        owner: [u8; 16],
        path: &str,
        contents: Contents,
        is_accepted: bool,
        all: &[Contents],
    ) -> Result<Verdict, Rejection> {
        let label = match contents {
            // A new store in a bare mount point would fill the disk below it, and vanish at the next mount.
            Contents::Empty if self.paths.contains(path) && !is_accepted && upheld(Rule::MountPointsStayEmpty) => {
                return Err(Rejection::Empty);
            }
            Contents::Empty => return Ok(Verdict::Format),
            Contents::Other => return Err(Rejection::Unlabelled),
            Contents::Store(label) => label,
        };
        if label.owner != owner && upheld(Rule::ForeignStoresStayUntouched) {
            return Err(Rejection::Foreign);
        }
        if all.iter().filter(|other| matches!(other, Contents::Store(other) if other.id == label.id)).count() > 1 {
            return Err(Rejection::Twice);
        }
        let is_old = self.stores.get(&label.id).is_some_and(|known| label.stamp < known.stamp);
        let old = (is_old && upheld(Rule::OldStoresStayOffline)).then_some(Rejection::Old);
        let newer = (label.stamp.generation > self.generation).then_some(Rejection::Newer);
        // The ledger has forgotten the claims of old copies.
        let is_diverged = !is_old && !self.has_claimed(&label) && upheld(Rule::DivergedStoresStayUntouched);
        match old.or(newer).or(is_diverged.then_some(Rejection::Diverged)) {
            Some(rejection) if !is_accepted => Err(rejection),
            mismatch => Ok(Verdict::Open { id: label.id, is_torn: mismatch.is_some() }),
        }
    }

    /// Returns whether `data_dir`, whose write-ahead log ends at `end_lsn`, is a copy from before the stamp of a store, and from
    /// after the last save of the ledger. An earlier label may know of entries whose loss an earlier start has reported.
    pub fn has_lost_end(&self, label: &Label, end_lsn: u64) -> bool {
        label.stamp.generation == self.generation && label.first_lsn > end_lsn
    }

    /// Returns the stores that lack confirmed records if a directory with these `contents` is used by this `verdict`.
    pub fn set_back_by(&self, contents: Contents, verdict: Verdict) -> Vec<StoreId> {
        let (Contents::Store(label), Verdict::Open { id, is_torn }) = (contents, verdict) else { return Vec::new() };
        let own = (is_torn && upheld(Rule::AcceptedStoresAreSetBack)).then_some(id);
        // Beside a newer store, `data_dir` is the older copy.
        let is_newer = label.stamp.generation > self.generation && upheld(Rule::NewerStoresSetBackTheFirst);
        own.into_iter().chain(is_newer.then_some(FIRST_STORE_ID)).collect()
    }
}
