//! Defaults for nodes that `--peers` lists on one host, where they cannot all have the same data directory.

use std::net::IpAddr;
use std::path::Path;

use chronik_log::Identity;
use chronik_log::disk::RealDisk;

use crate::schema::{DATA_DIR, NODE_ID};
use crate::settings::{Assignment, Origin, Peer, Settings};
use crate::value::Value;

/// Returns whether `host` always means the machine that uses it.
pub(crate) fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost") || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

/// Gives the node a directory of its own in the default data directory, if a peer has the same host. A default data
/// directory that already belongs to a node stays in use.
pub(crate) fn separate_data_directory(settings: &mut Settings) {
    let raft_host = |peer: &Peer| peer.addresses[2].as_ref()?.value.host.clone();
    let Some(own) = settings.own_peer().and_then(raft_host) else { return };
    let is_same = |host: &String| *host == own || (is_loopback(host) && is_loopback(&own));
    let nodes_here = settings.peers.iter().flatten().filter_map(raft_host).filter(is_same).count();
    if nodes_here < 2 || settings.entry(&DATA_DIR).origin != Origin::Default {
        return;
    }
    let parent = Path::new(settings.text(&DATA_DIR));
    if matches!(Identity::read_any(&RealDisk, parent), Ok(None)) {
        let directory = parent.join(format!("node-{}", settings.integer(&NODE_ID))).display().to_string();
        let origin = Origin::Detected("other nodes run on this host".to_owned());
        settings.lay(Assignment { key: &DATA_DIR, value: Value::Text(directory), origin });
    }
}
