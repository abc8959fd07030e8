//! The problem of a schema registry whose topic has an invalid record.

use chronik_state::health::{Health, Problem, Severity, Verdict};

use super::gather::Found;

/// Adds the problem if a node reports such a record. A node reads the topic from its first use of the registry on.
pub(super) fn add_invalid_record(health: &mut Health, found: &Found) {
    let reports = found.own.iter().filter_map(|(id, own)| Some((id, own.as_ref().ok()?.schema_failure.as_ref()?)));
    let reports: Vec<_> = reports.collect();
    let Some((_, cause)) = reports.first() else { return };
    let after_worse = health.problems.iter().take_while(|problem| problem.severity == Severity::Unavailable).count();
    let problem = Problem {
        severity: Severity::Unavailable,
        code: "INVALID_SCHEMA_RECORD",
        title: format!("the schema registry answers only for the ids that it knows: {cause}"),
        fix: "delete the topic with `chronik-server topic delete __schemas`, then run `chronik-server backup restore`"
            .to_owned(),
        count: reports.len(),
        examples: reports.iter().take(5).map(|(id, _)| format!("node {id}")).collect(),
    };
    health.problems.insert(after_worse, problem);
    health.verdict = Verdict::Unavailable;
}
