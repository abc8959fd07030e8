//! Copies the ACLs and quotas of a source. A link changes and removes those that it has copied from that cluster, until they
//! have moved here, and those that have moved from here to the source.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use super::authority::{Authority, co_owner, covers, former_owner, held_against, moved_from, moved_key, shared_with};
use super::mirror::{LinkRecord, Links};
use super::{LEVEL, held_acls};
use crate::access::acl::{
    ALL_PRINCIPALS, Acl, CHANGES_MAX, Operation, PatternType, Permission, ResourceType, WILDCARD,
};
use crate::access::quota::{Alteration, Entity, Limits, QuotaRecord};
use crate::metadata::record::Record;
use crate::metadata::{Controller, Decision, Image};
use crate::rule::{Rule, upheld};

const UNFINISHED: &str = "the ACLs or quotas have more changes than one round copies";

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

/// Returns whether an ACL closes topics to all producers. Like `chronik.read.only`, it concerns one cluster and is not copied.
pub fn is_fence(acl: &Acl) -> bool {
    (acl.resource_type, acl.operation, acl.permission) == (ResourceType::Topic, Operation::Write, Permission::Deny)
        && acl.principal == ALL_PRINCIPALS
        && acl.host == WILDCARD
}

impl Links {
    /// Returns the keys of all ACLs and quotas that links have created, and two more for each that has moved here.
    pub fn copied_keys(&self) -> impl Iterator<Item = String> {
        let acls = self.acls.iter().map(|(acl, owner)| (acl_key(acl), owner));
        let quotas = self.quotas.iter().map(|(entity, owner)| (quota_key(entity), owner));
        // A link that has left the files after its last promotion may not have changed the owners.
        let mut is_retired = BTreeMap::<&str, bool>::new();
        for (_, mirror) in self.mirrors() {
            *is_retired.entry(&mirror.source.cluster_id).or_insert(true) &= mirror.phase.is_open();
        }
        acls.chain(quotas).flat_map(move |(key, owner)| {
            // This is no copy. After a move the former source still follows its revocation.
            if let Some(id) = co_owner(owner) {
                return Vec::from_iter((is_retired.get(id) == Some(&true)).then(|| moved_key(id, &key)));
            }
            let former = former_owner(owner).or((is_retired.get(&**owner) == Some(&true)).then_some(&**owner));
            let moved = former.map(|id| [moved_key(id, &key), moved_key("", &key)]);
            moved.into_iter().flatten().chain([key]).collect()
        })
    }
}

impl SourceAccess<'_> {
    /// Returns whether the source has copied an entry from this cluster, and decides on it now.
    fn has_taken_over(&self, image: &Image, key: &str) -> bool {
        image.cluster_id().is_some_and(|id| self.copied.contains(&moved_key(id, key)))
    }

    /// Returns whether an entry was made at the source, or has moved there from a third cluster.
    fn owns(&self, image: &Image, key: &str) -> bool {
        !self.copied.contains(key) || (self.copied.contains(&moved_key("", key)) && !self.has_taken_over(image, key))
    }
}

impl Image {
    /// Returns whether the ACLs let any principal write to a topic. Super users do not count.
    pub fn has_writer(&self, topic: &str) -> bool {
        let topics = BTreeSet::from([topic]);
        let writes = |acl: &&Acl| matches!(acl.operation, Operation::Write | Operation::All) && covers(acl, &topics);
        let (allowed, denied): (Vec<&Acl>, Vec<&Acl>) =
            self.acls().iter().filter(writes).partition(|acl| acl.permission == Permission::Allow);
        let overrides = |denial: &Acl, acl: &Acl| {
            [ALL_PRINCIPALS, acl.principal.as_str()].contains(&denial.principal.as_str())
                && [WILDCARD, acl.host.as_str()].contains(&denial.host.as_str())
        };
        allowed.iter().any(|acl| !denied.iter().any(|denial| overrides(denial, acl)))
    }

    /// Returns whether a link copies ACLs and quotas. It stops when it has opened its last mirror: the source is retired.
    pub fn copies_access(&self, link: &str) -> bool {
        self.mirrors_of(link).next().is_some() || self.links().mirrors().all(|(_, mirror)| mirror.source.link != link)
    }
}

impl Controller {
    /// Decides one round of a link whose mirrors have `prefix`. Replies with the reasons for the entries that it leaves out.
    pub fn sync_access(&self, link: &str, prefix: &str, source: &SourceAccess<'_>) -> Decision<Vec<String>> {
        let (image, mut decision) = (self.image(), Decision { records: Vec::new(), reply: Vec::new() });
        if image.chronik_version() < LEVEL || image.check_source(link, source.cluster_id).is_err() {
            return decision;
        }
        let (authority, mut image) = (Authority::of(image, link), image.clone());
        decision.records = change_owners(&image, &authority, source.cluster_id);
        decision.records.iter().for_each(|record| image.apply(record));
        // The next round changes the other owners first.
        if decision.records.len() == CHANGES_MAX {
            decision.reply.push(UNFINISHED.into());
            return decision;
        }
        if let Some(acls) = &source.acls {
            sync_acls(&image, &authority, prefix, source, acls, &mut decision);
            follow_revocations(&image, &authority, source, acls, &mut decision);
        }
        if let Some(quotas) = source.quotas.as_ref().filter(|_| !authority.is_retired()) {
            sync_quotas(&image, source, quotas, &mut decision);
            follow_moved_quotas(&image, &authority, source, quotas, &mut decision.records);
        }
        decision
    }
}

/// Returns the records that move the copies from a source to this cluster, or back.
fn change_owners(image: &Image, authority: &Authority<'_>, cluster_id: &str) -> Vec<Record> {
    let (moved, shared) = (moved_from(cluster_id), shared_with(cluster_id));
    let next_owner = |owner: &str, has_moved: &dyn Fn(bool) -> bool| {
        let next = if has_moved(owner == moved) { moved.as_str() } else { cluster_id };
        (next != owner && (owner == moved || owner == cluster_id)).then(|| next.to_string())
    };
    let acls = image.links().acls.iter().filter_map(|(acl, owner)| {
        let is_removed = !image.acls().contains(acl);
        let owner = match **owner == *shared {
            true => (is_removed && !authority.opened.is_empty()).then(|| moved.clone())?,
            false => next_owner(owner, &|had_moved| authority.has_acl_moved(acl, had_moved, is_removed))?,
        };
        Some(LinkRecord::Acl { acl: acl.clone(), cluster_id: Some(owner) })
    });
    let quotas = image.links().quotas.iter().filter_map(|(entity, owner)| {
        let owner = next_owner(owner, &|had_moved| authority.has_moved(had_moved))?;
        Some(LinkRecord::Quota { entity: entity.clone(), cluster_id: Some(owner) })
    });
    acls.chain(quotas).take(CHANGES_MAX).map(Record::Link).collect()
}

fn sync_acls(
    image: &Image,
    authority: &Authority<'_>,
    prefix: &str,
    source: &SourceAccess<'_>,
    acls: &[Acl],
    decision: &mut Decision<Vec<String>>,
) {
    let is_original = |acl: &&Acl| source.owns(image, &acl_key(acl)) || !upheld(Rule::CopiedAclsAreNotCopiedBack);
    let mut wanted = BTreeSet::new();
    for acl in acls.iter().filter(is_original).map(|acl| with_prefix(acl, prefix)) {
        match acl.validate() {
            Ok(()) => _ = wanted.insert(acl),
            Err(error) => decision.reply.push(format!("an ACL is left out: {error}")),
        }
    }
    let (moved, shared) = (moved_from(source.cluster_id), shared_with(source.cluster_id));
    let has_owner = |acl: &Acl, owner: &str| image.links().acls.get(acl).is_some_and(|found| **found == *owner);
    let is_copy = |acl: &&Acl| has_owner(acl, source.cluster_id) || !upheld(Rule::OnlyCopiedAclsAreRemoved);
    let removed = image.acls().iter().filter(is_copy).filter(|acl| !wanted.contains(*acl));
    let mut changes: Vec<(&Acl, bool)> = removed.map(|acl| (acl, false)).collect();
    held_acls::review(image, authority, (source.cluster_id, &wanted), decision);
    let held = held_against(source.cluster_id);
    let is_new =
        |acl: &&Acl| !image.acls().contains(acl) && !has_owner(acl, &moved) && !has_owner(acl, &held) && !is_fence(acl);
    for acl in wanted.iter().filter(|_| !authority.is_retired()).filter(is_new) {
        if has_owner(acl, &shared) && acl.permission == Permission::Allow {
            decision.reply.push(format!(
                "the source's ACL `{acl}` is left out, because it was created and removed here; add it here, or remove it there"
            ));
        } else if acl.permission == Permission::Allow && covers(acl, &authority.diverged) {
            decision.reply.push(format!(
                "the source's ACL `{acl}` is left out while it applies to a mirror that may have records which its source has \
                 lost; add it here, or remove it there"
            ));
        } else if !covers(acl, &authority.opened) {
            changes.push((acl, true));
        } else if covers(acl, &authority.mirrors) {
            decision.reply.push(format!(
                "the source's ACL `{acl}` is left out, because it also applies to an opened topic; add it here, or remove it there"
            ));
        }
    }
    // The changes that take a right come first, so that a round with too many allows no more than the source does.
    changes.sort_by_key(|(acl, is_created)| (acl.permission == Permission::Allow) == *is_created);
    decision.reply.extend((changes.len() > CHANGES_MAX).then(|| UNFINISHED.into()));
    for (acl, is_created) in changes.into_iter().take(CHANGES_MAX) {
        let cluster_id = is_created.then(|| source.cluster_id.to_string());
        decision.records.push(if is_created { Record::Acl(acl.clone()) } else { Record::RemoveAcl(acl.clone()) });
        decision.records.push(Record::Link(LinkRecord::Acl { acl: acl.clone(), cluster_id }));
    }
    // An operator has deleted these here, and may create them again as ACLs of this cluster.
    let gone = image.links().acls.iter().filter(|(acl, _)| has_owner(acl, source.cluster_id) || has_owner(acl, &moved));
    let gone = gone.filter(|(acl, _)| !image.acls().contains(acl) && !wanted.contains(*acl));
    let gone =
        gone.take(CHANGES_MAX).map(|(acl, _)| Record::Link(LinkRecord::Acl { acl: acl.clone(), cluster_id: None }));
    decision.records.extend(gone);
    decision.records.extend(mark_shared(image, &wanted, &shared));
}

/// Returns the records that note which ACLs of this cluster the source has too. Without the note, such an ACL would look new
/// after its removal here.
fn mark_shared(image: &Image, wanted: &BTreeSet<Acl>, shared: &str) -> Vec<Record> {
    let owners = &image.links().acls;
    let begun = wanted.iter().filter(|acl| image.acls().contains(acl) && !owners.contains_key(*acl) && !is_fence(acl));
    let ended = owners.iter().filter(|(acl, owner)| ***owner == *shared && !wanted.contains(*acl));
    let changes = begun.map(|acl| (acl, Some(shared.to_string()))).chain(ended.map(|(acl, _)| (acl, None)));
    changes
        .take(CHANGES_MAX)
        .map(|(acl, cluster_id)| Record::Link(LinkRecord::Acl { acl: acl.clone(), cluster_id }))
        .collect()
}

/// Removes the ACLs that the source has taken over from this cluster, and has deleted since. They would return with the topics.
fn follow_revocations(
    image: &Image,
    authority: &Authority<'_>,
    source: &SourceAccess<'_>,
    acls: &[Acl],
    decision: &mut Decision<Vec<String>>,
) {
    let present: BTreeSet<&Acl> = acls.iter().collect();
    let is_revoked = |acl: &&Acl| {
        let mut copies = authority.source_prefixes.iter().map(|prefix| with_prefix(acl, prefix));
        copies.any(|copy| !present.contains(&copy) && source.has_taken_over(image, &acl_key(&copy)))
    };
    for acl in image.acls().iter().filter(is_revoked).take(CHANGES_MAX) {
        match authority.is_in_use(acl) {
            false => decision.records.push(Record::RemoveAcl(acl.clone())),
            true => decision.reply.push(format!(
                "the source has removed the ACL `{acl}`, which stays here because clients of this cluster may need it; remove it \
                 here, or add it there"
            )),
        }
    }
}

/// Returns the ACL that gives the same rights on the mirrors.
pub(super) fn with_prefix(acl: &Acl, prefix: &str) -> Acl {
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
            Ok(QuotaRecord { entity, .. }) if !source.owns(image, &quota_key(&entity)) => {}
            Ok(QuotaRecord { entity, limits }) => {
                let has_moved = owners.get(&entity).is_some_and(|owner| **owner == *moved_from(source.cluster_id));
                if wanted.contains_key(&entity) || (!has_moved && image.quotas().limits(&entity) == Limits::default()) {
                    wanted.insert(entity, limits);
                }
            }
            Err(error) => decision.reply.push(format!("a quota is left out: {error}")),
        }
    }
    let differs = |(entity, limits): &(Entity, Limits)| {
        image.quotas().limits(entity) != *limits || owners.contains_key(entity) == (*limits == Limits::default())
    };
    let changes: Vec<_> = wanted.into_iter().filter(differs).collect();
    decision.reply.extend((changes.len() > CHANGES_MAX).then(|| UNFINISHED.into()));
    for (entity, limits) in changes.into_iter().take(CHANGES_MAX) {
        let cluster_id = (limits != Limits::default()).then(|| source.cluster_id.to_string());
        decision.records.push(Record::Quota(QuotaRecord { entity: entity.clone(), limits }));
        decision.records.push(Record::Link(LinkRecord::Quota { entity, cluster_id }));
    }
}

/// Copies the quotas that the source has taken over from this cluster, when all topics have moved there.
fn follow_moved_quotas(
    image: &Image,
    authority: &Authority<'_>,
    source: &SourceAccess<'_>,
    quotas: &[Alteration<'_>],
    records: &mut Vec<Record>,
) {
    if authority.mirrors.is_empty() || !authority.writable.is_empty() {
        return;
    }
    let own = image.quotas().describe(&[], false).unwrap_or_default();
    let mut wanted: BTreeMap<Entity, Limits> = own.into_iter().map(|quota| (quota.entity, Limits::default())).collect();
    wanted.extend(quotas.iter().filter_map(|quota| quota.as_record().ok()).map(|quota| (quota.entity, quota.limits)));
    wanted.retain(|entity, limits| {
        image.quotas().limits(entity) != *limits && source.has_taken_over(image, &quota_key(entity))
    });
    let changed = wanted.into_iter().take(CHANGES_MAX);
    records.extend(changed.map(|(entity, limits)| Record::Quota(QuotaRecord { entity, limits })));
}
