//! The entries that a start replays: in memory if they fit, and otherwise read again for each use.

use std::collections::VecDeque;
use std::ops::{Range, RangeInclusive};

use chronik_state::ids::LogId;
use rustc_hash::FxHashMap;

use crate::errors::StorageError;
use crate::wal::entry::EntryKind;
use crate::wal::recover::{Replay, ReplayedEntry};
use crate::wal::{Lsn, Wal};

/// See the module.
#[derive(Default)]
pub(crate) struct Entries {
    held: Vec<ReplayedEntry>,
    /// They did not fit, and `held` is empty.
    pub(super) is_long: bool,
    lsns: Range<Lsn>,
    count: u64,
    /// The end of the last entry that a running node had appended.
    pub(crate) appended_lsn: Option<Lsn>,
    /// The entries that earlier starts have discarded, with those that say so.
    discarded: FxHashMap<LogId, Vec<RangeInclusive<Lsn>>>,
    survey: Survey,
}

/// What replay has to know in advance.
#[derive(Default)]
pub(super) struct Survey {
    pub(super) logs: FxHashMap<LogId, LastEntries>,
    pub(super) references_end: Lsn,
    /// The references that no block has vouched for so far.
    doubtful: VecDeque<(Lsn, LogId)>,
}

/// The positions of one log's last entries, by kind.
#[derive(Default)]
pub(super) struct LastEntries {
    pub(super) any: Lsn,
    pub(super) deletion: Option<Lsn>,
    pub(super) truncation: Option<Lsn>,
    pub(super) reference: Option<Lsn>,
    pub(super) vouched_reference: Option<Lsn>,
}

impl Entries {
    /// Notes the next entry. `room_bytes` are left beside the chunks that entries hold.
    pub(crate) fn add(&mut self, entry: ReplayedEntry, room_bytes: usize) {
        let header = &entry.header;
        if self.count == 0 {
            self.lsns.start = header.lsn;
        }
        self.lsns.end = header.end_lsn();
        self.count += 1;
        if header.kind == EntryKind::Discard {
            let from = entry.payload.first_chunk().map_or(header.lsn, |bytes| Lsn::from_le_bytes(*bytes));
            self.discarded.entry(header.log).or_default().push(from.min(header.lsn)..=header.lsn);
        } else {
            self.appended_lsn = Some(header.end_lsn());
        }
        self.survey.add(&entry);
        // The tails take as much again.
        self.is_long |= 2 * size_of_val(self.held.as_slice()) >= room_bytes;
        if self.is_long {
            self.held = Vec::new();
        } else {
            self.held.push(entry);
        }
    }

    /// Returns the survey of the entries that count. Blocks vouch for the references before `segments_lsn`.
    pub(super) fn take_survey(&mut self, wal: &Wal, segments_lsn: Lsn) -> Result<Survey, StorageError> {
        let mut survey = std::mem::take(&mut self.survey);
        if !self.discarded.is_empty() {
            survey = Survey::default();
            self.for_each(wal, &mut |entry| {
                survey.add(&entry);
                Ok(())
            })?;
        }
        survey.vouch(segments_lsn);
        Ok(survey)
    }

    /// Visits the entries that count, in their order.
    pub(super) fn for_each(&self, wal: &Wal, visit: &mut Replay<'_>) -> Result<(), StorageError> {
        let mut visit = |entry: ReplayedEntry| {
            let mut discarded = self.discarded.get(&entry.header.log).into_iter().flatten();
            if discarded.any(|lsns| lsns.contains(&entry.header.lsn)) { Ok(()) } else { visit(entry) }
        };
        match self.is_long {
            true => wal.reread(self.lsns.clone(), self.count, &mut visit),
            false => self.held.iter().cloned().try_for_each(visit),
        }
    }
}

impl Survey {
    fn add(&mut self, entry: &ReplayedEntry) {
        let header = &entry.header;
        let last = self.logs.entry(header.log).or_default();
        last.any = header.lsn;
        match header.kind {
            EntryKind::Delete => last.deletion = Some(header.lsn),
            EntryKind::Truncate => last.truncation = Some(header.lsn),
            EntryKind::Reference => {
                last.reference = Some(header.lsn);
                self.references_end = header.end_lsn();
                self.doubtful.push_back((header.lsn, header.log));
            }
            EntryKind::Batch | EntryKind::LogStart | EntryKind::Discard => {}
        }
        self.vouch(entry.segments_lsn);
    }

    fn vouch(&mut self, segments_lsn: Lsn) {
        while let Some((lsn, log)) = self.doubtful.pop_front_if(|(lsn, _)| *lsn < segments_lsn) {
            self.logs.entry(log).or_default().vouched_reference = Some(lsn);
        }
    }
}
