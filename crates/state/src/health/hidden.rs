//! Topics that the user of `cluster status` may not describe. A node counts them, so that the verdict covers them too.

use alloc::format;
use alloc::string::ToString;
use alloc::vec::Vec;

use super::{Examination, Problem, Severity};

/// The numbers of the hidden topics.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct HiddenTopics {
    pub topics: usize,
    /// Their partitions without a leader, or below `min.insync.replicas`.
    pub unavailable_partitions: usize,
    /// Their other partitions that lack in-sync replicas.
    pub under_replicated_partitions: usize,
}

impl Examination {
    /// Some topics are missing from the facts.
    pub fn hidden(&mut self, hidden: HiddenTopics) {
        self.hidden = hidden;
    }
}

pub(super) fn problem(examination: &Examination) -> Option<Problem> {
    let HiddenTopics { topics, unavailable_partitions, under_replicated_partitions } = examination.hidden;
    let (severity, state) = match (unavailable_partitions, under_replicated_partitions) {
        (0, 0) => (Severity::Note, "".to_string()),
        (0, count) => (Severity::Degraded, format!("; hidden partitions that lack in-sync replicas: {count}")),
        (count, _) => (
            Severity::Unavailable,
            format!("; hidden partitions without a leader or below min.insync.replicas: {count}"),
        ),
    };
    let noun = if topics == 1 { "topic" } else { "topics" };
    (topics > 0).then(|| Problem {
        severity,
        code: "HIDDEN_TOPICS",
        title: format!("this user may not describe {topics} {noun}, which the tables and counts leave out{state}"),
        fix: "run the command as a user that has Describe and DescribeConfigs on all topics".to_string(),
        count: topics,
        examples: Vec::new(),
    })
}
