//! Finds a backup that is later than the end of the journal. Offsets decide, and the clocks only if those do not.

use std::collections::{BTreeMap, BTreeSet};

use chronik_operations::patterns::{Patterns, is_pattern};
use chronik_state::backup::journal::{CHOICE_MS, Head};
use chronik_state::backup::order::Order;
use chronik_tier::backup::{Manifest, Repository, Summary, Topic};
use chronik_units::text::{harmless, listed};
use chronik_units::time::rfc3339;

use super::tail::{self, Tail};
use crate::catalogue::Catalogue;
use crate::chain::Chain;
use crate::error::Error;
use crate::options::{Part, RestoreOptions};
use crate::point::{LogKey, parse_id};
use crate::progress::Observer;
use crate::schemas::is_registry;

/// Each costs the download of a manifest.
const EARLIER_BACKUPS_MAX: usize = 8;

/// Every backup of an idle cluster is newer than its journal, so one replaces the journal only if it has all that is wanted.
/// `is_current`: the cluster writes the journal, and is not behind.
pub(super) async fn replaces_journal(
    summaries: &[Summary],
    (last, is_current): (&Head, bool),
    options: &RestoreOptions,
    repository: &Repository,
) -> Result<bool, Error> {
    let mut rivals = summaries.iter().rev().filter(|summary| is_rival(summary, last, options)).enumerate().peekable();
    if is_current || rivals.peek().is_none() {
        return Ok(false);
    }
    let point = match last.newest_number {
        Some(number) => tail::unless_broken(tail::load(&Chain::new(repository), repository, number).await)?,
        None => None,
    };
    let end = rfc3339(last.time_ms);
    let ask = |what: String| Error::Journal {
        what: harmless(&what),
        fix: "choose the journal with --until and that time, or the backup with --backup and that ID",
    };
    for (position, summary) in rivals {
        let (is_later, id) = (last.time_ms < summary.point_ms, &summary.id);
        if !is_later && (position > 0 || options.until_ms.is_some()) {
            break;
        }
        let backup = match repository.manifest(id).await {
            // A restore of the journal does not need an earlier backup.
            Err(error) if !is_later && crate::chain::is_damage(&error) => break,
            read => read?,
        };
        let names = backup.contents.topics.iter().map(|topic| topic.name.clone());
        if !Patterns::new(&options.transfer.topics).choose(names, |_| false).without_match.is_empty() {
            continue;
        }
        match point.as_ref().map_or(Order::Unknown, |(point, tail)| order(point, tail, &backup)) {
            // A clock was slow, or the cluster has lost records since.
            Order::Backup if !is_later => {
                return Err(ask(format!(
                    "the journal ends at {end}, and backup {id} has an earlier time, but more records"
                )));
            }
            Order::Backup | Order::Unknown if is_later => {}
            _ => continue,
        }
        let mut wanted = Part::ALL.into_iter().filter(|part| options.restores(*part)).map(Part::name);
        return match wanted.find(|part| summary.skipped.iter().any(|skipped| skipped.as_str() == *part)) {
            Some(part) => {
                Err(ask(format!("the journal ends at {end}, and the newer backup {id} has skipped the {part}")))
            }
            None => Ok(true),
        };
    }
    Ok(false)
}

/// Names a backup that is later than the point that a start restores. Fails if a much later one has more records.
pub(super) async fn check_start(
    last: &Head,
    (point, tail): (&Manifest, &Tail),
    options: &RestoreOptions,
    repository: &Repository,
    observer: &dyn Observer,
) -> Result<(), Error> {
    let summaries = Catalogue::load(repository).await?.summaries;
    let Some(rival) = summaries.iter().rfind(|summary| is_rival(summary, last, options)) else { return Ok(()) };
    let (ahead_ms, end, id) = (rival.point_ms - last.time_ms, rfc3339(last.time_ms), &rival.id);
    let backup = match repository.manifest(id).await {
        Err(error) if ahead_ms <= CHOICE_MS && crate::chain::is_damage(&error) => return Ok(()),
        read => read?,
    };
    let has_more = !longer_topics(&backup, point).is_empty();
    match order(point, tail, &backup) {
        Order::Journal => {}
        _ if ahead_ms > CHOICE_MS && has_more => {
            return Err(Error::Journal {
                what: harmless(&format!("the journal ends at {end}, and backup {id} has later records")),
                fix: "start on empty data directories without `backup.restore_if_empty`, and run `chronik-server backup restore` \
                      with --backup and that ID. Then run `chronik-server backup take-over`",
            });
        }
        _ if ahead_ms > 0 => {
            let more =
                if has_more { "has more records" } else { "may have later offsets of groups, users, ACLs or settings" };
            observer.remark(&harmless(&format!(
                "warning: backup {id} is newer than the journal, which ends at {end}, and {more}"
            )));
        }
        Order::Backup => {
            observer.remark(&harmless(&format!("warning: backup {id} has records that the restored point lacks")))
        }
        Order::Unknown => {}
    }
    Ok(())
}

/// Returns the lines for `Summary::lacks` that name the later backups with more records of the wanted topics, whatever their scope is.
/// A backup of another cluster counts too, because that may be the successor of the point's cluster.
pub(super) async fn left_out(
    (point, tail): (&Manifest, &Tail),
    options: &RestoreOptions,
    repository: &Repository,
    observer: &dyn Observer,
) -> Result<Vec<String>, Error> {
    let summaries = Catalogue::load(repository).await?.summaries;
    let (mut scopes, mut named, mut lacks) = (BTreeSet::new(), BTreeSet::new(), Vec::new());
    for summary in summaries.iter().rev() {
        let (is_own, is_later) =
            (summary.cluster_id == point.summary.cluster_id, summary.point_ms > point.summary.point_ms);
        let scope = (&summary.cluster_id, &summary.selection);
        // The newest backup of a scope stands for the earlier ones.
        if !is_later || summary.journal_number.is_some() || scopes.contains(&scope) {
            continue;
        }
        let id = &summary.id;
        let backup = match repository.manifest(id).await {
            Err(error) if crate::chain::is_damage(&error) => {
                observer.remark(&harmless(&format!(
                    "warning: the later backup {id} is damaged, and may have had more records"
                )));
                continue;
            }
            read => read?,
        };
        if summary.lacks.is_empty() {
            scopes.insert(scope);
        }
        // The offsets of two clusters do not tell which is later.
        if is_own && order(point, tail, &backup) == Order::Journal {
            continue;
        }
        let longer = longer_topics(&backup, point).into_iter();
        let longer = longer.filter(|topic| !is_registry(topic) || options.restores(Part::Schemas));
        let mut names =
            Patterns::new(&options.transfer.topics).choose(longer.map(|topic| topic.name.clone()), |_| false).names;
        names.retain(|name| named.insert((&summary.cluster_id, name.clone())));
        if !names.is_empty() {
            let topics = listed("topic", &Vec::from_iter(names.iter().map(String::as_str)));
            lacks.push(if is_own {
                format!("later records of {topics}, which backup {id} has: restore them by name with --backup {id}")
            } else {
                format!(
                    "any later records of {topics} in the newer backup {id} of another cluster, {}: if that cluster has replaced \
                     the restored one, restore them with --backup {id}",
                    summary.cluster_id
                )
            });
        }
    }
    Ok(lacks)
}

/// Warns if one of the `earlier` backups, newest first, has more records than the `chosen` one.
pub(super) async fn warn_of_longer_backup(
    chosen: &Manifest,
    earlier: impl Iterator<Item = &Summary>,
    repository: &Repository,
    observer: &dyn Observer,
) {
    for summary in earlier.take(EARLIER_BACKUPS_MAX) {
        let Ok(backup) = repository.manifest(&summary.id).await else { continue };
        if order(chosen, &Tail::default(), &backup) == Order::Backup {
            return observer.remark(&harmless(&format!(
                "warning: backup {0} has an earlier time than {1}, but more records: a clock was wrong, or the cluster has lost \
                 records since. To restore it, add --backup {0}",
                summary.id, chosen.summary.id
            )));
        }
    }
}

/// Warns of the topics that match a wanted pattern in one of the `earlier` backups, newest first, and that the `chosen` one lacks.
pub(super) async fn warn_of_earlier_topics(
    wanted: &[String],
    chosen: &Manifest,
    earlier: impl Iterator<Item = &Summary>,
    repository: &Repository,
    observer: &dyn Observer,
) {
    if !wanted.iter().any(|name| is_pattern(name)) {
        return;
    }
    let mut known: BTreeSet<String> = chosen.contents.topics.iter().map(|topic| topic.name.clone()).collect();
    for summary in earlier.take(EARLIER_BACKUPS_MAX) {
        let Ok(backup) = repository.manifest(&summary.id).await else { continue };
        let saved = backup.contents.topics.iter().filter(|topic| !is_registry(topic)).map(|topic| topic.name.clone());
        let mut names = Patterns::new(wanted).choose(saved, |_| false).names;
        names.retain(|name| known.insert(name.clone()));
        if !names.is_empty() {
            let topics = listed("topic", &Vec::from_iter(names.iter().map(String::as_str)));
            observer.remark(&harmless(&format!(
                "warning: the restore leaves out {topics}, which the earlier backup {} has; restore each by its name",
                summary.id
            )));
        }
    }
}

fn order(point: &Manifest, tail: &Tail, backup: &Manifest) -> Order {
    let scope = Patterns::new(&backup.summary.selection);
    let ends = |manifest: &Manifest| -> BTreeMap<LogKey, i64> {
        let topics = manifest.contents.topics.iter().filter(|topic| scope.covers(&topic.name));
        let logs = topics.flat_map(|topic| {
            (0..)
                .zip(&topic.partitions)
                .map(move |(index, partition)| ((parse_id(&topic.id), index), partition.end_offset))
        });
        logs.collect()
    };
    let (of_point, of_backup) = (ends(point), ends(backup));
    // By its ID: a topic of the backup may also be a later namesake of the deleted one.
    let is_deleted = |topic: &Topic| {
        tail.deleted.contains_key(&topic.name)
            && !of_point.contains_key(&(parse_id(&topic.id), 0))
            && tail.logs.contains_key(&(parse_id(&topic.id), 0))
    };
    Order::of(&of_point, &of_backup, backup.contents.topics.iter().any(is_deleted))
}

/// Returns the topics of which the backup has records after the point, or under an ID that the point lacks.
fn longer_topics<'a>(backup: &'a Manifest, point: &Manifest) -> Vec<&'a Topic> {
    let known: BTreeMap<&str, &Topic> = point.contents.topics.iter().map(|topic| (topic.id.as_str(), topic)).collect();
    let is_longer = |topic: &&Topic| {
        topic.partitions.iter().enumerate().any(|(index, partition)| {
            let before = known.get(topic.id.as_str()).and_then(|before| before.partitions.get(index));
            partition.end_offset > before.map_or(0, |before| before.end_offset).max(partition.start_offset)
        })
    };
    backup.contents.topics.iter().filter(is_longer).collect()
}

/// Returns whether a backup of the journal's cluster is no base, has the wanted topics in its scope, and is not after the wanted time.
fn is_rival(summary: &Summary, last: &Head, options: &RestoreOptions) -> bool {
    let (saved, wanted) = (Patterns::new(&summary.selection), &options.transfer.topics);
    let covers = if wanted.is_empty() { saved.covers("*") } else { wanted.iter().all(|name| saved.covers(name)) };
    let is_in_time = summary.point_ms <= options.until_ms.unwrap_or(i64::MAX);
    covers && is_in_time && summary.journal_number.is_none() && summary.cluster_id == last.cluster_id
}
