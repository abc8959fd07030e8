//! The result of a command, with its requests and bytes at the store.

use chronik_tier::Operation;
use chronik_tier::backup::{Contents, Summary};
use serde_json::{Map, Value as Json, json};

use crate::arguments::Output;
use crate::exit::Exit;
use crate::print;
use crate::text::escaped;

pub(super) struct Report {
    facts: Vec<(&'static str, Json)>,
    /// The requests and bytes that a dry run has left out.
    planned: Vec<(Operation, u64, u64)>,
    is_incomplete: bool,
    has_unchecked: bool,
}

impl Report {
    pub(super) fn new(result: &str) -> Report {
        Report {
            facts: vec![("result", result.into())],
            planned: Vec::new(),
            is_incomplete: false,
            has_unchecked: false,
        }
    }

    pub(super) fn with(mut self, name: &'static str, value: impl Into<Json>) -> Report {
        self.facts.push((name, value.into()));
        self
    }

    /// Names the parts of the cluster that the backup was not asked for, and those that it lacks.
    pub(super) fn with_scope(self, summary: &Summary) -> Report {
        self.with("scope", scope(summary)).with_lacks(summary.lacks.clone())
    }

    pub(super) fn with_lacks(self, lacks: Vec<String>) -> Report {
        Report { is_incomplete: !lacks.is_empty(), ..self }.with("lacks", lacks)
    }

    /// Says whether transactions are whole, or else why not.
    pub(super) fn with_exactness(self, inexact: Option<String>) -> Report {
        let report = self.with("exact", inexact.is_none());
        inexact.into_iter().fold(report, |report, reason| report.with("reason", reason))
    }

    /// Names the size of the reused chunks that were not read.
    pub(super) fn with_unchecked(self, bytes: u64) -> Report {
        Report { has_unchecked: bytes > 0, ..self }.with("unchecked_bytes", bytes)
    }

    pub(super) fn with_contents(self, contents: &Contents) -> Report {
        let users = contents.users.chunk_by(|a, b| a.user == b.user).count();
        let report = self.with("topics", contents.topics.len()).with("groups", contents.groups.len());
        let report =
            report.with("settings", contents.settings.iter().map(|settings| settings.configs.len()).sum::<usize>());
        report.with("users", users).with("acls", contents.acls.len()).with("quotas", contents.quotas.len())
    }

    pub(super) fn planning(mut self, operation: Operation, requests: u64, bytes: u64) -> Report {
        self.planned.push((operation, requests, bytes));
        self
    }

    /// Adds the requests that acquire and release a lease.
    pub(super) fn planning_lease(self) -> Report {
        let operations = [Operation::Put, Operation::Head, Operation::List, Operation::Delete];
        operations.into_iter().fold(self, |report, operation| report.planning(operation, 1, 0))
    }

    /// Prints the result of a command that has done its work, and returns its exit code.
    pub(super) fn conclude(mut self, output: Output) -> Exit {
        let exit = if self.is_incomplete { Exit::Incomplete } else { Exit::Done };
        if let (true, Json::String(result)) = (self.is_incomplete, &mut self.facts[0].1) {
            result.push_str(", incomplete");
        }
        // Scripts compare the `result` of a document, which has `unchecked_bytes` for this.
        if let (true, Output::Table, Json::String(result)) = (self.has_unchecked, &output, &mut self.facts[0].1) {
            result.push_str(", reused chunks not read (use --verify-reused)");
        }
        self.print(output);
        exit
    }

    pub(super) fn print(self, output: Output) {
        let total = |operation: Operation| {
            let (made, planned) = (operation.usage(), self.planned.iter().filter(|planned| planned.0 == operation));
            planned.fold((made.requests, made.bytes), |sum, planned| (sum.0 + planned.1, sum.1 + planned.2))
        };
        let requests: Map<_, _> =
            Operation::ALL.iter().map(|kind| (kind.name().to_owned(), json!(total(*kind).0))).collect();
        let (uploaded, downloaded) = (total(Operation::Put).1, total(Operation::Get).1);
        let facts =
            self.with("requests", requests).with("upload_bytes", uploaded).with("download_bytes", downloaded).facts;
        match output {
            Output::Table => facts.iter().for_each(|(name, value)| print::out(&line(name, value))),
            output => print::document(&facts.into_iter().collect(), output),
        }
    }
}

/// Returns the topics and the skipped parts of a backup in words.
pub(super) fn scope(summary: &Summary) -> String {
    let topics = if summary.selection.is_empty() { "all topics".to_owned() } else { summary.selection.join(" ") };
    summary.skipped.iter().fold(topics, |scope, part| format!("{scope}, no {part}"))
}

fn line(name: &str, value: &Json) -> String {
    let text = match value {
        Json::String(text) => escaped(text),
        Json::Bool(true) if name == "exact" => {
            "yes: transactions are whole, and agree with the offsets of groups".to_owned()
        }
        Json::Bool(false) if name == "exact" => "no: transactions may be restored in part".to_owned(),
        Json::Null => "none".to_owned(),
        Json::Array(items) if items.is_empty() => "none".to_owned(),
        Json::Array(items) => {
            items.iter().filter_map(Json::as_str).map(escaped).collect::<Vec<_>>().join("\n          ")
        }
        Json::Object(counts) => {
            let counts = counts.iter().filter(|(_, count)| **count != 0);
            counts.map(|(kind, count)| format!("{count} {kind}")).collect::<Vec<_>>().join(", ")
        }
        _ if name.ends_with("_bytes") => print::bytes(value.as_u64().unwrap_or_default()),
        _ => value.to_string(),
    };
    format!("{:<9} {text}\n", name.trim_end_matches("_bytes"))
}
