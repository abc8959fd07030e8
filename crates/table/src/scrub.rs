//! Reads the files of this node's tables in the background, and compares them with their checksums.
//!
//! The trouble in the table's record is the only memory of a damage, so it outlasts a restart. Only this task ends it.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use chronik_iceberg::{ManifestEntry, has_right_checksum, read_manifest, read_manifest_list};
use chronik_runtime::blocking::on_another_thread;
use chronik_runtime::clock::now_ms;
use chronik_state::ids::TimestampMs;
use chronik_state::table::{Kind, Phase, Reason, Report, Table};
use chronik_table_rows::check_file;
use chronik_tier::ErrorKind;
use tokio::time::{Instant, sleep};
use tracing::{debug, info, warn};

use crate::catalog::{Catalog, CatalogError};
use crate::context::Context;
use crate::error::Trouble;
use crate::names;
use crate::open::unsigned;
use crate::tables::address;

/// For all tables of a node together.
const BYTES_PER_SECOND: f64 = (8 << 20) as f64;
/// After so much, the next table is checked.
const STEP_BYTES: u64 = 8 << 20;
/// A larger file is read within the memory of a turn.
const SMALL_BYTES: u64 = 1 << 20;
/// The pause after a round is so many times its length, within the bounds below.
const PAUSE_FACTOR: u32 = 100;
const PAUSE_MAX: Duration = Duration::from_secs(24 * 3600);
const DIRECTORY: Pace = Pace { file_bytes_min: 4 << 10, pause_min: Duration::from_secs(5) };
/// A bucket charges for each request.
const BUCKET: Pace = Pace { file_bytes_min: 1 << 20, pause_min: Duration::from_secs(60) };
const TICK: Duration = Duration::from_secs(1);
const BUSY_TICK: Duration = Duration::from_millis(10);
/// A file that the store lists is reported once so many reads in a row have failed.
const FAILED_READS_MAX: u32 = 3;
/// The store or the catalog is reported once so many checks in a row have not reached it.
const FAILED_CHECKS_MAX: u32 = 12;
const ELSEWHERE: &str = "does not lie below `tables.url`. Set that key to its former place, or use `table delete`";

#[derive(Clone, Copy)]
struct Pace {
    /// A smaller file counts as so large.
    file_bytes_min: u64,
    pause_min: Duration,
}

/// One pass over the files that a table had at its beginning.
struct Round {
    table_id: u64,
    due: Instant,
    /// The URLs and sizes of the Parquet files that are left.
    pending: Vec<(String, u64)>,
    began_ms: TimestampMs,
    /// That of the table's record at the beginning.
    sequence: i64,
    bytes: u64,
    failed_reads: u32,
    failed_checks: u32,
    failed_repairs: u32,
    /// A file of this round's snapshot is missing or cut off, which the writer reports.
    has_lost_file: bool,
}

struct Scrubbed<'a> {
    context: &'a Context,
    catalog: &'a Catalog,
    name: &'a str,
    record: &'a Table,
    pace: Pace,
}

/// The reason why a step has ended early. The first text is the URL of a file, if there are two.
enum Fault {
    /// Nothing is known about the files, but readers may get them, as when another program has written a manifest.
    Unknown(String),
    /// The store or the catalog does not answer, or refuses. A writer reports that itself.
    Unreachable(String, String),
    /// The table lies at a former `tables.url`, where it may be whole. A writer reports that itself.
    Elsewhere(String),
    /// The file is missing, or has another size. A writer reports that itself, and may have replaced the file.
    Lost(String, String),
    /// The store lists the file, but does not return it. That is no evidence of damage.
    Unreadable(String, String),
    Damaged(String, String),
}

/// Runs until the thread of the tables ends.
pub(crate) async fn run(context: Rc<Context>) {
    let mut rounds: BTreeMap<Arc<str>, Round> = BTreeMap::new();
    loop {
        let records = context.tables.scrubbed();
        rounds.retain(|name, round| records.get(name).is_some_and(|record| record.id == round.table_id));
        context.tables.checked_ms.lock().retain(|name, _| rounds.contains_key(name.as_str()));
        for (name, listed) in &records {
            let round = rounds.entry(Arc::clone(name)).or_insert_with(|| Round::new(listed.id));
            // The steps of other tables may have taken long.
            let record = context.tables.record(name).filter(|record| record.id == listed.id);
            let Some(record) = record.filter(|_| round.due <= Instant::now()) else { continue };
            let catalog = match context.catalog() {
                Ok(catalog) => catalog,
                Err(trouble) => {
                    round.due = Instant::now() + BUCKET.pause_min;
                    if let Trouble::Wait(cause) = trouble {
                        round.on_outage(&context, name, &record.head.metadata_location, &cause).await;
                    }
                    continue;
                }
            };
            let pace = if catalog.warehouse().url_of("").starts_with("file:") { DIRECTORY } else { BUCKET };
            let table = Scrubbed { context: &context, catalog, name, record: &record, pace };
            match round.step(&table).await {
                Ok(()) => round.failed_checks = 0,
                Err(fault) => round.on_fault(&table, fault).await,
            }
        }
        let is_busy = rounds.values().any(|round| round.due <= Instant::now());
        sleep(if is_busy { BUSY_TICK } else { TICK }).await;
    }
}

impl Round {
    fn new(table_id: u64) -> Round {
        let due = Instant::now() + TICK;
        Round {
            table_id,
            due,
            pending: Vec::new(),
            began_ms: 0,
            sequence: 0,
            bytes: 0,
            failed_reads: 0,
            failed_checks: 0,
            failed_repairs: 0,
            has_lost_file: false,
        }
    }

    async fn step(&mut self, table: &Scrubbed<'_>) -> Result<(), Fault> {
        let (tables, record) = (&table.context.tables, table.record);
        if record.has_damaged_file() {
            for (url, bytes) in table.files().await?.iter().filter(|(url, _)| record.has_damage_in(url)) {
                table.check(url, *bytes).await?;
            }
            let reported = tables.report(table.name, record.id, Report::Run { is_complete: false }).await;
            reported.map_err(Fault::unknown)?;
            info!(topic = %table.name, "the damaged file of the table is whole again, or no longer used");
            *self = Round::new(record.id);
            return Ok(());
        }
        let has_failed = self.failed_checks > 0 || self.failed_reads > 0;
        if self.pending.is_empty() {
            (self.began_ms, self.sequence, self.bytes) = (now_ms(), record.head.sequence, 0);
            (self.pending, self.has_lost_file) = (table.files().await?, false);
            // A node that restarts often would never reach the last files.
            self.pending.sort_by_cached_key(|_| names::new_id());
        }
        let end_bytes = self.bytes.saturating_add(STEP_BYTES);
        while self.bytes < end_bytes {
            let Some((url, bytes)) = self.pending.last().cloned() else { break };
            match table.check(&url, bytes).await {
                Err(Fault::Lost(..)) if table.has_writer() => {
                    self.has_lost_file |= self.sequence == record.head.sequence;
                    table.wake_writer();
                }
                Err(Fault::Lost(..)) if self.sequence != record.head.sequence => {}
                checked => checked?,
            }
            self.pending.pop();
            self.failed_checks = 0;
            (self.bytes, self.failed_reads) = (self.bytes.saturating_add(bytes.max(table.pace.file_bytes_min)), 0);
        }
        if self.pending.is_empty() {
            if !self.has_lost_file {
                tables.checked_ms.lock().insert(table.name.to_owned(), self.began_ms);
            }
            let pause = reading_time(self.bytes).saturating_mul(PAUSE_FACTOR);
            self.due = Instant::now() + pause.clamp(table.pace.pause_min, PAUSE_MAX);
            if !self.repair_hint(table).await {
                return Ok(());
            }
        }
        // After a restart, only a whole round is sure to include the file that has failed.
        let is_unchecked = tables.record(table.name).is_some_and(|newest| newest.has_trouble(Kind::Unchecked));
        if is_unchecked && (has_failed || self.pending.is_empty()) {
            tables.report(table.name, record.id, Report::Run { is_complete: false }).await.map_err(Fault::unknown)?;
            info!(topic = %table.name, "the files of the table can be read again");
        }
        Ok(())
    }

    /// The store may have refused to show the last commit to readers, and no writer is left to repeat that. Returns false after a failure.
    async fn repair_hint(&mut self, table: &Scrubbed<'_>) -> bool {
        let is_wanted =
            |now: &Arc<Table>| now.id == self.table_id && now.phase == Phase::Running && !table.has_writer();
        let Some(now) = table.context.tables.record(table.name).filter(is_wanted) else { return true };
        let Err(error) = table.catalog.keep_published(&address(table.name, &now)).await else {
            self.failed_repairs = 0;
            return true;
        };
        (self.failed_repairs, self.due) =
            (self.failed_repairs.saturating_add(1), Instant::now() + table.pace.pause_min);
        if self.failed_repairs >= FAILED_READS_MAX {
            let rest = format!(
                ": version-hint.text cannot be read or replaced, so readers by location may miss rows: {:.300}",
                error.to_string()
            );
            self.report_unchecked(table.context, table.name, &rest).await;
        }
        false
    }

    async fn on_fault(&mut self, table: &Scrubbed<'_>, fault: Fault) {
        self.due = Instant::now() + table.pace.pause_min;
        self.failed_reads =
            if matches!(fault, Fault::Unreadable(..)) { self.failed_reads.saturating_add(1) } else { 0 };
        let is_unreadable = self.failed_reads > 0;
        let (url, cause) = match fault {
            Fault::Unknown(cause) => {
                debug!(topic = %table.name, "the files of the table cannot be checked: {cause}");
                return;
            }
            Fault::Unreachable(url, cause) => {
                self.on_outage(table.context, table.name, &url, &cause).await;
                return;
            }
            Fault::Elsewhere(url) => {
                if !table.has_writer() {
                    self.report_unchecked(table.context, table.name, &format!(": {url} {ELSEWHERE}")).await;
                }
                return;
            }
            Fault::Lost(..) if table.has_writer() => return table.wake_writer(),
            Fault::Unreadable(..) if self.failed_reads < FAILED_READS_MAX => return,
            Fault::Lost(url, cause) | Fault::Unreadable(url, cause) | Fault::Damaged(url, cause) => (url, cause),
        };
        if table.record.has_damage_in(&url) {
            return;
        }
        if !table.still_uses(&url).await {
            self.pending.clear();
            return;
        }
        if is_unreadable {
            let rest = format!(": {FAILED_READS_MAX} reads of {url} in a row have failed: {cause:.300}");
            self.report_unchecked(table.context, table.name, &rest).await;
            return;
        }
        let rest = format!(
            " {url}: {cause:.300}. /iceberg refuses the table, because queries would fail or return wrong values. Restore the \
             file, or replace all rows with `table rebuild`"
        );
        self.report(table.context, table.name, Reason::of(Kind::DamagedFile, &rest)).await;
    }

    /// Reports a long outage for a table without a writer.
    async fn on_outage(&mut self, context: &Context, name: &str, url: &str, cause: &str) {
        debug!(topic = %name, "the files of the table cannot be reached: {cause}");
        // If that fails too, the outage is reported below.
        _ = context.create_local_root().await;
        let has_writer = context.tables.handles.metadata.image().tables().is_enabled(name);
        self.failed_checks = if has_writer { 0 } else { self.failed_checks.saturating_add(1) };
        if self.failed_checks >= FAILED_CHECKS_MAX {
            let rest = format!(": {FAILED_CHECKS_MAX} checks in a row have failed to reach {url}: {cause:.300}");
            self.report_unchecked(context, name, &rest).await;
        }
    }

    /// A damage says more, and so does the trouble of a writer that gets no rows.
    async fn report_unchecked(&self, context: &Context, name: &str, rest: &str) {
        let Some(record) = context.tables.settled(name) else { return };
        let has_writer = context.tables.handles.metadata.image().tables().is_enabled(name);
        let writer_waits = has_writer && !record.gets_rows();
        if !writer_waits && !record.has_damaged_file() && !record.has_trouble(Kind::Unchecked) {
            let rest =
                format!("{rest}. Queries may fail too. Correct the store or the catalog; the check repeats by itself");
            self.report(context, name, Reason::of(Kind::Unchecked, &rest)).await;
        }
    }

    /// After a failure, the next step finds the trouble again.
    async fn report(&self, context: &Context, name: &str, reason: Reason) {
        if context.tables.report(name, self.table_id, Report::Wait(reason.clone())).await.is_ok() {
            warn!(topic = %name, "{}", reason.as_str());
        }
    }
}

impl Scrubbed<'_> {
    /// The writer looks for lost files in a turn, and its next one may be an hour away.
    fn wake_writer(&self) {
        self.context.suspected_tables.borrow_mut().insert(self.record.id);
        self.context.tables.urgent.send_modify(|names| _ = names.insert(self.name.to_owned()));
    }

    /// Checks the metadata file and the manifests of the current snapshot, and returns the Parquet files that a writer has added to it.
    async fn files(&self) -> Result<Vec<(String, u64)>, Fault> {
        let location = &self.record.head.metadata_location;
        if self.catalog.warehouse().key_of(location).is_err() {
            return Err(Fault::Elsewhere(location.clone()));
        }
        let loaded = self.catalog.load(&address(self.name, self.record)).await.map_err(|error| match error {
            CatalogError::Damaged(url) => Fault::Damaged(url, "its checksum does not match".to_owned()),
            CatalogError::Invalid(cause) => Fault::Lost(location.clone(), cause.replacen(location.as_str(), "it", 1)),
            CatalogError::Unavailable(cause) | CatalogError::Refused(cause) => {
                Fault::Unreachable(location.clone(), cause)
            }
        })?;
        let loaded =
            loaded.ok_or_else(|| Fault::Lost(location.clone(), "the table is missing in its catalog".to_owned()))?;
        let list = loaded.metadata.current_snapshot().map(|snapshot| snapshot.manifest_list.clone());
        drop(loaded);
        let Some(list) = list else { return Ok(Vec::new()) };
        let (manifests, mut files) = (read_manifest_list(&self.read_avro(&list).await?), Vec::new());
        for manifest in manifests.map_err(|error| Fault::undecodable(&list, error))? {
            let entries = read_manifest(&self.read_avro(&manifest.path).await?, &manifest);
            let entries = entries.map_err(|error| Fault::undecodable(&manifest.path, error))?;
            let live = entries.into_iter().filter(ManifestEntry::is_live).map(|entry| entry.file);
            let own = live.filter(|file| names::parse(&file.path).is_some());
            files.extend(own.map(|file| (file.path, unsigned(file.size_bytes))));
        }
        Ok(files)
    }

    /// Since the round began, the writer or another program may have replaced the file, or an operator deleted the table.
    async fn still_uses(&self, url: &str) -> bool {
        let is_listed = match self.files().await {
            Ok(files) => files.iter().any(|(listed, _)| listed == url),
            Err(Fault::Lost(manifest, _) | Fault::Unreadable(manifest, _) | Fault::Damaged(manifest, _)) => {
                manifest == url
            }
            Err(Fault::Unknown(_) | Fault::Unreachable(..) | Fault::Elsewhere(_)) => false,
        };
        is_listed && self.context.tables.settled(self.name).is_some()
    }

    async fn check(&self, url: &str, size_bytes: u64) -> Result<(), Fault> {
        let turn = if size_bytes > SMALL_BYTES { Some(self.context.turn(None).await) } else { None };
        let checked = match self.read(url).await? {
            bytes if bytes.len() as u64 != size_bytes => {
                Err(Fault::Lost(url.to_owned(), "it has another size than it was written with".to_owned()))
            }
            bytes => on_another_thread(move || check_file(bytes))
                .await
                .map_err(|error| Fault::Damaged(url.to_owned(), error.to_string())),
        };
        drop(turn);
        sleep(reading_time(size_bytes.max(self.pace.file_bytes_min))).await;
        checked
    }

    async fn read_avro(&self, url: &str) -> Result<Bytes, Fault> {
        let bytes = self.read(url).await?;
        sleep(reading_time(bytes.len() as u64)).await;
        let damaged = || Fault::Damaged(url.to_owned(), "its checksum does not match".to_owned());
        has_right_checksum(&bytes).then_some(bytes).ok_or_else(damaged)
    }

    async fn read(&self, url: &str) -> Result<Bytes, Fault> {
        let warehouse = self.catalog.warehouse();
        let key = warehouse.key_of(url).map_err(Fault::unknown)?;
        let error = match warehouse.store().read(&key).await {
            Ok(bytes) => return Ok(bytes),
            Err(error) => error,
        };
        if error.kind == ErrorKind::NotFound {
            return Err(Fault::Lost(url.to_owned(), "it is missing".to_owned()));
        }
        warehouse.store().head(&key).await.map_err(|error| Fault::Unreachable(url.to_owned(), error.to_string()))?;
        Err(Fault::Unreadable(url.to_owned(), error.to_string()))
    }

    fn has_writer(&self) -> bool {
        self.context.tables.handles.metadata.image().tables().is_enabled(self.name)
    }
}

impl Fault {
    fn unknown(cause: impl std::fmt::Display) -> Fault {
        Fault::Unknown(cause.to_string())
    }

    /// The damage may have taken the header with the checksum. Another program may write a manifest that only it can read.
    fn undecodable(url: &str, cause: impl std::fmt::Display) -> Fault {
        match names::parse(url) {
            Some(_) => Fault::Damaged(url.to_owned(), cause.to_string()),
            None => Fault::unknown(cause),
        }
    }
}

fn reading_time(bytes: u64) -> Duration {
    Duration::from_secs_f64(bytes as f64 / BYTES_PER_SECOND)
}
