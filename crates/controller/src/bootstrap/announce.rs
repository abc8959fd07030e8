//! Keeps a member without `[[peers]]` findable. The member needs none of this to start or to serve.

use std::sync::Arc;

use chronik_runtime::config::Config;
use chronik_security::nodes::Transport;
use futures_util::future::join_all;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::seeds::{RENEWAL_INTERVAL, SeedReader};
use super::{ask_at, introduction};
use crate::cluster::Cluster;
use crate::messages::{IntroduceRequest, VERSION};
use crate::waiting::Waiting;

/// Renews this member's registration, and restores a lost claim. Returns at once on a node with `[[peers]]`.
///
/// While it has no metadata leader, the member also introduces itself at the addresses of its source. Members that have all
/// moved find each other in this way, and empty nodes learn that a cluster exists.
pub async fn keep_announcing(config: Arc<Config>, cluster: Arc<Cluster>, transport: Arc<Transport>) {
    let discovery = config.cluster.as_ref().and_then(|cluster| cluster.discovery.as_ref());
    let Some((discovery, raft)) = discovery.zip(cluster.peers.get(&config.node_id)) else { return };
    let from = Some(introduction(&config, cluster.directory_id));
    let request = IntroduceRequest { version: VERSION, from, has_data: true, ..IntroduceRequest::default() };
    let (mut reader, mut outage) = (SeedReader::new(&discovery.seeds, raft), None::<Waiting>);
    loop {
        match reader.renew_member().await {
            Ok(has_claimed) => {
                if outage.take().is_some() {
                    info!("this node is registered again");
                }
                if has_claimed {
                    info!("the registry had no claim for this cluster: this node has written one");
                }
            }
            Err(error) => {
                let text = format!("new nodes cannot find this member, which runs without the registry: {error}");
                if outage.get_or_insert_with(|| Waiting::since(Instant::now())).is_due(&text, Instant::now()) {
                    warn!("{text}");
                }
            }
        }
        if cluster.leaderless().is_some_and(|time| time >= RENEWAL_INTERVAL) {
            let others = reader.read().await.addresses.into_iter().map(|(_, address)| address);
            let others: Vec<_> = others.filter(|address| address != raft).collect();
            join_all(others.iter().map(|address| ask_at(&transport, address, &request))).await;
        }
        sleep(RENEWAL_INTERVAL).await;
    }
}
