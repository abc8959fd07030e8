//! Chooses between the journal and the backups of a store, and chooses the point of the journal.

use std::hash::{DefaultHasher, Hash, Hasher};

use chronik_client::{Cluster, Topics};
use chronik_operations::configs::{self, TOPIC};
use chronik_operations::patterns::Patterns;
use chronik_state::backup::RESTORE_CONFIG;
use chronik_state::backup::journal::Head;
use chronik_state::pattern::matches;
use chronik_tier::backup::{Manifest, Repository, Summary};
use chronik_units::text::harmless;
use chronik_units::time::rfc3339;

use super::tail::{self, Tail};
use crate::catalogue::{Catalogue, no_backup};
use crate::chain::Chain;
use crate::error::Error;
use crate::options::{Part, RestoreOptions};
use crate::progress::Observer;

/// Ends the value of [`RESTORE_CONFIG`] in a restore that a node runs at its start.
pub const AUTOMATIC: &str = "restore_if_empty";
/// In that value, the number of the entry and the name of the command follow this.
const ENTRY_MARK: &str = " # entry ";

pub(super) enum Choice {
    /// The options choose among the backups.
    Backups,
    /// The ID of a base, for a time at which the journal has no point.
    Base(String),
    Point(Box<ChosenPoint>),
}

pub(super) struct ChosenPoint {
    pub(super) manifest: Manifest,
    pub(super) tail: Tail,
    /// The value of [`RESTORE_CONFIG`] after the name of a topic.
    pub(super) label: String,
}

pub(super) async fn make(
    options: &RestoreOptions,
    cluster: &Cluster,
    repository: &Repository,
    observer: &dyn Observer,
) -> Result<Choice, Error> {
    let chain = Chain::new(repository);
    let load = async |number: u64, command: &str| {
        let (manifest, tail) = tail::load(&chain, repository, number).await?;
        let newest = if manifest.summary.inexact.is_some() { " --newest" } else { "" };
        let label = format!("--until {}{newest}{ENTRY_MARK}{number} {command}", rfc3339(manifest.summary.point_ms));
        Ok::<_, Error>(Box::new(ChosenPoint { manifest, tail, label }))
    };
    if let Some(number) = options.automatic_number {
        remark_before_seal(&chain, repository, options, number, observer).await?;
        return load(number, AUTOMATIC).await.map(Choice::Point);
    }
    let (last_number, last) = if options.backup.is_some() { Default::default() } else { chain.last_readable().await? };
    if last_number == 0 {
        return Ok(Choice::Backups);
    }
    let (last, command, unfinished) = (last.entry.head, command_name(options), unfinished(cluster).await?);
    if let Some((number, _)) = unfinished.iter().find(|(_, name)| *name == command) {
        observer.remark("note: continuing the interrupted restore, up to the point that it had chosen");
        return load(*number, &command).await.map(Choice::Point);
    }
    let (summaries, until_ms) = (Catalogue::load(repository).await?.summaries, options.until_ms.unwrap_or(i64::MAX));
    if has_newer_backup(&summaries, &last, options, repository).await? {
        observer.remark(&format!("note: the journal ends at {}, and a backup is newer", rfc3339(last.time_ms)));
        return Ok(Choice::Backups);
    }
    let mut found = chain.find(last.first_point_number..=last_number, until_ms).await?;
    while let Some(head) = found
        && let Some(number) = head.choose(options.newest).filter(|number| *number >= last.first_point_number)
    {
        let name = unfinished.iter().find(|(other, _)| *other == number).map_or(&command, |(_, name)| name);
        let point = load(number, name).await?;
        let Some(absent) = first_absent(&point.manifest, options) else {
            remark_on_later(&chain, &head, number, observer).await;
            return Ok(Choice::Point(point));
        };
        if options.until_ms.is_some() {
            return Err(no_backup(
                repository,
                &format!("with `{absent}` at {}", rfc3339(point.manifest.summary.point_ms)),
            ));
        }
        // A history may not know the deletions before it.
        let deletions = point.tail.deleted.iter().filter(|(name, _)| matches(absent, name)).map(|(_, before)| *before);
        let earlier = deletions.max().unwrap_or(point.tail.history_number.saturating_sub(1));
        if !(last.first_point_number.max(1)..number).contains(&earlier) {
            observer.remark(&harmless(&format!("note: no point of the journal has `{absent}`; looking for a backup")));
            return Ok(Choice::Backups);
        }
        observer.remark(&harmless(&format!(
            "note: `{absent}` did not exist at {}; looking for the last point that has it",
            rfc3339(point.manifest.summary.point_ms)
        )));
        found = Some(chain.read(earlier).await?.entry.head);
    }
    observer.remark("note: the journal has no point at that time, so the restore takes a backup");
    let base = summaries.iter().rfind(|summary| last.owns_base(summary.journal_id) && summary.point_ms <= until_ms);
    // The newest base lacks a deleted topic.
    let base = base.filter(|_| options.until_ms.is_some() || options.transfer.topics.is_empty());
    Ok(base.map_or(Choice::Backups, |base| Choice::Base(base.id.clone())))
}

/// Returns a wanted name or pattern for which the manifest has no topic.
fn first_absent<'a>(manifest: &Manifest, options: &'a RestoreOptions) -> Option<&'a str> {
    let names = manifest.contents.topics.iter().map(|topic| topic.name.clone());
    Patterns::new(&options.transfer.topics).choose(names, |_| false).without_match.first().copied()
}

/// Every backup of an idle cluster is newer than its journal, so one replaces the journal only if it has all that is wanted.
async fn has_newer_backup(
    summaries: &[Summary],
    last: &Head,
    options: &RestoreOptions,
    repository: &Repository,
) -> Result<bool, Error> {
    for summary in summaries.iter().rev().filter(|summary| outdates(summary, last, options)) {
        if first_absent(&repository.manifest(&summary.id).await?, options).is_some() {
            continue;
        }
        let mut wanted = Part::ALL.into_iter().filter(|part| options.restores(*part)).map(Part::name);
        let Some(part) = wanted.find(|part| summary.skipped.iter().any(|skipped| skipped.as_str() == *part)) else {
            return Ok(true);
        };
        let (end, id) = (rfc3339(last.time_ms), &summary.id);
        return Err(Error::Journal {
            what: harmless(&format!("the journal ends at {end}, and the newer backup {id} has skipped the {part}")),
            fix: "choose the journal with --until and that time, or the backup with --backup and that ID",
        });
    }
    Ok(false)
}

/// Says what the lost cluster has stored after the point that a start restores.
async fn remark_before_seal(
    chain: &Chain<'_>,
    repository: &Repository,
    options: &RestoreOptions,
    chosen: u64,
    observer: &dyn Observer,
) -> Result<(), Error> {
    let seal = chain.last().await?.entry.head;
    let number = (chosen..seal.number).rfind(|number| !seal.seals.contains(number)).unwrap_or(chosen);
    let Some(last) = chain.try_read(number).await?.map(|stored| stored.entry.head) else { return Ok(()) };
    remark_on_later(chain, &last, chosen, observer).await;
    let summaries = Catalogue::load(repository).await?.summaries;
    if let Some(newer) = summaries.iter().rfind(|summary| outdates(summary, &last, options)) {
        observer.remark(&harmless(&format!(
            "warning: backup {} is newer than the journal, and has more unless the cluster was idle since {}",
            newer.id,
            rfc3339(last.time_ms)
        )));
    }
    Ok(())
}

/// Returns whether a backup has the wanted topics in its scope, and lies between the end of the journal and the wanted time.
fn outdates(summary: &Summary, last: &Head, options: &RestoreOptions) -> bool {
    let (saved, wanted) = (Patterns::new(&summary.selection), &options.transfer.topics);
    let covers = if wanted.is_empty() { saved.covers("*") } else { wanted.iter().all(|name| saved.covers(name)) };
    let is_later = last.time_ms < summary.point_ms && summary.point_ms <= options.until_ms.unwrap_or(i64::MAX);
    covers && is_later && summary.journal_number.is_none() && summary.cluster_id == last.cluster_id
}

/// Says what the journal has between the chosen point and `head`.
async fn remark_on_later(chain: &Chain<'_>, head: &Head, chosen: u64, observer: &dyn Observer) {
    if let Some(newest) = head.newest_number.filter(|newest| *newest > chosen) {
        let reason = chain.journal.read(newest).await.ok().and_then(|stored| stored.entry.inexact).unwrap_or_default();
        observer.remark(&harmless(&format!(
            "warning: the journal goes on until {}, but its later points are not exact ({reason}). To restore them, add --newest",
            rfc3339(head.newest_ms)
        )));
    }
    if head.base_id.is_none() && !head.is_seal() {
        observer.remark(&format!(
            "warning: the journal goes on until {}, but had no base for its last points",
            rfc3339(head.time_ms)
        ));
    }
}

/// Returns a name that is the same for the same command.
fn command_name(options: &RestoreOptions) -> String {
    let mut hasher = DefaultHasher::new();
    (&options.transfer.topics, &options.prefix, &options.rename, &options.until_text, options.newest).hash(&mut hasher);
    format!("{:016x}", hasher.finish())
}

/// Returns the entry and the name of the command for each topic whose restore from a journal is unfinished.
async fn unfinished(cluster: &Cluster) -> Result<Vec<(u64, String)>, Error> {
    let topics = cluster.metadata(Topics::All).await?.topics;
    let described = configs::describe(cluster, TOPIC, &Vec::from_iter(topics.keys().map(String::as_str))).await?;
    let parse = |described: configs::Described| {
        let (number, name) = described.own.get(RESTORE_CONFIG)?.split_once(ENTRY_MARK)?.1.split_once(' ')?;
        Some((number.parse().ok()?, name.to_owned()))
    };
    Ok(described.into_iter().flatten().filter_map(parse).collect())
}
