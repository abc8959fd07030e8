//! Finds the last users or ACLs that a store has for the cluster of a point, or for one that has continued it.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use chronik_state::clock::is_ahead;
use chronik_tier::ErrorKind;
use chronik_tier::backup::journal::Entry;
use chronik_tier::backup::{BackupError, Contents, Repository, Summary};
use chronik_units::text::harmless;

use super::skipped::{has_skipped, lacks_skipped};
use crate::catalogue::{Catalogue, id_at};
use crate::chain::Chain;
use crate::clocks::is_misdated;
use crate::error::Error;
use crate::options::{Part, RestoreOptions};
use crate::progress::Observer;

/// The last readable state of a part, which is later than the restored point.
pub(super) struct LastState {
    pub(super) part: Part,
    /// The words for the backup or the journal.
    pub(super) source: String,
    pub(super) contents: Contents,
    pub(super) standing: Standing,
    pub(super) has_users: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Standing {
    /// It is of the point's cluster.
    Own,
    /// A backup that may be later than the journal's end only by another clock, or one of a cluster that has run beside the point's.
    Doubtful,
    /// It is of a cluster that has restored the point's topics, which may be a staging cluster.
    Successor,
}

/// The kind of the restored point.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Point {
    /// The last one of a journal, which the restore has preferred to all backups.
    LastOfJournal,
    /// An earlier one, with the number of its entry.
    OfJournal(u64),
    Backup,
}

struct Candidate {
    point_ms: i64,
    cluster_id: String,
    source: Source,
    standing: Standing,
    has_users: bool,
    /// It is of the point's cluster, or continues its journal.
    is_related: bool,
}

enum Source {
    Backup(String),
    Journal(u64),
}

/// Returns the parts with access that the backup has, and the restore brings back.
pub(super) fn parts(options: &RestoreOptions, summary: &Summary, contents: &Contents) -> Vec<Part> {
    let restores = |part: &Part| options.restores(*part) && !lacks_skipped(summary, contents, *part);
    Vec::from_iter([Part::Users, Part::Acls].into_iter().filter(restores))
}

pub(super) async fn find(
    point: (&Summary, &Contents),
    (parts, kind): (Vec<Part>, Point),
    options: &RestoreOptions,
    repository: &Repository,
    observer: &dyn Observer,
) -> Result<Vec<LastState>, Error> {
    if parts.is_empty() {
        return Ok(Vec::new());
    }
    let catalogue = Catalogue::load(repository).await?;
    let unreadable = catalogue.unreadable.iter().find(|(id, _)| *id > id_at(point.0.point_ms));
    let cause = unreadable.filter(|_| kind != Point::LastOfJournal).map(|(_, error)| error.to_string());
    let mut doubt = Doubt { cause, options, observer };
    let entries = doubt.unless_lost(last_entries(&Chain::new(repository)).await)?.unwrap_or_default();
    let has_access = !(point.1.users.is_empty() && point.1.acls.is_empty());
    let needs_comparison = has_access || parts.iter().any(|part| !options.restores(*part));
    let mut states = Vec::new();
    for part in parts {
        let candidates = candidates(point.0, (part, kind), &catalogue, &entries);
        states.extend(last_of_clusters(point.1, part, candidates, repository, &mut doubt).await?);
    }
    if let Some(doubt) = doubt.cause.filter(|_| needs_comparison) {
        observer.remark(&harmless(&format!(
            "warning: the restore cannot compare its users and ACLs with the last saved ones: {doubt}. Repeat any revocation"
        )));
    }
    Ok(states)
}

/// Returns the states after the point, the newest first.
fn candidates(
    point: &Summary,
    (part, kind): (Part, Point),
    catalogue: &Catalogue,
    entries: &[Entry],
) -> Vec<Candidate> {
    let is_last = kind == Point::LastOfJournal;
    let mut candidates = Vec::new();
    for summary @ Summary { id, cluster_id, .. } in &catalogue.summaries {
        let is_related = *cluster_id == point.cluster_id;
        let may_be_later = is_related && is_misdated(summary) && summary.point_ms < point.point_ms;
        let point_ms = if may_be_later { point.point_ms + 1 } else { summary.point_ms };
        let standing = match (is_related, is_last) {
            _ if has_skipped(summary, part) => continue,
            _ if may_be_later => Standing::Doubtful,
            (_, true) => Standing::Doubtful,
            (true, false) => Standing::Own,
            (false, false) => Standing::Successor,
        };
        let (cluster_id, source) = (cluster_id.clone(), Source::Backup(id.clone()));
        let has_users = !has_skipped(summary, Part::Users);
        candidates.push(Candidate { point_ms, cluster_id, source, standing, has_users, is_related });
    }
    let end_ms = entries.iter().map(|entry| entry.head.last_change_ms()).max();
    candidates.retain(|it| it.standing != Standing::Doubtful || Some(it.point_ms) > end_ms);
    for Entry { head, skipped, .. } in entries.iter().filter(|entry| !entry.skipped.contains(part.name())) {
        let has_written = |base: &Summary| head.owns_base(base.journal_id) && base.cluster_id == point.cluster_id;
        let is_own = is_last || head.cluster_id == point.cluster_id;
        // A clock may have gone back.
        let is_later = is_last || matches!(kind, Point::OfJournal(number) if number < head.number);
        let precedes = |base: &&Summary| {
            head.owns_base(base.journal_id) && base.journal_number.is_some_and(|number| number < head.number)
        };
        let bases_ms = catalogue
            .summaries
            .iter()
            .filter(precedes)
            .map(|base| base.point_ms)
            .filter(|ms| is_ahead(*ms, head.time_ms));
        let after_ms = bases_ms.chain(is_later.then_some(point.point_ms)).map(|time_ms| time_ms + 1);
        candidates.push(Candidate {
            point_ms: after_ms.fold(head.last_change_ms(), i64::max),
            cluster_id: head.cluster_id.clone(),
            source: Source::Journal(head.number),
            standing: if is_own { Standing::Own } else { Standing::Successor },
            has_users: !skipped.contains(Part::Users.name()),
            is_related: is_own || catalogue.summaries.iter().any(has_written),
        });
    }
    // A cluster that has run beside the point's may only have a copy of its topics.
    let own = candidates.iter().filter(|it| it.cluster_id == point.cluster_id);
    let own_until_ms = own.map(|it| it.point_ms).fold(point.point_ms, i64::max);
    let earlier = catalogue.summaries.iter().filter(|summary| summary.point_ms <= own_until_ms);
    let strangers = BTreeSet::from_iter(earlier.map(|summary| &summary.cluster_id));
    candidates.retain(|it| it.point_ms > point.point_ms);
    let beside = candidates.iter_mut().filter(|it| !it.is_related && strangers.contains(&it.cluster_id));
    beside.for_each(|it| it.standing = Standing::Doubtful);
    candidates.sort_by_key(|it| Reverse(it.point_ms));
    candidates
}

/// Reads the newest readable candidate of each cluster, and keeps those that descend from the point.
async fn last_of_clusters(
    point: &Contents,
    part: Part,
    candidates: Vec<Candidate>,
    repository: &Repository,
    doubt: &mut Doubt<'_>,
) -> Result<Vec<LastState>, Error> {
    let (chain, mut found, mut newest) = (Chain::new(repository), BTreeSet::new(), Vec::new());
    for Candidate { cluster_id, source, standing, has_users, is_related, .. } in candidates {
        let key = (cluster_id, standing);
        if found.contains(&key) {
            continue;
        }
        let (source, read) = match source {
            Source::Backup(id) => {
                (format!("backup {id}"), repository.manifest(&id).await.map(|it| it.contents).map_err(Error::from))
            }
            Source::Journal(number) => ("the journal".to_owned(), chain.contents_at(number).await),
        };
        if let Some(contents) = doubt.unless_lost(read)? {
            newest.push((LastState { part, source, contents, standing, has_users }, is_related));
            found.insert(key);
        }
    }
    // The topics of a successor name only those of the cluster before it.
    let (mut known, mut states) = (origins(point), Vec::new());
    for (state, is_related) in newest.into_iter().rev() {
        let mut own = origins(&state.contents);
        if is_related || !known.is_disjoint(&own) {
            known.append(&mut own);
            states.push(state);
        }
    }
    Ok(states)
}

/// The reason why a later state may be unknown.
struct Doubt<'a> {
    cause: Option<String>,
    options: &'a RestoreOptions,
    observer: &'a dyn Observer,
}

impl Doubt<'_> {
    /// A damaged state gives way to the one before it, because an earlier point is the way out of such damage.
    /// One that the store fails to show does so only with consent.
    fn unless_lost<T>(&mut self, read: Result<T, Error>) -> Result<Option<T>, Error> {
        // An automatic restore waits for the store.
        let is_by_hand = self.options.automatic_number.is_none();
        let has_consent = is_by_hand && self.options.allow_wider_access;
        match read {
            Ok(read) => Ok(Some(read)),
            Err(Error::Repository(BackupError::Store(error)))
                if error.kind == ErrorKind::Unavailable && !error.is_archived() && !has_consent =>
            {
                if is_by_hand {
                    self.observer.remark(
                        "note: the restore needs the last saved users and ACLs to find revocations. If the store keeps \
                         failing to show them, add --allow-wider-access. That accepts all other wider access too, so read the \
                         warnings of a --dry-run first",
                    );
                }
                Err(error.into())
            }
            Err(error) => {
                self.cause = Some(error.to_string());
                Ok(None)
            }
        }
    }
}

/// Returns the last entry, if it is later than the newest point and of the same cluster, and that point.
///
/// A later entry has no base yet. One of another cluster is a seal, or may be from before that cluster's restore.
async fn last_entries(chain: &Chain<'_>) -> Result<Vec<Entry>, Error> {
    let mut last = chain.last_readable().await?.1.entry;
    let newest = match last.head.newest_number {
        Some(number) => Some(chain.read(number).await?.entry),
        None => None,
    };
    while last.head.is_seal() && last.head.number > 0 {
        let Some(stored) = chain.try_read(last.head.number - 1).await? else { break };
        last = stored.entry;
    }
    let follows = |it: &Entry| last.head.number > it.head.number && last.head.cluster_id == it.head.cluster_id;
    // Entry 0 stands for an empty journal.
    let is_later = last.head.number > 0 && !last.head.is_seal() && newest.as_ref().is_none_or(follows);
    Ok(Vec::from_iter(is_later.then_some(last).into_iter().chain(newest)))
}

fn origins(contents: &Contents) -> BTreeSet<String> {
    contents.topics.iter().flat_map(|topic| topic.origin_id.iter().chain([&topic.id])).cloned().collect()
}
