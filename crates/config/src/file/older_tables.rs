//! The older tables `[raft.snapshots]` and `[raft.advanced]`. Their keys set the present keys, with a warning that names these.

use chronik_units::suggest::closest;
use toml::Spanned;
use toml::de::{DeString, DeTable, DeValue};

use super::{NOT_READ, Reader, advise, convert, type_name};
use crate::old_names::READ_ON;
use crate::problem::{Code, Problem};
use crate::schema::{KEYS, Key, MAX_APPEND_ENTRIES_SIZE};
use crate::settings::{Assignment, Origin};
use crate::value::{Kind, Value};

/// The table that contains both.
pub(super) const PARENT: &str = "raft";
const SNAPSHOTS: &str = "snapshots";
const ADVANCED: &str = "advanced";
/// The only key of `[raft.advanced]` that has no present key of its name.
const BATCH: &str = "batch_append_entries";

/// Returns whether `name` in `table` is one of the older tables.
pub(super) fn is_older_table(table: &str, name: &str) -> bool {
    table == PARENT && [SNAPSHOTS, ADVANCED].contains(&name)
}

impl Reader<'_> {
    /// Reads the older tables among the entries of `[raft]`, after its own keys.
    pub(super) fn older_tables(&mut self, raft: &DeTable<'_>) {
        for (name, value) in raft.iter().filter(|(name, _)| is_older_table(PARENT, name.get_ref())) {
            let path = format!("{PARENT}.{}", name.get_ref());
            let problem = match value.get_ref() {
                DeValue::Table(entries) => {
                    let fix = self.older_keys(name.get_ref(), entries);
                    Problem::warning(Code::OldName, format!("[{path}] is an old name; it still works"))
                        .why(READ_ON)
                        .fix(fix)
                }
                other => Problem::error(Code::WrongType, format!("`{path}` is a table, not {}", type_name(other)))
                    .fix("remove it, and set the keys of [raft] that `chronik-server config show` lists"),
            };
            self.problems.push((name.span().start, problem.at(self.place(&name.span(), ""))));
        }
    }

    /// Reads the keys of one table, and returns the text that names their present forms.
    fn older_keys(&mut self, table: &str, entries: &DeTable<'_>) -> String {
        let mut lines = Vec::new();
        let mut batch = None;
        for (name, value) in entries {
            let written = name.get_ref().as_ref();
            match keys_of(table).find(|(old, _)| *old == written) {
                Some((_, key)) => {
                    self.value(key, value);
                    lines.push(format!("for `{written}`, set `{}` in [{}]", key.name, key.table));
                }
                None if table == ADVANCED && written == BATCH => batch = Some(value),
                None => self.unknown_older_key(table, name, value),
            }
        }
        lines.extend(batch.and_then(|value| self.batch_append_entries(value)));
        if lines.is_empty() { "remove the table".to_owned() } else { lines.join("\n") }
    }

    /// `false` limits a Raft message to one entry, and overrides the file's limit in bytes.
    fn batch_append_entries(&mut self, value: &Spanned<DeValue<'_>>) -> Option<String> {
        let (key, span) = (&MAX_APPEND_ENTRIES_SIZE, value.span());
        match convert(Kind::Boolean, value.get_ref()) {
            Ok(Value::Boolean(true)) => {
                Some(format!("remove `{BATCH}`: entries are batched up to `{}` in [{PARENT}]", key.name))
            }
            Ok(_) => {
                self.assignments.retain(|assignment| assignment.key.path() != key.path());
                let origin = Origin::File { file: self.name.to_owned(), line: self.position(span.start).0 };
                self.assignments.push(Assignment { key, value: Value::Integer(0), origin });
                Some(format!(
                    "for `{BATCH} = false`, set `{} = 0` in [{PARENT}]; it overrides any other size",
                    key.name
                ))
            }
            Err(mismatch) => {
                let what = format!("`{PARENT}.{ADVANCED}.{BATCH}`: {}", mismatch.what);
                let problem = Problem::error(mismatch.reason.code(), what).at(self.place(&span, "")).fix(mismatch.fix);
                self.problems.push((span.start, problem));
                None
            }
        }
    }

    fn unknown_older_key(&mut self, table: &str, name: &Spanned<DeString<'_>>, value: &Spanned<DeValue<'_>>) {
        let (path, written) = (format!("{PARENT}.{table}"), name.get_ref().as_ref());
        let known = keys_of(table).map(|(old, _)| old).chain((table == ADVANCED).then_some(BATCH));
        let fix = match closest(written, known) {
            Some(near) => format!("did you mean `{near}`?"),
            None => advise(&path, written, value.get_ref()).fix,
        };
        let problem = Problem::error(Code::UnknownKey, format!("unknown key `{path}.{written}`"));
        self.problems.push((name.span().start, problem.at(self.place(&name.span(), "")).why(NOT_READ).fix(fix)));
    }
}

/// Returns each name that an older table accepts, with the key that it sets.
fn keys_of(table: &str) -> impl Iterator<Item = (&'static str, &'static Key)> {
    KEYS.iter().filter_map(move |key| match (table, key.table) {
        (SNAPSHOTS, PARENT) => Some((key.name.strip_prefix("snapshot_")?, *key)),
        (ADVANCED, PARENT | "replication") if key.only_in_cluster => Some((key.name, *key)),
        _ => None,
    })
}
