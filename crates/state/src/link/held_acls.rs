//! Holds back the wider access of a restored source (ADR 0083). Its backup may be older than a revocation that the link has
//! copied, and the mirrors may have records from after it.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::authority::{Authority, covers, former_owner, held_against};
use super::mirror::LinkRecord;
use crate::access::acl::{Acl, Permission};
use crate::metadata::record::Record;
use crate::metadata::{Decision, Image};

/// Returns the records that hold the permissions which only the source has, and the denials which it lacks. `wanted` are its
/// ACLs, and `owners` the IDs of the clusters that it continues, with its own.
pub(super) fn hold(image: &Image, cluster_id: &str, owners: &[&str], wanted: &BTreeSet<Acl>) -> Vec<Record> {
    let known = &image.links().acls;
    let returned = wanted.iter().filter(|acl| {
        let is_copied = known.get(*acl).is_none_or(|owner| owners.contains(&&**owner));
        acl.permission == Permission::Allow && !image.acls().contains(acl) && is_copied
    });
    let lost = known.iter().filter(|(acl, owner)| {
        let is_copy = owners.contains(&former_owner(owner).unwrap_or(owner));
        acl.permission == Permission::Deny && !wanted.contains(*acl) && is_copy
    });
    let held = returned.chain(lost.map(|(acl, _)| acl));
    held.map(|acl| Record::Link(LinkRecord::Acl { acl: acl.clone(), cluster_id: Some(held_against(cluster_id)) }))
        .collect()
}

/// Names the held ACLs, and releases those on which both clusters agree again.
pub(super) fn review(
    image: &Image,
    authority: &Authority<'_>,
    (cluster_id, wanted): (&str, &BTreeSet<Acl>),
    decision: &mut Decision<Vec<String>>,
) {
    let held = held_against(cluster_id);
    for (acl, _) in image.links().acls.iter().filter(|(_, owner)| ***owner == *held) {
        match (acl.permission == Permission::Allow, image.acls().contains(acl), wanted.contains(acl)) {
            // The link would not copy it before a reversal.
            (true, false, true) if covers(acl, &authority.opened) && !covers(acl, &authority.mirrors) => {}
            (true, false, true) => decision.reply.push(format!(
                "the restored source's ACL `{acl}` is left out, because it may have been revoked after the backup; add it here, or \
                 remove it there"
            )),
            // A denial that moves here becomes this cluster's own, so that the source copies it after a reversal.
            (false, true, false) if !authority.has_acl_moved(acl, false, false) => decision.reply.push(format!(
                "the restored source lacks the ACL `{acl}`, which stays here because it may be newer than the backup; remove it here, \
                 or add it there"
            )),
            (_, is_here, is_there) => {
                let cluster_id = (is_here && is_there).then(|| cluster_id.into());
                decision.records.push(Record::Link(LinkRecord::Acl { acl: acl.clone(), cluster_id }));
            }
        }
    }
}
