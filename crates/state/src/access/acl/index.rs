//! The ACLs of a cluster, indexed by resource and by principal. A lookup is a few binary searches and allocates nothing.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::hash::{Hash, Hasher};
use core::net::IpAddr;

use super::{ALL_PRINCIPALS, Acl, Client, Operation, PatternType, Permission, Resource, ResourceType, WILDCARD};
use crate::access::{GROUP_PREFIX, Groups};
use crate::metadata::SharedMap;
use crate::metadata::record::Record;

/// A set of ACLs. A clone shares all memory with its origin.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Acls {
    sorted: SharedMap<Arc<Acl>, ()>,
    by_resource: Arc<BTreeMap<(ResourceType, PatternType), ByName>>,
    /// The sum of the hashes of all ACLs.
    pub(super) hash: u64,
}

/// A name, or all names with a prefix.
pub(super) type Pattern<'a> = (ResourceType, PatternType, &'a str);

/// The keys are bytes, because the search for prefixes may cut a name inside a character.
type ByName = SharedMap<Arc<[u8]>, Entries>;

/// The ACLs with one resource pattern, sorted by principal and host. Never empty.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Entries(Arc<Vec<(Host, Arc<Acl>)>>);

/// Parsed, so that all spellings of an IPv6 address match.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Host {
    All,
    Address(IpAddr),
    Invalid,
}

impl Acls {
    /// Returns all ACLs in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = &Acl> {
        self.sorted.iter().map(|(acl, ())| &**acl)
    }

    pub fn len(&self) -> usize {
        self.sorted.len()
    }

    pub fn is_empty(&self) -> bool {
        self.sorted.is_empty()
    }

    pub fn contains(&self, acl: &Acl) -> bool {
        self.sorted.contains_key(acl)
    }

    /// Returns this set with further ACLs.
    pub fn with(mut self, further: impl Iterator<Item = Acl>) -> Acls {
        further.for_each(|acl| self.insert(&acl));
        self
    }

    /// Returns the ACLs that apply to a resource.
    pub fn of_resource<'a>(&'a self, resource: Resource<'a>) -> impl Iterator<Item = &'a Acl> {
        self.applying((resource.resource_type(), PatternType::Literal, resource.name())).flat_map(Entries::iter)
    }

    pub(crate) fn insert(&mut self, acl: &Acl) {
        if self.contains(acl) {
            return;
        }
        let shared = Arc::new(acl.clone());
        self.sorted.insert(Arc::clone(&shared), ());
        self.hash = self.hash.wrapping_add(hash_of(acl));
        self.change_entries(acl, |entries, at| entries.insert(at, (Host::of(acl), shared)));
    }

    pub(crate) fn remove(&mut self, acl: &Acl) {
        if self.sorted.remove(acl).is_some() {
            self.hash = self.hash.wrapping_sub(hash_of(acl));
            self.change_entries(acl, |entries, at| _ = entries.remove(at));
        }
    }

    /// Appends the records that turn this set into `after`.
    pub(crate) fn records_towards(&self, after: &Acls, records: &mut Vec<Record>) {
        records.extend(self.iter().filter(|acl| !after.contains(acl)).cloned().map(Record::RemoveAcl));
        records.extend(after.iter().filter(|acl| !self.contains(acl)).cloned().map(Record::Acl));
    }

    /// Returns the names of the groups that have ACLs, in ascending order, each once for each of its ACLs.
    pub fn group_names(&self) -> impl Iterator<Item = &str> {
        self.starting_at(GROUP_PREFIX).map_while(|acl| acl.principal.strip_prefix(GROUP_PREFIX))
    }

    pub(super) fn of_principal<'a>(&'a self, principal: &'a str) -> impl Iterator<Item = &'a Acl> {
        self.starting_at(principal).take_while(move |acl| acl.principal == principal)
    }

    /// Returns the ACLs of this principal and of all greater ones.
    fn starting_at<'a>(&'a self, principal: &str) -> impl Iterator<Item = &'a Acl> + use<'a> {
        let smallest = Acl {
            principal: principal.into(),
            resource_type: ResourceType::Topic,
            pattern_type: PatternType::Literal,
            name: String::new(),
            host: String::new(),
            operation: Operation::All,
            permission: Permission::Deny,
        };
        self.sorted.iter_from(&smallest).map(|(acl, ())| &**acl)
    }

    /// Returns the ACLs that have exactly this pattern.
    pub(super) fn named(&self, resource_type: ResourceType, pattern_type: PatternType, name: &str) -> Option<&Entries> {
        self.by_resource.get(&(resource_type, pattern_type))?.get(name.as_bytes())
    }

    /// Returns the ACLs that apply to a name. For a prefix, those of a longer name without ACLs of its own.
    pub(super) fn applying<'a>(
        &'a self,
        (resource_type, pattern_type, name): Pattern<'a>,
    ) -> impl Iterator<Item = &'a Entries> {
        let literal = self.named(resource_type, pattern_type, name).filter(|_| pattern_type == PatternType::Literal);
        literal.into_iter().chain(self.covering(resource_type, name))
    }

    /// Returns the wildcard pattern and the prefix patterns that cover `name`.
    pub(super) fn covering<'a>(
        &'a self,
        resource_type: ResourceType,
        name: &'a str,
    ) -> impl Iterator<Item = &'a Entries> {
        let prefixes = self.by_resource.get(&(resource_type, PatternType::Prefixed));
        let mut rest = name.as_bytes();
        // The greatest key up to `rest` is a prefix of it, or shows how long a prefix can be at most.
        let next_prefix = move || {
            while !rest.is_empty() {
                let (key, entries) = prefixes?.floor(rest)?;
                let common = key.iter().zip(rest).take_while(|(left, right)| left == right).count();
                if common == key.len() {
                    rest = &rest[..common.saturating_sub(1)];
                    return Some(entries);
                }
                rest = &rest[..common];
            }
            None
        };
        self.named(resource_type, PatternType::Literal, WILDCARD).into_iter().chain(core::iter::from_fn(next_prefix))
    }

    /// Calls `change` with the list to which `acl` belongs and its position there.
    fn change_entries(&mut self, acl: &Acl, change: impl FnOnce(&mut Vec<(Host, Arc<Acl>)>, usize)) {
        let by_resource = Arc::make_mut(&mut self.by_resource);
        let by_name = by_resource.entry((acl.resource_type, acl.pattern_type)).or_default();
        let Entries(mut entries) = by_name.remove(acl.name.as_bytes()).unwrap_or_default();
        let key = (&acl.principal, Host::of(acl), acl);
        let at = entries.partition_point(|(host, other)| (&other.principal, *host, &**other) < key);
        change(Arc::make_mut(&mut entries), at);
        if !entries.is_empty() {
            by_name.insert(acl.name.as_bytes().into(), Entries(entries));
        }
        by_resource.retain(|_, by_name| !by_name.is_empty());
    }
}

impl Entries {
    pub(super) fn iter(&self) -> impl Iterator<Item = &Acl> {
        self.0.iter().map(|(_, acl)| &**acl)
    }

    /// Returns the ACLs whose principal and host match the client.
    pub(super) fn of_client<'a>(&'a self, client: Client<'a>) -> impl Iterator<Item = &'a Acl> {
        let hosts = [Host::All, Host::Address(client.address.to_canonical())];
        let of_groups = if *client.groups == Groups::None { &self.0[..0] } else { self.of_groups() };
        let groups = client.groups.principals().take_while(move |_| !of_groups.is_empty());
        let principals = [client.principal, ALL_PRINCIPALS].into_iter().chain(groups);
        let keys = principals.flat_map(move |principal| hosts.map(|host| (principal, host)));
        let named = keys.flat_map(move |key| {
            let first = self.0.partition_point(|(host, acl)| (acl.principal.as_str(), *host) < key);
            let equal = self.0[first..].iter().take_while(move |(host, acl)| (acl.principal.as_str(), *host) == key);
            equal.map(|(_, acl)| &**acl)
        });
        let possible = if *client.groups == Groups::Unknown { of_groups } else { &self.0[..0] };
        let denials =
            possible.iter().filter(move |(host, acl)| acl.permission == Permission::Deny && hosts.contains(host));
        named.chain(denials.map(|(_, acl)| &**acl))
    }

    fn of_groups(&self) -> &[(Host, Arc<Acl>)] {
        let from = &self.0[self.0.partition_point(|(_, acl)| acl.principal.as_str() < GROUP_PREFIX)..];
        &from[..from.partition_point(|(_, acl)| acl.principal.starts_with(GROUP_PREFIX))]
    }
}

impl Host {
    fn of(acl: &Acl) -> Host {
        match acl.host.as_str() {
            WILDCARD => Host::All,
            text => text.parse().map_or(Host::Invalid, |address: IpAddr| Host::Address(address.to_canonical())),
        }
    }
}

pub(super) fn hash_of(value: &impl Hash) -> u64 {
    struct Mixer(u64);
    impl Hasher for Mixer {
        fn write(&mut self, bytes: &[u8]) {
            self.0 = bytes.iter().fold(self.0, |hash, byte| crate::group::topics::mix(hash ^ u64::from(*byte)));
        }

        fn finish(&self) -> u64 {
            self.0
        }
    }
    let mut mixer = Mixer(0);
    value.hash(&mut mixer);
    mixer.finish()
}
