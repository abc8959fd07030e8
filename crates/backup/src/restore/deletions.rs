//! Says what a restore lacks of the topics and records that were deleted after its point (ADR 0089).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use chronik_client::{Cluster, ErrorCode, OffsetQuery, Topics};
use chronik_operations::patterns::Patterns;
use chronik_tier::backup::journal::{Entry, LogChange};
use chronik_tier::backup::{Manifest, Summary, Topic};
use chronik_units::text::{harmless, listed};
use chronik_units::time::rfc3339;

use super::gaps::{Gap, Sources};
use super::tail::Tail;
use crate::chain::Chain;
use crate::error::Error;
use crate::options::RestoreOptions;
use crate::point::{PAUSE_GAP, id_of, parse_id, topic_of_records_gap};
use crate::progress::Observer;

/// The most entries after a point that are searched for deleted records.
const INEXACT_ENTRIES_MAX: u64 = 16;
/// The most entries with gaps before a point that are read.
const GAP_ENTRIES_MAX: usize = 16;
/// The most deleted topics of one name that are named.
const NAMESAKES_MAX: usize = 8;
/// A restore waits so long for the start offsets of the cluster's partitions.
const OFFSETS_PATIENCE: Duration = Duration::from_secs(10);

/// The place of a restore's point in the journal.
#[derive(Clone, Copy)]
pub(super) struct Place<'a> {
    pub(super) point_number: u64,
    /// The last entry up to the wanted state.
    pub(super) number: u64,
    /// The wanted topics are deleted ones.
    pub(super) went_back: bool,
    /// The journal's cluster if that entry is the last, and the last time at which the writer found it unchanged.
    pub(super) live: Option<(&'a Cluster, i64)>,
    pub(super) sources: Sources<'a>,
}

/// The result of the search for records that were deleted just after the point.
enum Search {
    Found(String),
    /// The point at `saved_ms` has the changes after `since_ms`, and is the last. A deletion may have forced it.
    JournalEnds {
        since_ms: i64,
        saved_ms: i64,
    },
    Nothing,
}

/// Names what the point lacks of the wanted topics that were deleted, and the deleted namesakes of the others.
pub(super) async fn name(
    chain: &Chain<'_>,
    Place { point_number, number, went_back, live, sources }: Place<'_>,
    (Manifest { summary, contents }, tail): (&mut Manifest, &Tail),
    options: &RestoreOptions,
    observer: &dyn Observer,
) -> Result<(), Error> {
    let last = chain.try_read(number).await?.map(|last| last.entry).unwrap_or_default();
    let next = chain.try_read(number + 1).await?.map(|next| next.entry).unwrap_or_default();
    let owner = sources.owner_before(&next);
    // The cluster was in the state of the point until this time.
    let known_ms = match owner {
        _ if point_number < number => summary.point_ms,
        Some(_) => last.head.time_ms.max(sources.owner_ms.unwrap_or(i64::MIN)),
        None => last.head.time_ms.max(next.previous_ms.unwrap_or(i64::MIN)),
    };
    let is_short = options.until_ms.is_some_and(|until_ms| known_ms.max(summary.point_ms) < until_ms);
    let mut present = None;
    if let Some(cluster) = live.map(|(cluster, _)| cluster).or(owner) {
        present = Some(BTreeSet::from_iter(cluster.metadata(Topics::All).await?.topics.values().map(id_of)));
    }
    let is_present = |id: &str| present.as_ref().is_some_and(|present| present.contains(&parse_id(id)));
    let (mut gaps, has_unread_gaps) = sources.collect(chain, point_number, &next, options).await?;
    summary.lacks.extend(gaps.extract_if(.., |gap| gap.hides_later_gaps()).map(|gap| format!("a gap: {}", gap.text)));
    let names = contents.topics.iter().map(|topic| topic.name.clone());
    let wanted = BTreeSet::from_iter(Patterns::new(&options.transfer.topics).choose(names, |_| false).names);
    let topics = Vec::from_iter(contents.topics.iter().filter(|topic| wanted.contains(&topic.name)));
    let absent = Vec::from_iter(topics.iter().copied().filter(|topic| !is_present(&topic.id)));
    let hidden = match live {
        Some((cluster, _)) => Box::pin(hidden_ids(cluster, &absent, observer)).await?,
        None => BTreeSet::new(),
    };
    let is_gone = |id: &str| live.is_some() && !is_present(id) && !hidden.contains(id);
    Box::pin(name_skipped(chain, &last, &wanted, observer)).await;
    let Entry { drained, undecided, .. } = last;
    let (mut unseen, mut emptied) = (Vec::new(), Vec::new());
    for topic in &topics {
        let (name, is_drained) = (&topic.name, drained.contains(&topic.id));
        // A writer that has not read the journal yet also reports the gaps of earlier namesakes.
        let exists = is_present(&topic.id);
        let later = Vec::from_iter(gaps.iter().filter(|gap| gap.is_later && gap.topic == *name && !exists));
        for Gap { text, .. } in &later {
            match (options.until_ms, is_drained) {
                (Some(_), true) => {}
                (Some(_), false) if !is_short => {
                    observer.remark(&harmless(&format!("warning: after this point, {text}")))
                }
                (None, true) => summary.lacks.push(format!("a later topic of that name, which no point has: {text}")),
                (_, false) => summary.lacks.push(format!("a gap: {text}")),
            }
        }
        if !is_drained && later.is_empty() && (next.deleted.get(name) == Some(&number) || is_gone(&topic.id)) {
            unseen.push(name.as_str());
        }
        let is_empty = topic.partitions.iter().all(|partition| partition.start_offset >= partition.end_offset);
        let is_chosen = !options.transfer.topics.is_empty();
        if is_chosen && is_empty && topic.partitions.iter().any(|partition| partition.start_offset > 0) {
            emptied.push(name.as_str());
        }
        if is_chosen && (options.until_ms.is_none() || is_empty) {
            Box::pin(name_namesakes(chain, name, tail.deleted.get(name).copied(), observer)).await?;
        }
    }
    if !emptied.is_empty() {
        let topics = listed("topic", &emptied);
        observer.remark(&format!(
            "warning: {topics}: emptied before this point; an earlier --until may have the old records"
        ));
    }
    if !options.transfer.topics.is_empty() {
        name_undecided(summary, &topics, &undecided);
        let is_undo = went_back || topics.iter().all(|topic| is_gone(&topic.id));
        for gap in gaps.iter().filter(|gap| options.until_ms.is_none() && !wanted.contains(&gap.topic)) {
            match is_undo {
                true => summary.lacks.push(format!("a gap: {}", gap.text)),
                false => observer.remark(&harmless(&format!("warning: {}", gap.text))),
            }
        }
        if has_unread_gaps {
            let line = "any deleted topic of the pattern in the earlier gaps, which are too many to read. `backup verify` lists them";
            match is_undo {
                true => summary.lacks.push(line.to_owned()),
                false => observer.remark(&format!("warning: the restore lacks {line}")),
            }
        }
    }
    if let Some(until_ms) = options.until_ms {
        let unsaved = match purged(chain, point_number, until_ms, &topics).await? {
            Search::Found(line) => {
                summary.lacks.push(line);
                None
            }
            Search::JournalEnds { since_ms, saved_ms } if sources.owner_ms.is_some() => {
                sources.writer.map(|cluster| (cluster, (since_ms, Some(saved_ms))))
            }
            _ => owner.filter(|_| is_short).map(|cluster| (cluster, (known_ms, None))),
        };
        if let Some((cluster, times)) = unsaved {
            let ids = BTreeSet::from_iter(cluster.metadata(Topics::All).await?.topics.values().map(id_of));
            let kept = Vec::from_iter(topics.iter().copied().filter(|topic| ids.contains(&parse_id(&topic.id))));
            summary.lacks.extend(Box::pin(purged_in_cluster(cluster, times, &kept, observer)).await);
        }
    }
    if unseen.is_empty() {
        return Ok(());
    }
    // The cluster has not kept their ends.
    let (seen_ms, gone_ms) = match live {
        Some((_, seen_ms)) => (seen_ms, options.now_ms()),
        None => (next.previous_ms.unwrap_or(summary.point_ms), next.head.time_ms),
    };
    let line = format!(
        "the records that {} may have received after {}, in up to {:.1} s before the deletion",
        listed("topic", &unseen),
        rfc3339(seen_ms),
        gone_ms.abs_diff(seen_ms) as f64 / 1e3
    );
    // After a pause, no later point has these records either.
    if options.until_ms.is_none() || next.gaps.iter().any(|gap| gap == PAUSE_GAP) {
        summary.lacks.push(line);
    } else {
        observer.remark(&format!("warning: no later point has {line}"));
    }
    Ok(())
}

/// Returns those of the `absent` topics that ACLs hide from the user, whether they exist or not, and warns of them.
async fn hidden_ids<'a>(
    cluster: &Cluster,
    absent: &[&'a Topic],
    observer: &dyn Observer,
) -> Result<BTreeSet<&'a str>, Error> {
    if absent.is_empty() {
        return Ok(BTreeSet::new());
    }
    let names = Vec::from_iter(absent.iter().map(|topic| topic.name.as_str()));
    let refused = cluster.metadata(Topics::Named(&names)).await?.refused;
    let denied = ErrorCode::TopicAuthorizationFailed.code();
    let hidden = Vec::from_iter(absent.iter().copied().filter(|topic| refused.get(&topic.name) == Some(&denied)));
    if !hidden.is_empty() {
        observer.remark(&harmless(&format!(
            "warning: {}: hidden from this user by ACLs, so the restore cannot tell whether a deletion has cost records after this point",
            listed("topic", &Vec::from_iter(hidden.iter().map(|topic| topic.name.as_str())))
        )));
    }
    Ok(hidden.into_iter().map(|topic| topic.id.as_str()).collect())
}

/// Names the last point of each deleted topic of this name, newest first. Entry `before` is the last that has the newest one.
async fn name_namesakes(
    chain: &Chain<'_>,
    name: &str,
    mut before: Option<u64>,
    observer: &dyn Observer,
) -> Result<(), Error> {
    for count in 0..NAMESAKES_MAX {
        let Some(number) = before else { return Ok(()) };
        let Some(stored) = chain.try_read(number).await? else { return Ok(()) };
        // A point that cannot be read fails no restore of a later one.
        let snapshot = chain.snapshot(&stored).await.ok();
        let is_empty = snapshot.as_ref().is_some_and(|snapshot| {
            let topics = snapshot.definitions.topics.iter().filter(|topic| topic.name == name);
            let mut logs = topics.filter_map(|topic| snapshot.logs.get(&topic.id)).flatten();
            logs.all(|log| log.start_offset >= log.end_offset)
        });
        let which = if count == 0 { "the deleted one" } else { "the one before that" };
        let state = if is_empty { ", which has no records" } else { "" };
        observer.remark(&harmless(&format!(
            "warning: topic `{name}` was deleted and created again. To restore {which}{state}, add --until {}",
            rfc3339(stored.entry.head.time_ms)
        )));
        before = snapshot.and_then(|snapshot| snapshot.deleted.get(name).copied()).filter(|earlier| *earlier < number);
    }
    if before.is_some() {
        observer.remark(&harmless(&format!(
            "warning: the journal has earlier topics named `{name}`. An earlier --until restores them"
        )));
    }
    Ok(())
}

/// Names the records of the wanted topics that no point has. The cluster had lost them too by the time of `last`, so its point is
/// complete, and an entry that cannot be read fails no restore.
async fn name_skipped(chain: &Chain<'_>, last: &Entry, wanted: &BTreeSet<String>, observer: &dyn Observer) {
    let (mut gaps, mut earlier) = (last.gaps.clone(), last.gap_number);
    for _ in 0..GAP_ENTRIES_MAX {
        let Some(number) = earlier.filter(|number| *number >= last.head.first_point_number) else { break };
        let Ok(Some(stored)) = chain.try_read(number).await else { break };
        earlier = stored.entry.gap_number;
        gaps.extend(stored.entry.gaps);
    }
    for gap in gaps.iter().filter(|gap| topic_of_records_gap(gap).is_some_and(|topic| wanted.contains(topic))) {
        observer.remark(&harmless(&format!("warning: the journal has a gap: {gap}")));
    }
    if earlier.is_some_and(|number| number >= last.head.first_point_number) {
        observer.remark(
            "warning: the journal has earlier gaps, which this restore has not read. `backup verify` lists them",
        );
    }
}

/// A transaction that was open at the closing may have been committed in its other topics since.
fn name_undecided(summary: &mut Summary, topics: &[&Topic], undecided: &BTreeSet<String>) {
    let names = Vec::from_iter(topics.iter().filter(|topic| undecided.contains(&topic.id)).map(|topic| &*topic.name));
    if names.is_empty() {
        return;
    }
    let cause = format!("a transaction was open at the deletion of {}", listed("topic", &names));
    summary
        .lacks
        .push(format!("the records and group offsets of any transaction that was committed after this point: {cause}"));
    summary.inexact.get_or_insert(cause);
}

/// Looks for records that were written after the point of entry `number`, and deleted before the next exact one, or
/// just after it. A deletion of records or of their topic waits for such a point, which may lie after a time that was noted before the deletion.
/// A deletion that overtakes the copy leaves inexact entries between the two.
async fn purged(chain: &Chain<'_>, number: u64, until_ms: i64, topics: &[&Topic]) -> Result<Search, Error> {
    let (mut unchanged_ms, mut saved_ms, mut grown) = (None, None, BTreeSet::new());
    for later in number + 1..=number + INEXACT_ENTRIES_MAX {
        let Some(next) = chain.try_read(later).await?.map(|stored| stored.entry) else {
            let times = unchanged_ms.zip(saved_ms).filter(|_| !grown.is_empty());
            return Ok(times.map_or(Search::Nothing, |(since_ms, saved_ms)| Search::JournalEnds { since_ms, saved_ms }));
        };
        if later == number + 1 {
            unchanged_ms = next.previous_ms;
        }
        // The logs of a new history do not continue those of the point.
        let Some(since_ms) = unchanged_ms.filter(|since_ms| *since_ms < until_ms && next.head.history_number < later)
        else {
            break;
        };
        let passes_end = |topic: &Topic, offset_of: fn(&LogChange) -> i64| {
            let end_offset = |index: i32| topic.partitions.get(index as usize).map_or(0, |saved| saved.end_offset);
            next.logs.get(&topic.id).into_iter().flatten().any(|change| offset_of(change) > end_offset(change.index))
        };
        let longer = topics.iter().filter(|topic| saved_ms.is_none() && passes_end(topic, |change| change.end_offset));
        grown.extend(longer.map(|topic| &topic.id));
        let is_closed = |topic: &Topic| grown.contains(&topic.id) && next.drained.contains(&topic.id);
        let is_purged = |topic: &Topic| passes_end(topic, |change| change.start_offset) || is_closed(topic);
        let names = Vec::from_iter(topics.iter().filter(|topic| is_purged(topic)).map(|topic| &*topic.name));
        if !names.is_empty() {
            let closed_ms = topics.iter().any(|topic| is_closed(topic)).then_some(next.head.time_ms);
            return Ok(Search::Found(format!(
                "the records of {} that were written and deleted between {} and {}, {}",
                listed("topic", &names),
                rfc3339(since_ms),
                rfc3339(next.head.time_ms),
                remedy(saved_ms.or(closed_ms))
            )));
        }
        let is_read = |topic: &&Topic| next.incomplete.as_ref().is_none_or(|ids| !ids.contains(&topic.id));
        let is_saved = next.head.is_exact() || (next.head.time_ms > until_ms && topics.iter().all(is_read));
        if is_saved && saved_ms.replace(next.head.time_ms).is_some() {
            break;
        }
    }
    Ok(Search::Nothing)
}

fn remedy(saved_ms: Option<i64>) -> String {
    saved_ms.map_or("which no exact point has".to_owned(), |saved_ms| {
        format!("which --until {} may have", rfc3339(saved_ms))
    })
}

/// Returns the same line for a deletion that no entry has yet: a log of the cluster begins after its end at the point.
async fn purged_in_cluster(
    cluster: &Cluster,
    (since_ms, saved_ms): (i64, Option<i64>),
    topics: &[&Topic],
    observer: &dyn Observer,
) -> Option<String> {
    let mut ends: BTreeMap<(String, i32), i64> = BTreeMap::new();
    for topic in topics {
        ends.extend((0..).zip(&topic.partitions).map(|(index, saved)| ((topic.name.clone(), index), saved.end_offset)));
    }
    let wanted = ends.keys().map(|partition| (partition.clone(), OffsetQuery::EARLIEST)).collect();
    let starts = cluster.with_total_timeout(OFFSETS_PATIENCE).offsets(wanted).await;
    cluster.restart_deadline();
    let (mut names, mut unknown) = (BTreeSet::new(), BTreeSet::new());
    for (partition, end_offset) in &ends {
        match starts.get(partition) {
            Some(Ok(start)) if start.offset > Some(*end_offset) => _ = names.insert(partition.0.as_str()),
            Some(Ok(_)) => {}
            _ => _ = unknown.insert(partition.0.as_str()),
        }
    }
    let (names, unknown, since) = (Vec::from_iter(names), Vec::from_iter(unknown), rfc3339(since_ms));
    if !unknown.is_empty() {
        let unknown = listed("topic", &unknown);
        observer.remark(&harmless(&format!(
            "warning: the cluster does not say whether records of {unknown} were written and deleted after {since}"
        )));
    }
    (!names.is_empty()).then(|| {
        let names = listed("topic", &names);
        format!("the records of {names} that were written and deleted after {since}, {}", remedy(saved_ms))
    })
}
