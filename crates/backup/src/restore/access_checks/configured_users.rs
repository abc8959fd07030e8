//! Stops a restore after which a saved password would get all rights, or replace that of the command's own user.

use std::collections::{BTreeMap, BTreeSet};

use chronik_operations::credentials::locked_out_user;
use chronik_state::backup::exposure::AclMode;
use chronik_state::backup::gains::becomes_super_user;
use chronik_units::text::{harmless, listed};

use super::{CONSENT, Restore};
use crate::access;
use crate::error::Error;
use crate::requests::patiently;
use crate::restore::maker::Maker;
use crate::restore::wider_access::WiderAccess;

impl Restore<'_> {
    /// Looks at the saved users that the cluster knows only from its configuration.
    pub(super) async fn check_configured_users(&self, refusals: &mut WiderAccess) -> Result<(), Error> {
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
        if saved.is_empty() || self.live.protection.mode < AclMode::Open || self.maker == Maker::ThisCluster {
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
}
