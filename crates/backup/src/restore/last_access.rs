//! Gives a restored point the users or ACLs of the [last state](super::last_state) of its cluster.

use std::collections::BTreeSet;

use chronik_client::Cluster;
use chronik_operations::acls::{known_acl, read_stored};
use chronik_state::access::acl::{PatternType, Permission, Resource};
use chronik_state::backup::anonymous::AnonymousAccess;
use chronik_state::backup::exposure::AclMode;
use chronik_state::backup::gains::{Gains, takes_later, takes_later_users};
use chronik_tier::backup::{Acl, Contents};
use chronik_units::text::{harmless, listed};

use super::last_state::LastState;
use crate::access;
use crate::error::Error;
use crate::gains::{describe, keys};
use crate::options::Part;
use crate::progress::Observer;
use crate::protection::saved_in;

impl LastState {
    /// Returns whether a continued restore takes this state instead of the `point`'s. Its first run has restored one before it created a topic.
    pub(super) async fn is_continued(
        &self,
        point: &Contents,
        (cluster, mode): (&Cluster, AclMode),
        has_consent: bool,
    ) -> Result<bool, Error> {
        let avoids_earlier = !has_consent && !self.revoked(point, &[]).is_empty();
        if self.part == Part::Users {
            let live = match access::read_users(cluster).await {
                // Such a user cannot have restored any.
                Err(Error::Cluster(error)) if error.is_denied() => return Ok(false),
                live => live?,
            };
            let [live, earlier, later] = [&live, &point.users, &self.contents.users].map(keys);
            return Ok(takes_later_users(&live, [&earlier, &later], avoids_earlier));
        }
        if mode == AclMode::Disabled {
            return Ok(false);
        }
        let later = [self.contents.acls.clone(), acls_of_deleted_topics(point, &self.contents, mode)].concat();
        let [live, earlier, later] = [&read_stored(cluster).await?.0, &point.acls, &later]
            .map(|acls| BTreeSet::from_iter(acls.iter().filter_map(known_acl)));
        Ok(takes_later(&live, [&earlier, &later], avoids_earlier))
    }

    /// Replaces the part in `point`, for a cluster of this `mode`. Unlike records, access need not agree with the transactions of an exact point.
    pub(super) fn replace(&self, point: &mut Contents, mode: AclMode, observer: &dyn Observer) {
        let later = &self.contents;
        let kept = if self.part == Part::Acls { acls_of_deleted_topics(point, later, mode) } else { Vec::new() };
        let revoked = self.revoked(point, &kept);
        if self.part == Part::Users {
            point.users.clone_from(&later.users);
        } else {
            self.name_kept(&kept, observer);
            if !self.has_users && !point.users.is_empty() {
                observer.remark(&harmless(&format!(
                    "warning: the ACLs are those of {}, which has skipped the users, so a password that was replaced or \
                     deleted by then gets the later rights. Repeat such changes",
                    self.source
                )));
            }
            point.acls = [later.acls.clone(), kept].concat();
            point.acl_mode = point.acl_mode.max(later.acl_mode);
            // A later backup may lack this fact.
            point.anonymous = point.anonymous.into_iter().chain(later.anonymous).reduce(AnonymousAccess::stricter);
        }
        if !revoked.is_empty() {
            let (source, revoked) = (&self.source, describe(&revoked));
            observer.remark(&harmless(&format!(
                "note: the restore follows the later revocations in {source}, and leaves out {revoked}"
            )));
        }
    }

    /// Returns the access that `point` gives beyond this state and the ACLs that are `kept`.
    fn revoked(&self, point: &Contents, kept: &[Acl]) -> Gains {
        let (mut gains, later) = (Gains::default(), &self.contents);
        if self.part == Part::Users {
            gains.add_users(&keys(&point.users), &keys(&later.users));
        } else {
            gains.add_acls(&saved_in(point).acls, &saved_in(later).acls.with(kept.iter().filter_map(known_acl)));
        }
        gains
    }

    fn name_kept(&self, kept: &[Acl], observer: &dyn Observer) {
        let topics = Vec::from_iter(BTreeSet::from_iter(kept.iter().map(|acl| acl.resource_name.as_str())));
        let allowing = kept.iter().filter(|acl| acl.permission_type == Permission::Allow.code());
        let allowed = Vec::from_iter(BTreeSet::from_iter(allowing.map(|acl| acl.principal.as_str())));
        let stay = format!(
            "{} lacks {} and ACLs that kept readers from there, so these stay",
            self.source,
            listed("topic", &topics)
        );
        if !allowed.is_empty() {
            let allowed = listed("principal", &allowed);
            observer.remark(&harmless(&format!("warning: {stay}. They admit {allowed}: repeat any revocation")));
        } else if !kept.is_empty() {
            observer.remark(&harmless(&format!("note: {stay}")));
        }
    }
}

/// A topic that was deleted with its ACLs gets its denials back, and all of them if it could be open otherwise, there and in a cluster of this `mode`.
/// They return for its name alone.
fn acls_of_deleted_topics(point: &Contents, later: &Contents, mode: AclMode) -> Vec<Acl> {
    let (own, last) = (saved_in(point).acls, &saved_in(later).acls);
    let present = BTreeSet::from_iter(later.topics.iter().map(|topic| &topic.id));
    let deleted = point.topics.iter().filter(|topic| !present.contains(&topic.id)).map(|topic| &topic.name);
    let narrowed = deleted.flat_map(|name| {
        let is_open =
            later.acl_mode.max(mode) != AclMode::Closed && last.of_resource(Resource::Topic(name)).next().is_none();
        let gone = own.of_resource(Resource::Topic(name)).filter(|acl| !last.contains(acl));
        gone.filter(move |acl| is_open || acl.permission == Permission::Deny).map(|acl| Acl {
            resource_type: acl.resource_type.code(),
            resource_name: name.clone(),
            pattern_type: PatternType::Literal.code(),
            principal: acl.principal.clone(),
            host: acl.host.clone(),
            operation: acl.operation.code(),
            permission_type: acl.permission.code(),
        })
    });
    narrowed.collect()
}
