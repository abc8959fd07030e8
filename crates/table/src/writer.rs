//! The task of one table: when it takes a turn, what the turn does, and what follows a failure.

use std::convert::Infallible;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use chronik_client::OffsetQuery;
use chronik_runtime::clock::now_ms;
use chronik_runtime::task::catch_panic;
use chronik_state::backup::RESTORE_CONFIG;
use chronik_state::ids::{Offset, TimestampMs, TopicId};
use chronik_state::metadata::Topic;
use chronik_state::table::{
    FILES_PER_MERGE, FilePolicy, Head, KeyScope, Kind, Phase, Reason, Report, Standing, Table, TableSettings,
};
use chronik_units::time::rfc3339;
use tokio::time::{Instant, sleep, sleep_until};
use tracing::{debug, info, warn};

use crate::compare::has_other_history;
use crate::context::Context;
use crate::error::Trouble;
use crate::heartbeat;
use crate::ingest::{Ends, Ingested};
use crate::inherited;
use crate::names;
use crate::open::OpenTable;
use crate::owner;
use crate::replaced::Replaced;
use crate::rewrite::Settled;
use crate::set_back;
use crate::strangers;
use crate::tables::{Tables, address};

const RETRY_PAUSE_MIN: Duration = Duration::from_millis(100);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(15);
/// Shorter failures, such as an election, are not reported.
const REPORTED_AFTER: Duration = Duration::from_secs(3);
const RETENTION_CHECK_MS_MAX: i64 = 3_600_000;
/// One merge can fill each of the size classes in turn.
const REWRITES_PER_TURN: usize = 5;
const SCHEMAS_PAUSE: Duration = Duration::from_millis(400);
/// The wait of a mirror for its schemas is reported after so long, besides two rounds of its link.
const SCHEMAS_REPORTED_AFTER_MS: i64 = 15_000;
const LACKS_SCHEMAS: &str = "the link has not copied the schemas of its source yet. `link status` shows the state of __schemas. If the source is \
     lost, open its mirrors with `link failover`";

/// The work that the metadata give to this node for one table.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Assignment {
    Write(TopicId, TableSettings),
    Delete,
}

pub(crate) struct Writer {
    context: Rc<Context>,
    name: Arc<str>,
    /// The last turn has left the table and its record equal. Without new records, the next need not load it.
    is_published: bool,
    /// The sum of the unclean epochs of the partitions at the last step.
    unclean_epochs: i64,
    has_failed_commit: bool,
    /// The table's directory has the mark of this node.
    has_claimed: bool,
    /// Since the claim, the directory was found without the mark of another copy of this node.
    has_no_leftover: bool,
    /// The phase in which no other cluster with this table has shown that it lives.
    watched_in: Option<Phase>,
    /// A term has begun, and its sweep has not ended.
    owes_sweep: bool,
    sweep_due_ms: Option<TimestampMs>,
    rewrite_due_ms: Option<TimestampMs>,
    /// The time at which the files of the table are compared with the store.
    verify_due: Instant,
    /// The sequence number at which no rewrite was due.
    rewritten_sequence: i64,
    settled: Settled,
    failing_since: Option<Instant>,
    /// The ends of a mirror that is read only so far, once the link has copied the schemas of that time.
    held_ends: Option<Ends>,
    /// The oldest high watermarks that an open transaction keeps the table from, with their time.
    awaited: Option<(TimestampMs, Vec<Offset>)>,
    /// It outlasts the assignment.
    replaced: Replaced,
}

impl Assignment {
    pub(crate) fn of(tables: &Tables, name: &str) -> Option<Assignment> {
        let image = tables.handles.metadata.borrow_image();
        match image.tables().table(name).map(|table| table.phase) {
            _ if image.table_writer(name) != Some(tables.handles.config.node_id) => None,
            Some(Phase::Stopped) => None,
            Some(Phase::Deleting) => Some(Assignment::Delete),
            _ => {
                let topic = image.topic(name).filter(|topic| !topic.configs.contains_key(RESTORE_CONFIG))?;
                Some(Assignment::Write(topic.id, TableSettings::of(&topic.configs)?))
            }
        }
    }
}

impl Writer {
    /// Carries out the assignments of a table, until this node has none.
    pub(crate) async fn run(context: Rc<Context>, name: Arc<str>) {
        let mut replaced = Replaced::default();
        while let Some(assignment) = Assignment::of(&context.tables, &name) {
            replaced.postpone();
            let mut writer = Writer {
                context: Rc::clone(&context),
                name: Arc::clone(&name),
                is_published: false,
                unclean_epochs: 0,
                has_failed_commit: false,
                has_claimed: false,
                has_no_leftover: false,
                watched_in: None,
                owes_sweep: false,
                sweep_due_ms: None,
                rewrite_due_ms: context.config().upkeep.then_some(0),
                verify_due: Instant::now(),
                rewritten_sequence: 0,
                settled: Settled::default(),
                failing_since: None,
                held_ends: None,
                awaited: None,
                replaced,
            };
            writer.follow(assignment).await;
            replaced = writer.replaced;
            context.tables.complete_ms.lock().remove(&name);
        }
        context.keep_keys(&name, None);
    }

    async fn follow(&mut self, assignment: Assignment) {
        let mut images = self.context.tables.handles.metadata.subscribe();
        let mut urgent = self.context.tables.urgent.subscribe();
        loop {
            self.context.tables.urgent.send_if_modified(|names| names.remove(&*self.name));
            let known_losses = self.present_unclean_epochs();
            let (began, record) = (Instant::now(), self.context.tables.record(&self.name));
            let (context, name) = (Rc::clone(&self.context), Arc::clone(&self.name));
            let result = {
                let step = pin!(self.step(assignment, record.clone()));
                tokio::select! {
                    biased;
                    result = catch_panic(step) => result,
                    never = Box::pin(report_silent_store(&context, &name)) => match never {},
                }
            };
            self.context.end_turn(&self.name);
            let next =
                match result.unwrap_or_else(|panic| Err(Trouble::Wait(format!("the writer has failed: {panic}")))) {
                    Ok(pause) => began + pause,
                    Err(trouble) => {
                        self.is_published = false;
                        let pause = self.on_trouble(record.as_deref(), trouble).await;
                        Instant::now() + pause
                    }
                };
            let has_changed = |_: &()| Assignment::of(&self.context.tables, &self.name) != Some(assignment);
            // A loss is noticed before the next interval, in which the topic may be deleted.
            let has_news = |_: &()| has_changed(&()) || self.present_unclean_epochs() != known_losses;
            tokio::select! {
                biased;
                _ = images.wait_for(has_news) => {}
                _ = urgent.wait_for(|names| names.contains(&*self.name)) => {}
                () = sleep_until(next) => {}
            }
            if has_changed(&()) {
                return;
            }
        }
    }

    fn present_unclean_epochs(&self) -> Option<i64> {
        let image = self.context.tables.handles.metadata.borrow_image();
        image.topic(&self.name).map(|topic| sum_of_unclean_epochs(topic))
    }

    /// Returns the time from its start to the next step.
    async fn step(&mut self, assignment: Assignment, record: Option<Arc<Table>>) -> Result<Duration, Trouble> {
        let (context, name) = (&self.context, &self.name);
        inherited::refresh(context).await?;
        match (assignment, record) {
            (Assignment::Write(topic_id, settings), Some(record)) => {
                return self.write(record, topic_id, settings).await;
            }
            (Assignment::Write(topic_id, TableSettings { mode, key_scope, .. }), None) => {
                let offsets = match context.tables.handles.metadata.image().topic_by_id(topic_id).cloned() {
                    Some(topic) => context.tables.source.offsets(&topic, OffsetQuery::EARLIEST).await,
                    None => return Ok(Duration::ZERO),
                };
                let is_patient = self.failing_since.is_none_or(|since| since.elapsed() < REPORTED_AFTER);
                let offsets = match offsets.into_iter().collect::<Result<Vec<_>, _>>() {
                    // The other leaders of a new topic may not know it yet.
                    Err(reason) if is_patient => return Err(Trouble::Wait(reason)),
                    offsets => offsets.unwrap_or_default(),
                };
                let id = self.replaced.next_id.take().unwrap_or_else(|| names::new_id() as u64);
                let mut head =
                    Head { directory: names::directory(name, id), topic_id, mode, offsets, ..Head::default() };
                // With the scope `topic`, a first copy that meets a gap guesses all rows.
                if key_scope != KeyScope::Topic || !mode.is_upsert() {
                    head.totals.flaws.guessed_rows = self.replaced.doubtful_rows;
                }
                context.tables.report(name, id, Report::Create(head)).await?;
                self.replaced.doubtful_rows = 0;
                if context.standing() == Standing::Copy {
                    context.own_tables.borrow_mut().insert(id);
                }
                info!(topic = %name, mode = mode.name(), "table created");
                warn_of_namesake(&context.tables, name);
            }
            (Assignment::Delete, Some(record)) if record.phase == Phase::Deleting => {
                // A partition may have failed since the command, or an older node has accepted that.
                context.tables.check_rebuild(name).await?;
                if context.config().store.is_some() || record.head.sequence > 0 {
                    context.create_root().await?;
                    let catalog = context.catalog()?;
                    let has_other_rows = has_other_history(&context.tables, catalog, name, &record).await?;
                    let is_rebuild = context.tables.handles.metadata.image().tables().is_enabled(name);
                    let marks =
                        catalog.warehouse().store().list(&format!("{}/metadata", record.head.directory)).await?;
                    strangers::release(context, &marks).await?;
                    if !has_other_rows && !is_rebuild {
                        strangers::check_deletion(context, &marks).await?;
                    }
                    let rival = owner::rival(context, &record).await?;
                    let image = context.tables.handles.metadata.image();
                    // The table was switched off or on meanwhile.
                    if image.tables().table(name).is_none_or(|now| (now.id, now.phase) != (record.id, record.phase))
                        || image.tables().is_enabled(name) != is_rebuild
                    {
                        return Ok(Duration::ZERO);
                    }
                    drop(image);
                    if let Some(mark) = rival.as_ref().filter(|_| !has_other_rows && !is_rebuild) {
                        return Err(Trouble::Wait(format!(
                            "another copy of a node's data directory, or another host, has written the table, so its files \
                             stay. If this cluster is a copy of another, give it another `tables.url`. If no other cluster \
                             needs the table, delete {mark}"
                        )));
                    }
                    if has_other_rows {
                        set_back::note_topic(context, record.head.topic_id).await?;
                    }
                    if has_other_rows || rival.is_some() {
                        self.replaced.next_id = None;
                        warn!(
                            topic = %name,
                            "the table in {} stays, because it has records that this cluster lacks, or a copy of a node has written it. Delete it, also from an external catalog, if no other cluster writes it",
                            catalog.warehouse().url_of(&record.head.directory)
                        );
                    } else if is_rebuild {
                        self.replaced.keep(context, name, &record).await?;
                    } else {
                        if inherited::hold(context).is_some() {
                            let objects = catalog.warehouse().store().list(&record.head.directory).await?;
                            inherited::check_deletion(context, &objects)?;
                        }
                        (self.replaced.next_mapping, self.replaced.doubtful_rows) = (None, 0);
                        self.replaced.delete(context, name, &record).await?;
                        catalog
                            .drop_table(&address(name, &record))
                            .await
                            .map_err(|error| Trouble::Wait(error.to_string()))?;
                    }
                }
                context.tables.report(name, record.id, Report::Deleted).await?;
                context.own_tables.borrow_mut().remove(&record.id);
                self.replaced.postpone();
                info!(topic = %name, "table deleted");
            }
            (Assignment::Delete, _) => {}
        }
        Ok(Duration::ZERO)
    }

    async fn write(
        &mut self,
        record: Arc<Table>,
        topic_id: TopicId,
        settings: TableSettings,
    ) -> Result<Duration, Trouble> {
        self.await_standing(&record).await?;
        self.replaced.mark(&self.context, &record).await?;
        let tables = Arc::clone(&self.context.tables);
        let Some(topic) = tables.handles.metadata.image().topic_by_id(topic_id).cloned() else {
            return Ok(Duration::ZERO);
        };
        let Some(ends) = self.ends(&topic).await? else { return Ok(SCHEMAS_PAUSE) };
        // After a loss the logs may end exactly where the table does, so only a turn notices it.
        let unclean_epochs = sum_of_unclean_epochs(&topic);
        self.is_published &= std::mem::replace(&mut self.unclean_epochs, unclean_epochs) == unclean_epochs;
        let has_all = ends.offsets.iter().map(Result::as_ref).eq(record.head.offsets.iter().map(Ok));
        if self.context.suspected_tables.borrow_mut().remove(&record.id) {
            self.verify_due = Instant::now();
        }
        let has_upkeep = is_due(self.rewrite_due_ms) || is_due(self.sweep_due_ms) || self.verify_due <= Instant::now();
        let is_idle = has_all && self.is_published && !has_upkeep && !self.context.is_copy_for(record.id);
        let former_verify_due = self.verify_due;
        let turn = if is_idle { Ok(Ingested::default()) } else { self.turn(&record, &topic, settings, &ends).await };
        if turn.as_ref().is_ok_and(|ingested| !ingested.has_more && ingested.failure.is_none()) {
            self.note_complete(&record, &ends);
        }
        let lacks_schemas = matches!(turn, Err(Trouble::LacksSchemas));
        let is_held = ends.has_schemas && tables.link_with_schemas(&topic).is_some();
        if lacks_schemas || (is_held && turn.as_ref().is_ok_and(|ingested| ingested.has_more)) {
            self.held_ends = Some(ends);
        }
        if lacks_schemas {
            return Ok(SCHEMAS_PAUSE);
        }
        let Ingested { has_more, failure } = turn?;
        let pause = Duration::from_millis(if has_more { 0 } else { settings.interval_ms.unsigned_abs() });
        if let Some(reason) = failure {
            let retry_pause = self.on_trouble(Some(&record), Trouble::Wait(reason)).await;
            return Ok(if has_more { pause } else { retry_pause });
        }
        let hazard = self.hazard(&record).await?.or_else(|| early_expiry(&record, settings));
        // A silent store may have been reported during the turn.
        let reported = tables.record(&self.name).filter(|now| now.id == record.id).unwrap_or(Arc::clone(&record));
        // The check of the files ends its own troubles.
        let is_of_check = self.has_damaged_file() || reported.has_trouble(Kind::Unchecked);
        let has_recovered =
            reported.reason().is_some() && reported.reason() != hazard.as_ref().map(Reason::as_str) && !is_of_check;
        let runs_again = has_recovered || (record.phase == Phase::Resuming && !has_more);
        if runs_again {
            tables.report(&self.name, record.id, Report::Run { is_complete: !has_more }).await?;
            info!(topic = %self.name, "the table is written again");
        }
        if let Some(reason) = hazard.filter(|_| (runs_again || reported.reason().is_none()) && !self.has_damaged_file())
        {
            tables.report(&self.name, record.id, Report::Wait(reason)).await?;
        }
        self.failing_since = None;
        // The record of this turn's commit may show new flaws.
        if let Some(newest) = tables.record(&self.name).filter(|newest| newest.id == record.id && !has_more)
            && self.replaced.is_due(&self.context, &self.name, &newest, settings.key_scope)
        {
            // A file may have been lost since an earlier turn has found them all. Only a success moves that time.
            if self.verify_due == former_verify_due {
                self.verify_due = Instant::now();
            } else {
                self.replaced.expire(&self.context, &self.name, &newest).await;
            }
        }
        Ok(pause)
    }

    /// Returns the reason why a copy of this node would not leave the table alone. It holds up no rows.
    async fn hazard(&mut self, record: &Table) -> Result<Option<Reason>, Trouble> {
        let mut leftover = None;
        if self.has_claimed && !self.has_no_leftover {
            leftover = owner::leftover(&self.context, record).await?;
            self.has_no_leftover = leftover.is_none();
        }
        Ok(leftover.or_else(|| heartbeat::silence(&self.context)))
    }

    /// Waits until the node knows whether it is a clone. A table is taken over only from a cluster that no longer runs.
    async fn await_standing(&mut self, record: &Table) -> Result<(), Trouble> {
        let context = Rc::clone(&self.context);
        if record.head.sequence == 0 {
            context.create_root().await?;
        }
        heartbeat::until_known(&context).await?;
        let is_own = context.own_tables.borrow().contains(&record.id);
        let begins_resuming = record.phase == Phase::Resuming && self.watched_in != Some(Phase::Resuming);
        if record.head.sequence > 0 && (begins_resuming || self.watched_in.is_none()) {
            owner::yield_to_original(&context, record).await?;
        }
        if begins_resuming && !is_own {
            heartbeat::take_over(&context).await?;
        }
        self.watched_in = Some(record.phase);
        Ok(())
    }

    /// Notes the time at which the table, having read up to `ends`, had all records, also those behind an open transaction.
    fn note_complete(&mut self, record: &Table, ends: &Ends) {
        let has_read = |offsets: &[Offset]| {
            offsets.iter().zip(&ends.offsets).all(|(offset, end)| end.as_ref().is_ok_and(|end| end >= offset))
        };
        let mut times = self.context.tables.complete_ms.lock();
        let first_ms = if record.head.complete_ms > 0 { record.head.complete_ms } else { ends.asked_ms };
        let complete_ms = times.entry(Arc::clone(&self.name)).or_insert(first_ms);
        if has_read(&ends.high_watermarks) {
            (*complete_ms, self.awaited) = (ends.asked_ms, None);
            return;
        }
        if let Some((asked_ms, _)) = self.awaited.take_if(|(_, offsets)| has_read(offsets)) {
            *complete_ms = asked_ms;
        }
        if self.awaited.is_none() {
            self.awaited = Some((ends.asked_ms, ends.high_watermarks.clone()));
        }
    }

    /// Returns the offsets up to which the next turn reads; `None` while a mirror waits for its schemas.
    async fn ends(&mut self, topic: &Topic) -> Result<Option<Ends>, Trouble> {
        let (tables, asked_ms) = (&self.context.tables, now_ms());
        let link = tables.link_with_schemas(topic);
        let Some((held, link)) = self.held_ends.take().zip(link) else {
            let keys_move = KeyScope::of(&topic.configs) == KeyScope::Topic;
            let is_upsert = TableSettings::of(&topic.configs).is_some_and(|settings| settings.mode.is_upsert());
            // Asked first, so that only an open transaction keeps the stable offsets below them.
            let high_watermarks = tables.source.high_watermarks(topic).await;
            let high_watermarks = Vec::from_iter(high_watermarks.into_iter().map(|end| end.unwrap_or(0)));
            let offsets = tables.source.offsets(topic, OffsetQuery::LATEST).await;
            // Asked second, so that it covers each record that was written before one that this turn reads.
            let written = match keys_move {
                true => tables.source.written_offsets(topic).await,
                // A tombstone in another partition may be later than a record behind an open transaction.
                false if is_upsert && offsets.len() > 1 => {
                    offsets.iter().zip(&high_watermarks).map(|(end, high)| Some(end.clone().ok()?.max(*high))).collect()
                }
                false => offsets.iter().map(|end| end.clone().ok()).collect(),
            };
            return Ok(Some(Ends { offsets, asked_ms, high_watermarks, has_schemas: link.is_none(), written }));
        };
        if held.has_schemas || tables.has_schemas_of(link, held.asked_ms).await == Some(true) {
            return Ok(Some(Ends { has_schemas: true, ..held }));
        }
        let is_late = asked_ms - held.asked_ms > SCHEMAS_REPORTED_AFTER_MS + 2 * link.sync_interval.as_millis() as i64;
        self.held_ends = Some(held);
        if is_late { Err(Trouble::LacksSchemas) } else { Ok(None) }
    }

    async fn turn(
        &mut self,
        record: &Arc<Table>,
        topic: &Topic,
        settings: TableSettings,
        ends: &Ends,
    ) -> Result<Ingested, Trouble> {
        let context = Rc::clone(&self.context);
        let turn = context.turn(Some(topic.id)).await;
        let explain = |trouble: Trouble| heartbeat::explain(&context, record.id, trouble);
        let loaded =
            OpenTable::load(&context, Arc::clone(&self.name), Arc::clone(record), topic.id, settings.mode).await;
        let mut table = loaded.map_err(explain)?;
        if table.progress.sequence == 0 {
            self.replaced.recall_mapping(&context, record).await.map_err(explain)?;
        }
        self.replaced.next_mapping.take_if(|_| table.progress.sequence > 0);
        if let Some(mapping) = &self.replaced.next_mapping {
            table.mapping = mapping.clone();
        }
        if table.progress.sequence == 0 {
            table.progress.keep_doubts(settings.key_scope);
        }
        table.compare_unrecorded(topic).await.map_err(explain)?;
        if context.is_copy_for(record.id) {
            return Err(Trouble::Stop(heartbeat::cloned()));
        }
        // A table that is ahead of its record first stops for its lost records, which says more.
        let is_recorded = table.progress.unrecorded(&record.head).next().is_none();
        if record.phase == Phase::Resuming || (!self.has_claimed && is_recorded) {
            self.has_claimed = owner::claim(&context, record).await?;
        }
        table.doubt_other_history(&ends.logs(topic))?;
        let loaded_sequence = table.progress.sequence;
        if self.has_failed_commit {
            // A catalog that refuses all commits must not cost a data file for each attempt.
            table.begin_term(Vec::new()).await?;
            (self.has_failed_commit, self.owes_sweep) = (false, true);
        }
        if table.progress.sequence > 0 && (!self.is_published || table.head() != record.head) {
            table.publish().await?;
        }
        let (missed_before, flaws_before) = (table.progress.missed_offsets, table.progress.row_flaws());
        let mut ingested = table.ingest(ends, !self.is_published).await?;
        if table.progress.sequence > loaded_sequence {
            context.moved_tables.borrow_mut().remove(&record.id);
        }
        if let offsets @ 1.. = table.progress.missed_offsets.saturating_sub(missed_before) {
            warn!(topic = %self.name, offsets, "records were deleted before the table got them");
        }
        let mut sweeping = None;
        if context.config().upkeep {
            ingested.note(self.rewrite(&mut table, settings).await)?;
        }
        if !self.is_published || table.progress.row_flaws() != flaws_before {
            ingested.note(Box::pin(table.end_mended_flaws()).await)?;
        }
        if context.config().upkeep {
            sweeping = context.sweeps.try_acquire().ok().filter(|_| self.owes_sweep || is_due(table.sweep_due_ms()));
            if sweeping.is_some() {
                self.owes_sweep = true;
                table.begin_term(table.expired_snapshots()).await?;
            }
        }
        context.keep_keys(&self.name, table.keys.take().zip(table.loaded.metadata.current_snapshot_id));
        drop(turn);
        if sweeping.is_some() {
            self.owes_sweep = !ingested.note(table.sweep().await)?;
        }
        if self.verify_due <= Instant::now() {
            ingested.note(table.verify_files().await.map(|next| self.verify_due = next))?;
        }
        self.sweep_due_ms = self.owes_sweep.then_some(0).or(table.sweep_due_ms()).filter(|_| context.config().upkeep);
        self.is_published = ingested.failure.is_none();
        Ok(ingested)
    }

    async fn rewrite(&mut self, table: &mut OpenTable<'_>, settings: TableSettings) -> Result<(), Trouble> {
        let commits = table.progress.sequence.abs_diff(self.rewritten_sequence);
        if commits < FILES_PER_MERGE as u64 && !is_due(self.rewrite_due_ms) && !table.has_sparse_file() {
            return Ok(());
        }
        self.rewrite_due_ms = Some(0);
        let policy =
            FilePolicy { file_bytes: self.context.budget.file_bytes as u64, retention_ms: settings.retention_ms };
        for _ in 0..REWRITES_PER_TURN {
            if !table.rewrite(policy, &mut self.settled).await? {
                self.rewritten_sequence = table.progress.sequence;
                self.rewrite_due_ms = settings.retention_ms.map(|ms| now_ms() + (ms / 10).min(RETENTION_CHECK_MS_MAX));
                break;
            }
        }
        Ok(())
    }

    /// That trouble stays in the record until the check of the files ends it.
    fn has_damaged_file(&self) -> bool {
        self.context.tables.check_undamaged(&self.name).is_err()
    }

    /// Logs and reports a trouble. Returns the pause before the next attempt.
    async fn on_trouble(&mut self, record: Option<&Table>, trouble: Trouble) -> Duration {
        let failing = self.failing_since.get_or_insert_with(Instant::now).elapsed();
        self.has_failed_commit |= matches!(trouble, Trouble::Commit(_));
        let is_stop = matches!(trouble, Trouble::Stop(_));
        let reason = match trouble {
            Trouble::Wait(text) | Trouble::Commit(text) => Reason::plain(&text),
            Trouble::WaitAsCopy(reason) | Trouble::Stop(reason) => reason,
            Trouble::LacksSchemas => Reason::plain(LACKS_SCHEMAS),
        };
        let text = reason.as_str();
        debug!(topic = %self.name, "a turn of the table has failed: {text}");
        let is_due = failing >= REPORTED_AFTER && !self.has_damaged_file();
        if is_stop || is_due {
            self.replaced.postpone();
        }
        if let Some(record) = record.filter(|record| is_stop || (is_due && record.reason() != Some(text))) {
            let (report, state) = if is_stop {
                (Report::Stop(reason.clone()), "has stopped")
            } else {
                (Report::Wait(reason.clone()), "waits")
            };
            // After a failure, the next attempt reports it.
            if self.context.tables.report(&self.name, record.id, report).await.is_ok()
                && (is_stop || record.reason().is_none())
            {
                warn!(topic = %self.name, "the table {state}: {text}");
            }
        }
        (failing / 2).clamp(RETRY_PAUSE_MIN, RETRY_PAUSE_MAX)
    }
}

impl Ingested {
    /// Returns whether upkeep has succeeded. A file that cannot be merged or deleted does not hold up new rows.
    fn note(&mut self, upkeep: Result<(), Trouble>) -> Result<bool, Trouble> {
        match upkeep {
            Err(Trouble::Wait(reason)) => {
                self.failure.get_or_insert(reason);
                Ok(false)
            }
            other => other.map(|()| true),
        }
    }
}

/// Runs beside a step, which fails only after several attempts of a request have timed out.
async fn report_silent_store(context: &Context, name: &str) -> Infallible {
    loop {
        sleep(REPORTED_AFTER).await;
        if let Some(store) = context.catalog().ok().map(|catalog| catalog.warehouse().store())
            && store.is_silent()
            && let Some(record) = context.tables.record(name).filter(|record| record.reason().is_none())
        {
            let text = format!(
                "the store {} has answered no request for `tier.request_timeout`. Check the store, and the network to it",
                store.url()
            );
            if context.tables.report(name, record.id, Report::Wait(Reason::plain(&text))).await.is_ok() {
                warn!(topic = %name, "the table waits: {text}");
            }
        }
    }
}

fn early_expiry(record: &Table, settings: TableSettings) -> Option<Reason> {
    record.may_have_expired_early(settings, now_ms()).then(|| {
        Reason::of(Kind::EarlyExpiry, &format!(
            ", because a clock has shown {} while the table was written. Check the clocks of the \
             nodes. `table rebuild` brings back the rows whose records the topic has, and earlier snapshots may have the others",
            rfc3339(record.head.committed_ms)
        ))
    })
}

fn warn_of_namesake(tables: &Tables, name: &str) {
    let image = tables.handles.metadata.image();
    let names = image.tables().names();
    if let Some(other) = names.iter().find(|other| other[..] != *name && other.eq_ignore_ascii_case(name)) {
        warn!(
            topic = %name,
            "the name differs only in case from that of the table {other}, so DuckDB takes both for one table within a query. Read one of them by its location"
        );
    }
}

fn sum_of_unclean_epochs(topic: &Topic) -> i64 {
    topic.partitions.values().map(|partition| i64::from(partition.unclean_epoch)).sum()
}

fn is_due(time_ms: Option<TimestampMs>) -> bool {
    time_ms.is_some_and(|time_ms| time_ms <= now_ms())
}
