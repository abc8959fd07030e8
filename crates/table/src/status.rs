//! The state and the figures of tables, for commands, the console and the metrics.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use chronik_client::OffsetQuery;
use chronik_runtime::clock::now_ms;
use chronik_state::clock::is_ahead;
use chronik_state::ids::LogId;
use chronik_state::metadata::Image;
use chronik_state::table::{KeyScope, Kind, OpenFlaws, Phase, RETENTION_CONFIG, Table, TableSettings, Totals};
use chronik_units::time::rfc3339;
use futures_util::future::{join_all, join3};
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};

use crate::requests::Request;
use crate::tables::{Tables, may_be_from_backup};

const TIMEOUT: Duration = Duration::from_secs(3);
/// Each question is a connection to each leader.
const QUESTIONS_MAX: usize = 16;
const ISOLATED: &str = "no metadata leader answers this node, so its figures may be old. Ask another node";
const OLD_FIGURES: &str =
    "the topic was restored, and the figures may be old until the writer has read the table's files";

/// A table as of its newest accepted commit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TableStatus {
    pub topic: String,
    /// `append` or `upsert`.
    pub mode: &'static str,
    /// `starting`, `running`, `waiting`, `stopped`, `off` or `deleting`.
    pub state: &'static str,
    /// The trouble of the table, with the next step.
    pub reason: Option<String>,
    pub writer: Option<i32>,
    pub location: Option<String>,
    pub metadata_location: Option<String>,
    pub rows: u64,
    pub bad_rows: u64,
    pub files: u64,
    pub bytes: u64,
    /// Offsets that were deleted before the table got them, and that no operator has acknowledged.
    pub missed_offsets: u64,
    /// Rows of an upsert table whose key has another row or a deletion in another partition, at most.
    pub stale_rows: u64,
    /// Rows that a first copy may have taken from an older record of their key, at most. 0 once they are acknowledged.
    pub guessed_rows: u64,
    /// Stable offsets that the table lacks; `None` unless all leaders have answered.
    pub behind_offsets: Option<u64>,
    /// The table has all records that are older than this; `None` until it has been complete once, also after a clock was ahead.
    pub behind_ms: Option<i64>,
    pub was_complete: bool,
    pub committed_ms: Option<i64>,
    /// All rows are those of an earlier topic of this name, and the present one is no restore of it.
    pub has_earlier_topic: bool,
    /// The beginning of the last check that has found all files whole; `None` until the present writer has completed one.
    pub checked_ms: Option<i64>,
}

impl Tables {
    /// Returns the status of those of `topics` that have a table. It asks the writers and the leaders.
    pub async fn status(&self, topics: &[String]) -> Vec<TableStatus> {
        let (image, deadline) = (self.handles.metadata.image(), Instant::now() + TIMEOUT);
        let mut all: Vec<TableStatus> = topics.iter().filter_map(|topic| recorded(&image, topic)).collect();
        if self.is_isolated() {
            for status in all.iter_mut().filter(|status| ["running", "starting"].contains(&status.state)) {
                (status.state, status.reason) = ("waiting", Some(ISOLATED.to_owned()));
            }
            return all;
        }
        let writers = BTreeSet::from_iter(all.iter().filter_map(|status| image.table_writer(&status.topic)));
        let places = Semaphore::new(QUESTIONS_MAX);
        let delays = Vec::from_iter(
            writers.into_iter().map(|writer| timeout_at(deadline, self.ask(writer, Request::default()))),
        );
        let lags = Vec::from_iter(
            all.iter().map(|status| timeout_at(deadline, self.behind_offsets(&image, &status.topic, &places))),
        );
        let unread = Vec::from_iter(
            all.iter().map(|status| timeout_at(deadline, self.unread_while_off(&image, &status.topic, &places))),
        );
        let (responses, lags, unread) = join3(join_all(delays), join_all(lags), join_all(unread)).await;
        for (status, line) in all.iter_mut().zip(unread) {
            status.reason = also(status.reason.take().into_iter().chain(line.ok().flatten()));
        }
        let (mut delays, mut checks) = (BTreeMap::<String, i64>::new(), BTreeMap::<String, i64>::new());
        for response in responses.into_iter().flatten().flatten() {
            delays.extend(response.delays_ms);
            checks.extend(response.checked_ms);
        }
        for (status, lag) in all.iter_mut().zip(lags) {
            let lag = lag.ok().flatten();
            status.checked_ms = checks.get(&status.topic).copied();
            status.behind_offsets = lag.map(|(offsets, _)| offsets);
            status.behind_ms =
                if lag.is_some_and(|(_, has_all)| has_all) { Some(0) } else { delay_ms(status, &delays) };
        }
        all
    }

    /// Returns the status of the tables whose writer is this node, without `behind_offsets`. It asks no other node.
    pub fn own_status(&self) -> Vec<TableStatus> {
        let (image, delays) = (self.handles.metadata.image(), self.delays_ms());
        let own = image
            .tables()
            .names()
            .into_iter()
            .filter(|name| image.table_writer(name) == Some(self.handles.config.node_id));
        own.filter_map(|name| recorded(&image, name))
            .map(|status| TableStatus { behind_ms: delay_ms(&status, &delays), ..status })
            .collect()
    }

    /// Names the offsets that a table lacks which is switched off. It may have been behind at that time.
    async fn unread_while_off(&self, image: &Image, name: &str, places: &Semaphore) -> Option<String> {
        let (topic, table) = image.topic(name).zip(image.tables().table(name))?;
        if image.tables().is_enabled(name) || table.phase == Phase::Deleting || table.head.topic_id != topic.id {
            return None;
        }
        let _place = places.acquire().await;
        let ends = Vec::from_iter(self.source.high_watermarks(topic).await.into_iter().map(Result::ok));
        let offsets = table.lacked_offsets(topic.id, &ends);
        (offsets > 0).then(|| {
            format!("the table lacks the last offsets of its topic ({offsets}), and retention does not wait until it is switched on")
        })
    }

    /// Also returns whether the table has all records. Those in and behind an open transaction have no stable offsets.
    async fn behind_offsets(&self, image: &Image, name: &str, places: &Semaphore) -> Option<(u64, bool)> {
        let (topic, table) = image.topic(name).zip(image.tables().table(name))?;
        if table.phase != Phase::Running || table.head.topic_id != topic.id || table.head.sequence == 0 {
            return None;
        }
        let _place = places.acquire().await;
        let ends = self.source.offsets(topic, OffsetQuery::LATEST).await;
        // A table beyond the end of a log is not complete: that log was truncated.
        let lags = (0..).zip(ends.clone()).map(|(partition, end)| {
            u64::try_from(end.ok()? - image.table_offset(LogId { topic: topic.id, partition })?).ok()
        });
        let offsets = lags.sum::<Option<u64>>()?;
        Some((offsets, offsets == 0 && self.source.high_watermarks(topic).await == ends))
    }
}

fn delay_ms(status: &TableStatus, delays: &BTreeMap<String, i64>) -> Option<i64> {
    delays.get(&status.topic).copied().filter(|_| status.was_complete).or(status.behind_ms)
}

fn recorded(image: &Image, name: &str) -> Option<TableStatus> {
    let settings = image.topic(name).and_then(|topic| TableSettings::of(&topic.configs));
    let table = image.tables().table(name).cloned().or_else(|| settings.map(|_| Default::default()))?;
    let head = Some(&table.head).filter(|head| head.sequence > 0);
    let is_active =
        settings.is_some() || table.phase == Phase::Deleting || table.lacks_deleted_topic() || table.has_damaged_file();
    let is_active =
        is_active || table.has_trouble(Kind::Unchecked) || (table.phase == Phase::Stopped && table.has_open_loss());
    let writer = image.table_writer(name).filter(|_| is_active);
    let no_writer = || writer.is_none().then(|| "partition 0 has no leader, which would write the table".to_owned());
    let trouble = table.reason().map(str::to_owned).or_else(no_writer).filter(|_| is_active);
    let may_be_old = may_be_from_backup(image, name, &table);
    let state = match table.phase {
        Phase::Deleting => "deleting",
        _ if !is_active => "off",
        Phase::Stopped => "stopped",
        _ if table.lacks_deleted_topic() => "stopped",
        _ if trouble.is_some() => "waiting",
        Phase::Running if head.is_some() && !may_be_old => "running",
        Phase::Running | Phase::Resuming => "starting",
    };
    let mode = settings.filter(|_| head.is_none()).map_or(table.head.mode, |settings| settings.mode);
    let Totals { rows, bad_rows, files, bytes, .. } = table.head.totals;
    let own_topic = image.topic(name).filter(|topic| settings.is_some() || topic.id == table.head.topic_id);
    let stale_rows = table.stale_rows(own_topic.map_or(KeyScope::Auto, |topic| KeyScope::of(&topic.configs)));
    let has_namesake = own_topic.is_none() && image.topic(name).is_some_and(|topic| !table.has_original_of(topic));
    // `table resume` acknowledges them also beside a trouble, so the text has to name them then.
    let flaws = match settings {
        _ if ["stopped", "deleting"].contains(&state) => None,
        Some(_) if table.phase != Phase::Running => None,
        Some(settings) => flaws(&table, image.open_table_flaws(name), settings.key_scope),
        None => flaws_while_off(&table, stale_rows, has_namesake),
    };
    let complete_ms = settings.and(head).map(|head| head.complete_ms).filter(|ms| *ms > 0);
    let for_readers = head
        .filter(|_| ["running", "off"].contains(&state))
        .into_iter()
        .flat_map(|head| wrong_dates(head.committed_ms).into_iter().chain(cut_location(&head.metadata_location)));
    let has_retention =
        own_topic.and_then(|topic| topic.configs.get(RETENTION_CONFIG)).is_some_and(|ms| ms.trim() != "-1");
    let is_paused = settings.is_none() || state == "stopped" || (state == "waiting" && !table.gets_rows());
    let unexpired = (has_retention && is_paused && state != "deleting").then(|| {
        let verb = if state == "waiting" && settings.is_some() { "rows may outlast" } else { "no row expires by" };
        format!("{verb} {RETENTION_CONFIG} while the table is {state}")
    });
    let old = (may_be_old && ["starting", "waiting"].contains(&state)).then(|| OLD_FIGURES.to_owned());
    let remarks = trouble.into_iter().chain(old).chain(flaws).chain(for_readers).chain(unexpired);
    Some(TableStatus {
        topic: name.to_owned(),
        mode: if mode.is_upsert() { "upsert" } else { "append" },
        state,
        reason: also(remarks),
        writer,
        location: head.and_then(|head| Some(head.metadata_location.rsplit_once("/metadata/")?.0.to_owned())),
        metadata_location: head.map(|head| head.metadata_location.clone()),
        rows,
        bad_rows,
        files,
        bytes,
        missed_offsets: table.missed_offsets(),
        stale_rows,
        guessed_rows: table.guessed_rows(),
        behind_offsets: None,
        behind_ms: complete_ms.filter(|ms| !is_ahead(*ms, now_ms())).map(|ms| now_ms().saturating_sub(ms).max(0)),
        was_complete: complete_ms.is_some(),
        committed_ms: head.map(|head| head.committed_ms),
        checked_ms: None,
        has_earlier_topic: image
            .topic(name)
            .is_some_and(|topic| head.is_some() && topic.id != table.head.topic_id && !table.has_original_of(topic)),
    })
}

/// Iceberg's readers refuse times that go back, so each later snapshot repeats that of a clock that was ahead.
fn wrong_dates(committed_ms: i64) -> Option<String> {
    is_ahead(committed_ms, now_ms()).then(|| {
        format!(
            "the newest snapshot has the time {}, which lies in the future. Until then, a query as of a time misses rows, and \
             snapshots do not expire by their age. Check the clocks of the nodes. `table rebuild` gives the table their time",
            rfc3339(committed_ms)
        )
    })
}

/// Iceberg's locations escape nothing, and some readers parse them as URLs.
fn cut_location(location: &str) -> Option<String> {
    let delimiter = location.chars().find(|letter| ['#', '?'].contains(letter))?;
    Some(format!(
        "PyIceberg cannot read the table, because it cuts the location at `{delimiter}`. Set `tables.url` to a path without `#` and \
         `?`, and run `table rebuild`"
    ))
}

/// Describes how a running table differs from its topic. Bad and stale rows stay in the text after they were acknowledged.
fn flaws(table: &Table, open: OpenFlaws, key_scope: KeyScope) -> Option<String> {
    let (bad_rows, stale_rows, guessed_rows) =
        (table.head.totals.bad_rows, table.stale_rows(key_scope), table.guessed_rows());
    let fix = match key_scope {
        KeyScope::Topic => "`table rebuild` removes them",
        _ => {
            "For one row per key, set chronik.table.key.scope=topic and run `table rebuild`; \
              chronik.table.key.scope=partition accepts these rows"
        }
    };
    let missed = "records were deleted before the table got them";
    let guessed = format!(
        "the table has keys that may be in several partitions, and the topic does not record their order. Some rows \
         (up to {guessed_rows}) may be older than their key's last record or its deletion, if the clocks of the producers \
         differed, the timestamps were equal, or that record was removed. Produce such keys again"
    );
    let old = "version 0.13 has written rows of this table. They may have Debezium's placeholder for a value, a key that was \
               deleted in an added partition, a Protobuf value in another column, or a rounded JSON number. `table rebuild` \
               replaces them by the records that the topic still has";
    let mixed = "a column may have the values of two fields, because a name has passed from one to the other: a Protobuf \
                 name has had two numbers, an Avro alias has given a field the name of another or has freed a name for a new one, or the \
                 rebuild has not found a rename that the replaced table had, as in a deleted version. Tell such rows apart by `_schema_id`. Or the \
                 latest version types JSON without a schema ID, and an earlier one gave a property another unit of time, scale or encoding: \
                 the values of older records are then wrong. Give such a property a new name";
    let split = "the values of a field may lie in two columns, so a query of one misses rows: the field has got another type, as \
                 in `price_double` beside `price`, or another name that the table cannot follow, or two types of event \
                 give one name different types. Read both with `coalesce`, or by `_schema_id` if one also has another field. Or some \
                 rows had no schema with the field, and have it in `_raw` or `_text`, also after a rebuild without the version that had it: \
                 register a JSON Schema with the field for those without a schema ID, and run `table rebuild`. Or one column has \
                 a Protobuf number under two names, as after the rename of an enum value, or of a field within JSON text: query both names";
    let stale = format!(
        "keys are in several partitions, or the writer has restarted before it had caught up, so rows may be doubled or stale ({stale_rows}). {fix}"
    );
    let bad = format!("the table has bad rows ({bad_rows}). The column `_error` has the reason for each");
    let flaws = [
        (table.missed_offsets(), missed),
        (guessed_rows, guessed.as_str()),
        (u64::from(open.has_old_rows), old),
        (u64::from(open.may_mix_fields), mixed),
        (u64::from(open.may_split_fields), split),
        (stale_rows, stale.as_str()),
        (bad_rows, bad.as_str()),
    ];
    let present = Vec::from_iter(flaws.into_iter().filter(|(count, _)| *count > 0).map(|(_, text)| text));
    let is_open = table.missed_offsets() > 0 || guessed_rows > 0 || open != OpenFlaws::default();
    let acknowledgement = if is_open { ". `table resume` acknowledges that" } else { "" };
    (!present.is_empty()).then(|| present.join(". Also, ") + acknowledgement)
}

/// The same for a table that is switched off, or whose topic was deleted. Readers still get its rows.
fn flaws_while_off(table: &Table, stale_rows: u64, has_namesake: bool) -> Option<String> {
    let bad_rows = table.head.totals.bad_rows;
    let wrong = OpenFlaws { bad_rows, stale_rows, ..table.open_flaws(KeyScope::Auto) }.summary();
    let missed = "records were deleted before the table got them. `table resume` acknowledges that";
    let namesake = "the table has the rows of an earlier topic of this name, and gets none of the present one. \
                    Set chronik.table on that topic, or run `table delete`";
    let flaws = [
        table.has_open_loss().then(|| missed.to_owned()),
        has_namesake.then(|| namesake.to_owned()),
        wrong.map(|wrong| format!("the table {wrong}")),
    ];
    also(flaws.into_iter().flatten())
}

fn also(remarks: impl Iterator<Item = String>) -> Option<String> {
    remarks.reduce(|text, next| format!("{text}. Also, {next}"))
}
