//! `backup list`: the backups in a store, or the topics in one backup.

use chronik_backup::catalogue::{Catalogue, manifest};
use chronik_tier::backup::{Manifest, Repository};
use chronik_units::time::rfc3339;
use serde_json::{Value as Json, json};

use super::arguments::ListArguments;
use super::report::scope;
use crate::arguments::Output;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::print::{self, Column};
use crate::text::escaped;

pub(super) async fn run(arguments: &ListArguments, repository: &Repository) -> Result<Exit, Failure> {
    let output = arguments.offline.common.output.output;
    if let Some(id) = &arguments.backup {
        list_topics(&manifest(repository, Some(id)).await?, output);
        return Ok(Exit::Done);
    }
    let Catalogue { summaries, unreadable } = Catalogue::load(repository).await?;
    let rows = summaries.iter().map(|summary| {
        let scope = scope(summary)
            + if summary.journal_number.is_some() { ", base" } else { "" }
            + if summary.lacks.is_empty() { "" } else { ", incomplete" };
        let (point, size) = (rfc3339(summary.point_ms), print::bytes(summary.size_bytes));
        let cells =
            vec![summary.id.clone(), point, summary.cluster_id.clone(), summary.topics.to_string(), size, scope];
        (cells, json!(summary))
    });
    let (left, right) = (Column::left, Column::right);
    let columns = [left("BACKUP"), left("POINT"), left("CLUSTER"), right("TOPICS"), right("SIZE"), left("SCOPE")];
    print_rows(&columns, rows.collect(), output);
    let exit = if unreadable.is_empty() { Exit::Done } else { Exit::Incomplete };
    let is_damage = |error: &_| matches!(error, chronik_tier::backup::BackupError::Damaged { .. });
    // A deletion reads all other manifests.
    let damaged = Vec::from_iter(unreadable.iter().filter(|(_, error)| is_damage(error)).map(|(id, _)| escaped(id)));
    for (_, error) in unreadable {
        let is_damaged = is_damage(&error);
        let mut failure = Failure::from(error);
        if is_damaged {
            failure.problem.fix += &format!(
                "\nthen run `backup delete {}`: until then, `restore` and `delete` need the ID of a backup",
                damaged.join(" ")
            );
        }
        failure.print();
    }
    if summaries.iter().any(|summary| summary.journal_number.is_some())
        && let Err(error) = super::journal::remark_on_points(repository).await
    {
        Failure::from(error).print();
        return Ok(Exit::Incomplete);
    }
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
