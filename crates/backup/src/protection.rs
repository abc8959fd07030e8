//! Reads the ACLs of a cluster, the way in which its nodes apply them, and the rights of the user on it.

use std::collections::BTreeMap;
use std::time::Duration;

use chronik_client::messages::DescribeClusterRequest;
use chronik_client::{Cluster, To, Topics, Versions, message};
use chronik_operations::acls::{self, known_acl};
use chronik_operations::configs::{BROKER, describe};
use chronik_operations::if_served;
use chronik_operations::moves::registered;
use chronik_state::access::ANONYMOUS;
use chronik_state::access::acl::{Acls, Operation};
use chronik_state::backup::anonymous::{AnonymousAccess, SERVED_CONFIG, Served};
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
    /// Through all nodes that tell it.
    pub(crate) anonymous: Option<AnonymousAccess>,
    /// A node that answers does not tell it.
    pub(crate) hides_anonymous: bool,
    /// The nodes that are stopped or have not told their mode.
    pub(crate) silent_nodes: Vec<i32>,
}

/// The settings of one node.
#[derive(Clone, Copy)]
struct NodeAccess {
    mode: AclMode,
    /// `None` if it has not told.
    anonymous: Option<AnonymousAccess>,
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
            return Ok(Live {
                protection: Protection::default(),
                strictest_mode: AclMode::Unknown,
                rights,
                anonymous: None,
                hides_anonymous: true,
                silent_nodes: Vec::new(),
            });
        }
        let (stored, _) = acls::read_stored(cluster).await?;
        let (nodes, mut silent_nodes) = ask_nodes(cluster, rights).await?;
        let modes = || nodes.values().map(|node| node.mode);
        let mode = modes().min().ok_or_else(|| not_yet("no node tells whether it checks ACLs"))?;
        let protection = Protection { acls: Acls::default().with(stored.iter().filter_map(known_acl)), mode };
        if let Some(all) = registered(cluster).await? {
            silent_nodes = all.into_iter().filter(|id| !nodes.contains_key(id)).collect();
        }
        Ok(Live {
            protection,
            strictest_mode: modes().fold(mode, Ord::max),
            rights,
            anonymous: nodes.values().filter_map(|node| node.anonymous).reduce(AnonymousAccess::wider),
            hides_anonymous: nodes.values().any(|node| node.anonymous.is_none()),
            silent_nodes,
        })
    }

    /// Returns whether a node has ACLs enabled.
    pub(crate) fn checks_acls(&self) -> bool {
        self.strictest_mode != AclMode::Disabled
    }
}

/// Enters all ACLs into `contents`, also disabled ones, with the mode of the strictest node. `previous` is the last point of a journal.
pub(crate) async fn save(cluster: &Cluster, contents: &mut Contents, previous: Option<&Contents>) -> Result<(), Error> {
    let (stored, is_enforced) = acls::read_stored(cluster).await?;
    let has_acls = is_enforced || !stored.is_empty();
    // A cluster without any security does not wait for a slow node.
    let had_logins = previous.and_then(|it| it.anonymous).is_some_and(|it| it.served < Served::All);
    let (nodes, silent) = match has_acls || had_logins || controller_has_logins(cluster).await? {
        true => ask_nodes(cluster, Rights::on_cluster(cluster).await?).await?,
        false => Default::default(),
    };
    let strictest = nodes.values().map(|node| node.mode).max().filter(|_| has_acls);
    let mode = match is_enforced {
        true => strictest.filter(|mode| !mode.is_unenforced()).unwrap_or(AclMode::Enforced),
        false => strictest.unwrap_or(AclMode::Disabled),
    };
    // A node that has not told its default may still be closed.
    let is_partial = (has_acls && !silent.is_empty()) || mode == AclMode::Enforced;
    contents.acl_mode =
        if is_partial { mode.with_silent_node(previous.map(|it| it.acl_mode).unwrap_or_default()) } else { mode };
    let is_partial = !silent.is_empty() || nodes.values().any(|node| node.anonymous.is_none());
    let earlier = previous.filter(|_| is_partial).and_then(|previous| previous.anonymous);
    contents.anonymous = nodes.values().filter_map(|node| node.anonymous).chain(earlier).reduce(AnonymousAccess::wider);
    contents.acls = stored;
    Ok(())
}

pub(crate) fn saved_in(contents: &Contents) -> Protection {
    Protection { acls: Acls::default().with(contents.acls.iter().filter_map(known_acl)), mode: contents.acl_mode }
}

async fn controller_has_logins(cluster: &Cluster) -> Result<bool, Error> {
    let Some(controller) = cluster.metadata(Topics::None).await?.controller else { return Ok(false) };
    let brief = cluster.with_total_timeout(cluster.time_left().min(NODE_TIMEOUT));
    Ok(anonymous_access(&configs_of(&brief, controller).await).is_some_and(|it| it.served < Served::All))
}

/// Returns the settings of the running nodes that answer, and the other running ones. They differ while a change is rolled out.
async fn ask_nodes(cluster: &Cluster, rights: Rights) -> Result<(BTreeMap<i32, NodeAccess>, Vec<i32>), Error> {
    let brokers = cluster.metadata(Topics::None).await?.brokers;
    let brief = cluster.with_total_timeout(cluster.time_left().min(NODE_TIMEOUT));
    let answers = join_all(brokers.keys().map(|id| ask_node(&brief, *id, rights))).await;
    let nodes = BTreeMap::from_iter(brokers.keys().zip(answers).filter_map(|(id, answer)| Some((*id, answer.ok()?))));
    let silent = brokers.into_keys().filter(|id| !nodes.contains_key(id)).collect();
    Ok((nodes, silent))
}

async fn ask_node(cluster: &Cluster, id: i32, rights: Rights) -> Result<NodeAccess, Error> {
    let mode = acls::mode_of(cluster, id).await?;
    if !rights.allow(Operation::DescribeConfigs) {
        return Ok(NodeAccess { mode, anonymous: None });
    }
    let configs = configs_of(cluster, id).await;
    let flag = |name: &str| configs.get(name)?.parse::<bool>().ok();
    let mode = match flag("allow.everyone.if.no.acl.found") {
        _ if mode != AclMode::Enforced => mode,
        Some(true) => AclMode::Open,
        Some(false) => AclMode::Closed,
        None => mode,
    };
    Ok(NodeAccess { mode, anonymous: anonymous_access(&configs) })
}

fn anonymous_access(configs: &BTreeMap<String, String>) -> Option<AnonymousAccess> {
    let is_super_user = configs.get("super.users").is_some_and(|users| users.split(';').any(|user| user == ANONYMOUS));
    Some(AnonymousAccess { served: Served::parse(configs.get(SERVED_CONFIG)?)?, is_super_user })
}

/// Returns the configs of a node, or none if it does not tell them.
async fn configs_of(cluster: &Cluster, id: i32) -> BTreeMap<String, String> {
    let described =
        describe(cluster, BROKER, &[id.to_string().as_str()]).await.ok().and_then(|mut all| all.pop()?.ok());
    described.map(|found| found.effective).unwrap_or_default()
}
