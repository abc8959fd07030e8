//! The cluster that decides on a copied ACL or quota: the source at first, and this cluster when the topics have moved here.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;

use crate::access::acl::{Acl, PatternType, ResourceType, WILDCARD};
use crate::ids::LogId;
use crate::metadata::Image;

const MOVED: &str = "moved:";
const SHARED: &str = "shared:";
const HELD: &str = "held:";

/// Returns the owner that is stored for an ACL in which the link does not follow this restored cluster.
pub(super) fn held_against(cluster_id: &str) -> String {
    format!("{HELD}{cluster_id}")
}

/// Returns the owner that is stored for an ACL which operators have created both here and in this cluster.
pub(super) fn shared_with(cluster_id: &str) -> String {
    format!("{SHARED}{cluster_id}")
}

/// Returns the other cluster that has an ACL with this owner as its own.
pub(super) fn co_owner(owner: &str) -> Option<&str> {
    owner.strip_prefix(SHARED)
}

/// Returns the owner that is stored for a copy from this cluster, after it has moved here.
pub(super) fn moved_from(cluster_id: &str) -> String {
    format!("{MOVED}{cluster_id}")
}

/// Returns the cluster from which a copy with this owner has moved here.
pub(super) fn former_owner(owner: &str) -> Option<&str> {
    owner.strip_prefix(MOVED)
}

/// Returns the key that tells other clusters that a copy has moved here from this one; with "", from any.
pub(super) fn moved_key(cluster_id: &str, key: &str) -> String {
    format!("{MOVED}{cluster_id} {key}")
}

/// Returns whether an ACL applies to one of the topics.
pub(super) fn covers(acl: &Acl, topics: &BTreeSet<&str>) -> bool {
    match acl.pattern_type {
        _ if acl.resource_type != ResourceType::Topic => false,
        PatternType::Literal if acl.name == WILDCARD => !topics.is_empty(),
        PatternType::Literal => topics.contains(acl.name.as_str()),
        PatternType::Prefixed => {
            topics.range(acl.name.as_str()..).next().is_some_and(|name| name.starts_with(&acl.name))
        }
    }
}

/// The topics of this cluster, as one link sees them.
#[derive(Default)]
pub(super) struct Authority<'a> {
    pub(super) mirrors: BTreeSet<&'a str>,
    /// The mirrors of all links that have records which their source has lost, or that have yet to be compared with it.
    pub(super) diverged: BTreeSet<&'a str>,
    pub(super) opened: BTreeSet<&'a str>,
    /// The topics that accept producers here, including the opened ones.
    pub(super) writable: BTreeSet<&'a str>,
    /// The prefixes that the source may have given to the topics that it has taken over from this cluster.
    pub(super) source_prefixes: BTreeSet<&'a str>,
}

impl<'a> Authority<'a> {
    pub(super) fn of(image: &'a Image, link: &str) -> Authority<'a> {
        let mut authority = Authority::default();
        for topic in image.topics() {
            let name = &*topic.name;
            match image.links().mirror(topic.id).filter(|mirror| mirror.source.link == link) {
                Some(mirror) if mirror.phase.is_open() => _ = authority.opened.insert(name),
                Some(mirror) => {
                    authority.mirrors.insert(name);
                    authority.source_prefixes.extend(mirror.source.topic.strip_suffix(name));
                }
                None => {}
            }
            let may_differ = |(partition, _): (&i32, _)| {
                let stored = image.links().partition(LogId { topic: topic.id, partition: *partition });
                stored.is_doubted || stored.diverged_at.is_some()
            };
            let is_diverged = topic.mirror_link().is_some() && topic.partitions.iter().any(may_differ);
            authority.diverged.extend(is_diverged.then_some(name));
            authority.writable.extend((topic.mirror_link().is_none() && !topic.is_internal()).then_some(name));
        }
        authority
    }

    /// Returns whether the link has opened its last mirror.
    pub(super) fn is_retired(&self) -> bool {
        !self.opened.is_empty() && self.mirrors.is_empty()
    }

    /// Returns whether this cluster decides on a copy that names no topic. A new mirror does not give it back to the source; the
    /// reversal of all opened topics does.
    pub(super) fn has_moved(&self, had_moved: bool) -> bool {
        self.is_retired() || (had_moved && !self.opened.is_empty())
    }

    /// Returns whether this cluster decides on a copied ACL. `is_removed`: an operator has deleted it here.
    pub(super) fn has_acl_moved(&self, acl: &Acl, had_moved: bool, is_removed: bool) -> bool {
        match (covers(acl, &self.opened), covers(acl, &self.mirrors)) {
            _ if is_removed => !self.opened.is_empty(),
            (true, false) => true,
            (false, true) => false,
            _ => self.has_moved(had_moved),
        }
    }

    /// Returns whether the clients that still use this cluster may depend on an ACL.
    pub(super) fn is_in_use(&self, acl: &Acl) -> bool {
        covers(acl, &self.writable) || (acl.resource_type != ResourceType::Topic && !self.writable.is_empty())
    }
}
