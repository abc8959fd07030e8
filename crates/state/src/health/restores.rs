//! The problem of topics that a restore has not opened yet.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString};

use super::problems::EXAMPLES_MAX;
use super::{Health, Problem, Severity, Verdict};

impl Health {
    /// Adds the topics with [`RESTORE_CONFIG`](crate::backup::RESTORE_CONFIG). No node can tell whether their restore still runs.
    pub fn note_unfinished_restores(&mut self, topics: BTreeSet<String>) {
        let title = match (topics.first(), topics.len()) {
            (None, _) => return,
            (Some(name), 1) => format!("topic {name} is closed to clients, because its restore is not complete"),
            (_, count) => format!("{count} topics are closed to clients, because their restore is not complete"),
        };
        let problem = Problem {
            severity: Severity::Degraded,
            code: "UNFINISHED_RESTORE",
            title,
            fix: "unless their `backup restore` still runs, repeat it with the same topics and options, or delete the topics"
                .to_string(),
            count: topics.len(),
            examples: topics.into_iter().take(EXAMPLES_MAX).collect(),
        };
        let after_worse = self.problems.iter().take_while(|other| other.severity >= problem.severity).count();
        self.problems.insert(after_worse, problem);
        self.verdict = self.verdict.max(Verdict::Degraded);
    }
}
