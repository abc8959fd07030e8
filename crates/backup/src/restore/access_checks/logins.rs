//! Stops a restore after which clients without a login would reach what only users with one did.

use chronik_operations::acls::known_acl;
use chronik_state::access::acl::{Acl, Resource, ResourceType};
use chronik_state::backup::anonymous::{AnonymousAccess, AnonymousChange, Served};
use chronik_state::backup::exposure::{AclMode, Protection};
use chronik_state::backup::readers::CopyAcls;
use chronik_units::text::listed;

use super::{CONSENT, Restore};
use crate::error::Error;
use crate::restore::exposure::{saved_name, subjects_of};
use crate::restore::last_state::{LastState, Standing};
use crate::restore::maker::Maker;
use crate::schemas::is_registry;

impl Restore<'_> {
    /// Compares with the strictest settings of the saved cluster, at the point or in the end.
    pub(super) fn check_anonymous(&self, last_states: &[LastState], copies: &CopyAcls) -> Result<(), Error> {
        let later = last_states.iter().filter(|last| last.standing == Standing::Own).map(|last| &last.contents);
        let saved = later.chain([self.contents]).filter_map(|contents| contents.anonymous);
        let Some(before) = saved.reduce(AnonymousAccess::stricter) else { return Ok(()) };
        let Protection { acls, mode } = self.with_live(self.contents);
        let restored = Protection { acls: acls.with(copies.all().cloned()), mode };
        let reach_of =
            |after| self.further_reach(&AnonymousChange { before, after, saved: self.saved, restored: &restored });
        let Some((after, reach)) = self.live.anonymous.and_then(|after| Some((after, reach_of(after)?))) else {
            // The own cluster has probably kept its super users.
            let is_super_user = self.maker != Maker::ThisCluster || before.is_super_user;
            let possible = self.live.hides_anonymous.then_some(AnonymousAccess { served: Served::All, is_super_user });
            if let Some(reach) = possible.and_then(reach_of) {
                self.warn(&format!(
                    "a node here does not tell how it treats clients without a login, so unlike in the saved cluster they may be able to {reach}"
                ));
            }
            return Ok(());
        };
        let (cause, fix) = cause_and_fix(before, after);
        let what = format!("{cause}, so clients without a login could {reach}");
        let had_acls =
            self.last_mode >= AclMode::Open || last_states.iter().any(|last| last.contents.acl_mode >= AclMode::Open);
        if !had_acls || self.maker == Maker::ThisCluster || self.options.accepts_wider_access() {
            self.warn(&what);
            return Ok(());
        }
        self.need_consent(&what, &format!("{fix}, and repeat the command\nor add {CONSENT}"))
    }

    /// Returns the first thing that clients without a login gain, in words.
    fn further_reach(&self, change: &AnonymousChange<'_>) -> Option<String> {
        let topics = self.contents.topics.iter().filter(|topic| {
            !is_registry(topic) && change.widens(Resource::Topic(saved_name(topic)), Resource::Topic(&topic.name))
        });
        let topics = Vec::from_iter(topics.map(|topic| topic.name.as_str()));
        let groups = self.contents.groups.iter().map(|group| group.name.as_str()).filter(|group| {
            let original = group.strip_prefix(self.options.prefix_of_groups()).unwrap_or(group);
            change.widens(Resource::Group(original), Resource::Group(group))
        });
        let groups = Vec::from_iter(groups);
        // The restored ACLs also apply to names that nothing has yet.
        let widens = |resource: Resource<'_>| change.widens(resource, resource);
        let is_widened = |acl: &Acl| match acl.resource_type {
            ResourceType::Topic => widens(Resource::Topic(&acl.name)),
            ResourceType::Group => widens(Resource::Group(&acl.name)),
            ResourceType::TransactionalId => widens(Resource::TransactionalId(&acl.name)),
            _ => false,
        };
        let subjects =
            Vec::from_iter(self.subjects.iter().map(String::as_str).filter(|name| widens(Resource::Topic(name))));
        Some(match () {
            () if !topics.is_empty() => format!("read or change {}", listed("topic", &topics)),
            () if !subjects.is_empty() => format!("read or change {}", subjects_of(&subjects)),
            () if widens(Resource::Cluster) => "change the cluster".to_owned(),
            () if !groups.is_empty() => format!("use or delete {}", listed("group", &groups)),
            () => {
                let acl = self.contents.acls.iter().filter_map(known_acl).find(is_widened)?;
                format!("use what the ACLs for {}:{} cover", acl.resource_type, acl.name)
            }
        })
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

fn cause_and_fix(before: AnonymousAccess, after: AnonymousAccess) -> (&'static str, &'static str) {
    match before.served {
        served if served >= after.served => {
            ("only this cluster has the super user `User:ANONYMOUS`", "remove it from `acl.super_users` on all nodes")
        }
        Served::Reads => (
            "the saved cluster demanded a login for each change, and a listener or the HTTP API here does not",
            "have each listener demand a login or a client certificate, set `http.read_only`",
        ),
        _ => (
            "the saved cluster demanded a login, and a listener or the HTTP API here does not",
            "have each listener and the HTTP API demand a login or a client certificate",
        ),
    }
}
