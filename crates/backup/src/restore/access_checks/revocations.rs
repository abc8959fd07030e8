//! Stops a restore after which a revoked login or permission would be valid.

use std::collections::BTreeSet;

use chronik_client::Topics;
use chronik_state::backup::exposure::{AclMode, Protection};
use chronik_state::backup::gains::Gains;
use chronik_units::text::listed;

use super::{CONSENT, Restore};
use crate::error::Error;
use crate::gains::{self, describe, keys};
use crate::options::Part;
use crate::protection::saved_in;
use crate::requests::patiently;
use crate::restore::exposure::saved_name;
use crate::restore::last_state::{LastState, Standing, parts};
use crate::restore::maker::Maker;
use crate::schemas::is_registry;
use crate::{access, server_state};

impl Restore<'_> {
    /// Compares the point with the last saved state of its cluster.
    pub(super) async fn check_last_state(&self, last: &LastState) -> Result<(), Error> {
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
        let subjects = self.subjects.iter().map(String::as_str);
        if part == Part::Acls && !self.options.restores(part) {
            let later = saved_in(later);
            let topics = saved.topics.iter().map(|topic| (saved_name(topic), topic.name.as_str()));
            for (old_name, name) in
                topics.chain(subjects.map(|name| (name, name))).filter(|_| later.mode >= AclMode::Open)
            {
                gains.add_later_limits(&self.live.protection, [&self.saved.acls, &later.acls], old_name, name);
            }
        } else if part == Part::Acls {
            let (restored, later) =
                (self.with_live(saved), Protection { mode: later.acl_mode, ..self.with_live(later) });
            gains.add_open_cluster(&restored, saved.acl_mode, &later);
            if self.live.protection.mode != AclMode::Disabled {
                gains.add_acls(&restored.acls, &later.acls);
                gains.add_open_topics(
                    &restored,
                    &later.acls,
                    saved.topics.iter().map(|topic| topic.name.as_str()).chain(subjects),
                );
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
    pub(super) async fn check_remains(&self) -> Result<(), Error> {
        let metadata = self.cluster.metadata(Topics::All).await?;
        let saved = self.contents.topics.iter().filter(|it| self.is_continued || is_registry(it));
        let saved = BTreeSet::from_iter(saved.map(|it| &it.name));
        let is_in_use = metadata.topics.values().any(|topic| !topic.is_internal && !saved.contains(&topic.name));
        if is_in_use && (self.maker == Maker::ThisCluster || !self.maker.has_shared_topics()) {
            return Ok(());
        }
        let (cluster, mut parts) = (self.cluster, parts(self.options, self.summary, self.contents));
        parts.retain(|part| *part == Part::Users || self.live.protection.mode != AclMode::Disabled);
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
