//! The continuous backup as the rest of the node sees it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use chronik_backup::follow::{GAP_SHOWN_MS, Monitor, Notebook, Notes};
use chronik_client::To;
use chronik_client::backup::{JournalStatus, LogEnd};
use chronik_controller::cluster::Cluster;
use chronik_controller::metadata::{Metadata, raft_id};
use chronik_log::Storage;
use chronik_log::mark::{BACKED_UP, JOURNAL_AT, JOURNAL_NOTE, JOURNAL_REFUSED};
use chronik_operations::backup_query::{ask, status_query};
use chronik_runtime::clock::now_ms;
use chronik_runtime::config::Config;
use chronik_runtime::config::backup::BackupConfig;
use chronik_runtime::shutdown::Shutdown;
use chronik_state::backup::deletion::FinalEnd;
use chronik_state::backup::descent::Note;
use chronik_state::health::Health;
use chronik_state::ids::TopicId;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tracing::warn;

use crate::faults::RestoreFaults;

/// Container runtimes kill a process ten seconds after they have asked it to stop.
const LAST_POINT_TIMEOUT: Duration = Duration::from_secs(7);
/// In a cluster the next metadata leader goes on, unless all nodes stop.
pub const LAST_POINT_TIMEOUT_IN_CLUSTER: Duration = Duration::from_secs(2);
/// A request to the store is repeated for so long before the status shows its failure.
pub(crate) const STORE_PATIENCE: Duration = Duration::from_secs(5);
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
const LEADERSHIP_POLL: Duration = Duration::from_millis(200);
const GAPS_SHOWN_MAX: usize = 10;
const KNOWN_WRITERS_MAX: usize = 64;

/// The parts that the continuous backup uses.
pub struct JournalHandles {
    pub config: Arc<Config>,
    pub shutdown: Arc<Shutdown>,
    pub metadata: Arc<Metadata>,
    /// That of `data_dir`.
    pub storage: Arc<Storage>,
    /// `None` on a single node.
    pub cluster: Option<Arc<Cluster>>,
    pub cluster_id: String,
    pub directory_id: [u8; 16],
    pub restore_faults: Arc<RestoreFaults>,
}

pub struct Journal {
    pub(crate) node: JournalHandles,
    pub(crate) config: BackupConfig,
    pub(crate) monitor: Monitor,
    pub(crate) writes_since: Mutex<Option<Instant>>,
    /// The last point that was known to restore, or else the time since which the cluster waits for its first.
    pub(crate) covered_ms: Mutex<Option<i64>>,
    /// The cluster has had a journal at the configured URL.
    pub(crate) had_journal: Mutex<bool>,
    /// The node or its metadata leader has run without that journal, and it has seen no point of it since.
    pub(crate) has_paused: Mutex<bool>,
    /// See [`JournalStatus::former_failure`].
    pub(crate) former_failure: Mutex<Option<String>>,
    /// The last writers of this node, and of the metadata leaders that it has followed.
    pub(crate) known_writers: Mutex<Vec<u64>>,
    /// The node has nothing more to restore.
    pub(crate) may_serve: watch::Sender<bool>,
}

impl Journal {
    /// See [`Monitor::note_reload`].
    pub fn note_reload(&self) {
        self.monitor.note_reload();
    }

    /// Returns none without `backup.continuous` or `backup.restore_from`, and on a read-only follower.
    pub fn new(node: JournalHandles) -> Option<Arc<Journal>> {
        let place = read_place(&node);
        let config = node.config.backup.clone().filter(|_| !node.config.follows())?;
        let may_restore = config.restores_if_empty || config.source.is_some();
        let mark = BACKED_UP.peek(node.storage.disk(), &node.config.data_dir);
        let hash = url_hash(&config.store.location.to_string());
        let metadata = Arc::clone(&node.metadata);
        Some(Arc::new(Journal {
            had_journal: Mutex::new(place.map(paused) == Some(paused(hash))),
            has_paused: Mutex::new(place.is_some_and(|place| place != hash)),
            monitor: Monitor::of_node(Box::new(move || metadata.image().deletions().clone()), read_notebook(&node)),
            writes_since: Mutex::new((node.cluster.is_none() && !may_restore).then(Instant::now)),
            covered_ms: Mutex::new(mark.ok().flatten()),
            former_failure: Mutex::default(),
            known_writers: Mutex::default(),
            may_serve: watch::Sender::new(!may_restore),
            node,
            config,
        }))
    }

    /// Returns false if the node only restores an empty cluster, and has no journal of its own.
    pub fn is_continuous(&self) -> bool {
        self.config.is_continuous
    }

    /// Returns when the node may accept clients.
    pub async fn until_restored(&self) {
        let _ = self.may_serve.subscribe().wait_for(|may_serve| *may_serve).await;
    }

    /// Stores one more point, if this node is the writer.
    pub async fn write_last_point(&self) {
        if self.writes_since.lock().is_none() {
            return;
        }
        let limit = if self.node.cluster.is_some() { LAST_POINT_TIMEOUT_IN_CLUSTER } else { LAST_POINT_TIMEOUT };
        match timeout(limit, self.monitor.flush()).await {
            Ok(Ok(())) => {}
            Ok(Err(reason)) => warn_of_last_point(Some(reason)),
            Err(_) => warn_of_last_point(self.monitor.state().shortfall),
        }
    }

    /// Waits until the journal has these closed topics up to their ends. Returns those of which it may lack records.
    pub async fn drain(
        &self,
        ends: &BTreeMap<TopicId, Vec<Option<FinalEnd>>>,
        deadline: tokio::time::Instant,
    ) -> Vec<TopicId> {
        self.monitor.drain(ends, deadline).await
    }

    /// Waits until the writer on this node has stored these partitions up to their ends.
    pub async fn save(&self, ends: &[LogEnd], deadline: tokio::time::Instant) {
        self.monitor.save(ends, deadline).await;
    }

    /// Waits for a point from after this call, unless the writer fails.
    pub async fn catch_up(&self, deadline: tokio::time::Instant) {
        let _ = tokio::time::timeout_at(deadline, self.monitor.next_point()).await;
    }

    pub fn status(&self) -> JournalStatus {
        let writing_ms = self.writes_since.lock().map(|since| since.elapsed().as_millis() as i64);
        let since_ms = now_ms() - GAP_SHOWN_MS;
        // A restore needs every gap that no entry has, however old. Only the writer knows which these are.
        let deletions = self.monitor.deleted_topics(if writing_ms.is_some() { i64::MIN } else { since_ms });
        let unstored = self.monitor.deleted_topics(since_ms).into_iter().filter_map(|deleted| deleted.gap);
        let (state, now_ms) = (self.monitor.state(), now_ms());
        let stored = state.gaps.iter().filter(|(time_ms, _)| *time_ms > since_ms).map(|(_, gap)| gap.clone());
        let mut gaps = Vec::from_iter(stored.chain(unstored));
        let more = gaps.len().saturating_sub(GAPS_SHOWN_MAX);
        gaps.drain(..more);
        gaps.extend(
            (more > 0)
                .then(|| format!("and at least {more} before these, which `backup verify` lists once they are stored")),
        );
        let (lag_ms, known_ms) = (state.lag_ms(now_ms), self.covered_ms.lock().map_or(0, |time_ms| now_ms - time_ms));
        let disk = self.monitor.notebook().map(Notebook::disk);
        JournalStatus {
            url: self.config.store.location.to_string(),
            interval_ms: self.config.interval_ms as i64,
            writing_ms,
            lag_ms,
            uncovered_ms: writing_ms.filter(|_| lag_ms.is_none()).map(|writing_ms| writing_ms.max(known_ms)),
            writer_id: state.writer_id,
            checked_ms: state.checked_ms,
            check_failure: state.check_failure,
            damage: state.damage,
            dispute: state.dispute,
            expiry_refusal: state.expiry_refusal,
            expiry_hold: state.expiry_hold,
            point_ms: state.point_ms,
            newest_ms: state.newest_ms,
            oldest_ms: state.oldest_ms,
            trouble: state.failure.or(state.shortfall),
            is_stopped: state.is_stopped,
            base_failure: state.base_failure,
            gap: (!gaps.is_empty()).then(|| gaps.join("; ")),
            deletions,
            drains_deletions: self.node.metadata.image().is_level_13(),
            disk_id: disk.map(|disk| disk.id),
            note: disk.and_then(|disk| disk.note).map(|note| note.0),
            has_paused: *self.has_paused.lock(),
            former_failure: self.former_failure.lock().clone(),
        }
    }

    /// Returns none if the metadata leader does not answer, and an empty status if it has no journal.
    pub(crate) async fn writers_status(&self, cluster: &chronik_client::Cluster) -> Option<JournalStatus> {
        let Some(leader) = self.other_leader() else { return Some(self.status()) };
        let answer = ask(&cluster.with_total_timeout(STATUS_TIMEOUT), To::Broker(leader), status_query()).await;
        Some(answer.ok()?.ok()?.status.unwrap_or_default())
    }

    /// Adds the problems of the backup, if this node is its writer.
    pub fn examine(&self, health: &mut Health) {
        let status = self.status();
        if status.writing_ms.is_some() {
            chronik_operations::status::backup::add_troubles(health, &status);
        }
    }

    pub fn gaps_total(&self) -> u64 {
        self.monitor.state().gaps_total
    }

    /// Returns the size of the journal's buffers, without those of a base.
    pub fn memory_bytes(&self) -> usize {
        self.monitor.memory_bytes()
    }

    /// Returns the term if this node leads the metadata.
    pub(crate) fn leading_term(&self) -> Option<i32> {
        match &self.node.cluster {
            Some(cluster) => cluster.leads().then(|| self.node.metadata.log_progress().term),
            None => Some(0),
        }
    }

    /// Returns the metadata leader if that is another node.
    pub fn other_leader(&self) -> Option<i32> {
        let own_id = self.node.config.node_id;
        self.node.cluster.as_ref()?.metadata_leader(own_id).filter(|leader| *leader != own_id)
    }

    /// Returns when [`Journal::leading_term`] is no longer `term`.
    pub(crate) async fn until_term_changes(&self, term: Option<i32>) {
        if self.node.cluster.is_none() {
            return std::future::pending().await;
        }
        while self.leading_term() == term {
            sleep(LEADERSHIP_POLL).await;
        }
    }

    pub(crate) fn note_writer(&self, id: Option<u64>) {
        let mut known = self.known_writers.lock();
        if let Some(id) = id.filter(|id| !known.contains(id)) {
            known.push(id);
        }
        if known.len() > KNOWN_WRITERS_MAX {
            known.remove(0);
        }
    }
}

/// Logs that a stop goes on although the journal may lack acknowledged records. `reason` is the writer's trouble.
pub fn warn_of_last_point(reason: Option<String>) {
    let reason = reason.as_deref().unwrap_or("the store or another node has not answered in time");
    warn!("the node stops without a last exact point in its backup: {reason}");
}

/// Returns none if the notes cannot be read: a missing note would make the disk an older copy.
fn read_notebook(node: &JournalHandles) -> Option<Notebook> {
    let note = JOURNAL_NOTE.peek(node.storage.disk(), &node.config.data_dir).ok()?;
    let refused_id = JOURNAL_REFUSED.peek(node.storage.disk(), &node.config.data_dir).ok()?;
    let kept = Notes { note: note.map(|note| Note(note as u64)), refused_id: refused_id.unwrap_or(0) as u64 };
    Some(Notebook::new(node.config.node_id, raft_id(node.directory_id), kept))
}

/// Returns the number of [`JOURNAL_AT`], and notes a pause there if this process does not write the journal of that URL.
fn read_place(node: &JournalHandles) -> Option<i64> {
    let (disk, data_dir) = (node.storage.disk(), &node.config.data_dir);
    let place = JOURNAL_AT.peek(disk, data_dir).ok().flatten()?;
    let config = node.config.backup.as_ref().filter(|config| config.is_continuous);
    let is_continued = config.is_some_and(|config| url_hash(&config.store.location.to_string()) == place);
    if config.is_none() && place != paused(place) {
        warn!(
            "the continuous backup is switched off on this node, and a restore from its journal cannot tell that the cluster has gone on"
        );
    }
    if !is_continued
        && place != paused(place)
        && let Err(error) = JOURNAL_AT.leave(disk, data_dir, paused(place))
    {
        warn!("the pause of the continuous backup is not on disk, so its journal may not report the gap: {error}");
    }
    Some(place)
}

/// Returns the form of a URL's hash that stands for a pause of its journal.
pub(crate) fn paused(hash: i64) -> i64 {
    hash & !0xffff
}

/// FNV-1a, which is the same in every version.
pub(crate) fn url_hash(url: &str) -> i64 {
    url.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
        as i64
}
