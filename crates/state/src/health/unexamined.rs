//! Nodes that run and have not answered all questions. A full disk or damaged records there would go unnoticed.

use alloc::format;
use alloc::string::ToString;

use super::problems::EXAMPLES_MAX;
use super::{Examination, Problem, Severity};
use crate::ids::BrokerId;

impl Examination {
    /// Notes the parts of a node's state that are missing from the facts.
    pub fn unexamined(&mut self, node: BrokerId, parts: &str) {
        self.unexamined.push(format!("node {node}: {parts}"));
    }
}

pub(super) fn problem(examination: &Examination) -> Option<Problem> {
    let count = examination.unexamined.len();
    let nodes = if count == 1 { "node" } else { "nodes" };
    examination.unexamined.first().map(|first| Problem {
        severity: Severity::Degraded,
        code: "NOT_EXAMINED",
        title: format!("{count} {nodes} could not be examined in full ({first})"),
        fix:
            "ask again, as a user with Describe and DescribeConfigs on the cluster. If it remains, check the node's log"
                .to_string(),
        count,
        examples: examination.unexamined.iter().take(EXAMPLES_MAX).cloned().collect(),
    })
}

#[cfg(test)]
mod tests {
    use crate::health::{Examination, NodeFacts, NodeState, Verdict};

    #[test]
    fn a_cluster_is_not_healthy_without_evidence() {
        let mut examination = Examination::new(Some(1), [NodeFacts::new(1, NodeState::Up)]);
        examination.unexamined(1, "disk space");
        let health = examination.finish();
        assert_eq!(health.verdict, Verdict::Degraded);
        assert_eq!(health.problems[0].title, "1 node could not be examined in full (node 1: disk space)");
    }
}
