//! Client quotas (KIP-13, KIP-55, KIP-124, KIP-599, KIP-612): the limits that the metadata holds, and the one that
//! applies to a client. [`Usage`] measures clients against these limits.

mod admin;
mod connections;
mod mutations;
mod settings;
#[cfg(test)]
mod tests;
mod usage;

use alloc::sync::Arc;
use alloc::vec::Vec;

pub use admin::{Alteration, Component, FilterComponent};
pub use connections::{AddressRefusal, Addresses};
pub use mutations::limit_mutations;
pub use settings::QuotaSettings;
pub(crate) use settings::{is_connection_limit, parse_overrides};
pub use usage::{Bucket, Usage};

use crate::metadata::SharedMap;
use crate::metadata::record::Record;

/// The name of a default entity. Kafka allows no entity with an empty name.
const DEFAULT: &str = "";

/// The resource that a quota limits. The numbers are stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum QuotaKind {
    /// Bytes of produce requests per second.
    Produce = 0,
    /// Bytes of fetch and share fetch responses per second.
    Fetch = 1,
    /// Percent of the time of one thread.
    RequestTime = 2,
    /// Created or deleted partitions per second.
    Mutations = 3,
    /// New connections per second.
    Connections = 4,
}

impl QuotaKind {
    /// All kinds by ascending number.
    pub const ALL: [QuotaKind; 5] = [Self::Produce, Self::Fetch, Self::RequestTime, Self::Mutations, Self::Connections];

    /// Returns Kafka's name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Produce => "producer_byte_rate",
            Self::Fetch => "consumer_byte_rate",
            Self::RequestTime => "request_percentage",
            Self::Mutations => "controller_mutation_rate",
            Self::Connections => "connection_creation_rate",
        }
    }
}

/// The combination of entity types that an entity has. The numbers are stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Scope {
    /// All clients of a user.
    User = 0,
    /// The clients with one client id, of all users.
    ClientId = 1,
    /// The clients of a user with one client id.
    UserAndClientId = 2,
    /// The connections from one IP address.
    Address = 3,
}

impl Scope {
    /// All scopes by ascending number.
    pub const ALL: [Scope; 4] = [Self::User, Self::ClientId, Self::UserAndClientId, Self::Address];
}

/// The owner of quotas. A name is empty if it is the default, or if the scope does not have it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Entity {
    /// Which names count.
    pub scope: Scope,
    /// The user, or the IP address in its canonical form.
    pub name: Arc<str>,
    /// The client id.
    pub client_id: Arc<str>,
}

/// The quotas of one entity. Each is a finite number above 0.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Limits([Option<f64>; QuotaKind::ALL.len()]);

impl Eq for Limits {}

impl Limits {
    /// Sets or removes a quota. Returns false, and changes nothing, for a number that is no valid quota.
    #[must_use]
    pub fn set(&mut self, kind: QuotaKind, rate: Option<f64>) -> bool {
        let is_valid = rate.is_none_or(|rate| rate.is_finite() && rate > 0.0);
        if is_valid {
            self.0[kind as usize] = rate;
        }
        is_valid
    }

    /// Returns the quotas that are set.
    pub fn iter(&self) -> impl Iterator<Item = (QuotaKind, f64)> {
        QuotaKind::ALL.into_iter().filter_map(|kind| Some((kind, self.0[kind as usize]?)))
    }
}

/// Replaces all quotas of an entity. An entity without quotas is removed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QuotaRecord {
    /// The owner.
    pub entity: Entity,
    /// Its quotas from now on.
    pub limits: Limits,
}

/// The quota that applies to a client.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Quota<'a> {
    kind: QuotaKind,
    rate: f64,
    /// Clients with equal values here share the quota.
    shared_by: (Scope, &'a str, &'a str),
}

/// The quotas of all entities, by scope, name and client id. A clone shares its memory with the original.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Quotas(SharedMap<Scope, ByName<ByName<Limits>>>);

type ByName<T> = SharedMap<Arc<str>, T>;

impl Quotas {
    /// Tells whether a user or a client id has a quota.
    pub fn limits_clients(&self) -> bool {
        self.0.iter().any(|(scope, _)| *scope != Scope::Address)
    }

    /// Returns the most specific quota of a kind for a client, in Kafka's order of precedence.
    pub fn of_client<'a>(&self, kind: QuotaKind, user: &'a str, client_id: &'a str) -> Option<Quota<'a>> {
        let of_pair = (Scope::UserAndClientId, user, client_id);
        let (of_user, of_client_id) = ((Scope::User, user, DEFAULT), (Scope::ClientId, DEFAULT, client_id));
        let precedence = [
            (of_pair, user, client_id),
            (of_pair, user, DEFAULT),
            (of_user, user, DEFAULT),
            (of_pair, DEFAULT, client_id),
            (of_pair, DEFAULT, DEFAULT),
            (of_user, DEFAULT, DEFAULT),
            (of_client_id, DEFAULT, client_id),
            (of_client_id, DEFAULT, DEFAULT),
        ];
        precedence.into_iter().find_map(|(shared_by, name, client_id)| {
            Some(Quota { kind, rate: self.find(shared_by.0, name, client_id)?.0[kind as usize]?, shared_by })
        })
    }

    fn of_address<'a>(&self, address: &'a str) -> Option<Quota<'a>> {
        let (kind, scope) = (QuotaKind::Connections, Scope::Address);
        let limits = [address, DEFAULT].into_iter().find_map(|name| self.find(scope, name, DEFAULT))?;
        Some(Quota { kind, rate: limits.0[kind as usize]?, shared_by: (scope, address, DEFAULT) })
    }

    pub(crate) fn apply(&mut self, QuotaRecord { entity, limits }: &QuotaRecord) {
        let mut names = self.0.remove(&entity.scope).unwrap_or_default();
        let mut client_ids = names.remove(&entity.name).unwrap_or_default();
        match limits.iter().next() {
            Some(_) => client_ids.insert(entity.client_id.clone(), *limits),
            None => client_ids.remove(&entity.client_id),
        };
        if !client_ids.is_empty() {
            names.insert(entity.name.clone(), client_ids);
        }
        if !names.is_empty() {
            self.0.insert(entity.scope, names);
        }
    }

    /// Appends the records that turn these quotas into `after`.
    pub(crate) fn records_towards(&self, after: &Quotas, records: &mut Vec<Record>) {
        let removed = self.records().map(|record| QuotaRecord { limits: Limits::default(), ..record });
        let removed = removed.filter(|record| after.limits(&record.entity) == record.limits);
        let changed = after.records().filter(|record| self.limits(&record.entity) != record.limits);
        records.extend(removed.chain(changed).map(Record::Quota));
    }

    fn records(&self) -> impl Iterator<Item = QuotaRecord> {
        self.0.iter().flat_map(|(&scope, names)| {
            names.iter().flat_map(move |(name, client_ids)| {
                client_ids.iter().map(move |(client_id, &limits)| QuotaRecord {
                    entity: Entity { scope, name: name.clone(), client_id: client_id.clone() },
                    limits,
                })
            })
        })
    }

    pub(crate) fn limits(&self, entity: &Entity) -> Limits {
        self.find(entity.scope, &entity.name, &entity.client_id).copied().unwrap_or_default()
    }

    fn find(&self, scope: Scope, name: &str, client_id: &str) -> Option<&Limits> {
        self.0.get(&scope)?.get(name)?.get(client_id)
    }
}
