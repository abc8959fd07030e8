//! `backup create`, `restore`, `verify` and `delete`: from the arguments to a task, and from its result to a report.

use std::collections::BTreeSet;

use chronik_backup::create::Outcome;
use chronik_backup::restore::Restored;
use chronik_backup::verify::Damage;
use chronik_backup::{CreateOptions, Error, RestoreOptions, catalogue, create, delete, restore, verify};
use chronik_client::Cluster;
use chronik_config::Place;
use chronik_tier::Operation;
use chronik_tier::backup::{Manifest, Pinned, Repository, is_id};
use chronik_units::time::rfc3339;

use super::arguments::{CreateArguments, DeleteArguments, RestoreArguments, VerifyArguments};
use super::report::Report;
use super::terminal::Terminal;
use crate::confirm::confirm_in;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::text::{escaped, listed};

pub(super) async fn create(
    arguments: &CreateArguments,
    cluster: &Cluster,
    repository: &Repository,
) -> Result<Exit, Failure> {
    let options = CreateOptions {
        full: arguments.full,
        verify_reused: arguments.verify_reused,
        transfer: arguments.transfer.options(),
        ..CreateOptions::default()
    };
    let report = match create::run(&options, cluster, repository, &Terminal).await? {
        Outcome::Planned { manifest, puts, upload_bytes, lists, gets, download_bytes } => {
            Report::new("would be created")
                .with_scope(&manifest.summary)
                .with_contents(&manifest.contents)
                .planning_lease()
                .planning(Operation::Put, puts, upload_bytes)
                .planning(Operation::Get, gets, download_bytes)
                .planning(Operation::List, lists, 0)
        }
        Outcome::Created { manifest: Manifest { summary, contents }, unchecked_bytes } => Report::new("created")
            .with("backup", &*summary.id)
            .with("point", rfc3339(summary.point_ms))
            .with_exactness(summary.inexact.clone().or_else(|| catalogue::inexact_mirrors(&contents.topics)))
            .with_scope(&summary)
            .with_contents(&contents)
            .with("size_bytes", summary.size_bytes)
            .with_unchecked(unchecked_bytes),
    };
    Ok(report.conclude(arguments.transfer.common.output.output))
}

pub(super) async fn restore(
    arguments: &RestoreArguments,
    cluster: &Cluster,
    repository: &Repository,
) -> Result<Exit, Failure> {
    let options = arguments.options();
    let Restored { manifest: Manifest { summary, contents }, point_ms, part_bytes, pinned } =
        restore::run(&options, cluster, repository, &Terminal).await.map_err(|error| not_restored(error, &options))?;
    let report = if arguments.transfer.dry_run {
        let chunks = contents.topics.iter().flat_map(|topic| topic.chunks());
        let (requests, bytes) = chunks
            .map(|(_, chunk)| chunk.size_bytes)
            .chain(part_bytes)
            .fold((0, 0), |sum, bytes| (sum.0 + 1, sum.1 + bytes));
        let pins = pinned.len() as u64;
        let backups = pinned.iter().filter(|source| matches!(source, Pinned::Backup(_))).count() as u64;
        let of_pins = [
            (Operation::Put, pins),
            (Operation::List, backups.min(1)),
            (Operation::Head, backups),
            (Operation::Delete, pins),
        ];
        let report = Report::new("would be restored").planning(Operation::Get, requests, bytes);
        of_pins.into_iter().fold(report, |report, (operation, requests)| report.planning(operation, requests, 0))
    } else {
        Report::new("restored")
    };
    let report = report
        .with("backup", &*summary.id)
        .with("point", rfc3339(point_ms))
        .with_exactness(summary.inexact.clone())
        .with_scope(&summary);
    Ok(report.with_contents(&contents).conclude(arguments.transfer.common.output.output))
}

/// `verify` and `delete` take an ID as their argument, and `restore` takes topics.
fn not_restored(error: Error, options: &RestoreOptions) -> Failure {
    let is_absent = matches!(error, Error::NoBackup { .. });
    let mut failure = Failure::from(error);
    if is_absent && let Some(id) = options.transfer.topics.iter().find(|name| is_id(name)) {
        failure.problem.fix += &format!("\nthe arguments name topics. To choose a backup, give --backup {id} instead");
    }
    failure
}

pub(super) async fn verify(arguments: &VerifyArguments, repository: &Repository) -> Result<Exit, Failure> {
    if arguments.backup.is_none()
        && let Some(verdict) = verify::journal::run(repository, arguments.dry_run, &Terminal).await?
    {
        chronik_backup::dispute::warn(repository, &Terminal).await?;
        return Ok(super::journal::report_verdict(arguments, verdict));
    }
    let mut manifest = catalogue::manifest(repository, arguments.backup.as_deref()).await?;
    let mut others = Vec::new();
    if arguments.backup.is_none() {
        catalogue::note_lost_journal(repository, &mut manifest.summary).await?;
        others = catalogue::of_other_topics(repository, &manifest.summary).await?;
    }
    for Manifest { summary: other, .. } in &others {
        manifest.summary.lacks.extend(other.lacks.iter().map(|line| format!("in backup {}: {line}", other.id)));
    }
    if arguments.backup.is_none()
        && let unread @ 1.. = repository.ids().await?.len().saturating_sub(1 + others.len())
    {
        crate::print::remark(&format!(
            "note: the command does not read {}, which may have deleted topics or another cluster; give it an ID of `backup list`",
            crate::text::counted(unread, "other backup")
        ));
    }
    let all = || [&manifest].into_iter().chain(&others);
    let (Manifest { summary, contents }, output) = (&manifest, arguments.offline.common.output.output);
    let report = |result| {
        let report = Report::new(result).with("backup", &*summary.id).with_scope(summary).with_contents(contents);
        let ids = Vec::from_iter(others.iter().map(|other| other.summary.id.as_str()));
        if ids.is_empty() { report } else { report.with("further_backups", ids) }
    };
    if arguments.dry_run {
        let chunks = all().flat_map(|one| &one.contents.topics).flat_map(|topic| topic.chunks()).count();
        let bytes = all().map(|one| one.summary.size_bytes).sum();
        report("would be verified").planning(Operation::Get, chunks as u64, bytes).print(output);
        return Ok(Exit::Done);
    }
    let (mut damaged, mut named) = (Vec::new(), BTreeSet::new());
    for one in all() {
        damaged.extend(verify::run(repository, one, &Terminal).await?);
    }
    damaged.retain(|damage| named.insert(damage.key.clone()));
    let keys: Vec<&str> = damaged.iter().map(|damage| damage.key.as_str()).collect();
    let mut exit = report(if keys.is_empty() { "intact" } else { "damaged" }).with("damaged", keys).conclude(output);
    for Damage { topic, partition, offsets, error, .. } in damaged {
        let place = format!("{}-{partition}, offsets {} to {}", escaped(&topic), offsets.start, offsets.end - 1);
        let mut failure = Failure::from(error);
        failure.problem.places.push(Place::Given(place));
        exit = failure.print();
    }
    Ok(exit)
}

pub(super) async fn delete(arguments: &DeleteArguments, repository: &Repository) -> Result<Exit, Failure> {
    let mut choice = match &arguments.backups[..] {
        [] => {
            delete::expired(
                repository,
                arguments.keep.unwrap_or(1).into(),
                arguments.before.unwrap_or(i64::MAX),
                &Terminal,
            )
            .await?
        }
        wanted => delete::named(repository, wanted, &Terminal).await?,
    };
    let (report, chunks) = if arguments.dry_run {
        let (chunks, pins) = choice.plan(repository, &Terminal).await?;
        let requests = repository.store.deletion_requests(choice.ids.len())
            + repository.store.deletion_requests(chunks.len())
            + pins;
        (Report::new("would be deleted").planning_lease().planning(Operation::Delete, requests as u64, 0), chunks)
    } else {
        if !arguments.yes && !choice.ids.is_empty() {
            let names: Vec<&str> = choice.ids.iter().map(String::as_str).collect();
            confirm_in(&format!("store {}", repository.store.url()), &format!("delete {}", listed("backup", &names)))?;
        }
        (Report::new("deleted"), choice.delete(repository, &Terminal).await?)
    };
    let report = report
        .with("backups", choice.ids)
        .with("chunks", chunks.len())
        .with("freed_bytes", chunks.values().sum::<u64>());
    report.print(arguments.offline.common.output.output);
    Ok(Exit::Done)
}
