//! Reads the metadata of a stopped node, to find the faults that would prevent its start, and notes a loss of them.

use std::path::Path;

use chronik_consensus::{BadState, Payload};
use chronik_log::committed::CommittedIndex;
use chronik_log::disk::Disk;
use chronik_log::vote::{self, Vote};
use chronik_log::{Identity, Storage, snapshot};
use chronik_metadata_raft::{
    Journal, OpenError, Saved, check_whole, decision, each_record, founded_alone, lost_entry, offset_of, saved,
};
use chronik_runtime::clock::now_ms;
use chronik_state::ids::LogId;
use chronik_state::metadata::Image;

use super::{LoadError, directory_id, raft_id};

/// Reads the vote, the snapshot and the entries after it. Returns their image, which includes uncommitted entries.
///
/// # Errors
/// One of them is missing or damaged.
pub fn read_stored(storage: &Storage, data_directory: &Path, identity: &Identity) -> Result<Image, LoadError> {
    let (disk, log) = (storage.disk(), storage.log(LogId::METADATA));
    let snapshot = match saved(disk, data_directory)? {
        Some(saved) => saved.snapshot,
        None if identity.founded_alone => {
            founded_alone(disk, data_directory, raft_id(directory_id(&identity.directory_id)))?.snapshot
        }
        // The node has not joined a cluster, or its log is older than the Raft group.
        None => {
            let end_offset = snapshot::read_latest(disk, data_directory)?.map_or(0, |older| older.end_offset);
            if let Some(log) = log {
                check_whole(&log, end_offset)?;
                each_record(&log, end_offset, now_ms(), |_, _, _| Ok(()))?;
            }
            return Ok(Image::default());
        }
    };
    let undecodable = |index| move |source| OpenError::Record { offset: offset_of(index), source };
    let mut image = decision::image(&snapshot.data).map_err(undecodable(snapshot.index))?;
    let journal = log.map(Journal::new);
    if CommittedIndex::exists(disk, data_directory) {
        let commit = CommittedIndex::open(disk, data_directory).map_err(OpenError::Io)?.index();
        let last = snapshot.index.max(journal.as_ref().map_or(0, |journal| journal.next_index() - 1));
        if commit > last {
            return Err(OpenError::Group(BadState::ShorterThanCommitted { commit, last }).into());
        }
    }
    let Some(journal) = journal else { return Ok(image) };
    let first = snapshot.index + 1;
    // The log is older than the snapshot if the node stopped while it installed that.
    let is_older = journal.next_index() < first || journal.term_of(first).is_some_and(|term| term < snapshot.term);
    if is_older && !identity.founded_alone {
        return Ok(image);
    }
    check_whole(journal.log(), offset_of(first).max(0))?;
    for entry in journal.read(first, now_ms())? {
        if let Payload::Data(data) = &entry.payload {
            decision::decode(data).map_err(undecodable(entry.index))?.iter().for_each(|record| image.apply(record));
        }
    }
    Ok(image)
}

/// Prepares a member for the loss of metadata entries that it may have confirmed. It then helps to elect only a node with
/// an entry of a later term, whose leader had all committed entries (ADR 0057).
///
/// # Errors
/// The directory is in use, or its vote or snapshot cannot be read or written.
pub fn note_possible_loss(disk: &dyn Disk, data_directory: &Path) -> Result<(), OpenError> {
    let _lock = disk.lock(&data_directory.join("lock"))?;
    // Of two voters each has all committed entries, and neither is elected without the other.
    let saved = saved(disk, data_directory)?.filter(|saved| saved.snapshot.membership.voters.len() > 2);
    let Some(Saved { vote: Some(Vote { term, .. }), .. }) = saved else { return Ok(()) };
    lost_entry::write(disk, data_directory, Some((term, u64::MAX)))?;
    // The others begin that term as soon as the node returns. It would otherwise be without a vote until the leader fails.
    Ok(vote::write(disk, data_directory, Vote { term: term + 1, voted_for: 0 })?)
}
