//! What a storage has decided, in order, and what each log must therefore look like at any position.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_log::{Appended, Lsn, PartitionLog, Storage, SyncClass};
use chronik_state::ids::{LogId, Offset};
use chronik_state::partition::epochs::LeaderEpochs;
use chronik_state::partition::producers::Producers;

/// One log at one position: everything a user of it could see.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct LogView {
    pub(super) log_start: Offset,
    pub(super) log_end: Offset,
    /// All batches that may be read, as they lie in the log.
    pub(super) batches: Vec<Arc<[u8]>>,
    pub(super) epochs: LeaderEpochs,
    pub(super) producers: Vec<u8>,
}

/// A decision, and how the log looked after it.
#[derive(Debug, Clone)]
pub(super) struct Decision {
    /// It is in the write-ahead log when this much is.
    pub(super) lsn: Lsn,
    /// It may be there already from here on: the exact place is not known.
    pub(super) lsn_min: Lsn,
    /// `None` where the log is gone.
    pub(super) after: Option<LogView>,
    /// An append that needs its segment as well: a crash may end the log before it.
    may_tear: bool,
    /// An append that is acknowledged by its entry alone, and in which class.
    entry_suffices: Option<SyncClass>,
    /// A synced append is acknowledged when its entry is durable, and all batches before this position are.
    reference_lsn: Option<Lsn>,
}

/// How far the storage has said it is: for all appends, and for those that need only their entry.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Reached {
    pub(super) all: Lsn,
    pub(super) entries: Lsn,
}

/// Every log's decisions, oldest first.
#[derive(Debug, Clone, Default)]
pub(super) struct Model {
    logs: BTreeMap<LogId, Vec<Decision>>,
}

impl Model {
    /// Notes a decision that ends at `lsn`.
    pub(super) fn decide(&mut self, log: LogId, lsn_min: Lsn, lsn: Lsn, after: Option<LogView>) {
        let decision = Decision { lsn, lsn_min, after, may_tear: false, entry_suffices: None, reference_lsn: None };
        self.logs.entry(log).or_default().push(decision);
    }

    /// Notes an append.
    pub(super) fn append(&mut self, log: LogId, appended: &Appended, class: SyncClass, after: LogView) {
        let (lsn, may_tear) = (appended.lsn, appended.needs_segments);
        let entry_suffices = (!may_tear).then_some(class);
        let reference_lsn = (class == SyncClass::Commit).then_some(appended.reference_lsn);
        let decision = Decision { lsn, lsn_min: lsn, after: Some(after), may_tear, entry_suffices, reference_lsn };
        self.logs.entry(log).or_default().push(decision);
    }

    /// How the log looks now; `None` if there is none.
    pub(super) fn now(&self, log: LogId) -> Option<&LogView> {
        self.logs.get(&log)?.last()?.after.as_ref()
    }

    /// The logs that may exist.
    pub(super) fn ids(&self) -> impl Iterator<Item = LogId> + '_ {
        self.logs.keys().copied()
    }

    /// How the log may look when the write-ahead log ends at `lsn`: usually in one way. Appends that were acknowledged as `durable`
    /// are there, and so are those acknowledged as `written`, which counts only while the power has not failed.
    pub(super) fn at(&self, log: LogId, lsn: Lsn, durable: Reached, written: Reached) -> Vec<Option<LogView>> {
        let decisions = self.logs.get(&log).map_or(&[][..], Vec::as_slice);
        let certain = decisions.iter().rposition(|decision| decision.lsn <= lsn);
        let mut views = vec![certain.and_then(|index| decisions[index].after.clone())];
        for decision in &decisions[certain.map_or(0, |index| index + 1)..] {
            if decision.lsn_min < lsn {
                views.push(decision.after.clone());
            }
        }
        let is_promised = |decision: &Decision| {
            decision.lsn <= durable.all.max(written.all)
                || (decision.entry_suffices == Some(SyncClass::Commit) && decision.lsn <= durable.entries)
                || (decision.reference_lsn.is_some_and(|end| end <= durable.all) && decision.lsn <= durable.entries)
                || (decision.entry_suffices.is_some() && decision.lsn <= written.entries)
        };
        let first_open = decisions.iter().rposition(is_promised).map_or(0, |index| index + 1);
        for (index, decision) in decisions.iter().enumerate().skip(first_open) {
            if decision.may_tear && decision.lsn <= lsn {
                views.push(index.checked_sub(1).and_then(|before| decisions[before].after.clone()));
            }
        }
        views
    }

    /// The node went on from `views`: what came after is forgotten, and never comes back.
    pub(super) fn restart(&mut self, views: BTreeMap<LogId, LogView>) {
        self.logs.clear();
        views.into_iter().for_each(|(log, view)| self.decide(log, 0, 0, Some(view)));
    }
}

impl Reached {
    /// Takes in how far `storage` is durable, or else written.
    pub(super) fn note(&mut self, storage: &Storage, durable: bool) {
        self.all = self.all.max(if durable { storage.durable_lsn() } else { storage.written_lsn() });
        self.entries = self.entries.max(storage.entries_lsn(durable));
    }
}

impl LogView {
    /// A log to which nothing has happened.
    pub(super) fn empty() -> Self {
        LogView {
            log_start: 0,
            log_end: 0,
            batches: Vec::new(),
            epochs: LeaderEpochs::default(),
            producers: Producers::default().snapshot(),
        }
    }

    /// Everything but the batches, as the log says it.
    pub(super) fn describe(log: &PartitionLog, batches: Vec<Arc<[u8]>>) -> Self {
        LogView {
            log_start: log.log_start_offset(),
            log_end: log.log_end_offset(),
            batches,
            epochs: (*log.epochs()).clone(),
            producers: log.with_producers(|producers| producers.snapshot()),
        }
    }

    /// Leaves out what lies before the log's start.
    pub(super) fn starting_at_its_start(mut self) -> Self {
        let start = self.log_start;
        self.batches.retain(|batch| last_offset(batch) >= start);
        self
    }
}

pub(super) fn last_offset(batch: &[u8]) -> Offset {
    chronik_log::batch::BatchView::parse(batch).expect("the model holds whole batches").last_offset()
}
