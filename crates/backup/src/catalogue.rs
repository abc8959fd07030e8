//! Finds backups in a store, and `backup list`.

use chronik_command::arguments::Output;
use chronik_command::connection::Failure;
use chronik_command::exit::Exit;
use chronik_command::print::{self, Column};
use chronik_command::text::escaped;
use chronik_lines::timestamp::rfc3339;
use chronik_tier::backup::{BackupError, Manifest, Repository, Summary};
use futures_util::{StreamExt, stream};
use serde_json::{Value as Json, json};

use super::arguments::ListArguments;
use super::report::scope;
use super::unreadable;

/// The backups of a store, oldest first.
#[derive(Default)]
pub(super) struct Catalogue {
    pub(super) summaries: Vec<Summary>,
    pub(super) unreadable: Vec<BackupError>,
}

impl Catalogue {
    pub(super) async fn load(repository: &Repository) -> Result<Catalogue, Failure> {
        let (ids, mut catalogue) = (repository.ids().await?, Catalogue::default());
        let mut summaries =
            stream::iter(&ids).map(|id| repository.summary(id)).buffered(repository.store.concurrency());
        while let Some(summary) = summaries.next().await {
            match summary {
                Ok(summary) => catalogue.summaries.push(summary),
                Err(BackupError::Store(error)) => return Err(error.into()),
                // It was deleted after the listing.
                Err(BackupError::Missing(_)) => {}
                Err(error) => catalogue.unreadable.push(error),
            }
        }
        Ok(catalogue)
    }

    /// Returns all summaries, for a choice that an unreadable one could falsify.
    pub(super) fn complete(mut self) -> Result<Vec<Summary>, Failure> {
        let fix = "name the backup by its ID, or first delete the unreadable one by its ID";
        self.unreadable.pop().map_or(Ok(self.summaries), |error| Err(unreadable(Exit::Failed, &error.to_string(), fix)))
    }
}

/// Reads the backup `id`, or the newest.
pub(super) async fn manifest(repository: &Repository, id: Option<&str>) -> Result<Manifest, Failure> {
    let found = repository.ids().await?.into_iter().rfind(|found| id.is_none_or(|id| id == found));
    Ok(repository.manifest(&found.ok_or_else(|| no_backup(repository, id.unwrap_or_default()))?).await?)
}

/// `which` completes "has no backup".
pub(super) fn no_backup(repository: &Repository, which: &str) -> Failure {
    let what = format!("{} has no backup {which}", repository.store.url());
    unreadable(Exit::NotFound, what.trim_end(), "list the backups: chronik-server backup list")
}

pub(super) async fn list(arguments: &ListArguments, repository: &Repository) -> Result<Exit, Failure> {
    let output = arguments.offline.common.output.output;
    if let Some(id) = &arguments.backup {
        list_topics(&manifest(repository, Some(id)).await?, output);
        return Ok(Exit::Done);
    }
    let Catalogue { summaries, unreadable } = Catalogue::load(repository).await?;
    let rows = summaries.iter().map(|summary| {
        let scope = scope(summary) + if summary.lacks.is_empty() { "" } else { ", incomplete" };
        let (point, size) = (rfc3339(summary.point_ms), print::bytes(summary.size_bytes));
        let cells =
            vec![summary.id.clone(), point, summary.cluster_id.clone(), summary.topics.to_string(), size, scope];
        (cells, json!(summary))
    });
    let (left, right) = (Column::left, Column::right);
    let columns = [left("BACKUP"), left("POINT"), left("CLUSTER"), right("TOPICS"), right("SIZE"), left("SCOPE")];
    print_rows(&columns, rows.collect(), output);
    let exit = if unreadable.is_empty() { Exit::Done } else { Exit::Incomplete };
    unreadable.into_iter().for_each(|error| _ = Failure::from(error).print());
    Ok(exit)
}

fn list_topics(manifest: &Manifest, output: Output) {
    let rows = manifest.contents.topics.iter().map(|topic| {
        let offsets = topic
            .partitions
            .iter()
            .map(|partition| json!({"start_offset": partition.start_offset, "end_offset": partition.end_offset}));
        let document = json!({
            "name": topic.name,
            "replication_factor": topic.replication_factor,
            "size_bytes": topic.size_bytes(),
            "configs": topic.configs,
            "partitions": offsets.collect::<Json>(),
        });
        let (partitions, replicas) = (topic.partitions.len().to_string(), topic.replication_factor.to_string());
        (vec![topic.name.clone(), partitions, replicas, print::bytes(topic.size_bytes())], document)
    });
    let columns =
        [Column::left("TOPIC"), Column::right("PARTITIONS"), Column::right("REPLICAS"), Column::right("SIZE")];
    print_rows(&columns, rows.collect(), output);
}

fn print_rows(columns: &[Column], rows: Vec<(Vec<String>, Json)>, output: Output) {
    if output != Output::Table {
        return print::document(&rows.into_iter().map(|(_, document)| document).collect(), output);
    }
    let rows: Vec<Vec<String>> =
        rows.iter().map(|(cells, _)| cells.iter().map(|cell| escaped(cell)).collect()).collect();
    print::out(&print::aligned(columns, &rows));
}
