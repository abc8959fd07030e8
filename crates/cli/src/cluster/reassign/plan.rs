//! The replicas that partitions shall have, from Kafka's reassignment JSON.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::path::Path;

use chronik_config::{Code, Place, Problem, decode_text};
use serde_json::Value as Json;

use crate::connection::Failure;
use crate::exit::Exit;
use crate::partitions::{PartitionId, named};
use crate::print;
use crate::text::escaped;

const FORM: &str = r#"{"version": 1, "partitions": [{"topic": "orders", "partition": 0, "replicas": [3, 1, 2]}]}"#;
const FIELDS: [&str; 4] = ["topic", "partition", "replicas", "log_dirs"];
/// The headings in the output of `kafka-reassign-partitions.sh --generate`.
const HEADINGS: [&str; 2] = ["Current partition replica assignment", "Proposed partition reassignment configuration"];

/// The nodes of each partition, the preferred leader first.
pub(super) type Plan = BTreeMap<PartitionId, Vec<i32>>;

pub(super) fn read(path: &Path) -> Result<Plan, Failure> {
    let fail = |why: String, fix: &str| {
        let problem = Problem::error(Code::Argument, "the file of moves cannot be used; nothing was changed");
        let problem = problem.at(Place::flag("--file", &path.display().to_string()));
        Failure::new(problem.why(escaped(&why)).fix(fix), Exit::Usage)
    };
    let mut bytes = Vec::new();
    let read = match path == Path::new("-") {
        true => std::io::stdin().read_to_end(&mut bytes),
        false => std::fs::File::open(path).and_then(|mut file| file.read_to_end(&mut bytes)),
    };
    read.map_err(|error| fail(error.to_string(), "check the path"))?;
    let text = decode_text(bytes).map_err(|error| fail(error.why, error.fix))?;
    parse(&text).map_err(|why| fail(why, &format!("write it as {FORM}")))
}

/// Returns the reason why these nodes cannot be the replicas of a partition.
pub(super) fn check_replicas(replicas: &[i32]) -> Result<(), String> {
    let mut seen = BTreeSet::new();
    match replicas.iter().find(|id| !seen.insert(**id)) {
        Some(twice) => Err(format!("node {twice} is named twice")),
        None if replicas.is_empty() => Err("no node is named".to_owned()),
        None => Ok(()),
    }
}

fn parse(text: &str) -> Result<Plan, String> {
    if HEADINGS.iter().all(|heading| text.contains(heading)) {
        return Err("it has both the current and the proposed assignment; keep only one of them".to_owned());
    }
    let text = text.trim_start_matches('\u{feff}');
    let text = HEADINGS.iter().find_map(|heading| text.trim_start().strip_prefix(heading)).unwrap_or(text);
    let document: Json = serde_json::from_str(text).map_err(|error| format!("it is not JSON: {error}"))?;
    if document.get("version").is_some_and(|version| *version != 1) {
        return Err(format!("`version` is {}, and only 1 is known", document["version"]));
    }
    let entries = document["partitions"].as_array().filter(|entries| !entries.is_empty());
    let entries = entries.ok_or("it has no list `partitions`, or the list is empty")?;
    let mut plan = Plan::new();
    for (number, entry) in (1..).zip(entries) {
        let (id, replicas) = entry_of(entry).map_err(|why| format!("entry {number} of `partitions`: {why}"))?;
        if plan.insert(id.clone(), replicas.clone()).is_some_and(|earlier| earlier != replicas) {
            return Err(format!("{} has two different lists of replicas", named([&id])));
        }
    }
    if entries.iter().filter_map(|entry| entry["log_dirs"].as_array()).flatten().any(|directory| directory != "any") {
        print::remark("warning: `log_dirs` has no effect: the command moves replicas only between nodes");
    }
    Ok(plan)
}

fn entry_of(entry: &Json) -> Result<(PartitionId, Vec<i32>), String> {
    let fields = entry.as_object().ok_or("it is not an object")?;
    if let Some(unknown) = fields.keys().find(|name| !FIELDS.contains(&name.as_str())) {
        return Err(format!("`{unknown}` is none of {}", FIELDS.join(", ")));
    }
    let number = |value: &Json| i32::try_from(value.as_u64()?).ok();
    let topic = entry["topic"].as_str().ok_or("`topic` is missing, or is not a text")?;
    let index = number(&entry["partition"]).ok_or("`partition` is missing, or is not a whole number")?;
    let replicas = entry["replicas"].as_array().and_then(|ids| ids.iter().map(number).collect::<Option<Vec<_>>>());
    let replicas = replicas.ok_or("`replicas` is missing, or is not a list of whole numbers")?;
    check_replicas(&replicas)?;
    Ok(((topic.to_owned(), index), replicas))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kafkas_format_is_read() {
        let expected = Ok(Plan::from([(("orders".to_owned(), 0), vec![3, 1, 2])]));
        assert_eq!(parse(&format!("\u{feff}{FORM}\r\n")), expected);
        let generated = FORM.replace("2]", r#"2], "log_dirs": ["any", "any", "any"]"#);
        assert_eq!(parse(&format!("{}\n{generated}", HEADINGS[1])), expected);
    }

    #[test]
    fn an_unclear_plan_is_refused() {
        let twice = FORM.replace("}]", r#"}, {"topic": "orders", "partition": 0, "replicas": [1]}]"#);
        for (text, expected) in [
            (format!("{}\n{FORM}\n\n{}\n{FORM}", HEADINGS[0], HEADINGS[1]), "both the current and the proposed"),
            (r#"{"version": 1, "topics": [{"topic": "orders"}]}"#.to_owned(), "no list `partitions`"),
            (FORM.replace("replicas", "replica"), "`replica` is none of"),
            (FORM.replace("[3, 1, 2]", "null"), "`replicas` is missing"),
            (FORM.replace("3, 1, 2", "3, 3"), "node 3 is named twice"),
            (twice, "two different lists"),
        ] {
            let error = parse(&text).expect_err(&text);
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
