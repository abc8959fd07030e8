//! Finds a backup that is later than the end of the journal. Offsets decide, and the clocks only if those do not.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use chronik_operations::patterns::{Patterns, is_pattern};
use chronik_state::backup::journal::{CHOICE_MS, Head};
use chronik_state::backup::later::{Candidate, Search, has_later_records, has_moved};
use chronik_state::backup::order::Order;
use chronik_tier::backup::{Manifest, Repository, Summary, Topic};
use chronik_units::text::{harmless, listed};
use chronik_units::time::rfc3339;

use super::changes::Changes;
use super::earlier::{has_records, places};
use super::known_topics::KnownTopics;
use super::retention::expires_soon;
use super::tail::{self, Tail};
use crate::catalogue::{Catalogue, id_at};
use crate::chain::Chain;
use crate::divergence::{Damaged, Ends, diverged, ends_of, remove_logs};
use crate::error::Error;
use crate::options::{Part, RestoreOptions};
use crate::point::{LogKey, parse_id};
use crate::progress::Observer;
use crate::schemas::is_registry;

/// Each costs the download of a manifest.
pub(super) const EARLIER_BACKUPS_MAX: usize = 8;
const DIVERGED: &str =
    "have different records: the cluster has lost some, or a copy of its disk has written one of them";
const OR_JOURNAL: &str = "(if the store has a journal, an --until before that change may have more)";

/// Every backup of an idle cluster is newer than its journal, so one replaces the journal only if it has all that is wanted.
/// `is_current`: the cluster writes the journal, and is not behind.
pub(super) async fn replaces_journal(
    summaries: &[Summary],
    (last, is_current): (&Head, bool),
    options: &RestoreOptions,
    repository: &Repository,
    observer: &dyn Observer,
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
    let mut has_warned = false;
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
        let order = match &point {
            Some((point, tail)) if is_later => order_by_records(point, tail, &backup, repository).await?,
            Some((point, tail)) => order(point, tail, &backup),
            None => Order::Unknown,
        };
        match order {
            Order::Diverged if is_later => {
                return Err(ask(format!("the journal, which ends at {end}, and backup {id} {DIVERGED}")));
            }
            // A clock was slow, the journal was behind, or the cluster has lost records since.
            Order::Backup | Order::Diverged if !is_later => {
                return Err(ask(format!(
                    "the journal ends at {end}, and backup {id} has an earlier time, but more records"
                )));
            }
            Order::Backup | Order::Unknown if is_later => {}
            Order::Journal if is_later && !mem::replace(&mut has_warned, true) => {
                warn_of_shorter(id, &end, observer);
                continue;
            }
            _ => continue,
        }
        let mut wanted = Part::ALL.into_iter().filter(|part| options.restores(*part)).map(Part::name);
        return match wanted.find(|part| summary.skipped.iter().any(|skipped| skipped.as_str() == *part)) {
            Some(part) => {
                Err(ask(format!("the journal ends at {end}, and the newer backup {id} has skipped the {part}")))
            }
            None => {
                point.inspect(|(point, _)| warn_of_missing(point, &backup, options, observer));
                Ok(true)
            }
        };
    }
    Ok(false)
}

/// A cluster that goes on from an older disk writes new records at the offsets that its stopped journal has.
fn warn_of_shorter(id: &str, journal_end: &str, observer: &dyn Observer) {
    observer.remark(&harmless(&format!(
        "warning: backup {id} is later than the journal, which ends at {journal_end}, and has fewer records: a clock was wrong, \
         or the cluster has gone on from an older disk. Then only that backup has its new records and topics: restore them with \
         --backup {id}, under a prefix"
    )));
}

/// Names the wanted topics of the journal's last point that the later backup lacks.
fn warn_of_missing(point: &Manifest, backup: &Manifest, options: &RestoreOptions, observer: &dyn Observer) {
    let ids = BTreeSet::from_iter(backup.contents.topics.iter().map(|topic| &topic.id));
    let missing = point
        .contents
        .topics
        .iter()
        .filter(|topic| has_records(topic) && !is_registry(topic) && !ids.contains(&topic.id));
    let names =
        Patterns::new(&options.transfer.topics).choose(missing.map(|topic| topic.name.clone()), |_| false).names;
    if let Some(topics) = list("topic", &names) {
        observer.remark(&harmless(&format!(
            "warning: backup {} lacks the journal's {topics}: deleted since, or unknown to a copy of the cluster's disk. For those \
             records, restore by name with --until {}",
            backup.summary.id,
            rfc3339(point.summary.point_ms)
        )));
    }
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
    let order = if ahead_ms > 0 {
        order_by_records(point, tail, &backup, repository).await?
    } else {
        order(point, tail, &backup)
    };
    match order {
        Order::Journal if ahead_ms > 0 => warn_of_shorter(id, &end, observer),
        Order::Journal => {}
        Order::Diverged if ahead_ms > CHOICE_MS => {
            return Err(Error::Journal {
                what: harmless(&format!("the journal, which ends at {end}, and the newer backup {id} {DIVERGED}")),
                fix: "start on empty data directories without `backup.restore_if_empty`, and run `chronik-server backup restore`: with \
                      --until and that time for the journal, or with --backup and that ID. Then run `chronik-server backup take-over`",
            });
        }
        Order::Diverged if ahead_ms > 0 => {
            observer.remark(&harmless(&format!("warning: the restored journal and backup {id} {DIVERGED}")))
        }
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
        Order::Backup | Order::Diverged => {
            observer.remark(&harmless(&format!("warning: backup {id} has records that the restored point lacks")))
        }
        Order::PerhapsJournal | Order::Unknown => {}
    }
    Ok(())
}

/// Returns the lines for `Summary::lacks` that name the later backups which differ from the point in what is wanted.
pub(super) async fn left_out(
    (point, tail): (&Manifest, &Tail),
    options: &RestoreOptions,
    repository: &Repository,
) -> Result<Vec<String>, Error> {
    let Catalogue { summaries, unreadable } = Catalogue::load(repository).await?;
    let mut search = Search::after(&point.summary.cluster_id, point.summary.point_ms);
    let (mut named_topics, mut named_groups, mut lacks) = (BTreeSet::new(), BTreeSet::new(), Vec::new());
    let takes_last_access = options.is_whole() && tail.adoption_number.is_none();
    let mut changes = if takes_last_access { Changes::except_of_access() } else { Changes::default() };
    let lacks_unreadable =
        |id: &str| format!("any further records of the later backup {id}, whose manifest cannot be read");
    let later = unreadable.iter().filter(|(id, _)| *id > id_at(point.summary.point_ms));
    lacks.extend(later.map(|(id, _)| lacks_unreadable(id)));
    for summary in summaries.iter().rev() {
        if !search.wants(candidate(summary)) {
            continue;
        }
        let id = &summary.id;
        let backup = match repository.manifest(id).await {
            Err(error) if crate::chain::is_damage(&error) => {
                if Patterns::new(&summary.selection).may_overlap(&options.transfer.topics) {
                    lacks.push(lacks_unreadable(id));
                }
                continue;
            }
            read => read?,
        };
        // An earlier backup of the same job has the last records of a deleted topic.
        let is_complete = summary.lacks.is_empty() && !has_deleted_topic(point, &backup);
        let order = order(point, tail, &backup);
        if !search.on_read(Candidate { is_complete, ..candidate(summary) }, order) {
            continue;
        }
        let (registry, longer): (Vec<_>, Vec<_>) =
            longer_topics(&backup, point).into_iter().partition(|topic| is_registry(topic));
        let longer = longer.iter().map(|topic| topic.name.clone());
        let mut names = Patterns::new(&options.transfer.topics).choose(longer, |_| false).names;
        names.extend(registry.iter().filter(|_| options.restores(Part::Schemas)).map(|topic| topic.name.clone()));
        names.retain(|name| named_topics.insert((&summary.cluster_id, name.clone())));
        let doubt = if order == Order::Diverged {
            ". It lacks other records, so a copy of the cluster may have made it"
        } else {
            ""
        };
        lacks.extend(list("topic", &names).map(|topics| later_records(&topics, summary, &point.summary) + doubt));
        let mut names = Patterns::new(&options.transfer.topics).choose(changed_topics(&backup, point), |_| false).names;
        names.retain(|name| {
            summary.cluster_id == point.summary.cluster_id && named_topics.insert((&summary.cluster_id, name.clone()))
        });
        lacks.extend(list("topic", &names).map(|topics| {
            format!("new partitions or deletions of records in {topics}, which backup {id} has: restore them by name with --backup {id}")
        }));
        let mut groups = if options.restores(Part::Groups) { moved_groups(&backup, point) } else { Vec::new() };
        groups.retain(|name| named_groups.insert(name.clone()));
        lacks.extend(list("group", &groups).map(|groups| {
            format!("later offsets of {groups}, which backup {id} has: restore their topics by name with --backup {id}")
        }));
        if summary.cluster_id == point.summary.cluster_id {
            lacks.extend(changes.of_later(point, &backup, options));
        }
    }
    Ok(lacks)
}

/// Warns of the wanted records that the `chosen` backup lacks, and one of the `earlier` ones has. Those come newest first.
pub(super) async fn warn_of_earlier(
    wanted: &[String],
    chosen: &Manifest,
    earlier: impl Iterator<Item = &Summary>,
    repository: &Repository,
    observer: &dyn Observer,
) {
    let warn = |text: String| observer.remark(&harmless(&format!("warning: {text}")));
    let restored = BTreeSet::from_iter(chosen.contents.topics.iter().map(|topic| topic.name.as_str()));
    let mut known = KnownTopics::default();
    known.extend(&chosen.summary.cluster_id, &chosen.contents.topics);
    let (has_pattern, mut has_longer) = (wanted.iter().any(|name| is_pattern(name)), false);
    let empty = chosen.contents.topics.iter().filter(|topic| !wanted.is_empty() && !has_records(topic));
    let mut empty_ids = BTreeSet::from_iter(empty.map(|topic| topic.id.clone()));
    let (mut compared, mut noted) = (Vec::new(), BTreeSet::from_iter(&chosen.summary.diverges_from));
    for summary @ Summary { id, cluster_id, .. } in earlier.take(EARLIER_BACKUPS_MAX) {
        let Ok(backup) = repository.manifest(id).await else { continue };
        let emptied = backup.contents.topics.iter().filter(|topic| has_records(topic) && empty_ids.remove(&topic.id));
        if let Some(topics) = list("topic", &Vec::from_iter(emptied.map(|topic| topic.name.clone()))) {
            warn(format!("{topics}: emptied after backup {id}; for the old records, add --backup {id} {OR_JOURNAL}"));
        }
        let is_longer = !has_longer && order(chosen, &Tail::default(), &backup) == Order::Backup;
        let (mut ends, is_same_job) = (ends_of(&backup.contents.topics), job(summary) == job(&chosen.summary));
        // Two jobs can overlap, so the earlier one may have read further.
        remove_logs(&mut ends, &chosen.contents.topics, |_, log, end_offset| {
            !is_same_job && log.end_offset < end_offset
        });
        compared.push((id, ends));
        noted.extend(&summary.diverges_from);
        if is_longer {
            has_longer = true;
            warn(format!(
                "backup {id} has an earlier time than {}, but more records: a clock was wrong, or the cluster has lost \
                 records since. To restore it, add --backup {id}",
                chosen.summary.id
            ));
        }
        let gone = backup.contents.topics.iter().filter(|topic| !is_registry(topic) && known.insert(cluster_id, topic));
        let gone = Patterns::new(wanted).choose(gone.map(|topic| topic.name.clone()), |_| false).names;
        let (recreated, deleted): (Vec<_>, Vec<_>) =
            gone.into_iter().partition(|name| restored.contains(name.as_str()));
        if let Some(topics) = list("topic", &recreated) {
            warn(format!(
                "{topics}: deleted and created again after backup {id}; for the old records, add --backup {id} {OR_JOURNAL}"
            ));
        }
        if let Some(topics) = list("topic", &deleted).filter(|_| has_pattern) {
            warn(format!(
                "the restore leaves out {topics}, which the earlier backup {id} has; restore each by its name"
            ));
        }
    }
    let ends = Vec::from_iter(compared.iter().map(|(_, ends)| ends));
    let found = Box::pin(diverged(&chosen.contents.topics, &ends, Damaged::IsSkipped, repository)).await;
    // A note does not tell its topics.
    let noted = compared.iter().position(|(id, _)| Patterns::new(wanted).covers("*") && noted.contains(id));
    match found.map(|found| found.first().copied().into_iter().chain(noted).min()) {
        Ok(Some(position)) if !has_longer => {
            let (id, own) = (compared[position].0, &chosen.summary.id);
            warn(format!("backups {id} and {own} {DIVERGED}. To restore the earlier one, add --backup {id}"));
        }
        Ok(_) => {}
        Err(error) => warn(format!("the restore cannot compare the records with those of earlier backups: {error}")),
    }
}

fn job(summary: &Summary) -> (&str, &[String], bool) {
    (&summary.cluster_id, &summary.selection, summary.journal_number.is_some())
}

pub(super) fn list(noun: &str, names: &[String]) -> Option<String> {
    (!names.is_empty()).then(|| listed(noun, &Vec::from_iter(names.iter().map(String::as_str))))
}

fn candidate(summary: &Summary) -> Candidate<'_> {
    Candidate {
        cluster_id: &summary.cluster_id,
        selection: &summary.selection,
        skipped: &summary.skipped,
        point_ms: summary.point_ms,
        is_base: summary.journal_number.is_some(),
        is_complete: summary.lacks.is_empty(),
    }
}

fn later_records(topics: &str, Summary { id, cluster_id, .. }: &Summary, point: &Summary) -> String {
    if *cluster_id == point.cluster_id {
        return format!("later records of {topics}, which backup {id} has: restore them by name with --backup {id}");
    }
    format!(
        "any later records of {topics} in the newer backup {id} of another cluster, {cluster_id}: if that cluster has replaced \
         the restored one, restore them with --backup {id}"
    )
}

/// Returns the groups of which the backup has other offsets in the topics of the point.
fn moved_groups(backup: &Manifest, point: &Manifest) -> Vec<String> {
    let ids = BTreeSet::from_iter(backup.contents.topics.iter().map(|topic| &topic.id));
    let common = point.contents.topics.iter().filter(|topic| ids.contains(&topic.id));
    let common = BTreeMap::from_iter(common.map(|topic| (&topic.name, topic)));
    let at_point = BTreeMap::from_iter(point.contents.groups.iter().flat_map(|group| {
        group.offsets.iter().map(move |saved| ((&group.name, &saved.topic, saved.partition), saved.offset))
    }));
    let moved = backup.contents.groups.iter().filter(|group| {
        group.offsets.iter().any(|later| {
            let partition = common.get(&later.topic).and_then(|topic| topic.partitions.get(later.partition as usize));
            let before = at_point.get(&(&group.name, &later.topic, later.partition)).copied();
            partition.is_some_and(|partition| has_moved(before, later.offset, partition.end_offset))
        })
    });
    moved.map(|group| group.name.clone()).collect()
}

/// Also finds other records at the offsets of the journal.
async fn order_by_records(
    point: &Manifest,
    tail: &Tail,
    backup: &Manifest,
    repository: &Repository,
) -> Result<Order, Error> {
    let by_offsets = order(point, tail, backup);
    if !matches!(by_offsets, Order::Backup | Order::Unknown) {
        return Ok(by_offsets);
    }
    let with_records = places(&point.contents.topics).filter(|(_, log)| log.start_offset < log.end_offset);
    let ends = Ends::from_iter(with_records.map(|((id, index), partition)| {
        let log = (parse_id(&id), index);
        (log, (partition.end_offset, tail.logs.get(&log).and_then(|log| log.last_batch)))
    }));
    let found = Box::pin(diverged(&backup.contents.topics, &[&ends], Damaged::IsSkipped, repository)).await?;
    Ok(if found.is_empty() { by_offsets } else { Order::Diverged })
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
pub(super) fn longer_topics<'a>(backup: &'a Manifest, point: &Manifest) -> Vec<&'a Topic> {
    let known: BTreeMap<&str, &Topic> = point.contents.topics.iter().map(|topic| (topic.id.as_str(), topic)).collect();
    let is_longer = |topic: &&Topic| {
        topic.partitions.iter().enumerate().any(|(index, partition)| {
            let before = known.get(topic.id.as_str()).and_then(|before| before.partitions.get(index));
            has_later_records(&(partition.start_offset..partition.end_offset), before.map(|before| before.end_offset))
        })
    };
    backup.contents.topics.iter().filter(is_longer).collect()
}

/// Returns whether the backup lacks a topic of the point that is in its scope.
fn has_deleted_topic(point: &Manifest, backup: &Manifest) -> bool {
    let scope = Patterns::new(&backup.summary.selection);
    let ids = BTreeSet::from_iter(backup.contents.topics.iter().map(|topic| &topic.id));
    point
        .contents
        .topics
        .iter()
        .any(|topic| !is_registry(topic) && scope.covers(&topic.name) && !ids.contains(&topic.id))
}

/// Returns the topics of which the backup has a partition that the point lacks, or one that starts later than retention explains.
fn changed_topics(backup: &Manifest, point: &Manifest) -> impl Iterator<Item = String> {
    let known = BTreeMap::from_iter(places(&point.contents.topics));
    let changed = backup.contents.topics.iter().filter(|topic| !is_registry(topic)).filter(move |topic| {
        places(std::slice::from_ref(topic)).any(|(place, later)| {
            let Some(saved) = known.get(&place) else { return true };
            let has_expired = saved
                .chunks
                .first()
                .is_some_and(|first| expires_soon(topic, first.max_timestamp_ms, backup.summary.point_ms));
            saved.start_offset < later.start_offset && !has_expired
        })
    });
    changed.map(|topic| topic.name.clone())
}

/// Returns whether a backup of the journal's cluster is no base of its entries, has the wanted topics in its scope, and is not after the wanted time.
fn is_rival(summary: &Summary, last: &Head, options: &RestoreOptions) -> bool {
    let covers = Patterns::new(&summary.selection).covers_all(&options.transfer.topics);
    let is_in_time = summary.point_ms <= options.until_ms.unwrap_or(i64::MAX);
    // A base after the last entry shows that the store has lost entries.
    let is_outside =
        summary.journal_number.is_none_or(|number| last.owns_base(summary.journal_id) && number > last.number);
    covers && is_in_time && is_outside && summary.cluster_id == last.cluster_id
}
