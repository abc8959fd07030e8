//! This node's member of the metadata's Raft group: what is proposed goes into the journal, what is committed is applied.
//!
//! ```text
//!   decide ──▶ propose ──▶ journal, synced ──▶ committed by a majority ──▶ applied ──▶ published, answered
//! ```
//! Rules, and what would be lost without them, stand in `order.rs`, each under its name.

use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use chronik_consensus::{Committed, Effect, HardState, Member, Message, NotTaken, Role, SavedSnapshot, Standing, Work};
use chronik_log::committed::CommittedIndex;
use chronik_log::disk::{Disk, DiskCalls, is_full};
use chronik_log::snapshot::SnapshotError;
use chronik_log::vote::{self, Vote, VoteError};
use chronik_log::{Fatal, Lsn};
use chronik_state::ids::TimestampMs;
use chronik_state::metadata::record::Record;
use chronik_state::metadata::{Controller, ControllerSettings, Image};
use thiserror::Error;

use crate::codec::CodecError;
use crate::error::JournalError;
use crate::journal::{Journal, offset_of};
use crate::order::{Order, upheld};
use crate::{decision, lost_entry, snapshot};

/// A node's member of the metadata Raft group: it stores, sends, commits and applies entries, in that order.
pub struct MetadataRaft {
    /// Takes events: each is followed by [`MetadataRaft::settle`].
    pub member: Member,
    pub(crate) journal: Journal,
    pub(crate) disk: Arc<dyn Disk>,
    /// Writes of the vote and the commit index. Those of the journal are writes of the write-ahead log.
    pub(crate) disk_calls: Arc<DiskCalls>,
    pub(crate) data_directory: PathBuf,
    pub(crate) cluster_id: String,
    pub(crate) compress_snapshots: bool,
    pub(crate) vote: Vote,
    /// Not so on a member that founded its group alone, until its second election.
    pub(crate) vote_is_written: bool,
    /// Not on the only member of a group, and not while there is no room for it.
    pub(crate) committed: Option<CommittedIndex>,
    /// [`Member::lost_entry`], as the disk has it.
    pub(crate) lost_entry: Option<(u64, u64)>,
    pub(crate) settings: ControllerSettings,
    /// Everything decided: what is applied, and what this leader has proposed on top of it.
    pub(crate) controller: Controller,
    /// Everything committed, up to `applied_index`.
    pub(crate) applied: Image,
    pub(crate) applied_index: u64,
    /// What this process has applied of the log.
    pub(crate) applied_bytes: u64,
    /// Of the last snapshot that it took.
    pub(crate) snapshot_bytes: u64,
    /// The member's newest snapshot, if its file could not be written.
    pub(crate) unwritten_snapshot: Option<SavedSnapshot>,
    /// Proposed by this leader, and in `controller` already.
    pub(crate) proposed: VecDeque<(u64, u64)>,
    /// Who waits for an entry.
    pub(crate) waiting: Vec<Waiting>,
    /// As leader of this term it decides once this entry is applied.
    pub(crate) leads: Option<Leads>,
    /// The last snapshot names other members than the group has.
    pub(crate) membership_has_changed: bool,
    /// Takes messages for other members.
    pub(crate) outbox: Outbox,
}

/// Where messages for other members go.
pub(crate) type Outbox = Box<dyn Fn(Message) + Send>;

/// An entry, and where to tell whether it was that entry which was committed.
pub(crate) struct Waiting {
    index: u64,
    term: u64,
    tell: Box<dyn FnOnce(bool) + Send>,
}

#[derive(Clone, Copy)]
pub(crate) struct Leads {
    term: u64,
    from_index: u64,
}

/// The member can no longer keep its promises: the node stops.
#[derive(Debug, Error)]
pub enum MetadataRaftError {
    /// The log took nothing.
    #[error("{0}")]
    Journal(#[from] JournalError),
    /// The vote could not be written.
    #[error("{0}")]
    Vote(#[from] VoteError),
    /// How far the log is committed could not be written.
    #[error("metadata/committed cannot be written: {0}")]
    Committed(std::io::Error),
    /// The loss of entries could not be noted.
    #[error("the marks of lost entries in the directory `metadata` cannot be written: {0}")]
    LostEntry(std::io::Error),
    /// A leader's snapshot could not be written.
    #[error("{0}")]
    Snapshot(#[from] SnapshotError),
    /// What was agreed on is of a later version.
    #[error("entry {index} of the metadata log cannot be decoded: {source}\n\nFix: start this data directory with the version of the program that wrote it, or a later one")]
    Entry { index: u64, source: CodecError },
    /// A snapshot of another cluster.
    #[error("another node sent a metadata snapshot of a different cluster\n\nThe snapshot was not written.\n\nFix: check that all nodes in [[peers]] belong to this cluster")]
    Foreign,
    /// The log could not be synced.
    #[error("{0}")]
    Disk(Fatal),
    /// The node goes down.
    #[error("the node is stopping")]
    NodeStops,
}

/// Why a message of another member was not taken.
#[derive(Debug, Error)]
pub enum StepError {
    /// The member did not take it.
    #[error("{0}")]
    NotTaken(#[from] NotTaken),
    /// What it is to take the place of everything cannot be understood, or is another cluster's.
    #[error("{0}")]
    Snapshot(String),
}

/// One committed decision, carried out.
#[derive(Debug)]
pub struct Applied {
    /// Its entry, or the last one of a snapshot.
    pub index: u64,
    /// The entry's term, or the snapshot's.
    pub term: u64,
    /// All that is committed now.
    pub image: Image,
    /// What changed, or nothing where the image came whole.
    pub change: Change,
}

/// See [`Applied`].
#[derive(Debug)]
pub enum Change {
    /// The decision's records.
    Records(Vec<Record>),
    /// A snapshot took the place of everything.
    Whole,
}

impl MetadataRaft {
    /// Everything decided so far, if it is this node's to decide: not yet while a new leader applies what came before it.
    pub fn decider(&self) -> Option<&Controller> {
        let leads = self.leads?;
        let knows_all = self.applied_index >= leads.from_index || !upheld(Order::DecidesUponAllBefore);
        knows_all.then_some(&self.controller)
    }

    /// All that is committed and applied.
    pub fn applied(&self) -> &Image {
        &self.applied
    }

    /// The last entry that is applied.
    pub fn applied_index(&self) -> u64 {
        self.applied_index
    }

    /// The writes of the member's own files that the disk has not answered yet, for threads that do not wait for the member.
    pub fn disk_calls(&self) -> Arc<DiskCalls> {
        Arc::clone(&self.disk_calls)
    }

    /// How much of the log this process has applied.
    pub fn applied_bytes(&self) -> u64 {
        self.applied_bytes
    }

    /// Where the member stands.
    pub fn standing(&self) -> Standing {
        self.member.standing()
    }

    /// Index that the next entry proposed here gets.
    pub fn next_index(&self) -> u64 {
        self.member.standing().last_index + 1
    }

    /// The term of the last entry.
    pub fn last_term(&self) -> u64 {
        self.member.last_term()
    }

    /// A message of another member.
    ///
    /// # Errors
    /// Why it was not taken.
    pub fn step(&mut self, message: Message) -> Result<(), StepError> {
        if let Some(snapshot) = &message.snapshot {
            let image = decision::image(&snapshot.data).map_err(|error| StepError::Snapshot(error.to_string()))?;
            self.check_own(&image).map_err(|error| StepError::Snapshot(error.to_string()))?;
        }
        let (leader, term, commit) = (message.from, message.term, message.commit);
        let stepped = self.member.step(message);
        if stepped == Err(NotTaken::Lacks) {
            if upheld(Order::LostEntriesCountInVotes) {
                self.member.note_confirmed(term, commit);
            }
            self.member.end_term(leader, term);
        }
        Ok(stepped?)
    }

    /// Proposes records that were decided upon [`MetadataRaft::decider`]. `tell` hears true once they are committed and applied, false if
    /// something else was committed in their place.
    ///
    /// # Errors
    /// Nothing was proposed, and `tell` hears nothing.
    pub fn propose(&mut self, records: &[Record], tell: impl FnOnce(bool) + Send + 'static) -> Result<(), NotTaken> {
        if !self.controller.image().may_write(records) {
            return Err(NotTaken::AboveLevel);
        }
        let (index, term) = self.member.propose(decision::encode(records).into())?;
        for record in records {
            self.controller.apply(record);
        }
        self.proposed.push_back((index, term));
        self.waiting.push(Waiting { index, term, tell: Box::new(tell) });
        Ok(())
    }

    /// For a decision that changes nothing: `tell` hears true once everything is committed and applied that it was decided upon, false if
    /// that was lost.
    pub fn when_agreed(&mut self, tell: impl FnOnce(bool) + Send + 'static) {
        match self.proposed.back() {
            Some((index, term)) if upheld(Order::AnsweredWhenAgreed) => {
                self.waiting.push(Waiting { index: *index, term: *term, tell: Box::new(tell) });
            }
            _ => tell(true),
        }
    }

    /// Carries out all that is due after events. `sync` returns once the log is on disk up to a position; `publish` is told of
    /// each decision that is committed, in order, and may take its time: nothing else happens here until it has returned.
    ///
    /// # Errors
    /// Nothing more may be said in this member's name.
    pub async fn settle(
        &mut self,
        now_ms: TimestampMs,
        sync: impl AsyncFn(Lsn) -> Result<(), MetadataRaftError>,
        mut publish: impl AsyncFnMut(Applied),
    ) -> Result<(), MetadataRaftError> {
        self.look_at_role();
        while let Some(mut work) = self.member.begin() {
            self.send(std::mem::take(&mut work.messages));
            if !upheld(Order::StoredBeforeSaid) {
                self.send(std::mem::take(&mut work.messages_after_sync));
            }
            self.store(&work, now_ms, &sync, &mut publish).await?;
            self.send(std::mem::take(&mut work.messages_after_sync));
            let committed = std::mem::take(&mut work.committed);
            self.note_committed(&committed)?;
            for committed in committed {
                self.apply(committed, &mut publish).await?;
            }
            let rest = self.member.done(work);
            self.note_committed(&rest.committed)?;
            self.send(rest.messages);
            for committed in rest.committed {
                self.apply(committed, &mut publish).await?;
            }
            self.look_at_role();
        }
        self.snapshot_membership();
        self.remember_lost_entry()
    }

    fn remember_lost_entry(&mut self) -> Result<(), MetadataRaftError> {
        let entry = self.member.lost_entry();
        if std::mem::replace(&mut self.lost_entry, entry) == entry {
            return Ok(());
        }
        self.disk_calls.during(|| lost_entry::write(self.disk.as_ref(), &self.data_directory, entry)).map_err(MetadataRaftError::LostEntry)
    }

    async fn store(
        &mut self,
        work: &Work,
        now_ms: TimestampMs,
        sync: &impl AsyncFn(Lsn) -> Result<(), MetadataRaftError>,
        publish: &mut impl AsyncFnMut(Applied),
    ) -> Result<(), MetadataRaftError> {
        if let Some(snapshot) = &work.snapshot {
            self.install(snapshot, publish).await?;
        }
        let written = self.journal.append(&work.entries, now_ms)?;
        if let Some(state) = work.hard_state {
            self.remember(state)?;
        }
        if let Some(lsn) = written
            && work.must_sync
            && upheld(Order::EntriesAreSynced)
        {
            sync(lsn).await?;
            // The only voter has no other member to outvote.
            if self.member.membership().voters.len() > 1
                && upheld(Order::EntriesAreSealed)
                && let Some(seal) = self.journal.log().seal_durable()
            {
                sync(seal).await?;
            }
        }
        Ok(())
    }

    /// What is applied next is known to be committed from now on, also after a crash of this process; and who belongs to the group, also after
    /// one of the machine. All of it is on disk by now.
    fn note_committed(&mut self, due: &[Committed]) -> Result<(), MetadataRaftError> {
        let changes_group = due.iter().any(|committed| matches!(committed.effect, Effect::Membership(_)));
        self.membership_has_changed |= changes_group;
        if changes_group && self.committed.is_none() {
            let opened = self.disk_calls.during(|| set_aside(self.disk.as_ref(), &self.data_directory));
            self.committed = opened.map_err(MetadataRaftError::Committed)?;
        }
        let (Some(last), Some(known)) = (due.last(), &mut self.committed) else { return Ok(()) };
        if !upheld(Order::CommitIsKept) {
            return Ok(());
        }
        self.disk_calls.during(|| known.note(last.index, changes_group)).map_err(MetadataRaftError::Committed)
    }

    /// The term and the vote are on disk when this returns.
    fn remember(&mut self, state: HardState) -> Result<(), VoteError> {
        let vote = Vote { term: state.term, voted_for: state.vote };
        if vote != self.vote {
            if upheld(Order::VoteIsKept) {
                self.disk_calls.during(|| vote::write(self.disk.as_ref(), &self.data_directory, vote))?;
                self.vote_is_written = true;
            }
            self.vote = vote;
        }
        Ok(())
    }

    /// The snapshot is on disk before the entries that it replaces are gone.
    async fn install(&mut self, snapshot: &SavedSnapshot, publish: &mut impl AsyncFnMut(Applied)) -> Result<(), MetadataRaftError> {
        let image = decision::image(&snapshot.data)
            .map_err(|source| MetadataRaftError::Entry { index: snapshot.index, source })?;
        self.check_own(&image)?;
        if upheld(Order::SnapshotBeforeLog) {
            self.write_snapshot(snapshot)?;
            self.journal.begin_behind(snapshot.index)?;
        } else {
            self.journal.begin_behind(snapshot.index)?;
            self.write_snapshot(snapshot)?;
        }
        self.applied = image;
        self.applied_index = snapshot.index;
        self.forget_proposed();
        self.answer_up_to(snapshot.index, None);
        publish(Applied { index: snapshot.index, term: snapshot.term, image: self.applied.clone(), change: Change::Whole }).await;
        Ok(())
    }

    /// Beside a snapshot there is a vote.
    fn write_snapshot(&mut self, snapshot: &SavedSnapshot) -> Result<(), MetadataRaftError> {
        if !self.vote_is_written {
            self.disk_calls.during(|| vote::write(self.disk.as_ref(), &self.data_directory, self.vote))?;
            self.vote_is_written = true;
        }
        // No disk call in the sense of `disk_calls`: it compresses, and may wait behind much that others have written.
        snapshot::write(self.disk.as_ref(), &self.data_directory, snapshot, self.compress_snapshots)?;
        self.unwritten_snapshot = None;
        Ok(())
    }

    /// An image of another cluster would delete every partition here.
    fn check_own(&self, image: &Image) -> Result<(), MetadataRaftError> {
        if image.cluster_id() == Some(self.cluster_id.as_str()) { Ok(()) } else { Err(MetadataRaftError::Foreign) }
    }

    async fn apply(&mut self, committed: Committed, publish: &mut impl AsyncFnMut(Applied)) -> Result<(), MetadataRaftError> {
        let Committed { index, term, effect } = committed;
        let own = self.proposed.front() == Some(&(index, term));
        if own {
            self.proposed.pop_front();
        }
        self.applied_index = index;
        if let Effect::Data(data) = effect {
            self.applied_bytes += data.len() as u64;
            let records = decision::decode(&data).map_err(|source| MetadataRaftError::Entry { index, source })?;
            if !own {
                records.iter().for_each(|record| self.controller.apply(record));
            }
            if self.proposed.is_empty() && upheld(Order::LostIsForgotten) {
                // Both know the same now, and share it.
                self.applied = self.controller.image().clone();
            } else {
                records.iter().for_each(|record| self.applied.apply(record));
            }
            publish(Applied { index, term, image: self.applied.clone(), change: Change::Records(records) }).await;
        }
        self.journal.note_committed(index);
        self.answer_up_to(index, Some(term));
        Ok(())
    }

    /// Who waits for `index` hears whether it was their entry; who waits for an earlier one, that it was not.
    fn answer_up_to(&mut self, index: u64, term: Option<u64>) {
        for waiting in self.waiting.extract_if(.., |waiting| waiting.index <= index) {
            (waiting.tell)(waiting.index == index && term == Some(waiting.term));
        }
    }

    fn look_at_role(&mut self) {
        let standing = self.member.standing();
        let leads = standing.role == Role::Leader;
        match self.leads {
            Some(led) if leads && led.term == standing.term => {}
            _ if leads => {
                self.forget_proposed();
                self.leads = Some(Leads { term: standing.term, from_index: standing.last_index });
            }
            Some(_) => {
                self.leads = None;
                self.forget_proposed();
            }
            None => {}
        }
    }

    fn forget_proposed(&mut self) {
        self.proposed.clear();
        if upheld(Order::LostIsForgotten) {
            self.controller = Controller::new(self.settings.clone(), self.applied.clone());
        }
    }

    fn send(&self, messages: Vec<Message>) {
        messages.into_iter().for_each(&self.outbox);
    }

    /// A snapshot of all that is applied, on disk before the log's beginning is let go; `keep` entries stay in memory for members that
    /// are a little behind. The last entry that it holds, or nothing if there is nothing new.
    ///
    /// # Errors
    /// The log is still whole then, and the next call tries again.
    pub fn snapshot(&mut self, keep: u64) -> Result<Option<u64>, MetadataRaftError> {
        let data = Bytes::from(decision::encode(&self.applied.to_records()));
        let Some(snapshot) = self.member.compact(data, keep).or(self.unwritten_snapshot.take()) else { return Ok(None) };
        self.write_snapshot(&snapshot).inspect_err(|_| self.unwritten_snapshot = Some(snapshot.clone()))?;
        self.snapshot_bytes = snapshot.data.len() as u64;
        if let Err(error) = self.journal.log().advance_log_start(offset_of(snapshot.index) + 1) {
            tracing::warn!("the metadata log before entry {} could not be deleted: {error}", snapshot.index + 1);
        }
        Ok(Some(snapshot.index))
    }

    /// Bytes of the last snapshot that this process took, before compression; 0 for none.
    pub fn snapshot_bytes(&self) -> u64 {
        self.snapshot_bytes
    }

    /// On a node that is alone nobody else will ever ask for entries: they need not be kept in memory.
    pub fn forget_entries(&mut self) {
        self.member.forget_applied();
    }
}

/// The space that an election takes, which a disk may not have when it comes to that. Where it is full already there is none, as before.
pub(crate) fn set_aside(disk: &dyn Disk, data_directory: &Path) -> io::Result<Option<CommittedIndex>> {
    match vote::reserve(disk, data_directory) {
        Err(error) if !is_full(&error) => return Err(error),
        // The committed index may have its file from before.
        _ => {}
    }
    match CommittedIndex::open(disk, data_directory) {
        Ok(committed) => Ok(Some(committed)),
        Err(error) if is_full(&error) => Ok(None),
        Err(error) => Err(error),
    }
}
