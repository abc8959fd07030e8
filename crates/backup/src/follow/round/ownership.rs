//! Carries out the writer's decisions on its right to the journal: it waits, refuses, or disputes (ADR 0082).

use std::time::Duration;

use chronik_client::Topics;
use chronik_operations::backup_query::journal_status_of;
use chronik_operations::backup_query::{DISAPPEARED, MOUNT};
use chronik_state::backup::descent::{Disk, Note};
use chronik_state::backup::journal::Head;
use chronik_state::backup::writer::{Comparison, Refusal};
use chronik_tier::backup::journal::StoredEntry;
use chronik_units::time::rfc3339;

use super::{Rounds, TAKE_OVER};
use crate::dispute;
use crate::error::Error;
use crate::follow::context::Context;
use crate::follow::log_copy::LogCopy;

const WATCH_PAUSE: Duration = Duration::from_millis(500);
/// The nodes of a cluster start at different times. After this time, a writer goes on without the note of its predecessor.
const DISK_PATIENCE_MS: i64 = 15_000;
/// A node that is away must not delay the points.
const LATE_DISK_TIMEOUT: Duration = Duration::from_millis(500);
const WATCHING: &str = "it waits until the last writer of the journal is silent";
const OLDER_COPY: &str = "If this cluster is a copy, give it another `backup.url`. Otherwise stop any clone, get the records that this \
     cluster lacks with `backup restore`, and run `backup take-over`. See docs/operate/continuous-backup.md";

impl Rounds<'_> {
    /// Returns the last entry as soon as this writer may continue it.
    pub(super) async fn read_own_end(&mut self) -> Result<StoredEntry, Error> {
        let Context { chain, options, monitor, cluster_id, .. } = self.context;
        let mut last = chain.last().await?;
        loop {
            let head = &last.entry.head;
            match self.writer.on_read(head, self.context.monotonic_ms()) {
                Ok(()) if head.awaits_restore && !options.has_restored => {
                    return Err(self.refusal("a journal whose restore by `backup.restore_if_empty` is unfinished"));
                }
                Ok(()) => {
                    let disk = Box::pin(self.ask_for_disk(head)).await;
                    let verdict = self.writer.on_disk(head, disk);
                    self.conclude(verdict, head).await?;
                    self.report_dispute(dispute::read(chain, head).await?);
                    return Ok(last);
                }
                Err(Refusal::Watching) => {
                    monitor.state.send_modify(|state| state.shortfall = Some(WATCHING.to_owned()));
                    tokio::time::sleep(WATCH_PAUSE).await;
                    if chain.journal.has(head.number + 1).await? {
                        last = chain.last().await?;
                    }
                }
                Err(Refusal::OtherCluster) => {
                    dispute::against_takeover(chain, head, cluster_id).await?;
                    let points = newest_point(head);
                    return Err(
                        self.refusal(&format!("the journal of another cluster, {}, with {points}", head.cluster_id))
                    );
                }
                Err(Refusal::OtherWriter) => {
                    if self.writer.was_displaced() {
                        dispute::against_copy(chain, head, self.writer.covered_ms().unwrap_or(head.time_ms)).await?;
                    }
                    return Err(self.refusal("a journal that a later metadata leader or a copy of this cluster writes"));
                }
                Err(Refusal::OlderCopy) => return Err(self.older_copy(head)),
            }
        }
    }

    /// Reports a journal that has disappeared. An empty directory may be a mount point on the node's own
    /// disk, so only an operator begins a new journal there.
    pub(super) fn on_empty_store(&mut self) -> Result<(), Error> {
        let store = &self.context.repository.store;
        if !self.context.options.had_journal && !store.is_anchored() {
            return Ok(());
        }
        let url = store.url();
        let what = format!("the journal that this cluster had in {url} {DISAPPEARED}");
        if url.starts_with("file:") {
            return Err(Error::Journal {
                what: format!("{what}; first check that its file system is mounted"),
                fix: MOUNT,
            });
        }
        self.damage.get_or_insert(what);
        Ok(())
    }

    /// Fails if the cluster has started with less than the journal has.
    pub(super) async fn check_not_older(&mut self, next: &mut Head, copies: &[LogCopy<'_>]) -> Result<(), Error> {
        let compare = |copy: &LogCopy<'_>| match copy.checked_epoch() {
            _ if copy.lacks_records => Comparison::LacksRecords,
            Some(_) => Comparison::Continues,
            None => Comparison::Unknown,
        };
        let logs: Vec<_> = copies.iter().map(|copy| (copy.key, compare(copy))).collect();
        let last = &self.last.entry.head;
        // A gap leaves no batch to compare. The point ends the doubts, so they are asked first.
        let is_proven = copies
            .iter()
            .all(|copy| !self.writer.doubts(last, copy.key) || (copy.checked_epoch().is_some() && copy.gap.is_none()));
        let verdict = self.writer.on_point(last, next, &logs);
        self.room.is_proven = is_proven && verdict.is_ok();
        self.conclude(verdict, last).await?;
        next.metadata_index = next.metadata_index.max(last.metadata_index);
        Ok(())
    }

    pub(super) fn report_dispute(&self, claim: Option<String>) {
        if let Some(claim) = claim.as_ref().filter(|_| self.context.monitor.state().dispute.is_none()) {
            self.context
                .observer
                .remark(&format!("warning: the journal is disputed: {claim}. Fix: {}", dispute::SETTLE));
        }
        self.context.monitor.state.send_modify(|state| state.dispute = claim);
    }

    /// Returns the disk of the node that has stored `head`, if the writer needs it and that node answers.
    async fn ask_for_disk(&mut self, head: &Head) -> Option<Disk> {
        let Context { monitor, quick, .. } = self.context;
        let notebook = monitor.notebook().filter(|_| self.writer.needs_disk(head))?;
        if head.noted_node_id == notebook.node_id {
            return Some(notebook.disk());
        }
        loop {
            if let Some(status) = journal_status_of(quick, head.noted_node_id).await {
                // This node may have led without the journal, and without knowing of it.
                self.has_paused |= status.has_paused && status.url == self.context.repository.store.url();
                return status.disk_id.map(|id| Disk { id, note: status.note.map(Note) });
            }
            if self.context.monotonic_ms() >= DISK_PATIENCE_MS {
                return None;
            }
            let waiting = format!("it waits for node {}, which has written the journal last", head.noted_node_id);
            monitor.state.send_modify(|state| state.shortfall = Some(waiting));
            tokio::time::sleep(WATCH_PAUSE).await;
        }
    }

    /// Asks the node that was away at the start for its note, and disputes the journal if that shows an older copy.
    pub(super) async fn check_late_disk(&mut self) -> Result<(), Error> {
        let (context, last) = (self.context, &self.last.entry.head);
        let Some(head) = self.writer.unverified(last).filter(|_| context.monitor.notebook().is_some()) else {
            return Ok(());
        };
        let (node_id, time_ms) = (head.noted_node_id, head.time_ms);
        let ask = async {
            // A request for a node that is away or was removed would wait for its address until the timeout.
            let brokers = context.quick.metadata(Topics::None).await.ok()?.brokers;
            if brokers.contains_key(&node_id) { journal_status_of(&context.quick, node_id).await } else { None }
        };
        let answer = tokio::time::timeout(LATE_DISK_TIMEOUT, ask).await;
        let disk =
            answer.ok().flatten().and_then(|status| Some(Disk { id: status.disk_id?, note: status.note.map(Note) }));
        if disk.is_some_and(|disk| self.writer.on_late_disk(disk)) {
            dispute::against_older_disk(&context.chain, last, node_id, time_ms).await?;
        }
        Ok(())
    }

    /// Keeps a refusal, or its end, on the disk before it is reported.
    async fn conclude(&self, verdict: Result<(), Refusal>, last: &Head) -> Result<(), Error> {
        let refused_id = self.writer.refused_id();
        if let Some(notebook) = self.context.monitor.notebook().filter(|notebook| notebook.refused_id() != refused_id) {
            notebook.note_refusal(refused_id).await;
        }
        verdict.map_err(|_| self.older_copy(last))
    }

    fn older_copy(&self, head: &Head) -> Error {
        let what = format!(
            "{} has a journal with {}, which is ahead of this cluster: its disks are an older copy, or have lost data, or a \
             clone of them has started first and has taken the journal",
            self.context.repository.store.url(),
            newest_point(head)
        );
        Error::Journal { what, fix: OLDER_COPY }
    }

    fn refusal(&self, what: &str) -> Error {
        Error::Journal { what: format!("{} has {what}", self.context.repository.store.url()), fix: TAKE_OVER }
    }
}

fn newest_point(head: &Head) -> String {
    head.newest_number.map_or("no point".to_owned(), |_| format!("points up to {}", rfc3339(head.newest_ms)))
}
