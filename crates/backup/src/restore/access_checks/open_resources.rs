//! Stops a restore after which every user could use groups or transactional IDs, or change the ACLs.

use chronik_state::access::acl::ResourceType;
use chronik_state::backup::exposure::{AclMode, Protection};
use chronik_units::text::listed;

use super::{CONSENT, Restore};
use crate::error::Error;
use crate::options::Part;
use crate::restore::maker::Maker;

impl Restore<'_> {
    pub(super) fn warn_of_stricter_mode(&self) {
        let saved = self.last_mode;
        if self.live.protection.mode.locks_out(saved) {
            let before =
                if saved == AclMode::Open { "had `acl.allow_everyone_if_no_acl_found`" } else { "enforced no ACLs" };
            self.warn(&format!("the saved cluster {before}, so this one may refuse its clients. Add ACLs for them"));
        }
    }

    /// The ACLs of the topics protect nothing if every user may change them, and little if any may move offsets or fence producers.
    pub(super) fn check_other_resources(&self) -> Result<(), Error> {
        let open = self.with_live(self.contents).open_kinds();
        if self.last_mode != AclMode::Closed || open.is_empty() {
            return Ok(());
        }
        if self.live.protection.mode.is_unenforced() {
            return self.need_consent(
                "the saved ACLs limited who uses groups and transactional IDs, and who changes the cluster, and this cluster enforces none",
                &format!("set `acl.enabled` without `acl.log_only` on all nodes, and repeat the command\nor add {CONSENT}"),
            );
        }
        let words = |kind: &ResourceType| match kind {
            ResourceType::Cluster => ("change the saved cluster and its ACLs", "--cluster"),
            ResourceType::Group => ("use a group without ACLs", "--group '*'"),
            _ => ("use a transactional ID without ACLs", "--transactional-id '*'"),
        };
        let (actions, options): (Vec<_>, Vec<_>) = open.iter().map(words).unzip();
        let (actions, options) = (actions.join(", or "), options.join(" "));
        self.need_consent(
            &format!(
                "only super users could {actions}, and `acl.allow_everyone_if_no_acl_found` lets every user do so here"
            ),
            &format!(
                "switch that setting off, and repeat the command\n\
                 or first run `chronik-server acl add --user ADMIN --operation all {options}`\nor add {CONSENT}"
            ),
        )
    }

    /// A restore without ACLs leaves the cluster as it is, but its topics and users are then within reach.
    pub(super) fn check_open_cluster(&self) -> Result<(), Error> {
        if !self.live.protection.opens_cluster() || self.last_mode < AclMode::Open {
            return Ok(());
        }
        if self.last_mode != AclMode::Closed && !self.saved.has_cluster_acl() {
            return Ok(());
        }
        let what = "the saved cluster limited who changes its ACLs, and `acl.allow_everyone_if_no_acl_found` lets every user do so here";
        let fix = "run `chronik-server acl add --user ADMIN --operation all --cluster`";
        if self.contents.users.is_empty() || self.options.accepts_wider_access() {
            self.warn(&format!("{what}. To end that, {fix}"));
            return Ok(());
        }
        self.need_consent(&format!("{what}, also the restored ones"), &format!("first {fix}\nor add {CONSENT}"))
    }

    /// A restore by name brings groups without their ACLs, and ACLs do not follow a group to its new name.
    pub(super) fn check_groups(&self) -> Result<(), Error> {
        let (prefix, is_own) = (self.options.prefix_of_groups(), self.maker == Maker::ThisCluster);
        if prefix.is_empty() && (is_own || self.options.restores(Part::Acls)) {
            return Ok(());
        }
        let saved = Protection { acls: self.saved.acls.clone(), mode: self.last_mode };
        let (before, after) = (if is_own { &self.live.protection } else { &saved }, self.with_live(self.contents));
        let is_opened =
            |group: &&str| before.loses_group_limit(group.strip_prefix(prefix).unwrap_or(group), &after, group);
        let opened = Vec::from_iter(self.contents.groups.iter().map(|group| group.name.as_str()).filter(is_opened));
        if opened.is_empty() {
            return Ok(());
        }
        if is_own {
            let groups = listed("group", &opened);
            self.warn(&format!(
                "only the old name of {groups} has ACLs, so every user can use the new one. Add ACLs for it"
            ));
            return Ok(());
        }
        self.need_consent(
            &format!("the saved cluster limited who uses {}, and every user could do so here", listed("group", &opened)),
            &format!(
                "have this cluster enforce ACLs for these names, and repeat the command\nor add --skip groups, or {CONSENT}"
            ),
        )
    }
}
