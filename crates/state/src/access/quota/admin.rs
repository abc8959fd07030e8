//! The rules of AlterClientQuotas and DescribeClientQuotas (KIP-546).

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use super::settings::parse_address;
use super::{DEFAULT, Entity, Limits, QuotaKind, QuotaRecord, Quotas, Scope};
use crate::metadata::MetadataError::{self, InvalidRequest, PolicyViolation, UnsupportedVersion};
use crate::metadata::record::Record;
use crate::metadata::{Controller, Decision};

const USER: &str = "user";
const CLIENT_ID: &str = "client-id";
const IP: &str = "ip";
const COMBINATIONS: &str = "use user, client-id, both, or ip alone.";

const MATCH_EXACT: i8 = 0;
const MATCH_DEFAULT: i8 = 1;
const MATCH_ANY: i8 = 2;

/// Keeps the records of one request a batch of moderate size.
const ENTITIES_PER_REQUEST_MAX: usize = 10_000;

/// An entity type with a name, or with none for the default entity.
pub type Component<'a> = (&'a str, Option<&'a str>);

/// The changes to one entity, as a request states them.
#[derive(Debug, Clone, PartialEq)]
pub struct Alteration<'a> {
    /// The entity.
    pub entity: Vec<Component<'a>>,
    /// Names of quotas with their new values; none removes a quota.
    pub changes: Vec<(&'a str, Option<f64>)>,
}

/// One condition of a filter, as a request states it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FilterComponent<'a> {
    /// The type that a matching entity has.
    pub entity_type: &'a str,
    /// 0 for the given name, 1 for the default entity, 2 for any.
    pub match_type: i8,
    /// The name, for match type 0.
    pub name: Option<&'a str>,
}

impl Controller {
    /// Changes the quotas of each entity, all of them or none. Answers are in the order of the request.
    pub fn alter_quotas(
        &self,
        alterations: &[Alteration<'_>],
        validate_only: bool,
    ) -> Decision<Vec<Result<(), MetadataError>>> {
        let (mut records, mut seen) = (Vec::new(), BTreeSet::new());
        let alter = |alteration: &Alteration<'_>| {
            if !self.image().is_level_5() {
                return Err(UnsupportedVersion("Quotas need chronik.version 5. Finalize the upgrade first.".into()));
            }
            if alterations.len() > ENTITIES_PER_REQUEST_MAX {
                return Err(PolicyViolation(format!("The limit is {ENTITIES_PER_REQUEST_MAX} entities.")));
            }
            let entity = Entity::parse(&alteration.entity)?;
            if !seen.insert(entity.clone()) {
                return Err(InvalidRequest("The request names this entity twice.".into()));
            }
            let before = self.image().quotas().limits(&entity);
            let limits = changed(before, entity.scope, &alteration.changes)?;
            if limits != before && !validate_only {
                records.push(Record::Quota(QuotaRecord { entity, limits }));
            }
            Ok(())
        };
        let reply = alterations.iter().map(alter).collect();
        Decision { records, reply }
    }
}

impl Alteration<'_> {
    /// Returns the quotas of an entity that had none before these changes.
    pub(crate) fn as_record(&self) -> Result<QuotaRecord, MetadataError> {
        let entity = Entity::parse(&self.entity)?;
        Ok(QuotaRecord { limits: changed(Limits::default(), entity.scope, &self.changes)?, entity })
    }
}

impl Quotas {
    /// Returns the entities that meet all conditions. With `strict`, they have no other entity types.
    pub fn describe(&self, filter: &[FilterComponent<'_>], strict: bool) -> Result<Vec<QuotaRecord>, MetadataError> {
        if let Some(unknown) = filter.iter().find(|part| ![USER, CLIENT_ID, IP, ""].contains(&part.entity_type)) {
            return Err(UnsupportedVersion(unknown_type(unknown.entity_type)));
        }
        if !filter.is_empty() && scope_of(filter.iter().map(|part| part.entity_type)).is_err() {
            return Err(InvalidRequest(format!("Invalid entity filter component combination: {COMBINATIONS}")));
        }
        let mut found: Vec<QuotaRecord> = self.records().collect();
        for part in filter {
            if !matches!((part.match_type, part.name), (MATCH_EXACT, Some(_)) | (MATCH_DEFAULT | MATCH_ANY, None)) {
                return Err(InvalidRequest("Use match type 0 with a name, or 1 or 2 without a name.".into()));
            }
            let address = part.name.filter(|_| part.entity_type == IP).and_then(canonical_address);
            let wanted = address.as_deref().or(part.name);
            let matches = |(entity_type, name): Component<'_>| {
                entity_type == part.entity_type && (part.match_type == MATCH_ANY || name == wanted)
            };
            found.retain(|record| record.entity.components().any(matches));
        }
        found.retain(|record| !strict || record.entity.components().count() == filter.len());
        Ok(found)
    }
}

impl Entity {
    /// Returns the entity in the form of Kafka's requests.
    pub fn components(&self) -> impl Iterator<Item = Component<'_>> {
        let types: &[&str] = match self.scope {
            Scope::User => &[USER],
            Scope::ClientId => &[CLIENT_ID],
            Scope::UserAndClientId => &[USER, CLIENT_ID],
            Scope::Address => &[IP],
        };
        types.iter().map(|&entity_type| {
            let name = if entity_type == CLIENT_ID { &*self.client_id } else { &*self.name };
            (entity_type, Some(name).filter(|name| *name != DEFAULT))
        })
    }

    fn parse(components: &[Component<'_>]) -> Result<Entity, MetadataError> {
        let scope = scope_of(components.iter().map(|(entity_type, _)| *entity_type))?;
        let mut entity = Entity { scope, name: DEFAULT.into(), client_id: DEFAULT.into() };
        for &component in components {
            match component {
                (_, None) => {}
                (entity_type, Some(DEFAULT)) => {
                    return Err(InvalidRequest(format!("The {entity_type} name is empty.")));
                }
                (CLIENT_ID, Some(name)) => entity.client_id = name.into(),
                (IP, Some(name)) => {
                    let refusal = || {
                        InvalidRequest(format!("{name:.100} is not a valid IP address. Host names are not resolved."))
                    };
                    entity.name = canonical_address(name).ok_or_else(refusal)?.into();
                }
                (_, Some(name)) => entity.name = name.into(),
            }
        }
        Ok(entity)
    }
}

fn scope_of<'a>(types: impl Iterator<Item = &'a str>) -> Result<Scope, MetadataError> {
    match types.collect::<Vec<_>>()[..] {
        [USER] => Ok(Scope::User),
        [CLIENT_ID] => Ok(Scope::ClientId),
        [USER, CLIENT_ID] | [CLIENT_ID, USER] => Ok(Scope::UserAndClientId),
        [IP] => Ok(Scope::Address),
        [unknown] => Err(InvalidRequest(unknown_type(unknown))),
        _ => Err(InvalidRequest(format!("Invalid quota entity combination: {COMBINATIONS}"))),
    }
}

fn unknown_type(entity_type: &str) -> String {
    format!("Unknown entity type '{entity_type:.100}': use user, client-id or ip.")
}

fn canonical_address(text: &str) -> Option<String> {
    parse_address(text).map(|address| address.to_string())
}

fn changed(mut limits: Limits, scope: Scope, changes: &[(&str, Option<f64>)]) -> Result<Limits, MetadataError> {
    let kinds =
        QuotaKind::ALL.into_iter().filter(|kind| (*kind == QuotaKind::Connections) == (scope == Scope::Address));
    let mut seen = BTreeSet::new();
    for &(name, rate) in changes {
        if !seen.insert(name) {
            return Err(InvalidRequest(format!("The request names the quota {name:.100} twice.")));
        }
        match kinds.clone().find(|kind| kind.name() == name) {
            Some(kind) => set(&mut limits, kind, rate)?,
            // Kafka accepts the removal of an unknown quota.
            None if rate.is_none() => {}
            None => {
                let known = kinds.map(QuotaKind::name).collect::<Vec<_>>().join(", ");
                return Err(InvalidRequest(format!("Unknown quota {name:.100}: this entity can have {known}.")));
            }
        }
    }
    Ok(limits)
}

fn set(limits: &mut Limits, kind: QuotaKind, rate: Option<f64>) -> Result<(), MetadataError> {
    let whole_max = match kind {
        QuotaKind::Produce | QuotaKind::Fetch => Some(i64::MAX),
        QuotaKind::Connections => Some(i32::MAX.into()),
        QuotaKind::RequestTime | QuotaKind::Mutations => None,
    };
    let expected = match rate.zip(whole_max) {
        Some((rate, max)) if rate < 1.0 || rate > max as f64 || rate % 1.0 > 1e-6 => {
            format!("a whole number from 1 to {max}")
        }
        _ if limits.set(kind, rate) => return Ok(()),
        _ => "a finite number greater than 0".into(),
    };
    Err(InvalidRequest(format!("The quota {} must be {expected}.", kind.name())))
}
