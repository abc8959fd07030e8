//! Runs the checks of a restore's access that go beyond the readers of its topics.

use std::collections::BTreeSet;

use chronik_client::Cluster;
use chronik_operations::acls::known_acl;
use chronik_state::backup::exposure::{AclMode, Protection};
use chronik_state::backup::readers::CopyAcls;
use chronik_tier::backup::{Contents, Summary};
use chronik_units::text::harmless;

use super::last_state::LastState;
use super::maker::Maker;
use super::wider_access::WiderAccess;
use crate::error::Error;
use crate::options::{Part, RestoreOptions};
use crate::progress::Observer;
use crate::protection::Live;

mod configured_users;
mod logins;
mod open_resources;
mod revocations;

const CONSENT: &str = "--allow-wider-access";

/// A restore that is about to begin.
pub(super) struct Restore<'a> {
    pub(super) options: &'a RestoreOptions,
    pub(super) cluster: &'a Cluster,
    pub(super) summary: &'a Summary,
    pub(super) contents: &'a Contents,
    /// The further names of topics whose ACLs apply to restored subjects.
    pub(super) subjects: &'a BTreeSet<String>,
    pub(super) maker: Maker,
    /// An earlier run has created some of its topics.
    pub(super) is_continued: bool,
    pub(super) saved: &'a Protection,
    /// The mode of the saved cluster in the last state that the restore follows.
    pub(super) last_mode: AclMode,
    pub(super) live: &'a Live,
    pub(super) observer: &'a dyn Observer,
}

impl Restore<'_> {
    pub(super) async fn check(
        &self,
        last_states: &[LastState],
        copies: &CopyAcls,
        refusals: &mut WiderAccess,
    ) -> Result<(), Error> {
        refusals.note(self.check_anonymous(last_states, copies))?;
        self.name_silent_nodes();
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
        if !self.options.transfer.skip.contains(&Part::Acls) {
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

    fn need_consent(&self, what: &str, fix: &str) -> Result<(), Error> {
        if !self.options.allow_wider_access {
            return Err(Error::WiderAccess { what: harmless(what), fix: fix.to_owned() });
        }
        self.warn(what);
        Ok(())
    }

    /// Returns the protection of this cluster once it has the `saved` ACLs.
    fn with_live(&self, saved: &Contents) -> Protection {
        Protection {
            acls: self.live.protection.acls.clone().with(saved.acls.iter().filter_map(known_acl)),
            mode: self.live.protection.mode,
        }
    }

    fn warn(&self, what: &str) {
        self.observer.remark(&harmless(&format!("warning: {what}")));
    }
}
