//! Finds the last users or ACLs that a store has for the cluster of a point, or for one that has continued it.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use chronik_operations::acls::known_acl;
use chronik_state::access::acl::{Acls, Permission, Resource};
use chronik_state::backup::exposure::{AclMode, Protection};
use chronik_state::backup::gains::Gains;
use chronik_tier::backup::{Acl, Contents, Repository, Summary};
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
    (mut parts, scope): (Vec<Part>, Scope),
    repository: &Repository,
    observer: &dyn Observer,
) -> Result<Vec<LastState>, Error> {
    parts.retain(|part| *part != Part::Users || !point.1.users.is_empty());
    if parts.is_empty() {
        return Ok(Vec::new());
    }
    let catalogue = if scope == Scope::Store { Catalogue::load(repository).await? } else { Catalogue::default() };
    let mut states = Vec::new();
    let unreadable = catalogue.unreadable.iter().find(|(id, _)| *id > id_at(point.0.point_ms));
    let mut doubt = unreadable.map(|(_, error)| error.to_string());
    for part in parts {
        states.extend(of_part(point, part, (repository, &catalogue), &mut doubt).await);
    }
    if let Some(doubt) = doubt {
        observer.remark(&harmless(&format!(
            "warning: the restore cannot compare its users and ACLs with the last saved ones: {doubt}. Repeat any revocation"
        )));
    }
    Ok(states)
}

impl LastState {
    /// Takes the revoked access out of the `point`. Unlike records, access need not agree with the transactions of an exact point.
    pub(super) fn revoke(&self, point: &mut Contents, observer: &dyn Observer) {
        let (mut gains, later) = (Gains::default(), &self.contents);
        if self.part == Part::Users {
            gains.add_users(&keys(&point.users), &keys(&later.users));
            let names = BTreeSet::from_iter(point.users.drain(..).map(|credential| credential.user));
            point.users.extend(later.users.iter().filter(|credential| names.contains(&credential.user)).cloned());
        } else {
            let (own, last) = (saved_in(point).acls, saved_in(later).acls);
            gains.add_acls(&own, &last);
            let is_only = |acl: &Acl, permission, other: &Acls| {
                known_acl(acl).is_some_and(|acl| acl.permission == permission && !other.contains(&acl))
            };
            point.acls.retain(|acl| !is_only(acl, Permission::Allow, &last));
            point.acls.extend(later.acls.iter().filter(|acl| is_only(acl, Permission::Deny, &own)).cloned());
            // A topic without any ACL may be open to all.
            let kept = saved_in(point).acls;
            let topics = point.topics.iter().map(|topic| Resource::Topic(&topic.name));
            let bare =
                topics.filter(|topic| later.acl_mode != AclMode::Closed && kept.of_resource(*topic).next().is_none());
            let closing = BTreeSet::from_iter(bare.flat_map(|topic| last.of_resource(topic)));
            let closes = |acl: &&Acl| known_acl(acl).is_some_and(|acl| closing.contains(&acl));
            point.acls.extend(later.acls.iter().filter(closes).cloned());
        }
        if !gains.is_empty() {
            let (source, gains) = (&self.source, describe(&gains));
            observer.remark(&harmless(&format!(
                "note: the restore follows the later revocations in {source}, and leaves out {gains}"
            )));
        }
    }
}

/// A damaged state gives way to the one before it, because an earlier point is the way out of such damage. Its error is the `doubt`.
async fn of_part(
    (point, contents): (&Summary, &Contents),
    part: Part,
    (repository, catalogue): (&Repository, &Catalogue),
    doubt: &mut Option<String>,
) -> Option<LastState> {
    let chain = Chain::new(repository);
    let with_part = catalogue.summaries.iter().filter(|summary| !has_skipped(summary, part));
    let mut candidates = Vec::from_iter(with_part.map(|summary| Candidate {
        point_ms: summary.point_ms,
        cluster_id: summary.cluster_id.clone(),
        source: Source::Backup(summary.id.clone()),
        is_related: summary.cluster_id == point.cluster_id,
    }));
    match chain.last_readable().await {
        Ok((_, stored)) => {
            let head = &stored.entry.head;
            let has_written = |base: &Summary| head.owns_base(base.journal_id) && base.cluster_id == point.cluster_id;
            let newest = head.newest_number.filter(|_| !stored.entry.skipped.contains(part.name()));
            candidates.extend(newest.map(|number| Candidate {
                point_ms: head.newest_ms,
                cluster_id: head.cluster_id.clone(),
                source: Source::Journal(number),
                is_related: head.cluster_id == point.cluster_id || catalogue.summaries.iter().any(has_written),
            }));
        }
        Err(error) => *doubt = Some(error.to_string()),
    }
    // A cluster that has run beside the point's is no successor, although it may have a copy of its topics.
    let own = candidates.iter().filter(|it| it.cluster_id == point.cluster_id);
    let own_until_ms = own.map(|it| it.point_ms).fold(point.point_ms, i64::max);
    let earlier = catalogue.summaries.iter().filter(|summary| summary.point_ms <= own_until_ms);
    let mut strangers = BTreeSet::from_iter(earlier.map(|summary| summary.cluster_id.clone()));
    candidates.retain(|it| it.point_ms > point.point_ms);
    candidates.sort_by_key(|it| Reverse(it.point_ms));
    for Candidate { cluster_id, source, is_related, .. } in candidates {
        if !is_related && strangers.contains(&cluster_id) {
            continue;
        }
        let (name, read) = match source {
            Source::Backup(id) => {
                (format!("backup {id}"), repository.manifest(&id).await.map(|it| it.contents).map_err(Error::from))
            }
            Source::Journal(number) => ("the journal".to_owned(), chain.contents_at(number).await),
        };
        match read {
            Ok(later) if is_related || !origins(contents).is_disjoint(&origins(&later)) => {
                return Some(LastState { part, source: name, contents: later, is_own: cluster_id == point.cluster_id });
            }
            Ok(_) => _ = strangers.insert(cluster_id),
            Err(error) => *doubt = Some(error.to_string()),
        }
    }
    None
}

fn origins(contents: &Contents) -> BTreeSet<&String> {
    contents.topics.iter().flat_map(|topic| topic.origin_id.iter().chain([&topic.id])).collect()
}
