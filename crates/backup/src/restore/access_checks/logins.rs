//! Stops a restore after which clients without a login would reach what only users with one did.

use chronik_operations::acls::known_acl;
use chronik_state::access::acl::{Acl, Resource, ResourceType};
use chronik_state::backup::exposure::{AclMode, Protection};
use chronik_state::backup::readers::CopyAcls;
use chronik_units::text::listed;

use super::{CONSENT, Restore};
use crate::error::Error;
use crate::restore::last_state::{LastState, Standing};
use crate::restore::maker::Maker;
use crate::schemas::is_registry;

impl Restore<'_> {
    /// `User:*` has meant only users with a login in the saved cluster, at the point or in the end.
    pub(super) fn check_anonymous(&self, last_states: &[LastState], copies: &CopyAcls) -> Result<(), Error> {
        let is_stricter = |last: &LastState| last.standing == Standing::Own && last.contents.authenticates;
        if !(self.contents.authenticates || last_states.iter().any(is_stricter))
            || self.live.authenticates == Some(true)
        {
            return Ok(());
        }
        let Protection { acls, mode } = self.with_live(self.contents);
        let restored = Protection { acls: acls.with(copies.all().cloned()), mode };
        let topics = self.contents.topics.iter().filter(|topic| !is_registry(topic)).map(|topic| topic.name.as_str());
        let admits = |resource: Resource<'_>| self.live.trusts_anonymous || restored.admits_anonymous(resource);
        let topics = Vec::from_iter(topics.filter(|topic| admits(Resource::Topic(topic))));
        let groups = self.contents.groups.iter().map(|group| group.name.as_str());
        let groups = Vec::from_iter(groups.filter(|group| admits(Resource::Group(group))));
        // The restored ACLs also apply to names that nothing has yet.
        let is_admitted = |acl: &Acl| match acl.resource_type {
            ResourceType::Topic => admits(Resource::Topic(&acl.name)),
            ResourceType::Group => admits(Resource::Group(&acl.name)),
            ResourceType::TransactionalId => admits(Resource::TransactionalId(&acl.name)),
            _ => false,
        };
        let further = self.contents.acls.iter().filter_map(known_acl).find(is_admitted);
        let reach = match () {
            () if !topics.is_empty() => format!("read or change {}", listed("topic", &topics)),
            () if admits(Resource::Cluster) => "change the cluster".to_owned(),
            () if !groups.is_empty() => format!("use or delete {}", listed("group", &groups)),
            () => match further {
                Some(acl) => format!("use what the ACLs for {}:{} cover", acl.resource_type, acl.name),
                None => return Ok(()),
            },
        };
        let is_known = self.live.authenticates.is_some();
        let here = if is_known {
            "a listener or the HTTP API here does not"
        } else {
            "a node here does not tell whether it does"
        };
        let what = format!("the saved cluster demanded a login, and {here}, so clients without one could {reach}");
        let had_acls =
            self.last_mode >= AclMode::Open || last_states.iter().any(|last| last.contents.acl_mode >= AclMode::Open);
        if !is_known || !had_acls || self.maker == Maker::ThisCluster || self.options.accepts_wider_access() {
            self.warn(&what);
            return Ok(());
        }
        let fix = format!(
            "have each listener and the HTTP API demand a login or a client certificate, and repeat the command\nor add {CONSENT}"
        );
        self.need_consent(&what, &fix)
    }

    pub(super) fn name_silent_nodes(&self) {
        if self.saved.mode >= AclMode::Open && !self.live.silent_nodes.is_empty() {
            let ids = Vec::from_iter(self.live.silent_nodes.iter().map(i32::to_string));
            // The nodes of a new cluster may still be starting, and the warnings of an automatic restore stay in the status.
            let kind = if self.options.automatic_number.is_some() { "note" } else { "warning" };
            self.observer.remark(&format!(
                "{kind}: the restore gets no answer about the `[acl]` table and the listeners of {}. Compare them with the saved cluster's yourself",
                listed("node", &Vec::from_iter(ids.iter().map(String::as_str)))
            ));
        }
    }
}
