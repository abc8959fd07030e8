//! Reads the ACLs of a cluster, the way in which its nodes apply them, and the rights of the user on it.

use std::time::Duration;

use chronik_client::messages::DescribeClusterRequest;
use chronik_client::{Cluster, To, Topics, Versions, message};
use chronik_operations::acls::{self, known_acl};
use chronik_operations::configs::{BROKER, describe};
use chronik_operations::if_served;
use chronik_state::access::acl::{Acls, Operation};
use chronik_state::backup::exposure::{AclMode, Protection};
use chronik_tier::backup::Contents;
use futures_util::future::join_all;

use crate::error::Error;
use crate::requests::{check, not_yet};

/// A node that is silent for so long holds up neither a point nor a restore.
const NODE_TIMEOUT: Duration = Duration::from_secs(5);

/// The operations that the user may perform on a resource, as the bits of KIP-430.
#[derive(Clone, Copy)]
pub(crate) struct Rights(pub(crate) i32);

/// The cluster into which a backup is restored.
pub(crate) struct Live {
    /// With the mode of its weakest node.
    pub(crate) protection: Protection,
    pub(crate) strictest_mode: AclMode,
    pub(crate) rights: Rights,
}

impl Rights {
    /// Also returns true if the broker has not told.
    pub(crate) fn allow(self, operation: Operation) -> bool {
        self.0 < 0 || self.0 & (1 << operation.code()) != 0
    }

    async fn on_cluster(cluster: &Cluster) -> Result<Rights, Error> {
        let request = message!(DescribeClusterRequest { include_cluster_authorized_operations: true });
        let response = if_served(cluster.ask(To::Any, &request, Versions::new(0, 0), |_| 0).await)?;
        let Some(response) = response else { return Ok(Rights(-1)) };
        check("describe the cluster", response.error_code, response.error_message.as_deref())?;
        Ok(Rights(response.cluster_authorized_operations))
    }
}

impl Live {
    pub(crate) async fn read(cluster: &Cluster) -> Result<Live, Error> {
        let rights = Rights::on_cluster(cluster).await?;
        if !rights.allow(Operation::Describe) {
            return Ok(Live { protection: Protection::default(), strictest_mode: AclMode::Unknown, rights });
        }
        let (stored, _) = acls::read_stored(cluster).await?;
        let (modes, _) = modes(cluster, rights).await?;
        let mode = modes.iter().copied().min().ok_or_else(|| not_yet("no node tells whether it checks ACLs"))?;
        let protection = Protection { acls: Acls::default().with(stored.iter().filter_map(known_acl)), mode };
        Ok(Live { protection, strictest_mode: modes.into_iter().fold(mode, Ord::max), rights })
    }

    /// Returns whether a node has ACLs enabled.
    pub(crate) fn checks_acls(&self) -> bool {
        self.strictest_mode != AclMode::Disabled
    }
}

/// Enters all ACLs into `contents`, also disabled ones, with the mode of the strictest node. `previous` is that of the last point.
pub(crate) async fn save(cluster: &Cluster, contents: &mut Contents, previous: AclMode) -> Result<(), Error> {
    let (stored, is_enforced) = acls::read_stored(cluster).await?;
    let (modes, has_silent) = match is_enforced || !stored.is_empty() {
        true => modes(cluster, Rights::on_cluster(cluster).await?).await?,
        false => (Vec::new(), false),
    };
    let strictest = modes.into_iter().max();
    let mode = match is_enforced {
        true => strictest.filter(|mode| !mode.is_unenforced()).unwrap_or(AclMode::Enforced),
        false => strictest.unwrap_or(AclMode::Disabled),
    };
    // A node that has not told its default may still be closed.
    let is_partial = has_silent || mode == AclMode::Enforced;
    contents.acl_mode = if is_partial { mode.with_silent_node(previous) } else { mode };
    contents.acls = stored;
    Ok(())
}

pub(crate) fn saved_in(contents: &Contents) -> Protection {
    Protection { acls: Acls::default().with(contents.acls.iter().filter_map(known_acl)), mode: contents.acl_mode }
}

/// Returns the modes of the nodes that answer, and whether one is silent. They differ while a change of `[acl]` is rolled out.
async fn modes(cluster: &Cluster, rights: Rights) -> Result<(Vec<AclMode>, bool), Error> {
    let brokers = cluster.metadata(Topics::None).await?.brokers;
    let brief = cluster.with_total_timeout(cluster.time_left().min(NODE_TIMEOUT));
    let modes = join_all(brokers.keys().map(|id| mode_of(&brief, *id, rights))).await;
    let has_silent = modes.iter().any(Result::is_err);
    Ok((modes.into_iter().flatten().collect(), has_silent))
}

async fn mode_of(cluster: &Cluster, id: i32, rights: Rights) -> Result<AclMode, Error> {
    let mode = acls::mode_of(cluster, id).await?;
    if mode != AclMode::Enforced || !rights.allow(Operation::DescribeConfigs) {
        return Ok(mode);
    }
    let described =
        describe(cluster, BROKER, &[id.to_string().as_str()]).await.ok().and_then(|mut all| all.pop()?.ok());
    let value = described.and_then(|mut found| found.effective.remove("allow.everyone.if.no.acl.found"));
    Ok(match value.as_deref() {
        Some("true") => AclMode::Open,
        Some("false") => AclMode::Closed,
        _ => mode,
    })
}
