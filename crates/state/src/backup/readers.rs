//! Compares the readers of two topics, and decides the ACLs of a copy under another name. ACLs go by names.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;

use crate::access::acl::{
    ALL_PRINCIPALS, Acl, Acls, Operation, PatternType, Permission, Resource, ResourceType, WILDCARD,
};
use crate::access::{ANONYMOUS, GROUP_PREFIX};

/// The ACLs that renamed topics need.
#[derive(Debug, Default)]
pub struct CopyAcls {
    /// The denials of Read on the old names.
    pub denials: BTreeSet<Acl>,
    /// The denials of other operations on the old names.
    pub further_denials: BTreeSet<Acl>,
    /// The copies to which no ACL applies, although one applies to the old name.
    pub bare: Vec<String>,
    /// Their further ACLs, so that `acl.allow_everyone_if_no_acl_found` does not open them. Without readers to pass on, that is
    /// a denial for the clients without a login.
    pub first: BTreeSet<Acl>,
}

/// The ACLs that decide on Read for one topic.
#[derive(Default)]
pub(super) struct Readers<'a> {
    /// An ACL of any operation applies to the topic.
    pub(super) has_acls: bool,
    /// The ACLs allow every operation to every client.
    pub(super) limits_nothing: bool,
    acls: Vec<&'a Acl>,
    /// Their permissions, principals and hosts.
    keys: BTreeSet<(Permission, &'a str, &'a str)>,
}

impl CopyAcls {
    /// `merged` are the `live` ACLs with the restored ones. Only live ones pass a reader on, because a saved one may have been revoked.
    pub fn add(&mut self, live: &Acls, merged: &Acls, original: &str, copy: &str) {
        let read = |acl: &Acl| topic_acl(copy, acl.permission, Operation::Read, &acl.principal, &acl.host);
        let (old, new) = (Readers::of(merged, original), Readers::of(merged, copy));
        let denials = Vec::from_iter(old.with(Permission::Deny).filter(|acl| !new.denies(acl)).map(read));
        if old.has_acls && live.of_resource(Resource::Topic(copy)).next().is_none() {
            let mut first = Vec::from_iter(Readers::of(live, original).with(Permission::Allow).map(read));
            if first.is_empty() && denials.is_empty() {
                first.push(topic_acl(copy, Permission::Deny, Operation::Read, ANONYMOUS, WILDCARD));
            }
            self.bare.push(copy.into());
            self.first.extend(first);
        }
        self.denials.extend(denials);
        let denied = merged.of_resource(Resource::Topic(original)).filter(|acl| acl.permission == Permission::Deny);
        let is_missing =
            |acl: &&Acl| acl.operation != Operation::Read && !Readers::by(acl.operation, merged, copy).denies(acl);
        let on_copy = |acl: &Acl| topic_acl(copy, acl.permission, acl.operation, &acl.principal, &acl.host);
        self.further_denials.extend(denied.filter(is_missing).map(on_copy));
    }

    /// Returns whether the further ACLs of a bare copy admit a reader.
    pub fn admits_readers(&self, copy: &str) -> bool {
        self.first.iter().any(|acl| acl.name == copy && acl.permission == Permission::Allow)
    }

    /// Returns the denials first, so that an interrupted restore allows no more than a complete one.
    pub fn all(&self) -> impl Iterator<Item = &Acl> {
        self.denials.iter().chain(&self.further_denials).chain(&self.first)
    }

    /// Returns the denials that could forbid the user of the restore to open the copies.
    pub fn against_opening(&self) -> Vec<&Acl> {
        Vec::from_iter(self.all().filter(|acl| [Operation::All, Operation::AlterConfigs].contains(&acl.operation)))
    }
}

/// Returns an ACL for exactly this topic.
pub fn topic_acl(topic: &str, permission: Permission, operation: Operation, principal: &str, host: &str) -> Acl {
    Acl {
        principal: principal.into(),
        resource_type: ResourceType::Topic,
        pattern_type: PatternType::Literal,
        name: topic.into(),
        host: host.into(),
        operation,
        permission,
    }
}

/// Returns the ACLs whose principals can write to a topic, delete it or change it only under the `new` ACLs.
pub(super) fn further_writers<'a>(old: &'a Acls, new: &'a Acls, old_name: &'a str, name: &'a str) -> Vec<&'a Acl> {
    let gained = |operation| Readers::by(operation, old, old_name).gained_in(&Readers::by(operation, new, name));
    let operations = [Operation::Write, Operation::Delete, Operation::Alter, Operation::AlterConfigs];
    // Delete on the cluster applies to every topic.
    let deletes =
        |acl: &&Acl| acl.permission == Permission::Allow && matches!(acl.operation, Operation::Delete | Operation::All);
    let of_cluster = new.of_resource(Resource::Cluster).filter(deletes).filter(|acl| !old.contains(acl));
    operations.into_iter().flat_map(gained).chain(of_cluster).collect()
}

impl<'a> Readers<'a> {
    pub(super) fn of(acls: &'a Acls, topic: &'a str) -> Readers<'a> {
        Readers::by(Operation::Read, acls, topic)
    }

    /// The same for another operation than Read.
    fn by(operation: Operation, acls: &'a Acls, topic: &'a str) -> Readers<'a> {
        let (mut readers, all) = (Readers::default(), || acls.of_resource(Resource::Topic(topic)));
        let is_total =
            |acl: &Acl| acl.operation == Operation::All && acl.principal == ALL_PRINCIPALS && acl.host == WILDCARD;
        readers.limits_nothing = all().all(|acl| acl.permission == Permission::Allow) && all().any(is_total);
        for acl in all() {
            readers.has_acls = true;
            if [operation, Operation::All].contains(&acl.operation) {
                readers.acls.push(acl);
                readers.keys.insert((acl.permission, acl.principal.as_str(), acl.host.as_str()));
            }
        }
        readers
    }

    pub(super) fn admits_everyone(&self) -> bool {
        self.keys.contains(&(Permission::Allow, ALL_PRINCIPALS, WILDCARD))
            && self.with(Permission::Deny).next().is_none()
    }

    /// Returns the ACLs whose principals can read only the `new` topic: its further permissions, and the denials that it lacks.
    pub(super) fn gained_in(&self, new: &Readers<'a>) -> Vec<&'a Acl> {
        let allowed = Vec::from_iter(new.with(Permission::Allow).filter(|acl| !new.denies(acl)));
        let is_lost = |denied: &&Acl| !new.denies(denied) && allowed.iter().any(|acl| may_share_clients(acl, denied));
        let mut gained = Vec::from_iter(self.with(Permission::Deny).filter(is_lost));
        gained.extend(allowed.into_iter().filter(|acl| !self.covers(Permission::Allow, acl)));
        gained
    }

    fn with(&self, permission: Permission) -> impl Iterator<Item = &'a Acl> {
        self.acls.iter().copied().filter(move |acl| acl.permission == permission)
    }

    fn denies(&self, other: &Acl) -> bool {
        self.covers(Permission::Deny, other)
    }

    /// Returns whether an ACL gives this permission to all clients of `other`.
    pub(super) fn covers(&self, permission: Permission, other: &Acl) -> bool {
        [other.principal.as_str(), ALL_PRINCIPALS].into_iter().any(|principal| {
            [other.host.as_str(), WILDCARD].into_iter().any(|host| self.keys.contains(&(permission, principal, host)))
        })
    }
}

/// Any user may belong to a group.
fn may_share_clients(one: &Acl, other: &Acl) -> bool {
    let meet = |one: &str, other: &str, any: &str| one == other || one == any || other == any;
    let has_group = [one, other].iter().any(|acl| acl.principal.starts_with(GROUP_PREFIX));
    (has_group || meet(&one.principal, &other.principal, ALL_PRINCIPALS)) && meet(&one.host, &other.host, WILDCARD)
}
