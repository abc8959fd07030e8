//! Compares `[[peers]]` with the members of the running cluster, for `config check`.

use std::time::Duration;

use chronik_client::messages::DescribeClusterRequest;
use chronik_client::{NodeClient, Settings, Versions, message};
use chronik_config::{Address, LoadedConfig};
use tokio::runtime::Builder;
use tokio::time::timeout;

use crate::connection::node_login;

/// The check runs before a node starts, so nodes that are down must not delay it for long.
const NODE_TIMEOUT: Duration = Duration::from_millis(500);
const TOTAL_TIMEOUT: Duration = Duration::from_millis(1500);

/// Returns a note if the lists differ. Contacts nodes only if the data directory belongs to a cluster.
pub(crate) fn members_note(loaded: &LoadedConfig) -> Option<String> {
    let cluster_id = loaded.settings.member_of.as_deref()?;
    let mut peers: Vec<_> = loaded.node.cluster.as_ref()?.peers.iter().collect();
    let listed: Vec<i32> = peers.iter().map(|peer| peer.id).collect();
    let own = peers.iter().position(|peer| peer.id == loaded.node.node_id)?;
    peers.rotate_left(own);
    let settings = node_login::client_settings(&loaded.settings)?;
    let first_answer = async {
        for peer in peers {
            let address = Address { host: Some(peer.kafka.host.clone()), port: Some(peer.kafka.port) };
            if let Ok(Some(members)) = timeout(NODE_TIMEOUT, members(&address.to_string(), &settings, cluster_id)).await
            {
                return Some(members);
            }
        }
        None
    };
    let runtime = Builder::new_current_thread().enable_all().build().ok()?;
    let members = runtime.block_on(async { timeout(TOTAL_TIMEOUT, first_answer).await });
    // Dropping the runtime would wait for unanswered DNS queries.
    runtime.shutdown_background();
    let members = members.ok()?.filter(|members| *members != listed)?;
    let advice = match loaded.node.node_id {
        id if members.contains(&id) => {
            "The cluster stores its members itself. Update the list before a node starts with an empty data directory"
        }
        _ => "This node was removed, so it does not start with this data directory",
    };
    Some(format!("note: [[peers]] lists nodes {listed:?}, and the cluster has nodes {members:?}. {advice}"))
}

/// Returns the sorted IDs of all members, or none if no node of this cluster answers at `address`.
async fn members(address: &str, settings: &Settings, cluster_id: &str) -> Option<Vec<i32>> {
    let mut node = NodeClient::connect(address, settings).await.ok()?;
    let request = message!(DescribeClusterRequest { endpoint_type: 1, include_fenced_brokers: true });
    let answer = node.ask(&request, Versions::new(2, 2)).await.ok()?;
    let mut ids: Vec<i32> = answer.brokers.iter().map(|broker| broker.broker_id).collect();
    ids.sort_unstable();
    (*answer.cluster_id == *cluster_id).then_some(ids)
}
