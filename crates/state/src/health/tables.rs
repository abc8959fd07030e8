//! The problem of tables that lack records, or have wrong rows.

use alloc::format;
use alloc::string::{String, ToString};

use super::problems::EXAMPLES_MAX;
use super::{Examination, Problem, Severity};

/// A broker config that is returned only by name, with a line for each table in trouble.
pub const TABLE_TROUBLES_CONFIG: &str = "chronik.table.troubles";

impl Examination {
    /// A node reports a line of [`Image::table_troubles`](crate::metadata::Image::table_troubles).
    pub fn table_trouble(&mut self, line: &str) {
        self.table_troubles.insert(line.split(' ').next().unwrap_or(line).to_string(), line.to_string());
    }
}

pub(super) fn problem(examination: &Examination) -> Option<Problem> {
    let count = examination.table_troubles.len();
    let has_clone = examination.table_troubles.values().any(|line| line.ends_with(crate::table::CLONE_HAS_RUN));
    let cause = if has_clone { format!(": {}", crate::table::CLONE_HAS_RUN) } else { String::new() };
    let are_whole =
        examination.table_troubles.values().all(|line| line.ends_with(crate::table::Kind::Unguarded.words()));
    let are_unchecked = examination.table_troubles.values().all(|line| line.ends_with(crate::table::UNCHECKED));
    let are_elsewhere = examination.table_troubles.values().all(|line| line.ends_with(crate::table::OUTSIDE_URL));
    (count > 0).then(|| Problem {
        severity: Severity::Degraded,
        code: "INCOMPLETE_TABLES",
        title: match count {
            _ if are_whole => "the store does not protect tables from a copy of their writer's disk".to_string(),
            _ if are_unchecked => "the files of tables cannot be read from their store or catalog".to_string(),
            _ if are_elsewhere => "a node cannot serve or write tables that lie outside its `tables.url`".to_string(),
            1 => format!("1 table lacks records of its topic, or has wrong rows{cause}"),
            _ => format!("{count} tables lack records of their topics, or have wrong rows{cause}"),
        },
        fix: match are_elsewhere {
            true => "give all nodes the `tables.url` below which `chronik-server table describe TOPIC` shows the files"
                .to_string(),
            false => "`chronik-server table describe TOPIC` shows the reason and the next step".to_string(),
        },
        count,
        examples: examination.table_troubles.values().take(EXAMPLES_MAX).cloned().collect(),
    })
}
