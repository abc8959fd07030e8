//! Defaults for nodes that `--peers` lists on one host, where they cannot all have the same data directory.

use std::net::IpAddr;
use std::path::Path;

use crate::schema::{DATA_DIR, NODE_ID};
use crate::settings::{Assignment, Origin, Peer, Settings};
use crate::value::Value;

/// Returns whether `host` always means the machine that uses it.
pub(crate) fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost") || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

/// Returns whether the list of peers has another node on the host of this one.
pub(crate) fn shares_host(settings: &Settings) -> bool {
    let raft_host = |peer: &Peer| peer.addresses[2].as_ref()?.value.host.clone();
    let Some(own) = settings.own_peer().and_then(raft_host) else { return false };
    let is_same = |host: &String| *host == own || (is_loopback(host) && is_loopback(&own));
    settings.peers.iter().flatten().filter_map(raft_host).filter(is_same).count() > 1
}

/// Gives the node a directory of its own in the default data directory, if it has one there or shares its host. A default
/// data directory that belongs to a node stays in use, unless the node shares its host and has its own.
pub(crate) fn separate_data_directory(settings: &mut Settings, is_host_shared: bool) {
    if settings.peers.is_none() || settings.entry(&DATA_DIR).origin != Origin::Default {
        return;
    }
    let parent = Path::new(settings.text(&DATA_DIR));
    let directory = parent.join(format!("node-{}", settings.integer(&NODE_ID)));
    let has_own = matches!(crate::identity::read(&directory), Ok(Some(_)));
    let is_parent_free = matches!(crate::identity::read(parent), Ok(None));
    let is_separate = if is_parent_free { has_own || is_host_shared } else { has_own && is_host_shared };
    if is_separate {
        let origin = Origin::Detected("other nodes run on this host".to_owned());
        settings.lay(Assignment { key: &DATA_DIR, value: Value::Text(directory.display().to_string()), origin });
    }
}
