//! Copies the ACLs and quotas of a source. A link changes and removes only those that it has copied from that cluster.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use super::LEVEL;
use super::mirror::{LinkRecord, Links};
use crate::access::acl::{Acl, CHANGES_MAX, PatternType, Permission, ResourceType, WILDCARD};
use crate::access::quota::{Alteration, Entity, Limits, QuotaRecord};
use crate::metadata::record::Record;
use crate::metadata::{Controller, Decision, Image};
use crate::rule::{Rule, upheld};

/// The ACLs and quotas of a source.
#[derive(Debug, Clone, Default)]
pub struct SourceAccess<'a> {
    pub cluster_id: &'a str,
    /// `None` if they are skipped, or could not be read.
    pub acls: Option<Vec<Acl>>,
    pub quotas: Option<Vec<Alteration<'a>>>,
    /// The keys of those that the source's own links have created, read before and after the others. Copying them back
    /// would bring a deleted ACL to life again.
    pub copied: BTreeSet<String>,
}

/// Returns the text by which two clusters name the same ACL.
pub fn acl_key(acl: &Acl) -> String {
    format!("acl {acl}")
}

/// Returns the text by which two clusters name the same quota entity.
pub fn quota_key(entity: &Entity) -> String {
    format!("quota {} {}:{} {}", entity.scope as u8, entity.name.len(), entity.name, entity.client_id)
}

impl Links {
    /// Returns the keys of all ACLs and quotas that links have created.
    pub fn copied_keys(&self) -> impl Iterator<Item = String> {
        self.acls.iter().map(|(acl, _)| acl_key(acl)).chain(self.quotas.iter().map(|(entity, _)| quota_key(entity)))
    }
}

impl Image {
    /// Returns whether a link copies ACLs and quotas. It stops when it has opened its last mirror: the source is retired.
    pub fn copies_access(&self, link: &str) -> bool {
        self.mirrors_of(link).next().is_some() || self.links().mirrors().all(|(_, mirror)| mirror.source.link != link)
    }
}

impl Controller {
    /// Decides one round of a link whose mirrors have `prefix`. Replies with the reasons for the entries that it leaves out.
    pub fn sync_access(&self, link: &str, prefix: &str, source: &SourceAccess<'_>) -> Decision<Vec<String>> {
        let (image, mut decision) = (self.image(), Decision { records: Vec::new(), reply: Vec::new() });
        if image.chronik_version() >= LEVEL
            && image.copies_access(link)
            && image.check_source(link, source.cluster_id).is_ok()
        {
            source.acls.iter().for_each(|acls| sync_acls(image, prefix, source, acls, &mut decision));
            source.quotas.iter().for_each(|quotas| sync_quotas(image, source, quotas, &mut decision));
        }
        decision
    }
}

fn sync_acls(
    image: &Image,
    prefix: &str,
    source: &SourceAccess<'_>,
    acls: &[Acl],
    decision: &mut Decision<Vec<String>>,
) {
    let is_original = |acl: &&Acl| !source.copied.contains(&acl_key(acl)) || !upheld(Rule::CopiedAclsAreNotCopiedBack);
    let mut wanted = BTreeSet::new();
    for acl in acls.iter().filter(is_original).map(|acl| with_prefix(acl, prefix)) {
        match acl.validate() {
            Ok(()) => _ = wanted.insert(acl),
            Err(error) => decision.reply.push(format!("an ACL is left out: {error}")),
        }
    }
    let is_copy = |acl: &&Acl| {
        image.links().acls.get(*acl).is_some_and(|id| **id == *source.cluster_id)
            || !upheld(Rule::OnlyCopiedAclsAreRemoved)
    };
    let removed = image.acls().iter().filter(is_copy).filter(|acl| !wanted.contains(*acl)).map(|acl| (acl, false));
    let created = wanted.iter().filter(|acl| !image.acls().contains(acl)).map(|acl| (acl, true));
    let mut changes: Vec<(&Acl, bool)> = removed.chain(created).collect();
    // The changes that take a right come first, so that a round with too many allows no more than the source does.
    changes.sort_by_key(|(acl, is_created)| (acl.permission == Permission::Allow) == *is_created);
    for (acl, is_created) in changes.into_iter().take(CHANGES_MAX) {
        let cluster_id = is_created.then(|| source.cluster_id.to_string());
        decision.records.push(if is_created { Record::Acl(acl.clone()) } else { Record::RemoveAcl(acl.clone()) });
        decision.records.push(Record::Link(LinkRecord::Acl { acl: acl.clone(), cluster_id }));
    }
    // An operator has deleted these here, and may create them again as ACLs of this cluster.
    let gone = image.links().acls.iter().filter(|(acl, _)| !image.acls().contains(acl) && !wanted.contains(*acl));
    let gone =
        gone.take(CHANGES_MAX).map(|(acl, _)| Record::Link(LinkRecord::Acl { acl: acl.clone(), cluster_id: None }));
    decision.records.extend(gone);
}

/// Returns the ACL that gives the same rights on the mirrors.
fn with_prefix(acl: &Acl, prefix: &str) -> Acl {
    match acl.resource_type == ResourceType::Topic && !prefix.is_empty() {
        true if acl.name == WILDCARD && acl.pattern_type == PatternType::Literal => {
            Acl { name: prefix.into(), pattern_type: PatternType::Prefixed, ..acl.clone() }
        }
        true => Acl { name: format!("{prefix}{}", acl.name), ..acl.clone() },
        false => acl.clone(),
    }
}

fn sync_quotas(
    image: &Image,
    source: &SourceAccess<'_>,
    quotas: &[Alteration<'_>],
    decision: &mut Decision<Vec<String>>,
) {
    let owners = &image.links().quotas;
    let copies = owners.iter().filter(|(_, id)| ***id == *source.cluster_id);
    let mut wanted: BTreeMap<Entity, Limits> = copies.map(|(entity, _)| (entity.clone(), Limits::default())).collect();
    for quota in quotas {
        match quota.as_record() {
            Ok(QuotaRecord { entity, .. }) if source.copied.contains(&quota_key(&entity)) => {}
            Ok(QuotaRecord { entity, limits }) => {
                if wanted.contains_key(&entity) || image.quotas().limits(&entity) == Limits::default() {
                    wanted.insert(entity, limits);
                }
            }
            Err(error) => decision.reply.push(format!("a quota is left out: {error}")),
        }
    }
    let differs = |(entity, limits): &(Entity, Limits)| {
        image.quotas().limits(entity) != *limits || owners.contains_key(entity) == (*limits == Limits::default())
    };
    for (entity, limits) in wanted.into_iter().filter(differs).take(CHANGES_MAX) {
        let cluster_id = (limits != Limits::default()).then(|| source.cluster_id.to_string());
        decision.records.push(Record::Quota(QuotaRecord { entity: entity.clone(), limits }));
        decision.records.push(Record::Link(LinkRecord::Quota { entity, cluster_id }));
    }
}
