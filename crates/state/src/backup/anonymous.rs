//! Compares what clients without a login may do before and after a restore (ADR 0083).

use alloc::collections::BTreeSet;

use super::exposure::Protection;
use crate::access::ANONYMOUS;
use crate::access::acl::{ALL_PRINCIPALS, Acl, Operation, Permission, Resource, WILDCARD};

/// The broker config in which a node tells its [`Served`].
pub const SERVED_CONFIG: &str = "chronik.anonymous.requests";

/// The requests that a node takes without a login or a certificate, from the fewest to the most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Served {
    None,
    /// Only an HTTP API with `read_only` is open.
    Reads,
    All,
}

/// The settings by which a cluster admits clients without a login.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AnonymousAccess {
    pub served: Served,
    pub is_super_user: bool,
}

/// Such clients in the saved cluster, and in the one that gets the backup.
pub struct AnonymousChange<'a> {
    pub before: AnonymousAccess,
    pub after: AnonymousAccess,
    pub saved: &'a Protection,
    pub restored: &'a Protection,
}

impl Served {
    pub fn name(self) -> &'static str {
        match self {
            Served::None => "none",
            Served::Reads => "reads",
            Served::All => "all",
        }
    }

    pub fn parse(name: &str) -> Option<Served> {
        [Served::None, Served::Reads, Served::All].into_iter().find(|served| served.name() == name)
    }
}

impl AnonymousAccess {
    /// Returns the access through either of two nodes.
    pub fn wider(self, other: Self) -> Self {
        Self { served: self.served.max(other.served), is_super_user: self.is_super_user || other.is_super_user }
    }

    /// Returns the access that two states of a cluster both gave.
    pub fn stricter(self, other: Self) -> Self {
        Self { served: self.served.min(other.served), is_super_user: self.is_super_user && other.is_super_user }
    }

    /// The `host` [`WILDCARD`] stands for those that no ACL names.
    fn allows(self, protection: &Protection, operation: Operation, resource: Resource<'_>, host: &str) -> bool {
        // Read on a group changes its members and offsets.
        let only_reads = operation == Operation::Read && matches!(resource, Resource::Topic(_));
        let has = |permission| {
            acls_of(protection, resource).any(|acl| {
                acl.permission == permission
                    && [operation, Operation::All].contains(&acl.operation)
                    && [host, WILDCARD].contains(&acl.host.as_str())
            })
        };
        self.served >= if only_reads { Served::Reads } else { Served::All }
            && (self.is_super_user
                || protection.is_open(resource)
                || (has(Permission::Allow) && !has(Permission::Deny)))
    }
}

impl AnonymousChange<'_> {
    /// Returns whether the settings let them do more to a `resource` than describe it, and more than to the saved `original`.
    /// A gain by the ACLs alone is an [`Exposure`](super::exposure::Exposure).
    pub fn widens(&self, original: Resource<'_>, resource: Resource<'_>) -> bool {
        use Operation::{Delete, Describe, DescribeConfigs, IdempotentWrite};
        // Delete on the cluster applies to every topic.
        let operations = resource.resource_type().operations().iter().copied();
        let operations = operations.chain((resource == Resource::Cluster).then_some(Delete));
        let named = acls_of(self.restored, resource).chain(acls_of(self.saved, original));
        let hosts = BTreeSet::from_iter(named.map(|acl| acl.host.as_str()).chain([WILDCARD]));
        operations.filter(|operation| ![Describe, DescribeConfigs, IdempotentWrite].contains(operation)).any(
            |operation| {
                hosts.iter().any(|host| {
                    self.after.allows(self.restored, operation, resource, host)
                        && !self.before.allows(self.restored, operation, resource, host)
                        && !self.before.allows(self.saved, operation, original, host)
                })
            },
        )
    }
}

/// Returns the ACLs of a resource that apply to clients without a login.
fn acls_of<'a>(protection: &'a Protection, resource: Resource<'a>) -> impl Iterator<Item = &'a Acl> {
    protection.acls.of_resource(resource).filter(|acl| [ANONYMOUS, ALL_PRINCIPALS].contains(&acl.principal.as_str()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::acl::Acls;
    use crate::access::acl::Permission::{Allow, Deny};
    use crate::backup::exposure::AclMode;
    use crate::backup::readers::topic_acl;

    const PAY: Resource<'static> = Resource::Topic("pay");
    const LOGIN: AnonymousAccess = AnonymousAccess { served: Served::None, is_super_user: false };
    const READS: AnonymousAccess = AnonymousAccess { served: Served::Reads, ..LOGIN };
    const OPEN: AnonymousAccess = AnonymousAccess { served: Served::All, ..LOGIN };

    fn trusted(access: AnonymousAccess) -> AnonymousAccess {
        AnonymousAccess { is_super_user: true, ..access }
    }

    fn public(operation: Operation) -> Acl {
        topic_acl("pay", Allow, operation, ALL_PRINCIPALS, WILDCARD)
    }

    fn protection(mode: AclMode, acls: &[Acl]) -> Protection {
        Protection { acls: Acls::default().with(acls.iter().cloned()), mode }
    }

    fn widens(before: AnonymousAccess, after: AnonymousAccess, mode: AclMode, acls: &[Acl]) -> bool {
        let same = &protection(mode, acls);
        AnonymousChange { before, after, saved: same, restored: same }.widens(PAY, PAY)
    }

    #[test]
    fn an_acl_for_all_users_admits_clients_without_a_login() {
        let denial = topic_acl("pay", Deny, Operation::Read, ANONYMOUS, WILDCARD);
        let admits = |mode, acls: &[Acl]| widens(LOGIN, OPEN, mode, acls);
        for operation in [Operation::Read, Operation::Create, Operation::Delete] {
            assert!(admits(AclMode::Closed, &[public(operation)]), "{operation}");
        }
        assert!(admits(AclMode::Closed, &[public(Operation::All), denial.clone()]));
        assert!(admits(AclMode::Open, &[]) && admits(AclMode::LogOnly, core::slice::from_ref(&denial)));
        assert!(!admits(AclMode::Closed, &[public(Operation::Describe)]));
        assert!(!admits(AclMode::Closed, &[public(Operation::Read), denial]));
        assert!(!admits(AclMode::Open, &[topic_acl("pay", Allow, Operation::Read, "User:ann", WILDCARD)]));
    }

    #[test]
    fn an_api_that_only_reads_stands_for_no_other_request() {
        let (read, write) = ([public(Operation::Read)], [public(Operation::Write)]);
        assert!(widens(READS, OPEN, AclMode::Closed, &write) && !widens(READS, OPEN, AclMode::Closed, &read));
        assert!(widens(LOGIN, READS, AclMode::Closed, &read) && !widens(LOGIN, READS, AclMode::Closed, &write));
        assert!(widens(trusted(READS), trusted(OPEN), AclMode::Closed, &[]));
    }

    #[test]
    fn a_new_super_user_gains_what_the_saved_acls_have_refused() {
        assert!(widens(OPEN, trusted(OPEN), AclMode::Closed, &[public(Operation::Read)]));
        assert!(!widens(OPEN, trusted(OPEN), AclMode::Closed, &[public(Operation::All)]));
        let local = [Acl { host: "127.0.0.1".into(), ..public(Operation::All) }];
        assert!(widens(OPEN, trusted(OPEN), AclMode::Closed, &local) && widens(LOGIN, OPEN, AclMode::Closed, &local));
        assert!(!widens(LOGIN, trusted(LOGIN), AclMode::Closed, &[]));
        let (saved, restored) = (&protection(AclMode::Disabled, &[]), &protection(AclMode::Closed, &[]));
        assert!(!AnonymousChange { before: OPEN, after: trusted(OPEN), saved, restored }.widens(PAY, PAY));
    }

    #[test]
    fn the_same_settings_widen_nothing() {
        let (saved, restored) = (&protection(AclMode::Closed, &[]), &protection(AclMode::Open, &[]));
        for same in [LOGIN, READS, OPEN].into_iter().flat_map(|access| [access, trusted(access)]) {
            assert!(!AnonymousChange { before: same, after: same, saved, restored }.widens(PAY, PAY), "{same:?}");
        }
    }
}
