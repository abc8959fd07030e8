//! Chooses between the journal and the backups of a store, and chooses the point of the journal.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};

use chronik_client::{Cluster, Topics};
use chronik_operations::configs::{self, TOPIC};
use chronik_operations::patterns::Patterns;
use chronik_state::backup::journal::Head;
use chronik_state::backup::reach::Shortfall;
use chronik_state::backup::sources::ENTRY_MARK;
use chronik_state::backup::{AUTOMATIC, RESTORE_CONFIG};
use chronik_state::metadata::schemas::SCHEMAS_TOPIC;
use chronik_state::pattern::matches;
use chronik_tier::backup::{Manifest, Repository, Summary, Topic};
use chronik_units::text::harmless;
use chronik_units::time::rfc3339;

use super::deletions::{self, Place};
use super::expired_points;
use super::gaps::Sources;
use super::journal_end;
use super::later::{self, Later};
use super::newer;
use super::omitted::{self, LastSeen};
use super::reach::{self, Candidate, Wanted};
use super::tail::{self, Tail, unless_broken};
use crate::catalogue::{Catalogue, no_backup};
use crate::chain::Chain;
use crate::error::Error;
use crate::options::{Part, RestoreOptions};
use crate::progress::Observer;

/// Follows the name of the command in a label if the choice of the point has found something lacking. A later run cannot repeat the choice.
const INCOMPLETE_MARK: &str = " incomplete";

pub(super) enum Choice {
    /// The options choose among the backups.
    Backups,
    /// The same for a topic that no kept point of this journal has. The backup takes the `present` topics back too.
    Deleted {
        journal: Box<Head>,
        present: Vec<String>,
    },
    /// The ID of a base, for a time at which the journal has no point.
    Base(String),
    Point(Box<ChosenPoint>),
}

pub(super) struct ChosenPoint {
    pub(super) manifest: Manifest,
    pub(super) tail: Tail,
    /// The value of [`RESTORE_CONFIG`] after the name of a topic.
    pub(super) label: String,
    /// The cluster has taken the journal over since the point.
    pub(super) is_successor: bool,
    /// A topic of the point has this label already.
    is_begun: bool,
}

/// The value of [`RESTORE_CONFIG`] in a restore from the journal.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Label {
    number: u64,
    command: String,
    /// The name of the topic at the point.
    saved: String,
}

pub(super) async fn make(
    options: &RestoreOptions,
    cluster: &Cluster,
    checks_acls: bool,
    repository: &Repository,
    observer: &dyn Observer,
) -> Result<Choice, Error> {
    let (chain, wanted_ms) = (Chain::new(repository), options.until_ms.unwrap_or_else(|| options.now_ms()));
    let uses_journal = options.backup.is_none();
    // Before the last entry is read, so that the answer is not about a later one.
    let writer = match uses_journal && options.automatic_number.is_none() {
        true => Box::pin(reach::await_writer(options, cluster, repository, wanted_ms)).await,
        false => None,
    };
    let writer_ms = writer.map(|(known_ms, _)| known_ms);
    let (last_number, last) = if uses_journal { chain.last_readable().await? } else { Default::default() };
    if last_number == 0 && options.automatic_number.is_none() {
        return Ok(Choice::Backups);
    }
    let entry = &last.entry;
    let (interval_ms, last) = (entry.point_interval_ms.unwrap_or(entry.interval_ms), entry.head.clone());
    let is_owner = cluster.metadata(Topics::None).await?.cluster_id.as_ref() == Some(&last.cluster_id);
    let unfinished = match options.automatic_number {
        Some(_) => BTreeSet::new(),
        None => unfinished(cluster, options).await?,
    };
    let load = async |number: u64| {
        let (manifest, mut tail) = tail::load(&chain, repository, number).await?;
        tail.exact_number.take_if(|exact| *exact < last.first_point_number);
        tail.is_written_here = is_owner && writer.is_some_and(|(_, is_well)| is_well);
        let begun = begun_command(&unfinished, number, &manifest.contents.topics);
        let is_begun = begun.is_some();
        let given = options.automatic_number.map(|_| AUTOMATIC).or(begun);
        let command = given.map_or_else(|| command_name(options, &tail.checksum), str::to_owned);
        let newest = if manifest.summary.inexact.is_some() { " --newest" } else { "" };
        let label = format!("--until {}{newest}{ENTRY_MARK}{number} {command}", rfc3339(manifest.summary.point_ms));
        let is_successor = is_owner && last.seals.last() > Some(&number);
        Ok::<_, Error>(Box::new(ChosenPoint { manifest, tail, label, is_successor, is_begun }))
    };
    if let Some(number) = options.automatic_number {
        let mut point = load(number).await?;
        let lacks = Box::pin(check_before_seal(&chain, repository, options, (number, &point), observer)).await?;
        point.manifest.summary.lacks.extend(lacks);
        return Ok(Choice::Point(point));
    }
    let sources = Sources {
        last: entry,
        writer: (is_owner || writer_ms.is_some()).then_some(cluster),
        owner_ms: is_owner.then_some(writer_ms.unwrap_or(i64::MIN)),
    };
    if let Some(number) = Box::pin(interrupted((&chain, &last), checks_acls, &unfinished, options, observer)).await? {
        let mut point = load(number).await?;
        if point.is_begun {
            observer.remark("note: continuing the interrupted restore, up to the point that it had chosen");
            // The first run has chosen a later point than the last exact one, and has kept the offsets of that.
            let exact = chain.read(number).await?.entry.head.choose(options.newest).filter(|exact| *exact < number);
            if let Some(exact) = exact {
                let exact = load(exact).await?;
                keep_exact_offsets(&exact, &mut point, options, observer);
            }
            let went_back = point.label.ends_with(INCOMPLETE_MARK);
            let place = Place { point_number: number, number, went_back, live: None, sources };
            Box::pin(check_again(repository, place, &mut point, options, observer)).await?;
            return Ok(Choice::Point(point));
        }
    }
    let (summaries, until_ms) = (Catalogue::load(repository).await?.summaries, options.until_ms.unwrap_or(i64::MAX));
    let writer_ms = writer_ms.filter(|_| is_owner);
    let is_current = writer_ms.is_some_and(|known_ms| known_ms >= wanted_ms);
    if Box::pin(newer::replaces_journal(&summaries, (&last, is_current), options, repository, observer)).await? {
        observer.remark(&format!("note: the journal ends at {}, and a backup is newer", rfc3339(last.time_ms)));
        if let Some(number) = last.newest_number {
            unless_broken(load(number).await)?
                .inspect(|point| omitted::warn_of_deleted(&point.tail, options, observer));
        }
        return Ok(Choice::Backups);
    }
    let mut last_seen = LastSeen::default();
    let mut wanted =
        if options.until_ms.is_some() || writer_ms.is_some() { Wanted::Time(wanted_ms) } else { Wanted::End };
    // Schemas and settings belong to all topics.
    let may_pass_exact =
        !options.transfer.topics.is_empty() && options.include.iter().all(|part| *part == Part::Groups);
    let mut found = chain.find(last.first_point_number..=last_number, until_ms).await?;
    while let Some(head) = found
        && let Some(mut number) = head.choose(options.newest).filter(|number| *number >= last.first_point_number)
    {
        let loaded = load(number).await;
        // The points need the earlier base until they have adopted the next one.
        let has_it =
            |base: &Summary| last.owns_base(base.journal_id) && (head.time_ms..=until_ms).contains(&base.point_ms);
        if matches!(loaded, Err(Error::BrokenJournal { .. }))
            && options.until_ms.is_some()
            && summaries.iter().any(has_it)
        {
            break;
        }
        let (mut point, mut reached_number, mut has_later_records) = (loaded?, number, false);
        let mut precedes_deletion = wanted == Wanted::BeforeDeletion;
        if let Some(newest_number) =
            head.newest_number.filter(|newest| *newest > number && !options.transfer.topics.is_empty())
            && let Some(mut newest) = unless_broken(load(newest_number).await)?
        {
            let Later { has_more, has_changes, has_markers, is_complete, is_last } = later::compare(
                &options.transfer.topics,
                &point.manifest,
                (&newest.manifest, &newest.tail),
                interval_ms,
            );
            let is_deleted = first_absent(&newest.manifest, options).is_some();
            let is_whole = is_complete && !has_markers && may_pass_exact;
            has_later_records = has_more && !is_whole;
            precedes_deletion |= is_last;
            if has_changes && is_whole && !is_deleted {
                keep_exact_offsets(&point, &mut newest, options, observer);
            }
            if is_deleted || (has_changes && is_whole) {
                (point, number) = (newest, newest_number);
            }
            reached_number = if is_whole { newest_number } else { number };
            if has_changes && is_whole && !is_deleted {
                observer.remark("note: taking a later point than the last exact one, because these topics have had no transaction since");
            }
        }
        last_seen.add(number, &point.manifest, &point.tail);
        let Some(absent) =
            first_absent(&point.manifest, options).filter(|_| !has_later_records || Some(number) == head.newest_number)
        else {
            let (point_ms, lacks_before) = (point.manifest.summary.point_ms, point.manifest.summary.lacks.len());
            let went_back = wanted == Wanted::BeforeDeletion;
            let candidate = Candidate {
                head: &head,
                point_ms,
                reached_number,
                has_later_records,
                precedes_deletion,
                writer_ms,
                interval_ms,
            };
            point.manifest.summary.lacks.extend(Box::pin(candidate.check(wanted, &chain, options, observer)).await?);
            if options.transfer.topics.is_empty() {
                Box::pin(check_not_empty(repository, &last, (number, &mut point), options, observer)).await?;
            } else if options.until_ms.is_none() {
                let chosen = (head.number, &point.manifest);
                let lacks = Box::pin(last_seen.check(chosen, went_back, options, repository, observer)).await?;
                point.manifest.summary.lacks.extend(lacks);
            }
            remark_on_later(&chain, &head, reached_number, "add --newest", observer).await;
            // The next point, which would show a deletion, may not be due yet.
            let is_present = is_owner && head.number == last_number && options.until_ms.is_none();
            let live = is_present.then(|| (cluster, writer_ms.unwrap_or(head.time_ms).max(head.time_ms)));
            let place = Place { point_number: number, number: head.number, went_back, live, sources };
            Box::pin(deletions::name(&chain, place, (&mut point.manifest, &point.tail), options, observer)).await?;
            if options.until_ms.is_none() {
                let (journal, chosen) = ((summaries.as_slice(), &last), (&point.manifest, &point.tail));
                Box::pin(expired_points::warn_of_deleted(repository, journal, chosen, options, observer)).await?;
            }
            if is_owner && wanted == Wanted::End {
                let (chosen, times) = ((&last, &point.manifest), (wanted_ms, interval_ms));
                let lacks = Box::pin(journal_end::check(cluster, chosen, times, options, observer)).await?;
                point.manifest.summary.lacks.extend(lacks);
            }
            // The topics of an unfinished restore keep their label.
            if point.manifest.summary.lacks.len() > lacks_before && !point.is_begun {
                point.label.push_str(INCOMPLETE_MARK);
            }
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
            let (journal, chosen) = ((summaries.as_slice(), &last), (&point.manifest, &point.tail));
            Box::pin(expired_points::warn_of_deleted(repository, journal, chosen, options, observer)).await?;
            let present = expired_points::check_all_deleted(absent, &point.manifest, options)?;
            return Ok(Choice::Deleted { journal: Box::new(last), present });
        }
        observer.remark(&harmless(&format!(
            "note: `{absent}` did not exist at {}; looking for the last point that has it",
            rfc3339(point.manifest.summary.point_ms)
        )));
        (found, wanted) = (Some(chain.read(earlier).await?.entry.head), Wanted::BeforeDeletion);
    }
    observer.remark("warning: the journal has no point at that time, so the restore takes a backup");
    if last.exact_number.is_some() && last.exact_ms > until_ms {
        let time = rfc3339(last.exact_ms);
        observer.remark(&format!(
            "note: its points are later, up to {time}. A topic that is younger needs a later --until"
        ));
    }
    let bases = || summaries.iter().filter(|summary| last.owns_base(summary.journal_id));
    // The newest base lacks a deleted topic.
    let base = bases()
        .rfind(|base| base.point_ms <= until_ms)
        .filter(|_| options.until_ms.is_some() || options.transfer.topics.is_empty());
    let Some(base) = base else { return Ok(Choice::Backups) };
    let after = bases().find(|base| base.point_ms > until_ms);
    match Box::pin(expired_points::check_base(repository, (base, after), options)).await? {
        true => Ok(Choice::Base(base.id.clone())),
        false => Ok(Choice::Backups),
    }
}

fn keep_exact_offsets(exact: &ChosenPoint, later: &mut ChosenPoint, options: &RestoreOptions, observer: &dyn Observer) {
    if later::keep_exact_offsets(&options.transfer.topics, &exact.manifest, (&mut later.manifest, &later.tail)) {
        observer.remark("note: consumer groups get their offsets of the last exact point, because other topics have had transactions since");
    }
}

/// Names what the point of an interrupted restore lacks. `went_back` of the place says that its first run was incomplete.
async fn check_again(
    repository: &Repository,
    place: Place<'_>,
    point: &mut ChosenPoint,
    options: &RestoreOptions,
    observer: &dyn Observer,
) -> Result<(), Error> {
    let (chain, lacks_before) = (Chain::new(repository), point.manifest.summary.lacks.len());
    if !options.transfer.topics.is_empty() && options.until_ms.is_none() {
        let mut last_seen = LastSeen::default();
        last_seen.add(place.number, &point.manifest, &point.tail);
        let chosen = (place.number, &point.manifest);
        let lacks = last_seen.check(chosen, place.went_back, options, repository, observer).await?;
        point.manifest.summary.lacks.extend(lacks);
    }
    deletions::name(&chain, place, (&mut point.manifest, &point.tail), options, observer).await?;
    let summary = &mut point.manifest.summary;
    if place.went_back && summary.lacks.len() == lacks_before {
        summary.lacks.push(format!("changes after {}, as its first run has found", rfc3339(summary.point_ms)));
    }
    Ok(())
}

/// Fails if the restore of all topics would bring none back, although an earlier point has some.
async fn check_not_empty(
    repository: &Repository,
    last: &Head,
    (number, point): (u64, &mut ChosenPoint),
    options: &RestoreOptions,
    observer: &dyn Observer,
) -> Result<(), Error> {
    let found = omitted::last_with_topics(repository, number, (&point.manifest, &point.tail), last.first_point_number);
    let Some(choice) = found.await? else { return Ok(()) };
    let fix = format!("restore the last point that has topics with {choice}");
    if options.until_ms.is_some() {
        observer.remark(&format!("note: {fix}"));
    } else if options.newest {
        point.manifest.summary.lacks.push(format!("all topics: {fix}"));
    } else {
        let time = rfc3339(point.manifest.summary.point_ms);
        return Err(Error::NeedsChoice {
            what: format!("the last point of the journal, {time}, has no topics"),
            fix: format!(
                "{fix}\nor name a topic, which comes back as it last was\n\
                 or restore only users, ACLs and settings with --until {time}"
            ),
        });
    }
    Ok(())
}

/// Returns a wanted name or pattern for which the manifest has no topic.
fn first_absent<'a>(manifest: &Manifest, options: &'a RestoreOptions) -> Option<&'a str> {
    let names = manifest.contents.topics.iter().map(|topic| topic.name.clone());
    Patterns::new(&options.transfer.topics).choose(names, |_| false).without_match.first().copied()
}

/// Says what the lost cluster has stored after the point that a start restores. Fails if a much later backup has more records.
/// Returns the lines for `Summary::lacks`: the later changes, and a takeover of the journal since the point.
async fn check_before_seal(
    chain: &Chain<'_>,
    repository: &Repository,
    options: &RestoreOptions,
    (chosen, point): (u64, &ChosenPoint),
    observer: &dyn Observer,
) -> Result<Vec<String>, Error> {
    let seal = chain.last().await?.entry.head;
    let number = (chosen..=seal.number).rfind(|number| !seal.seals.contains(number)).unwrap_or(chosen);
    let Some(entry) = chain.try_read(number).await?.map(|stored| stored.entry) else { return Ok(Vec::new()) };
    let (interval_ms, last) = (entry.point_interval_ms.unwrap_or(entry.interval_ms), entry.head);
    // The new cluster's own points follow them.
    let remedy =
        format!("run `chronik-server backup restore` with --prefix, --newest and --until {}", rfc3339(last.newest_ms));
    remark_on_later(chain, &last, chosen, &remedy, observer).await;
    let (manifest, tail) = (&point.manifest, &point.tail);
    if let Some(choice) =
        omitted::last_with_topics(repository, chosen, (manifest, tail), last.first_point_number).await?
    {
        observer.remark(&format!("warning: the last point with topics is an earlier one: restore it with {choice}"));
    }
    newer::check_start(&last, (manifest, tail), options, repository, observer).await?;
    let is_short = Shortfall::of(last.last_change_ms(), last.exact_ms, interval_ms) != Shortfall::Usual;
    let changes = (last.exact_number == Some(chosen) && is_short).then(|| {
        let (from, until) = (rfc3339(last.exact_ms), rfc3339(last.last_change_ms()));
        let way =
            if last.newest_number > Some(chosen) { format!(". To restore them, {remedy}") } else { String::new() };
        format!("the changes from {from} to {until}, for which the journal has no exact point{way}")
    });
    let takeover = (last.cluster_id != manifest.summary.cluster_id).then(|| {
        format!(
            "all changes of cluster {}, which had taken the journal over and had no point yet. This is the last state of its \
             predecessor, with any records that a restore by hand had left out",
            last.cluster_id
        )
    });
    Ok(changes.into_iter().chain(takeover).collect())
}

/// Says what the journal has between the chosen point and `head`.
async fn remark_on_later(chain: &Chain<'_>, head: &Head, chosen: u64, remedy: &str, observer: &dyn Observer) {
    if head.newest_number > Some(chosen) && head.exact_number == head.newest_number {
        observer.remark(&format!("note: the journal has later points, until {}", rfc3339(head.newest_ms)));
    } else if let Some(newest) = head.newest_number.filter(|newest| *newest > chosen) {
        let reason = chain.journal.read(newest).await.ok().and_then(|stored| stored.entry.inexact);
        let reason = reason.map(|reason| format!(" ({reason})")).unwrap_or_default();
        observer.remark(&harmless(&format!(
            "warning: the journal goes on until {}, but its later points are not exact{reason}. To restore them, {remedy}",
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

/// Returns a name that is the same for the same command and point. `checksum` is that of the point's entry.
fn command_name(options: &RestoreOptions, checksum: &str) -> String {
    let mut hasher = DefaultHasher::new();
    (&options.transfer.topics, &options.prefix, &options.rename, &options.until_text, options.newest).hash(&mut hasher);
    checksum.hash(&mut hasher);
    format!("{:016x}", hasher.finish())
}

/// Returns the entry that an earlier run of this command has chosen, if its label may choose the point.
///
/// Any user who may create a topic can copy a label that they have seen. So a label chooses only in a cluster without ACLs, where all
/// users have all rights. Elsewhere the restore chooses afresh, and stops at a topic with the label of another point.
async fn interrupted(
    (chain, last): (&Chain<'_>, &Head),
    checks_acls: bool,
    unfinished: &BTreeSet<Label>,
    options: &RestoreOptions,
    observer: &dyn Observer,
) -> Result<Option<u64>, Error> {
    for label in unfinished {
        let expected = chain.try_read(label.number).await?.map(|stored| command_name(options, &stored.checksum));
        // Only a note, because the label may come from another store.
        if expected.is_none() && last.is_expired(label.number) {
            observer.remark(&harmless(&format!(
                "note: if the unfinished restore of topic `{}` came from this journal, its point has expired. No option continues \
                 it: delete its topics",
                label.saved
            )));
        }
        if expected.as_deref() != Some(label.command.trim_end_matches(INCOMPLETE_MARK)) {
            continue;
        }
        if checks_acls {
            observer.remark("note: in a cluster with ACLs, an interrupted restore continues at an older point only with its --until");
            return Ok(None);
        }
        return Ok(Some(label.number));
    }
    Ok(None)
}

/// Returns the name of the command that has begun to restore one of the `topics` of entry `number`.
fn begun_command<'a>(unfinished: &'a BTreeSet<Label>, number: u64, topics: &[Topic]) -> Option<&'a str> {
    let is_of_point = |label: &&Label| label.number == number && topics.iter().any(|topic| topic.name == label.saved);
    unfinished.iter().find(is_of_point).map(|label| label.command.as_str())
}

/// Returns the labels of the topics in the scope of this restore.
async fn unfinished(cluster: &Cluster, options: &RestoreOptions) -> Result<BTreeSet<Label>, Error> {
    let topics = cluster.metadata(Topics::All).await?.topics;
    let names = Vec::from_iter(topics.keys().map(String::as_str));
    let described = configs::describe(cluster, TOPIC, &names).await?;
    let labels = names
        .iter()
        .zip(described)
        .filter_map(|(topic, found)| parse_label(options, topic, found.ok()?.own.get(RESTORE_CONFIG)?));
    Ok(labels.collect())
}

fn parse_label(options: &RestoreOptions, topic: &str, label: &str) -> Option<Label> {
    let saved = label.split(' ').next()?;
    let chosen = Patterns::new(&options.transfer.topics).choose([saved.to_owned()].into_iter(), |_| false);
    let is_own = topic == SCHEMAS_TOPIC || (!chosen.names.is_empty() && options.new_name(saved) == topic);
    let (number, name) = label.split_once(ENTRY_MARK).filter(|_| is_own)?.1.split_once(' ')?;
    Some(Label { number: number.parse().ok()?, command: name.to_owned(), saved: saved.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_labels_of_its_own_topics_concern_a_restore() {
        let mut options = RestoreOptions { prefix: Some("old.".to_owned()), ..RestoreOptions::default() };
        options.transfer.topics = vec!["ord*".to_owned()];
        let parse = |topic: &str, saved: &str| parse_label(&options, topic, &format!("{saved} --until T # entry 4 a"));
        let label = Label { number: 4, command: "a".to_owned(), saved: "orders".to_owned() };
        assert_eq!(parse("old.orders", "orders"), Some(label));
        assert_eq!([parse("eve.x", "orders"), parse("old.x", "x"), parse("orders", "orders")], [None, None, None]);
        assert_ne!(command_name(&options, "one entry"), command_name(&options, "another"));
    }
}
