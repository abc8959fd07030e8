//! The metadata of tables, and the decisions that change them. A table has the name of its topic, and outlives it.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{Accepted, Flaws, KeyScope, Kind, LACKS_DELETED_TOPIC, Mode, OpenFlaws, Reason, TABLE_CONFIG};
use crate::ids::{BrokerId, LogId, Offset, TimestampMs, TopicId};
use crate::metadata::record::{ConfigResourceKind, Record};
use crate::metadata::{Image, SharedMap};
use crate::rule::{Rule, upheld};

/// Follows the name of a table with [`Kind::Unchecked`] in its line of the status.
pub(crate) const UNCHECKED: &str = "has files that cannot be checked";

/// All tables of the cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tables {
    recorded: SharedMap<Arc<str>, Arc<Table>>,
    /// Follows the topic configs, so that no node has to search all topics.
    enabled: SharedMap<Arc<str>, ()>,
}

/// Replaces or removes a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TableRecord {
    pub name: String,
    pub table: Option<Arc<Table>>,
}

/// One creation of a table.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Table {
    /// Random. A rebuilt table has another.
    pub id: u64,
    pub phase: Phase,
    /// The reason why the writer waits or has stopped.
    pub trouble: Option<String>,
    /// The number of missed offsets that an operator has acknowledged.
    pub acknowledged_offsets: u64,
    /// An operator has acknowledged the wrong rows of the snapshots up to this one. 0 below level 13.
    pub acknowledged_sequence: i64,
    /// That does not cover the stale rows, because the key scope `partition` has hidden them from the operator.
    pub has_unseen_stale_rows: bool,
    /// An operator has switched this table off since it last had all records. Compaction has not waited for it meanwhile.
    pub was_off: bool,
    /// Its history has left rows whose records its topic may lack. False below level 14.
    pub has_older_rows: bool,
    pub head: Head,
}

/// The part of a table's state that operators change.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Phase {
    #[default]
    Running,
    Stopped,
    /// The writer passes the reasons for a stop, until the table has caught up.
    Resuming,
    /// The writer deletes the files and then the record. A table that is switched on keeps them for now, and begins again.
    Deleting,
}

/// The newest accepted commit.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Head {
    /// Below `tables.url`.
    pub directory: String,
    /// The URL of the metadata file; empty before the first commit.
    pub metadata_location: String,
    /// The number of that file; 0 with an external catalog.
    pub version: u64,
    /// The sequence number of the writer's last snapshot.
    pub sequence: i64,
    pub topic_id: TopicId,
    pub mode: Mode,
    /// The next offset of each partition. Before the first commit: the log start offsets at the creation, if they were known.
    pub offsets: Vec<Offset>,
    pub totals: Totals,
    pub committed_ms: TimestampMs,
    /// See [`Progress::complete_ms`](super::Progress::complete_ms), but 0 until the table has been complete once.
    pub complete_ms: TimestampMs,
}

/// The figures of a table.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Totals {
    pub rows: u64,
    pub bad_rows: u64,
    pub files: u64,
    pub bytes: u64,
    pub missed_offsets: u64,
    /// The rows of an upsert table whose key has another row or a deletion in another partition, at most.
    pub stale_rows: u64,
    /// Without it, `stale_rows` is no evidence that each key has one partition.
    pub has_counted_keys: bool,
    /// See [`Progress::has_guessed_order`](super::Progress::has_guessed_order). False once an operator has acknowledged it.
    pub has_guessed_order: bool,
    /// The default below level 13.
    pub flaws: Flaws,
}

/// A change that the writer asks for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Report {
    /// Records the directory before it gets a file.
    Create(Head),
    /// `guessed_sequence`: see [`Progress::guessed_sequence`](super::Progress::guessed_sequence); 0 if it is unknown.
    Commit {
        head: Head,
        guessed_sequence: i64,
    },
    /// The writer has no trouble. `is_complete`: it has read all partitions to their ends.
    Run {
        is_complete: bool,
    },
    Wait(Reason),
    Stop(Reason),
    Deleted,
}

/// A change that an operator asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Command {
    /// Deletes the table, and writes it again from the oldest record.
    Rebuild,
    /// Continues a stopped table with the rows that it has, or acknowledges the missing and wrong rows of a running one.
    Resume,
    /// Deletes a table that is switched off.
    Delete,
}

impl Tables {
    /// Returns the record of a table.
    pub fn table(&self, name: &str) -> Option<&Arc<Table>> {
        self.recorded.get(name)
    }

    /// Returns whether a topic of this name has its table switched on.
    pub fn is_enabled(&self, name: &str) -> bool {
        self.enabled.contains_key(name)
    }

    /// Returns the names of the tables that are recorded or switched on.
    pub fn names(&self) -> BTreeSet<&Arc<str>> {
        self.recorded.iter().map(|(name, _)| name).chain(self.enabled.iter().map(|(name, ())| name)).collect()
    }

    /// Returns a line for each table that needs an operator.
    pub fn troubles(&self) -> impl Iterator<Item = String> {
        let active = self.recorded.iter().filter(|(name, table)| {
            self.is_enabled(name)
                || table.phase == Phase::Deleting
                || table.lacks_deleted_topic()
                || table.has_damaged_file()
                || table.has_trouble(Kind::Unchecked)
                || table.has_open_loss()
        });
        active.filter_map(|(name, table)| match (table.phase, table.reason(), table.missed_offsets()) {
            _ if table.lacks_deleted_topic() => Some(format!("{name} {LACKS_DELETED_TOPIC}")),
            (phase, ..) if table.has_trouble(Kind::OtherCopy) => {
                let state = if phase == Phase::Stopped { "has stopped" } else { "waits" };
                Some(format!("{name} {state}, because {}", super::CLONE_HAS_RUN))
            }
            (Phase::Stopped, ..) => Some(format!("{name} has stopped")),
            _ if table.has_damaged_file() => Some(format!("{name} has a damaged file")),
            (.., 0) if table.has_trouble(Kind::Unchecked) => Some(format!("{name} {UNCHECKED}")),
            (.., 0) if table.has_trouble(Kind::Unguarded) => Some(format!("{name} {}", Kind::Unguarded.words())),
            (phase, _, missed @ 1..) if phase != Phase::Deleting && !self.is_enabled(name) => {
                Some(format!("{name} has missed {missed} offsets"))
            }
            (_, Some(_), _) => Some(format!("{name} waits")),
            (Phase::Running, None, missed @ 1..) => Some(format!("{name} has missed {missed} offsets")),
            _ => None,
        })
    }

    pub(crate) fn apply(&mut self, record: &Record) {
        match record {
            Record::Table(TableRecord { name, table: Some(table) }) => {
                self.recorded.insert(name.as_str().into(), Arc::clone(table));
            }
            Record::Table(TableRecord { name, table: None }) => _ = self.recorded.remove(name.as_str()),
            Record::Config(config)
                if config.name == TABLE_CONFIG && config.resource.kind == ConfigResourceKind::Topic =>
            {
                match config.value.as_deref().and_then(Mode::of_config) {
                    Some(_) => _ = self.enabled.insert(config.resource.name.as_str().into(), ()),
                    None => self.disable(&config.resource.name),
                }
            }
            _ => {}
        }
    }

    pub(crate) fn disable(&mut self, name: &str) {
        self.enabled.remove(name);
    }

    pub(crate) fn records_towards(&self, after: &Tables, records: &mut Vec<Record>) {
        for name in self.names().union(&after.names()).filter(|name| self.table(name) != after.table(name)) {
            records.push(Record::Table(TableRecord { name: name[..].into(), table: after.table(name).cloned() }));
        }
    }
}

impl Head {
    /// Returns this head with the files and rows of a later version, which may be that of another cluster. The topic and the
    /// offsets stay: they say which rows this cluster [may delete](super::Progress::unproven).
    #[must_use]
    pub fn showing(&self, later: Head) -> Head {
        let Head { metadata_location, version, committed_ms, totals, .. } = later;
        // A deletion counts its missed offsets in the record only.
        let totals = Totals { missed_offsets: totals.missed_offsets.max(self.totals.missed_offsets), ..totals };
        Head { metadata_location, version, committed_ms, totals, ..self.clone() }
    }
}

impl Table {
    /// Returns the number of missed offsets that no operator has acknowledged.
    pub fn missed_offsets(&self) -> u64 {
        self.head.totals.missed_offsets.saturating_sub(self.acknowledged_offsets)
    }

    /// Returns whether the check of the files has found a damaged one. That also counts while the table is switched off.
    pub fn has_damaged_file(&self) -> bool {
        self.has_trouble(Kind::DamagedFile)
    }

    /// Returns whether `head` may replace the recorded one. The store of a resuming table may have been restored.
    pub fn accepts(&self, head: &Head) -> bool {
        let is_newest = (head.version, head.sequence) >= (self.head.version, self.head.sequence);
        match self.phase {
            Phase::Running => is_newest || !upheld(Rule::TableVersionsOnlyGrow),
            Phase::Resuming => true,
            Phase::Stopped | Phase::Deleting => false,
        }
    }
}

impl Image {
    /// Returns the node that writes a table: the leader of partition 0, or without a topic any one node.
    pub fn table_writer(&self, name: &str) -> Option<BrokerId> {
        let Some(topic) = self.topic(name) else {
            let configured = self.brokers().find(|broker| self.succession().last() == Some(&broker.directory_id));
            return configured.or_else(|| self.active_brokers().next()).map(|broker| broker.id);
        };
        topic.partitions.get(&0).map(|partition| partition.leader).filter(|leader| *leader >= 0)
    }

    /// Returns the first offset of a partition that its table lacks; `None` without a table.
    pub fn table_offset(&self, log: LogId) -> Option<Offset> {
        let tables = Some(self.tables()).filter(|tables| !tables.enabled.is_empty())?;
        let topic = self.topic_by_id(log.topic).filter(|topic| tables.is_enabled(&topic.name))?;
        let table = tables
            .table(&topic.name)
            .filter(|table| table.head.topic_id == log.topic && table.phase != Phase::Deleting);
        Some(table.and_then(|table| table.head.offsets.get(log.partition as usize).copied()).unwrap_or(0))
    }

    /// Decides the report of `writer` on the table with this `id`.
    pub fn report_table(&self, name: &str, id: u64, writer: BrokerId, report: Report) -> Result<Vec<Record>, String> {
        if self.table_writer(name) != Some(writer) {
            return Err(format!("node {writer} no longer writes the table"));
        }
        let (mut table, report) = match (self.tables().table(name), report) {
            (None, Report::Create(head)) if self.tables().is_enabled(name) => {
                return Ok(self.replace_table(name, Some(Table { id, head, ..Table::default() })));
            }
            (Some(table), report) if table.id == id => (Table::clone(table), report),
            _ => return Err("the table was deleted or rebuilt".into()),
        };
        let noted = table.take_note();
        match (table.phase, report) {
            (Phase::Deleting, Report::Deleted) => return Ok(self.replace_table(name, None)),
            // The report of a turn that began before the deletion would erase its missed offsets.
            _ if table.lacks_deleted_topic() && !self.tables().is_enabled(name) => {
                return Err("the topic was deleted".into());
            }
            (_, Report::Commit { mut head, guessed_sequence }) if table.accepts(&head) => {
                if !self.is_level_13() {
                    head.totals.flaws = Flaws::default();
                }
                // A restored store repeats sequence numbers, and an idle table shows its old rows late.
                let (now, before) = (head.totals.flaws, table.head.totals.flaws);
                let is_news = (now.has_old_rows && !before.has_old_rows)
                    || now.mixed_columns > before.mixed_columns
                    || now.split_columns > before.split_columns;
                // A turn that began before `table resume` still reports the guesses that the record has had.
                let is_repeated = head.sequence > 0 && head.sequence == table.acknowledged_sequence && now == before;
                let adds_no_guess =
                    (1..=table.head.sequence).contains(&guessed_sequence) && head.sequence >= table.head.sequence;
                if is_repeated || adds_no_guess {
                    head.totals.has_guessed_order &= table.head.totals.has_guessed_order;
                }
                table.acknowledged_sequence = if is_news { 0 } else { table.acknowledged_sequence.min(head.sequence) };
                // The acknowledged offsets of a deleted topic or a rolled back snapshot must not hide later ones.
                let is_same = head.topic_id == table.head.topic_id
                    || self.topic(name).is_some_and(|topic| table.has_original_of(topic));
                if head.totals.missed_offsets < table.head.totals.missed_offsets || !is_same {
                    table.acknowledged_offsets = 0;
                }
                table.was_off &= head.complete_ms <= table.head.complete_ms;
                table.head = head;
            }
            (Phase::Running | Phase::Resuming, Report::Run { is_complete }) => {
                // The check of the files, which alone ends a damage, never reports a complete table.
                table.trouble = table.damage().filter(|_| is_complete);
                if is_complete {
                    table.phase = Phase::Running;
                }
            }
            (Phase::Running | Phase::Resuming | Phase::Deleting, Report::Wait(reason)) => {
                table.trouble = table.damage().filter(|_| !reason.has(Kind::DamagedFile)).or(Some(reason.into()));
            }
            (Phase::Running | Phase::Resuming, Report::Stop(reason)) => {
                (table.phase, table.trouble) = (Phase::Stopped, Some(table.with_damage(reason)));
            }
            _ => return Err("the table has changed meanwhile".into()),
        }
        table.put_note(noted);
        Ok(self.replace_table(name, Some(table)))
    }

    /// Decides the command of an operator.
    pub fn command_table(&self, name: &str, command: Command) -> Result<Vec<Record>, String> {
        let lacks_topic = self.tables().table(name).is_some_and(|table| table.lacks_deleted_topic());
        let has_open_loss = self.tables().table(name).is_some_and(|table| table.has_open_loss());
        match (command, self.tables().is_enabled(name)) {
            (Command::Resume, _) if lacks_topic || has_open_loss => {}
            (Command::Delete, true) => {
                return Err(format!(
                    "the table is switched on, and would be written again. First set {TABLE_CONFIG}=none on its topic"
                ));
            }
            (Command::Rebuild | Command::Resume, false) => {
                return Err(format!(
                    "the table is switched off. First set {TABLE_CONFIG} to append or upsert on its topic"
                ));
            }
            _ => {}
        }
        let Some(mut table) = self.tables().table(name).map(|table| Table::clone(table)) else { return Ok(Vec::new()) };
        let mut noted = table.take_note();
        match (command, table.phase) {
            (Command::Rebuild | Command::Delete, _) => (table.phase, table.trouble) = (Phase::Deleting, None),
            (Command::Resume, _) if lacks_topic => {
                (table.acknowledged_offsets, table.trouble) = (table.head.totals.missed_offsets, table.damage());
            }
            (Command::Resume, Phase::Stopped) => {
                noted = Some(noted.unwrap_or(Accepted::NONE).and_shown(table.reason().unwrap_or_default()));
                (table.phase, table.trouble) = (Phase::Resuming, table.damage());
            }
            (Command::Resume, Phase::Deleting) => {
                return Err("the table is being deleted, which cannot be undone".into());
            }
            (Command::Resume, Phase::Running)
                if table.missed_offsets() == 0
                    && !table.head.totals.has_guessed_order
                    && self.open_table_flaws(name) == OpenFlaws::default() =>
            {
                return Err("the table has not stopped, and has no missed offsets or wrong rows to acknowledge".into());
            }
            // It repeats the command for the stop, and the status has not shown the flaws yet.
            (Command::Resume, Phase::Resuming) if self.tables().is_enabled(name) => {}
            (Command::Resume, _) => {
                table.acknowledged_offsets = table.head.totals.missed_offsets;
                table.head.totals.has_guessed_order = false;
                if self.is_level_13() {
                    table.acknowledge_rows(
                        self.topic(name).map_or(KeyScope::Auto, |topic| KeyScope::of(&topic.configs)),
                    );
                }
            }
        }
        table.put_note(noted);
        Ok(self.replace_table(name, Some(table)))
    }

    fn replace_table(&self, name: &str, table: Option<Table>) -> Vec<Record> {
        let table = table.map(Arc::new);
        let has_changed = self.tables().table(name) != table.as_ref();
        Vec::from_iter(has_changed.then(|| Record::Table(TableRecord { name: name.into(), table })))
    }
}
