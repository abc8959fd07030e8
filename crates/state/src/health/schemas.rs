//! The problem of a schema registry whose topic has an invalid record.

use alloc::format;
use alloc::string::ToString;

use super::problems::EXAMPLES_MAX;
use super::{Examination, Problem, Severity};
use crate::ids::BrokerId;

impl Examination {
    /// A node reports such a record. It reads the topic from its first use of the registry on.
    pub fn invalid_schema_record(&mut self, node: BrokerId, cause: &str) {
        self.schema_failures.insert(node, cause.to_string());
    }
}

pub(super) fn problem(examination: &Examination) -> Option<Problem> {
    let failures = &examination.schema_failures;
    failures.values().next().map(|cause| Problem {
        severity: Severity::Unavailable,
        code: "INVALID_SCHEMA_RECORD",
        title: format!("the schema registry answers only for the ids that it knows: {cause}"),
        fix: "delete the topic with `chronik-server topic delete __schemas`, then run `chronik-server backup restore`"
            .to_string(),
        count: failures.len(),
        examples: failures.keys().take(EXAMPLES_MAX).map(|id| format!("node {id}")).collect(),
    })
}
