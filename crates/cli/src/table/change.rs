//! `table rebuild`, `resume` and `delete`: commit the change, then wait until the table's writer has carried it out.

use std::time::{Duration, Instant};

use serde_json::Value as Json;

use super::arguments::ChangeArguments;
use super::requests::{description, is_compacted, offset_counts, path_of, statuses};
use super::show::state;
use crate::confirm::confirm_in;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::follow::until_done;
use crate::http_client::{HttpClient, Method};
use crate::listing::cell;
use crate::outcome::{self, Outcome};
use crate::print;
use crate::text::counted;

const WAIT_DEFAULT: Duration = Duration::from_secs(60);
/// Behind a load balancer, a node that lacks the command may still show the stop from before it.
const STOP_PATIENCE: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Change {
    Rebuild,
    Resume,
    Delete,
}

impl Change {
    pub(super) async fn run(
        self,
        client: &HttpClient,
        arguments: &ChangeArguments,
        is_confirmed: bool,
    ) -> Result<Exit, Failure> {
        let (method, verb, result) = match self {
            Change::Rebuild => (Method::POST, ":rebuild", "rebuilding"),
            Change::Resume => (Method::POST, ":resume", "resumed"),
            Change::Delete => (Method::DELETE, "", "deleted"),
        };
        let before = description(client, &arguments.topic).await?;
        let keeps_files = self == Change::Delete && before["deletion_keeps_files"] == true;
        let counts = if self == Change::Rebuild { offset_counts(client, &arguments.topic).await } else { None };
        let mut question = self.question(&before, counts);
        let is_compacted = self == Change::Rebuild && is_compacted(client, &arguments.topic).await;
        if is_compacted && before["mode"] == "append" {
            question.push_str(", and lose the history that compaction has removed, which these numbers do not show");
        } else if before["mode"] != "append" && (is_compacted || counts.is_some_and(|(deleted, _)| deleted > 0)) {
            question.push_str(
                ", and lose any large value for which the topic now has only Debezium's placeholder, until a snapshot of \
                 Debezium sends it again",
            );
        }
        if !is_confirmed {
            confirm_in(&format!("the cluster at {}", client.url()), &question)?;
        }
        let response = client.send(method, &(path_of(&arguments.topic) + verb), None).await?;
        if !response.is_success() {
            return Err(response.failure());
        }
        if is_confirmed && self == Change::Rebuild {
            print::remark(&format!("note: the writer will {question}"));
        }
        if self == Change::Rebuild && before["metadata_location"].is_string() {
            print::remark(&old_files(&before));
        }
        let exit = if arguments.no_wait { Exit::Done } else { self.wait(client, arguments, &before).await? };
        if keeps_files {
            print::remark(&format!(
                "warning: any files in {} stay, because they lie outside `tables.url`, have rows that this cluster lacks, or are \
                 absent from the store, as after a failed mount. Delete them, and the table in an external catalog, if no other cluster needs them",
                cell(&before["location"])
            ));
        }
        if self == Change::Delete
            && before.get("deletion_keeps_files").is_some_and(Json::is_null)
            && before["location"].is_string()
        {
            print::remark(&format!(
                "warning: the node could not check beforehand whether the files in {} would stay. If they must be gone, look there",
                cell(&before["location"])
            ));
        }
        let result = match exit {
            Exit::Done if !arguments.no_wait && keeps_files => "given up, files kept",
            Exit::Done if !arguments.no_wait => result,
            Exit::Unhealthy => "stopped",
            _ => "requested",
        };
        outcome::finish(
            "TABLE",
            vec![Outcome::new(cell(&before["table"]), Ok(result))],
            arguments.common.output.output,
        );
        Ok(exit)
    }

    fn question(self, table: &Json, counts: Option<(u64, u64)>) -> String {
        let count = table["rows"].as_u64().unwrap_or(0);
        let (name, rows) = (cell(&table["table"]), counted(count as usize, "row"));
        match self {
            Change::Delete if table["deletion_keeps_files"] == true => {
                format!("give up table `{name}`, and keep its files")
            }
            Change::Delete => format!("delete table `{name}` with its {rows}"),
            _ if table["has_earlier_topic"] == true => format!(
                "replace table `{name}` by the records of the new topic (the table loses all {rows}, which are of the deleted one)"
            ),
            _ => format!(
                "replace the {rows} of table `{name}` by the records that its topic still has ({})",
                loss(count, counts)
            ),
        }
    }

    async fn wait(self, client: &HttpClient, arguments: &ChangeArguments, before: &Json) -> Result<Exit, Failure> {
        let (timeout, mut last) = (arguments.common.connection.brokers.timeout.unwrap_or(WAIT_DEFAULT), None::<Json>);
        let (mut stopped_since, mut has_stopped) = (None::<Instant>, false);
        let waited = until_done(Some(timeout), async || {
            last =
                statuses(client, &arguments.topic).await?.into_iter().find(|table| table["topic"] == before["topic"]);
            let is_stopped = self != Change::Delete && last.as_ref().is_some_and(|table| table["state"] == "stopped");
            stopped_since = is_stopped.then_some(stopped_since.unwrap_or_else(Instant::now));
            has_stopped = stopped_since.is_some_and(|since| since.elapsed() >= STOP_PATIENCE);
            Ok(has_stopped || self.is_done(before, last.as_ref()))
        })
        .await;
        if let Some(table) = last.as_ref().filter(|_| has_stopped) {
            print::remark(&format!("the writer has tried, and {}", state(table)));
            return Ok(Exit::Unhealthy);
        }
        if !matches!(waited, Ok(Exit::Done)) {
            let state = last.map(|table| format!("; {}", state(&table))).unwrap_or_default();
            print::remark(&format!("the change is committed, but not known to be carried out{state}"));
        }
        waited
    }

    /// A rebuilt table has a new directory.
    fn is_done(self, before: &Json, now: Option<&Json>) -> bool {
        let Some(now) = now else { return self == Change::Delete };
        let is_settled = now["state"] == "running" || now["state"] == "off";
        match self {
            Change::Rebuild => is_settled && now["location"] != before["location"],
            Change::Resume => is_settled,
            Change::Delete => false,
        }
    }
}

/// Offers the replaced table as a way back only if the node has read it.
fn old_files(table: &Json) -> String {
    let location = cell(&table["metadata_location"]);
    if table["columns"].is_null() {
        return format!("warning: the node could not read the old table at {location}, so its rows may be gone");
    }
    format!(
        "note: the files of the old table, whose metadata file is {location}, stay as they are until the new table has been \
         complete and without a problem for `tables.snapshot_retention`"
    )
}

/// Describes the rows that a rebuild cannot write again. `counts` are the topic's deleted and present offsets.
fn loss(rows: u64, counts: Option<(u64, u64)>) -> String {
    let lost = "the rows of deleted or compacted records are lost";
    let Some((deleted, present)) = counts else { return format!("their number is unknown; {lost}") };
    let topic = format!("up to {present}, after {}", counted(deleted as usize, "deleted offset"));
    // In an upsert table, the present offsets may all be updates of one key.
    let (least, most) = (rows.saturating_sub(present), rows.min(deleted));
    let text = match least {
        0 => format!("{topic}; {lost}"),
        least => format!("{topic}; the table loses at least {}", counted(least as usize, "row")),
    };
    if most > least { format!("{text}; the deletions alone may cost {}", counted(most as usize, "row")) } else { text }
}
