//! Stops a restore after which a revoked login or permission would be valid, or a saved password would get all rights.

use std::collections::{BTreeMap, BTreeSet};

use chronik_client::{Cluster, Topics};
use chronik_operations::acls::known_acl;
use chronik_operations::credentials::locked_out_user;
use chronik_state::access::acl::{Resource, ResourceType};
use chronik_state::backup::exposure::{AclMode, Protection};
use chronik_state::backup::gains::{Gains, becomes_super_user};
use chronik_tier::backup::{Contents, Summary};
use chronik_units::text::{harmless, listed};

use super::exposure::saved_name;
use super::last_state::{LastState, Standing, parts};
use super::maker::Maker;
use super::wider_access::WiderAccess;
use crate::access;
use crate::error::Error;
use crate::gains::{self, describe, keys};
use crate::options::{Part, RestoreOptions};
use crate::progress::Observer;
use crate::protection::saved_in;
use crate::requests::patiently;
use crate::schemas::is_registry;
use crate::server_state;

const CONSENT: &str = "--allow-wider-access";

/// A restore that is about to begin.
pub(super) struct Restore<'a> {
    pub(super) options: &'a RestoreOptions,
    pub(super) cluster: &'a Cluster,
    pub(super) summary: &'a Summary,
    pub(super) contents: &'a Contents,
    pub(super) maker: Maker,
    /// An earlier run has created some of its topics.
    pub(super) is_continued: bool,
    pub(super) saved: &'a Protection,
    /// The mode of the saved cluster in the last state that the restore follows.
    pub(super) last_mode: AclMode,
    pub(super) live: &'a Protection,
    pub(super) observer: &'a dyn Observer,
}

impl Restore<'_> {
    pub(super) async fn check(&self, last_states: &[LastState], refusals: &mut WiderAccess) -> Result<(), Error> {
        if !self.contents.users.is_empty() {
            self.check_configured_users(refusals).await?;
        }
        for last in last_states {
            refusals.note(self.check_last_state(last).await)?;
        }
        if self.maker != Maker::ThisCluster && self.options.restores(Part::Acls) {
            refusals.note(self.check_other_resources())?;
            self.warn_of_stricter_mode();
        }
        if self.maker != Maker::ThisCluster && !self.options.transfer.skip.contains(&Part::Acls) {
            refusals.note(self.check_groups())?;
        }
        if self.maker != Maker::ThisCluster && !self.options.restores(Part::Acls) {
            refusals.note(self.check_open_cluster())?;
        }
        if self.options.is_whole() || self.options.restores(Part::Users) || self.options.restores(Part::Acls) {
            refusals.note(Box::pin(self.check_remains()).await)?;
        }
        Ok(())
    }

    fn warn_of_stricter_mode(&self) {
        let saved = self.last_mode;
        if self.live.mode.locks_out(saved) {
            let before =
                if saved == AclMode::Open { "had `acl.allow_everyone_if_no_acl_found`" } else { "enforced no ACLs" };
            self.warn(&format!("the saved cluster {before}, so this one may refuse its clients. Add ACLs for them"));
        }
    }

    fn need_consent(&self, what: &str, fix: &str) -> Result<(), Error> {
        if !self.options.allow_wider_access {
            return Err(Error::WiderAccess { what: harmless(what), fix: fix.to_owned() });
        }
        self.warn(what);
        Ok(())
    }

    /// Returns the protection of this cluster once it has the `saved` ACLs.
    fn with_live(&self, saved: &Contents) -> Protection {
        Protection { acls: self.live.acls.clone().with(saved.acls.iter().filter_map(known_acl)), mode: self.live.mode }
    }

    /// The ACLs of the topics protect nothing if every user may change them, and little if any may move offsets or fence producers.
    fn check_other_resources(&self) -> Result<(), Error> {
        let open = self.with_live(self.contents).open_kinds();
        if self.last_mode != AclMode::Closed || open.is_empty() {
            return Ok(());
        }
        if self.live.mode.is_unenforced() {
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
    fn check_open_cluster(&self) -> Result<(), Error> {
        if !self.live.opens_cluster() || self.last_mode < AclMode::Open {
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

    /// A restore by name brings groups without their ACLs.
    fn check_groups(&self) -> Result<(), Error> {
        let is_enforced = self.last_mode >= AclMode::Open;
        if !is_enforced || self.options.restores(Part::Acls) {
            return Ok(());
        }
        let prefix = self.options.group_prefix.as_ref().or(self.options.prefix.as_ref()).map_or("", String::as_str);
        let was_limited = |group: &str| {
            let group = group.strip_prefix(prefix).unwrap_or(group);
            self.last_mode == AclMode::Closed || self.saved.acls.of_resource(Resource::Group(group)).next().is_some()
        };
        let groups = self.contents.groups.iter().map(|group| group.name.as_str());
        let opened =
            Vec::from_iter(groups.filter(|group| was_limited(group) && self.live.is_open(Resource::Group(group))));
        if opened.is_empty() {
            return Ok(());
        }
        self.need_consent(
            &format!("the saved cluster limited who uses {}, and every user could do so here", listed("group", &opened)),
            &format!(
                "have this cluster enforce ACLs for these names, and repeat the command\nor add --skip groups, or {CONSENT}"
            ),
        )
    }

    fn warn(&self, what: &str) {
        self.observer.remark(&harmless(&format!("warning: {what}")));
    }

    /// Looks at the saved users that the cluster knows only from its configuration.
    async fn check_configured_users(&self, refusals: &mut WiderAccess) -> Result<(), Error> {
        let (cluster, saved) = (self.cluster, &self.contents.users);
        let configured = patiently(cluster, async || access::configured_users(cluster, saved).await).await?;
        // Without ACLs, every user had all rights.
        let limited = saved.iter().filter(|_| !self.contents.acl_mode.is_unenforced());
        let raised = limited.filter(|credential| {
            configured.get(credential.user.as_str()).is_some_and(|is| becomes_super_user(credential.is_super_user, *is))
        });
        let raised = BTreeSet::from_iter(raised.map(|credential| credential.user.as_str()));
        if !raised.is_empty() {
            let users = listed("user", &Vec::from_iter(raised.iter().copied()));
            let what = format!(
                "the saved password of {users} would get all rights, because only this cluster has such a super user"
            );
            let fix = format!(
                "store a new password with `chronik-server user add`, which a restore keeps, and repeat the command\n\
                 or add {CONSENT} if the holders of the saved password may have all rights"
            );
            refusals.note(self.need_consent(&what, &fix))?;
        }
        let replacing = saved.iter().filter(|credential| configured.contains_key(credential.user.as_str()));
        if let Some(own) = locked_out_user(cluster, &Vec::from_iter(replacing.map(access::stored))) {
            let what = format!(
                "the saved password of user `{own}` would replace the one that this command logs in with, and is another \
                 one or lacks its mechanism. The command could then not log in again"
            );
            let fix = format!(
                "store today's password with `chronik-server user add`, which a restore keeps, and repeat the command\n\
                 or add {CONSENT} if you have the saved password, and log in with that and its mechanism from then on"
            );
            refusals.note(self.need_consent(&what, &fix))?;
        }
        self.warn_of_lost_super_users(&configured).await?;
        // The saved password may have replaced the one in the file on purpose, so the restore cannot choose between them.
        let others = Vec::from_iter(configured.into_keys().filter(|user| !raised.contains(user)));
        if !others.is_empty() {
            // An automatic restore usually has the files of the lost cluster, and its warnings stay in the status.
            let kind = if self.options.automatic_number.is_some() { "note" } else { "warning" };
            self.observer.remark(&harmless(&format!(
                "{kind}: the restore stores the saved password of {}, to whom this cluster gives all rights or a password from a file. \
                 The saved one then applies: change it with `user passwd`, or remove it with `user delete`",
                listed("user", &others)
            )));
        }
        Ok(())
    }

    /// Names the saved super users that this cluster gets as ordinary ones.
    async fn warn_of_lost_super_users(&self, configured: &BTreeMap<&str, Option<bool>>) -> Result<(), Error> {
        let mut saved = self.contents.users.clone();
        saved.retain(|it| {
            it.is_super_user == Some(true) && configured.get(it.user.as_str()).is_none_or(|is| *is == Some(false))
        });
        if saved.is_empty() || self.live.mode < AclMode::Open || self.maker == Maker::ThisCluster {
            return Ok(());
        }
        let lost = patiently(self.cluster, async || access::missing_users(self.cluster, &saved).await).await?;
        if !lost.is_empty() {
            let users = listed("user", &lost);
            self.warn(&format!(
                "the saved cluster gave all rights to {users}, and this one may not. Add ACLs, or set `acl.super_users`"
            ));
        }
        Ok(())
    }

    /// Compares the point with the last saved state of its cluster.
    async fn check_last_state(&self, last: &LastState) -> Result<(), Error> {
        let LastState { part, ref source, contents: ref later, standing, .. } = *last;
        let (mut gains, saved) = (Gains::default(), self.contents);
        if part == Part::Users && !saved.users.is_empty() {
            let added = BTreeSet::from_iter(access::missing_users(self.cluster, &saved.users).await?);
            let added = saved.users.iter().filter(|credential| added.contains(credential.user.as_str()));
            gains.add_users(&keys(added), &keys(&later.users));
        }
        if part == Part::Users && !later.users.is_empty() {
            self.warn_of_file_passwords(last).await;
        }
        if part == Part::Acls && !self.options.restores(part) {
            let later = saved_in(later);
            for topic in saved.topics.iter().filter(|_| later.mode >= AclMode::Open) {
                gains.add_later_limits(self.live, [&self.saved.acls, &later.acls], saved_name(topic), &topic.name);
            }
        } else if part == Part::Acls {
            let (restored, later) =
                (self.with_live(saved), Protection { mode: later.acl_mode, ..self.with_live(later) });
            gains.add_open_cluster(&restored, saved.acl_mode, &later);
            if self.live.mode != AclMode::Disabled {
                gains.add_acls(&restored.acls, &later.acls);
                gains.add_open_topics(&restored, &later.acls, saved.topics.iter().map(|topic| topic.name.as_str()));
            }
        }
        if gains.is_empty() {
            return Ok(());
        }
        let what = format!("{source} shows later revocations, and the restore brings back {}", describe(&gains));
        let fix = format!("add {CONSENT}, and repeat the revocations before clients connect");
        match standing {
            Standing::Own => self.need_consent(&what, &fix),
            Standing::Doubtful => {
                self.warn(&format!(
                    "{what}. Repeat them, unless that backup is of a staging cluster or has a wrong time"
                ));
                Ok(())
            }
            Standing::Successor => self.need_consent(
                &format!("{what}. That is of another cluster, which has continued this one or restored its topics"),
                &format!("{fix}\nor only add it, if that cluster is a staging cluster or a drill"),
            ),
        }
    }

    /// Names the users whose password from a file a stored one has replaced after the point.
    async fn warn_of_file_passwords(&self, LastState { source, contents: later, .. }: &LastState) {
        let mut users = access::configured_users(self.cluster, &later.users).await.unwrap_or_default();
        self.contents.users.iter().for_each(|credential| _ = users.remove(credential.user.as_str()));
        if !users.is_empty() {
            let users = listed("user", &Vec::from_iter(users.into_keys()));
            self.warn(&format!(
                "only {source} has a stored password of {users}, so any password from a file applies. Replace it with `user add`"
            ));
        }
    }

    /// Compares a cluster that is empty or has restored before with the saved state. An abandoned restore may have left users and ACLs in it.
    async fn check_remains(&self) -> Result<(), Error> {
        let metadata = self.cluster.metadata(Topics::All).await?;
        let saved = self.contents.topics.iter().filter(|it| self.is_continued || is_registry(it));
        let saved = BTreeSet::from_iter(saved.map(|it| &it.name));
        let is_in_use = metadata.topics.values().any(|topic| !topic.is_internal && !saved.contains(&topic.name));
        if is_in_use && (self.maker == Maker::ThisCluster || !self.maker.has_shared_topics()) {
            return Ok(());
        }
        let (cluster, mut parts) = (self.cluster, parts(self.options, self.summary, self.contents));
        parts.retain(|part| *part == Part::Users || self.live.mode != AclMode::Disabled);
        let gains = match patiently(cluster, async || gains::of_cluster(cluster, self.contents, &parts).await).await {
            Ok(gains) if gains.is_empty() => return Ok(()),
            Ok(gains) => gains,
            // A backup without users and ACLs needs no right to them.
            Err(Error::Cluster(error)) if error.is_denied() => {
                self.warn(&format!(
                    "the restore cannot compare the users and ACLs of this cluster with the saved ones: {error}"
                ));
                return Ok(());
            }
            Err(error) => return Err(error),
        };
        let what = format!("this cluster keeps {}, which the backup lacks", describe(&gains));
        let has_restored = match self.maker {
            // The first run has asked, and a cluster in use has users of its own.
            _ if self.is_continued || is_in_use => false,
            Maker::ThisCluster => false,
            _ if self.options.automatic_number.is_some() => {
                server_state::ask(cluster, 0, &[]).await?.is_some_and(|state| !state.predecessors.is_empty())
            }
            maker => maker.has_shared_topics(),
        };
        if !has_restored {
            self.warn(&what);
            return Ok(());
        }
        let fix = format!(
            "begin again on empty data directories\n\
             or remove the unwanted ones with `chronik-server user delete` and `chronik-server acl remove`, and add {CONSENT}"
        );
        self.need_consent(&format!("{what}, and an earlier restore may have added that"), &fix)
    }
}
