//! Finds the last users or ACLs that a store has for the cluster of a point, or for one that has continued it.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use chronik_operations::acls::known_acl;
use chronik_state::access::acl::Resource;
use chronik_state::backup::exposure::{AclMode, Protection};
use chronik_state::backup::gains::Gains;
use chronik_tier::backup::journal::Entry;
use chronik_tier::backup::{Contents, Repository, Summary};
use chronik_units::text::harmless;

use super::skipped::has_skipped;
use crate::catalogue::{Catalogue, id_at};
use crate::chain::Chain;
use crate::error::Error;
use crate::gains::{describe, keys};
use crate::options::{Part, RestoreOptions};
use crate::progress::Observer;
use crate::protection::saved_in;

/// The last readable state of a part, which is later than the restored point.
pub(super) struct LastState {
    pub(super) part: Part,
    /// The words for the backup or the journal.
    pub(super) source: String,
    pub(super) contents: Contents,
    /// It is of the point's cluster. Another one that has restored its topics may be a staging cluster.
    pub(super) is_own: bool,
}

/// The places of later states.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// For the last point of a journal, which the restore has preferred to all backups. Their times are those of other clocks.
    Journal,
    Store,
}

struct Candidate {
    point_ms: i64,
    cluster_id: String,
    source: Source,
    /// It is of the point's cluster, or continues its journal.
    is_related: bool,
}

enum Source {
    Backup(String),
    Journal(u64),
}

/// Returns the parts with access that the backup has, and the restore brings back.
pub(super) fn parts(options: &RestoreOptions, summary: &Summary, live: &Protection) -> Vec<Part> {
    let takes = |part: &Part| *part == Part::Users || live.mode != AclMode::Disabled;
    let restores = |part: &Part| options.restores(*part) && !has_skipped(summary, *part);
    Vec::from_iter([Part::Users, Part::Acls].into_iter().filter(takes).filter(restores))
}

pub(super) async fn find(
    point: (&Summary, &Contents),
    (parts, scope): (Vec<Part>, Scope),
    repository: &Repository,
    observer: &dyn Observer,
) -> Result<Vec<LastState>, Error> {
    if parts.is_empty() {
        return Ok(Vec::new());
    }
    let catalogue = if scope == Scope::Store { Catalogue::load(repository).await? } else { Catalogue::default() };
    let mut states = Vec::new();
    let unreadable = catalogue.unreadable.iter().find(|(id, _)| *id > id_at(point.0.point_ms));
    let mut doubt = unreadable.map(|(_, error)| error.to_string());
    for part in parts {
        states.extend(of_part(point, (part, scope), (repository, &catalogue), &mut doubt).await);
    }
    if let Some(doubt) = doubt.filter(|_| !(point.1.users.is_empty() && point.1.acls.is_empty())) {
        observer.remark(&harmless(&format!(
            "warning: the restore cannot compare its users and ACLs with the last saved ones: {doubt}. Repeat any revocation"
        )));
    }
    Ok(states)
}

impl LastState {
    /// Replaces the part in `point`. Unlike records, access need not agree with the transactions of an exact point.
    pub(super) fn replace(&self, point: &mut Contents, observer: &dyn Observer) {
        let (mut gains, later) = (Gains::default(), &self.contents);
        if self.part == Part::Users {
            gains.add_users(&keys(&point.users), &keys(&later.users));
            point.users.clone_from(&later.users);
        } else {
            let (own, last) = (saved_in(point).acls, saved_in(later).acls);
            gains.add_acls(&own, &last);
            // A topic that was deleted with its ACLs could be open to all without them.
            let topics = point.topics.iter().map(|topic| Resource::Topic(&topic.name));
            let bare =
                topics.filter(|topic| later.acl_mode != AclMode::Closed && last.of_resource(*topic).next().is_none());
            let kept = BTreeSet::from_iter(bare.flat_map(|topic| own.of_resource(topic)));
            point.acls.retain(|acl| known_acl(acl).is_some_and(|acl| kept.contains(&acl)));
            point.acls.extend_from_slice(&later.acls);
        }
        if !gains.is_empty() {
            let (source, gains) = (&self.source, describe(&gains));
            observer.remark(&harmless(&format!(
                "note: the restore follows the later revocations in {source}, and leaves out {gains}"
            )));
        }
    }
}

/// Returns the last state of each cluster.
///
/// A damaged state gives way to the one before it, because an earlier point is the way out of such damage. Its error is the `doubt`.
async fn of_part(
    (point, contents): (&Summary, &Contents),
    (part, scope): (Part, Scope),
    (repository, catalogue): (&Repository, &Catalogue),
    doubt: &mut Option<String>,
) -> Vec<LastState> {
    let chain = Chain::new(repository);
    let with_part = catalogue.summaries.iter().filter(|summary| !has_skipped(summary, part));
    let mut candidates = Vec::from_iter(with_part.map(|summary| Candidate {
        point_ms: summary.point_ms,
        cluster_id: summary.cluster_id.clone(),
        source: Source::Backup(summary.id.clone()),
        is_related: summary.cluster_id == point.cluster_id,
    }));
    match newest_point(&chain).await {
        Ok(Some(Entry { head, skipped, .. })) if !skipped.contains(part.name()) => {
            let has_written = |base: &Summary| head.owns_base(base.journal_id) && base.cluster_id == point.cluster_id;
            // The point of a journal names the cluster of its base, which may be a predecessor.
            let cluster_id = if scope == Scope::Journal { &point.cluster_id } else { &head.cluster_id };
            candidates.push(Candidate {
                point_ms: head.newest_ms,
                cluster_id: cluster_id.clone(),
                source: Source::Journal(head.number),
                is_related: *cluster_id == point.cluster_id || catalogue.summaries.iter().any(has_written),
            });
        }
        Ok(_) => {}
        Err(error) => *doubt = Some(error.to_string()),
    }
    // A cluster that has run beside the point's is no successor, although it may have a copy of its topics.
    let own = candidates.iter().filter(|it| it.cluster_id == point.cluster_id);
    let own_until_ms = own.map(|it| it.point_ms).fold(point.point_ms, i64::max);
    let earlier = catalogue.summaries.iter().filter(|summary| summary.point_ms <= own_until_ms);
    let strangers = BTreeSet::from_iter(earlier.map(|summary| &summary.cluster_id));
    candidates.retain(|it| it.point_ms > point.point_ms && (it.is_related || !strangers.contains(&it.cluster_id)));
    candidates.sort_by_key(|it| Reverse(it.point_ms));
    let (mut clusters, mut newest) = (BTreeSet::new(), Vec::new());
    for Candidate { cluster_id, source, is_related, .. } in candidates {
        if clusters.contains(&cluster_id) {
            continue;
        }
        let (source, read) = match source {
            Source::Backup(id) => {
                (format!("backup {id}"), repository.manifest(&id).await.map(|it| it.contents).map_err(Error::from))
            }
            Source::Journal(number) => ("the journal".to_owned(), chain.contents_at(number).await),
        };
        match read {
            Ok(contents) => {
                newest.push((LastState { part, source, contents, is_own: cluster_id == point.cluster_id }, is_related));
                clusters.insert(cluster_id);
            }
            Err(error) => *doubt = Some(error.to_string()),
        }
    }
    // The topics of a successor name only those of the cluster before it.
    let (mut known, mut states) = (origins(contents), Vec::new());
    for (state, is_related) in newest.into_iter().rev() {
        let mut own = origins(&state.contents);
        if is_related || !known.is_disjoint(&own) {
            known.append(&mut own);
            states.push(state);
        }
    }
    states
}

/// The last entry may be the seal of a cluster that has only begun to restore.
async fn newest_point(chain: &Chain<'_>) -> Result<Option<Entry>, Error> {
    let Some(number) = chain.last_readable().await?.1.entry.head.newest_number else { return Ok(None) };
    Ok(Some(chain.read(number).await?.entry))
}

fn origins(contents: &Contents) -> BTreeSet<String> {
    contents.topics.iter().flat_map(|topic| topic.origin_id.iter().chain([&topic.id])).cloned().collect()
}
