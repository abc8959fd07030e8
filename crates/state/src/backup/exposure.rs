//! Finds the access that a restore would widen, and decides whether that needs the operator's consent (ADR 0083).

#[cfg(test)]
mod tests;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use super::readers::{CopyAcls, Readers, further_writers};
use crate::access::acl::{Acl, Acls, Operation, PatternType, Permission, Resource, ResourceType, WILDCARD};

/// The way in which a node applies ACLs, from the weakest to the strictest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum AclMode {
    /// The backup is from before version 0.19, or the user may not describe the cluster.
    #[default]
    Unknown,
    Disabled,
    LogOnly,
    /// It enforces them, and a resource without ACLs admits every user.
    Open,
    /// It enforces them, and has not told whether it is open or closed.
    Enforced,
    /// It enforces them, and a resource without ACLs admits only super users.
    Closed,
}

/// The ACLs of a cluster, and their effect.
#[derive(Clone, Debug, Default)]
pub struct Protection {
    pub acls: Acls,
    pub mode: AclMode,
}

#[derive(Clone, Copy, Debug)]
pub struct RestoredTopic<'a> {
    pub saved_name: &'a str,
    pub name: &'a str,
    pub namesake: Namesake,
    /// Clients reach the schemas by the rights to other topics.
    pub is_registry: bool,
}

/// The topic of the cluster that has the old name of a renamed one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Namesake {
    Absent,
    Original,
    /// Its ACLs are about other records.
    Other,
}

/// The protection of the restored topics before and after.
pub struct Comparison<'a> {
    pub saved: &'a Protection,
    /// That of the originals beside which copies are restored: the same ACLs as below, on the strictest node.
    pub originals: &'a Protection,
    /// With all ACLs that the restore adds, on the weakest node.
    pub restored: &'a Protection,
    pub copies: &'a CopyAcls,
    /// The cluster has made the backup.
    pub is_own: bool,
    /// The cluster has taken over the journal or the topics of the backup's cluster, but perhaps not its ACLs.
    pub is_successor: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Exposure {
    pub barrier: Barrier,
    pub cause: Cause,
    pub needs_consent: bool,
}

/// The rule that has kept users from a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Barrier {
    SavedAcls,
    /// Its ACLs let every user read it, but not write to it or change it.
    Writers,
    /// Today's ACLs of the old name, for a copy.
    Original,
    /// It had no ACL in a closed cluster.
    Closed,
    /// It had no ACL, and the backup does not tell whether its cluster was closed.
    PerhapsClosed,
}

/// The reason why that rule may not hold after the restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    Unreadable,
    Disabled,
    LogOnly,
    NoAcl,
    FurtherReaders,
    FurtherWriters,
}

#[derive(Debug, Default)]
pub struct Exposed<'a> {
    pub topics: Vec<&'a str>,
    /// For [`Cause::FurtherReaders`] and [`Cause::FurtherWriters`].
    pub principals: BTreeSet<&'a str>,
    /// One of them gains by a denial that the cluster lacks.
    pub lacks_denial: bool,
}

/// The resources of a cluster in use, to which a restore adds saved ACLs.
pub struct Resources<'a> {
    pub restored_topics: BTreeSet<&'a str>,
    pub restored_groups: BTreeSet<&'a str>,
    pub other_topics: BTreeSet<&'a str>,
    /// The cluster has made the backup, so it has revoked each saved ACL that it lacks.
    pub is_own: bool,
}

impl AclMode {
    pub fn is_unknown(&self) -> bool {
        *self == AclMode::Unknown
    }

    /// Returns the mode to save if this is the strictest among the nodes that answer. A silent one may still have the `previous` mode.
    pub fn with_silent_node(self, previous: AclMode) -> AclMode {
        if self.is_unenforced() { previous } else { self.max(previous) }
    }

    /// Returns whether this mode surely refuses clients that `saved` admitted without an ACL.
    pub fn locks_out(self, saved: AclMode) -> bool {
        (saved.is_unenforced() && self >= AclMode::Open) || (saved, self) == (AclMode::Open, AclMode::Closed)
    }

    /// Returns whether the ACLs are known to keep no client out.
    pub fn is_unenforced(self) -> bool {
        matches!(self, AclMode::Disabled | AclMode::LogOnly)
    }
}

impl Protection {
    /// Returns the kinds of resources besides topics of which some admit every user. A backup does not know all their names.
    pub fn open_kinds(&self) -> Vec<ResourceType> {
        let named = [Resource::Group(WILDCARD), Resource::TransactionalId(WILDCARD)].into_iter();
        let is_covered = |all| self.acls.of_resource(all).any(|acl| acl.pattern_type == PatternType::Literal);
        let open = named.filter(|all| self.mode.is_unenforced() || (self.mode == AclMode::Open && !is_covered(*all)));
        let cluster = self.is_open(Resource::Cluster).then_some(Resource::Cluster);
        cluster.into_iter().chain(open).map(Resource::resource_type).collect()
    }

    /// Returns whether the resource is known to admit every user, because no ACL applies to it or none is enforced.
    pub fn is_open(&self, resource: Resource<'_>) -> bool {
        self.mode.is_unenforced() || (self.mode == AclMode::Open && self.acls.of_resource(resource).next().is_none())
    }

    /// Returns whether an ACL names the cluster itself.
    pub fn has_cluster_acl(&self) -> bool {
        self.acls.of_resource(Resource::Cluster).next().is_some()
    }

    /// Returns whether it enforces ACLs that every user may change.
    pub fn opens_cluster(&self) -> bool {
        self.mode == AclMode::Open && self.is_open(Resource::Cluster)
    }

    /// Returns whether every user may use a `group`, although `self` limited who uses it under its `old_name`.
    pub fn loses_group_limit(&self, old_name: &str, later: &Protection, group: &str) -> bool {
        let has_acl = self.acls.of_resource(Resource::Group(old_name)).next().is_some();
        self.mode >= AclMode::Open && (self.mode == AclMode::Closed || has_acl) && later.is_open(Resource::Group(group))
    }
}

impl<'a> Comparison<'a> {
    /// Returns the topics that get more readers or lose the effect of their ACLs, or may do so.
    pub fn exposures(&self, topics: &[RestoredTopic<'a>]) -> BTreeMap<Exposure, Exposed<'a>> {
        let mut found = BTreeMap::<Exposure, Exposed<'a>>::new();
        let again = Vec::from_iter(topics.iter().filter_map(|topic| self.beside_old_name(topic)));
        for (topic, is_repeated) in
            topics.iter().map(|topic| (topic, false)).chain(again.iter().map(|topic| (topic, true)))
        {
            let before = if topic.namesake == Namesake::Original { self.originals } else { self.saved };
            let old = Readers::of(&before.acls, topic.saved_name);
            let Some(barrier) = barrier(topic, before, &old) else { continue };
            let has_held = barrier != Barrier::PerhapsClosed && !before.mode.is_unenforced();
            let mut add = |cause: Cause, is_unmeant: bool, acls: &[&'a Acl]| {
                let exposed =
                    found.entry(Exposure { barrier, cause, needs_consent: has_held && is_unmeant }).or_default();
                exposed.topics.push(topic.name);
                exposed.principals.extend(acls.iter().map(|&acl| acl.principal.as_str()));
                exposed.lacks_denial |= acls.iter().any(|acl| acl.permission == Permission::Deny);
            };
            if let Some((cause, is_unmeant)) = self.weaker_mode(before.mode) {
                add(cause, is_unmeant, &[]);
            }
            if self.restored.mode < AclMode::LogOnly {
                continue;
            }
            let new = Readers::of(&self.restored.acls, topic.name);
            if !new.has_acls && self.restored.mode != AclMode::Closed {
                add(Cause::NoAcl, true, &[]);
            }
            let gained = old.gained_in(&new);
            if !gained.is_empty() {
                add(Cause::FurtherReaders, !gained.iter().all(|acl| self.is_meant(acl, topic)), gained.as_slice());
            }
            // These see no record, and the user of the restore is often among them. So they are only named.
            if has_held && !is_repeated && (topic.name != topic.saved_name || !self.is_own) {
                let mut writers = further_writers(&before.acls, &self.restored.acls, topic.saved_name, topic.name);
                writers.retain(|acl| !gained.contains(acl));
                if !writers.is_empty() {
                    add(Cause::FurtherWriters, false, &writers);
                }
            }
        }
        found
    }

    /// The ACLs of a name outlive its topic, and may have revoked a saved reader. So a copy is compared with them too.
    fn beside_old_name(&self, topic: &RestoredTopic<'a>) -> Option<RestoredTopic<'a>> {
        let is_orphan = (self.is_own || self.is_successor)
            && topic.name != topic.saved_name
            && topic.namesake != Namesake::Original;
        // In a closed cluster, a name without ACLs may have lost its last reader.
        let is_closed = self.is_own && self.originals.mode == AclMode::Closed;
        (is_orphan && (is_closed || Readers::of(&self.originals.acls, topic.saved_name).has_acls))
            .then_some(RestoredTopic { namesake: Namesake::Original, ..*topic })
    }

    /// Returns a cause that concerns all topics, and whether it needs consent. A cluster of an unknown mode may have had the present one.
    fn weaker_mode(&self, before: AclMode) -> Option<(Cause, bool)> {
        match self.restored.mode {
            _ if before.is_unenforced() => None,
            AclMode::Unknown => Some((Cause::Unreadable, !self.is_own)),
            AclMode::Disabled => Some((Cause::Disabled, !(before.is_unknown() && self.is_own))),
            AclMode::LogOnly => Some((Cause::LogOnly, !before.is_unknown())),
            AclMode::Open | AclMode::Enforced | AclMode::Closed => None,
        }
    }

    /// Returns whether an administrator has admitted this reader to this very topic.
    fn is_meant(&self, acl: &Acl, topic: &RestoredTopic<'_>) -> bool {
        let is_inherited = topic.namesake == Namesake::Other && self.copies.first.contains(acl);
        acl.permission == Permission::Allow && names_one(acl) && !is_inherited && !self.may_be_left(acl, topic)
    }

    /// Returns whether the restore of an earlier copy with this name may have added a reader, which the old name does not have today.
    /// A restore allows only Read, and the tools for ACLs give a consumer Describe too.
    fn may_be_left(&self, acl: &Acl, topic: &RestoredTopic<'_>) -> bool {
        let has_more = |other: &Acl| {
            (&other.principal, other.permission) == (&acl.principal, Permission::Allow)
                && names_one(other)
                && other.operation != Operation::Read
        };
        topic.name != topic.saved_name
            && !self.restored.acls.of_resource(Resource::Topic(topic.name)).any(has_more)
            && !Readers::of(&self.originals.acls, topic.saved_name).covers(Permission::Allow, acl)
    }
}

impl Resources<'_> {
    /// Returns whether a saved permission that the cluster lacks would open more than the restored topics and groups.
    pub fn needs_consent(&self, grant: &Acl) -> bool {
        let name = grant.name.as_str();
        match grant.resource_type {
            ResourceType::Topic if names_one(grant) && self.restored_topics.contains(name) => false,
            ResourceType::Group if names_one(grant) && self.restored_groups.contains(name) => false,
            _ if self.is_own => true,
            // It may apply to an internal topic.
            ResourceType::Topic if name.starts_with('_') => !self.other_topics.is_empty(),
            ResourceType::Topic if names_one(grant) => self.other_topics.contains(name),
            ResourceType::Topic if grant.pattern_type == PatternType::Prefixed => {
                self.other_topics.range::<&str, _>(name..).next().is_some_and(|topic| topic.starts_with(name))
            }
            _ => !self.other_topics.is_empty(),
        }
    }
}

/// Returns none if every user had all rights to the topic.
fn barrier(topic: &RestoredTopic<'_>, before: &Protection, readers: &Readers<'_>) -> Option<Barrier> {
    let unless_copy = |barrier| if topic.namesake == Namesake::Original { Barrier::Original } else { barrier };
    match before.mode {
        _ if readers.limits_nothing => None,
        _ if readers.admits_everyone() => Some(Barrier::Writers),
        _ if readers.has_acls => Some(unless_copy(Barrier::SavedAcls)),
        _ if topic.is_registry => None,
        AclMode::Closed => Some(unless_copy(Barrier::Closed)),
        AclMode::Enforced => Some(Barrier::PerhapsClosed),
        AclMode::Unknown if !before.acls.is_empty() => Some(Barrier::PerhapsClosed),
        _ => None,
    }
}

fn names_one(acl: &Acl) -> bool {
    acl.pattern_type == PatternType::Literal && acl.name != WILDCARD
}
