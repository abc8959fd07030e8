//! A Raft member at a start: the vote, the newest snapshot, and what the log holds behind it.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use chronik_consensus::{self as consensus, HardState, Member, Membership, Message, Payload, SavedSnapshot, Settings};
use chronik_log::PartitionLog;
use chronik_log::committed::CommittedIndex;
use chronik_log::disk::Disk;
use chronik_log::snapshot as snapshot_file;
use chronik_log::vote::{self, Vote};
use chronik_state::ids::{Offset, TimestampMs};
use chronik_state::metadata::{Controller, ControllerSettings};

use crate::error::OpenError;
use crate::journal::{Journal, offset_of};
use crate::order::{Order, upheld};
use crate::raft::set_aside;
use crate::{MetadataRaft, decision, lost_entry, snapshot};

/// What the files beside the log say.
#[derive(Debug, Clone)]
pub struct Saved {
    /// The newest snapshot.
    pub snapshot: SavedSnapshot,
    /// The vote; none on a member that founded its group alone, as long as its first election is its last: it voted for itself.
    pub vote: Option<Vote>,
}

/// What the files of a directory say; nothing where no Raft group has begun.
///
/// # Errors
/// They are damaged, or one of them is gone.
pub fn saved(disk: &dyn Disk, data_directory: &Path) -> Result<Option<Saved>, OpenError> {
    let Some(file) = snapshot_file::read_latest(disk, data_directory)? else { return Ok(None) };
    let Some(snapshot) = snapshot::read(&file) else { return Ok(None) };
    let snapshot = snapshot.map_err(OpenError::Membership)?;
    let vote = vote::read(disk, data_directory)?.ok_or(OpenError::NoVote)?;
    Ok(Some(Saved { snapshot, vote: Some(vote) }))
}

/// What the files would say of a member that founded its group alone, and has taken no snapshot since.
///
/// # Errors
/// The vote is damaged.
pub fn founded_alone(disk: &dyn Disk, data_directory: &Path, own_id: u64) -> Result<Saved, OpenError> {
    let snapshot = SavedSnapshot::founding(Membership::of([own_id]), Bytes::new());
    Ok(Saved { snapshot, vote: vote::read(disk, data_directory)? })
}

/// Where a member begins, and the vote that it need not write.
///
/// Without a vote on disk there was one election at most: of a group of one, in the term after that of its founding. Nothing was lost
/// if the log holds no entry of a later term, for a vote is written before.
fn hard_state(saved: &Saved, own_id: u64, newest_term: Option<u64>) -> Result<(HardState, Vote), OpenError> {
    let begins = |vote: Vote| HardState { term: vote.term, vote: vote.voted_for, commit: 0 };
    if let Some(vote) = saved.vote {
        return Ok((begins(vote), vote));
    }
    let founding_term = saved.snapshot.term;
    let first = Vote { term: founding_term + 1, voted_for: own_id };
    match newest_term {
        // The election is still to come.
        None => Ok((begins(Vote { term: founding_term, voted_for: 0 }), first)),
        Some(term) if term == first.term => Ok((begins(first), first)),
        Some(_) => Err(OpenError::NoVote),
    }
}

/// The settings and handles that a [`MetadataRaft`] is opened with.
pub struct RaftOptions {
    /// The member's id and times.
    pub settings: Settings,
    /// `LogId::METADATA` of the node's storage.
    pub log: Arc<PartitionLog>,
    /// The disk under it.
    pub disk: Arc<dyn Disk>,
    /// Where vote and snapshots are.
    pub data_directory: PathBuf,
    /// The cluster that this directory belongs to.
    pub cluster_id: String,
    /// Whether large snapshots are compressed.
    pub compress_snapshots: bool,
    /// What the controller goes by.
    pub controller: ControllerSettings,
    /// Takes messages for other members.
    pub outbox: Box<dyn Fn(Message) + Send>,
}

impl MetadataRaft {
    /// Opens the member from the state on its disk.
    ///
    /// # Errors
    /// Nobody may act in this member's name.
    pub fn open(options: RaftOptions, saved: Saved, now_ms: TimestampMs) -> Result<MetadataRaft, OpenError> {
        let own_id = options.settings.id;
        let members = &saved.snapshot.membership;
        let alone = members.voters == [own_id] && members.learners.is_empty() && !members.is_joint();
        let journal = Journal::new(options.log);
        cut_to_fit(&journal, &saved.snapshot, alone)?;
        let entries = journal.read(saved.snapshot.index + 1, now_ms)?;
        let (mut hard_state, vote) = hard_state(&saved, own_id, entries.last().map(|entry| entry.term))?;
        let changes: Vec<u64> = entries.iter().filter(|entry| matches!(entry.payload, Payload::Membership(_))).map(|entry| entry.index).collect();
        let committed = if alone && changes.is_empty() { None } else { set_aside(options.disk.as_ref(), &options.data_directory)? };
        hard_state.commit = committed.as_ref().map_or(0, CommittedIndex::index);
        if let [.., earlier, _] = changes[..]
            && upheld(Order::EarlierChangesAreCommitted)
        {
            hard_state.commit = hard_state.commit.max(earlier);
        }
        let vote_is_written = saved.vote.is_some();
        let snapshot = saved.snapshot;
        let image = decision::image(&snapshot.data)
            .map_err(|source| OpenError::Record { offset: offset_of(snapshot.index), source })?;
        let applied_index = snapshot.index;
        let mut member = Member::new(options.settings, consensus::Saved { hard_state, snapshot, entries })?;
        let lost_entry = lost_entry::read(options.disk.as_ref(), &options.data_directory)?;
        if let Some((term, index)) = lost_entry.filter(|_| upheld(Order::LostEntriesAreRemembered)) {
            member.note_confirmed(term, index);
        }
        Ok(MetadataRaft {
            lost_entry,
            controller: Controller::new(options.controller.clone(), image.clone()),
            applied: image,
            applied_index,
            applied_bytes: 0,
            unwritten_snapshot: None,
            snapshot_bytes: 0,
            proposed: VecDeque::new(),
            waiting: Vec::new(),
            leads: None,
            membership_has_changed: false,
            member,
            journal,
            disk: options.disk,
            disk_calls: Arc::default(),
            data_directory: options.data_directory,
            cluster_id: options.cluster_id,
            compress_snapshots: options.compress_snapshots,
            vote,
            vote_is_written,
            committed,
            settings: options.controller,
            outbox: options.outbox,
        })
    }
}

/// The log goes on where the snapshot ends. Nothing must be missing in between.
///
/// One of several members may have been stopped between writing a leader's snapshot and beginning its log anew: a log that
/// ends before the snapshot, or that goes on behind it in an older term, is of a history that the snapshot has replaced.
fn cut_to_fit(journal: &Journal, snapshot: &SavedSnapshot, alone: bool) -> Result<(), OpenError> {
    // A member that has heard nothing yet has no entry at all, not even the founding one, which lies in no log.
    let end_offset = (offset_of(snapshot.index) + 1).max(0);
    if !alone {
        let is_shorter = journal.log().log_end_offset() < end_offset;
        if is_shorter || journal.term_of(snapshot.index + 1).is_some_and(|term| term < snapshot.term) {
            journal.begin_behind(snapshot.index)?;
        }
    }
    check_whole(journal.log(), end_offset)
}

/// The log goes on where the snapshot ends, which is 0 without one. Nothing must be missing in between, nor behind: what
/// is appended next must have offsets that no later snapshot claims to hold.
///
/// # Errors
/// [`OpenError::Missing`]
pub fn check_whole(log: &PartitionLog, snapshot_end_offset: Offset) -> Result<(), OpenError> {
    let (log_start_offset, log_end_offset) = (log.log_start_offset(), log.log_end_offset());
    if (log_start_offset..=log_end_offset).contains(&snapshot_end_offset) {
        return Ok(());
    }
    Err(OpenError::Missing { log_start_offset, log_end_offset, snapshot_end_offset })
}
