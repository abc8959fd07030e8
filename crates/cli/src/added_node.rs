//! Asks the listed peers for the addresses of a node that the list lacks: `cluster add-node` has stored them in the cluster.

use std::time::Duration;

use chronik_client::members::{self, Addresses, MemberCommand, MemberReport};
use chronik_client::messages::DescribeClusterRequest;
use chronik_client::{NodeClient, Settings, Versions, message};
use chronik_config::{Address, ClientAddresses, Code, Flags, LoadedConfig, Problem, Severity};
use tokio::runtime::Builder;
use tokio::time::timeout;

use crate::connection::node_login;
use crate::text::escaped;
use crate::version;

const NODE_TIMEOUT: Duration = Duration::from_secs(3);

/// Loads the configuration again with these addresses, if the missing entry is the only error among `problems`.
pub(crate) fn load(
    flags: Flags,
    variables: &[(String, String)],
    mut problems: Vec<Problem>,
) -> Result<LoadedConfig, Vec<Problem>> {
    if problems.iter().any(|problem| problem.severity == Severity::Error && problem.code != Code::NodeNotListed) {
        return Err(problems);
    }
    let Ok(peers) = chronik_config::client_addresses(&flags, variables) else { return Err(problems) };
    let Some(id) = peers.settings.unlisted_id() else { return Err(problems) };
    let failure = match ask_peers(&peers, id) {
        Ok(addresses) => {
            return chronik_config::load(
                &Flags { added_with: Some(addresses), ..flags },
                variables,
                version::program(),
            );
        }
        Err(failure) => escaped(&failure),
    };
    let file = flags.config.map(|file| format!(" --config {}", file.display())).unwrap_or_default();
    for problem in problems.iter_mut().filter(|problem| problem.code == Code::NodeNotListed) {
        problem.fix += &format!(
            "\na new node needs no entry if the running cluster has added it, but {failure}. To add it:\n\
             chronik-server cluster add-node {id} --kafka HOST:9092 --wal HOST:9291 --raft HOST:5001 --no-wait{file}"
        );
    }
    Err(problems)
}

/// Asks all peers if necessary: one of them may lag behind the metadata leader.
fn ask_peers(peers: &ClientAddresses, id: i32) -> Result<[Address; 3], String> {
    let settings =
        node_login::client_settings(&peers.settings).ok_or("this configuration has no login to ask the peers with")?;
    let runtime = Builder::new_current_thread().enable_all().build().map_err(|error| error.to_string())?;
    let found = runtime.block_on(async {
        let mut failure = None;
        for (_, peer) in &peers.nodes {
            let answer = timeout(NODE_TIMEOUT, ask(&peer.to_string(), &settings, id)).await;
            match answer.unwrap_or_else(|_| Err("no answer".to_owned())) {
                Ok(Some(Addresses { kafka, wal, raft })) => return Ok([kafka, wal, raft].map(address)),
                Ok(None) => failure = Some(format!("the cluster has no node {id}")),
                Err(why) => failure = failure.or(Some(format!("no peer could be asked ({peer}: {why})"))),
            }
        }
        Err(failure.unwrap_or_default())
    });
    // Dropping the runtime would wait for unanswered DNS queries.
    runtime.shutdown_background();
    found
}

async fn ask(peer: &str, settings: &Settings, id: i32) -> Result<Option<Addresses>, String> {
    let mut node = NodeClient::connect(peer, settings).await.map_err(|error| error.to_string())?;
    let unknown_tagged_fields = MemberCommand::default().to_fields();
    let request = message!(DescribeClusterRequest { endpoint_type: 1, unknown_tagged_fields });
    let answer = node.ask(&request, Versions::new(2, 2)).await.map_err(|error| error.to_string())?;
    let report =
        MemberReport::from_fields(&answer.unknown_tagged_fields).ok_or("it does not show its members to this user")?;
    Ok(report.nodes.into_iter().find(|node| node.id == id).map(|node| node.addresses))
}

fn address(address: members::Address) -> Address {
    Address { host: Some(address.host), port: Some(u16::try_from(address.port).unwrap_or_default()) }
}
