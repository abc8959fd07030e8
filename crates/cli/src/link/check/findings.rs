//! The findings of `link check`, and their output.

use chronik_client::Topic;
use serde_json::json;

use crate::arguments::Output;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::print;
use crate::text::{counted, escaped, listed};

/// The weight of a finding, the worst first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Level {
    /// The link cannot copy something that it selects.
    Blocker,
    /// Clients need a step of the operator, or see a difference.
    Warning,
    Note,
}

impl Level {
    fn name(self) -> &'static str {
        match self {
            Level::Blocker => "blocker",
            Level::Warning => "warning",
            Level::Note => "note",
        }
    }
}

struct Finding {
    level: Level,
    subject: &'static str,
    detail: String,
    fix: String,
    /// The topics, users or ids that it concerns. `subject` is the noun for one of them.
    names: Vec<String>,
}

#[derive(Default)]
pub(super) struct Findings {
    all: Vec<Finding>,
    /// A question has got no answer, or records were not read.
    pub(super) is_incomplete: bool,
}

impl Findings {
    pub(super) fn add(&mut self, level: Level, subject: &'static str, detail: impl Into<String>, fix: &str) {
        self.all.push(Finding { level, subject, detail: detail.into(), fix: fix.to_owned(), names: Vec::new() });
    }

    /// Adds a finding about one named thing. Things with the same finding share it.
    pub(super) fn add_for(&mut self, level: Level, noun: &'static str, name: &str, detail: &str, fix: &str) {
        match self.all.iter_mut().find(|found| found.subject == noun && found.detail == detail) {
            Some(found) => found.names.push(name.to_owned()),
            None => {
                let (detail, fix, names) = (detail.to_owned(), fix.to_owned(), vec![name.to_owned()]);
                self.all.push(Finding { level, subject: noun, detail, fix, names });
            }
        }
    }

    /// Returns the answer of the source, or adds its error as a finding. `right` is the one that the question needs.
    pub(super) fn answer<T>(
        &mut self,
        level: Level,
        subject: &'static str,
        right: &str,
        answer: Result<T, impl Into<Failure>>,
    ) -> Option<T> {
        let failure: Failure = match answer {
            Ok(answer) => return Some(answer),
            Err(error) => error.into(),
        };
        let fix = match failure.exit {
            Exit::Denied => format!("allow the link's user {right} at the source"),
            _ => "look at the source, and repeat the command".to_owned(),
        };
        self.is_incomplete = true;
        self.add(level, subject, format!("not checked: {}", failure.problem.what), &fix);
        None
    }

    pub(super) fn count(&self, level: Level) -> usize {
        self.all.iter().filter(|finding| finding.level == level).count()
    }

    pub(super) fn print(&mut self, cluster_id: &str, topics: &[&Topic], output: Output) {
        self.all.sort_by_key(|finding| finding.level);
        let partitions: usize = topics.iter().map(|topic| topic.partitions.len()).sum();
        if output != Output::Table {
            let findings = self.all.iter().map(|Finding { level, subject, detail, fix, names }| {
                json!({ "level": level.name(), "subject": subject, "names": names, "detail": detail, "fix": fix })
            });
            let document = json!({
                "source_cluster_id": cluster_id,
                "topics": topics.len(),
                "partitions": partitions,
                "blockers": self.count(Level::Blocker),
                "is_complete": !self.is_incomplete,
                "findings": findings.collect::<Vec<_>>(),
            });
            return print::document(&document, output);
        }
        for Finding { level, subject, detail, fix, names } in &self.all {
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            let subject = if names.is_empty() { (*subject).to_owned() } else { listed(subject, &names) };
            print::out(&format!("{}: {subject}: {}\n  fix: {}\n", level.name(), escaped(detail), escaped(fix)));
        }
        let counts =
            [Level::Blocker, Level::Warning, Level::Note].map(|level| counted(self.count(level), level.name()));
        let (topics, partitions) = (counted(topics.len(), "topic"), counted(partitions, "partition"));
        print::out(&format!(
            "cluster {}, {topics} with {partitions} to copy: {}\n",
            escaped(cluster_id),
            counts.join(", ")
        ));
    }
}
