//! A member that was restarted at other addresses.
//!
//! It reaches the other nodes, but they answer to the `raft` address in the metadata. So they also try the address with which it
//! introduces itself. It then finds the metadata leader and registers, which stores all its new addresses.

use chronik_runtime::config::HostPort;
use chronik_state::metadata::Image;
use tracing::{info, warn};

use crate::cluster::events::Event;
use crate::control::Control;
use crate::endpoints::RAFT_ENDPOINT;
use crate::messages::Introduction;
use crate::metadata::raft_id;

/// Notes the address of a member that introduces itself. A member that is known to run keeps its address.
pub(super) fn note(control: &Control, from: &Introduction) -> Option<()> {
    let (cluster, raft) = (&control.cluster, from.raft.as_ref()?);
    let id = raft_id(from.directory_id.as_slice().try_into().ok()?);
    let address = HostPort { host: raft.host.clone(), port: u16::try_from(raft.port).ok()? };
    if control.has_live_leader() && cluster.known().is_active(from.node_id) {
        return None;
    }
    let mut members = cluster.members.write();
    let member = members.get_mut(&id).filter(|member| member.node_id == from.node_id)?;
    if member.raft == address || member.also.as_ref() == Some(&address) {
        return None;
    }
    info!(node = from.node_id, host = ?address.host, port = address.port, "the node has a new `raft` address");
    member.also = Some(address);
    cluster.events.send(Event::BrokersChanged).ok()
}

/// Explains why a node that reaches other members gets no Raft message from any of them.
pub(super) fn warn_unreached(control: &Control, image: &Image) -> Option<()> {
    let (cluster, id) = (&control.cluster, control.node_config.node_id);
    let HostPort { host, port } = cluster.peers.get(&id)?;
    let recorded = image.broker(id)?.endpoints.iter().find(|endpoint| endpoint.name == RAFT_ENDPOINT)?;
    if (&recorded.host, recorded.port) != (host, *port) {
        warn!(
            "the `raft` address of this node is {host}:{port}, but the cluster knows it at {}:{}, and no node has connected \
             to the new address. Check that the other nodes reach it. If they run a version before 0.8, write the new \
             addresses into their [[peers]], and restart them one at a time",
            recorded.host, recorded.port
        );
    } else if cluster.quorum().voters.contains(&cluster.raft_id) {
        // Without a metadata leader, no node sends anything to an observer.
        warn!(
            "this node reaches other nodes, but none of them reaches its `raft` address {host}:{port}. Check the network \
             to it. If this node has moved, write its new addresses into its own entry of [[peers]], and restart it"
        );
    }
    Some(())
}
