//! The replicas on this node for whose [verification](chronik_state::metadata::verify) a move waits.

use std::collections::BTreeMap;

use chronik_state::ids::LogId;
use chronik_state::metadata::verify::Verified;
use parking_lot::Mutex;
use tokio::sync::watch;

/// The reports in one heartbeat, and so the moves that end in one entry of the metadata log.
const REPORTS_MAX: usize = 2000;

/// Passes the work from the roles to the repair threads, and its results to the heartbeats.
#[derive(Default)]
pub struct Verifications {
    wanted: Mutex<Wanted>,
    has_work: watch::Sender<()>,
}

#[derive(Default)]
struct Wanted {
    logs: BTreeMap<LogId, (Ticket, Option<Verified>)>,
    last_ticket: Ticket,
}

/// Tells the moves of one partition apart, so that none ends by what was read for an earlier one.
pub(crate) type Ticket = u64;

impl Verifications {
    /// Returns the reports for the next heartbeat.
    pub fn reports(&self) -> Vec<Verified> {
        self.wanted.lock().logs.values().filter_map(|(_, report)| *report).take(REPORTS_MAX).collect()
    }

    pub(crate) fn set_wanted(&self, log: LogId, is_wanted: bool) {
        let Wanted { logs, last_ticket } = &mut *self.wanted.lock();
        if !is_wanted {
            logs.remove(&log);
        } else if let std::collections::btree_map::Entry::Vacant(entry) = logs.entry(log) {
            *last_ticket += 1;
            entry.insert((*last_ticket, None));
            self.has_work.send_replace(());
        }
    }

    pub(crate) fn wanted(&self) -> BTreeMap<LogId, Ticket> {
        self.wanted.lock().logs.iter().map(|(log, (ticket, _))| (*log, *ticket)).collect()
    }

    /// Sets or withdraws a report.
    pub(crate) fn report(&self, log: LogId, ticket: Ticket, report: Option<Verified>) {
        if let Some((_, held)) = self.wanted.lock().logs.get_mut(&log).filter(|(present, _)| *present == ticket) {
            *held = report;
        }
    }

    /// Makes the repair threads look for other work.
    pub(crate) fn wake(&self) {
        self.has_work.send_replace(());
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<()> {
        self.has_work.subscribe()
    }
}
