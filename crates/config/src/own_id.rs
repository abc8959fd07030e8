//! Finds the ID of a cluster node that has no `node_id`: in its data directory, or by the addresses of this machine.

use std::net::{IpAddr, UdpSocket};

use crate::addresses::{is_wildcard, resolve};
use crate::layer::{Layer, given};
use crate::peers::LISTEN;
use crate::problem::{Code, Problem};
use crate::schema::{Key, NODE_ID};
use crate::settings::{Assignment, Origin, Peer};
use crate::value::{Address, Value};

/// The index of the address that identifies a peer. Its `kafka` address may be a load balancer or a mapped port.
const RAFT: usize = 2;
const SET_IT: &str = "write node_id = N at the top of the file, or set CHRONIK_NODE_ID=N";

/// Returns the value for `node_id`. `stored` is the ID in the data directory.
pub(crate) fn detect(peers: &[Peer], stored: Option<i32>, layers: &[Layer]) -> Result<Assignment, Problem> {
    let peers: Vec<&Peer> = peers.iter().collect();
    let listed = ids(&peers);
    let (id, reason) = match stored {
        Some(id) if listed.contains(&id) => (id, "the data directory belongs to this node".to_owned()),
        Some(id) => {
            let what = format!("the data directory belongs to node {id}, which is not among the peers {listed:?}");
            return Err(Problem::error(Code::NodeNotListed, what)
                .why("a data directory keeps the node ID of its first start")
                .fix(format!("add a [[peers]] entry with id = {id}, or give this node another data directory")));
        }
        None => by_address(&peers, layers)?,
    };
    Ok(Assignment { key: &NODE_ID, value: Value::Integer(id.into()), origin: Origin::Detected(reason) })
}

fn by_address(peers: &[&Peer], layers: &[Layer]) -> Result<(i32, String), Problem> {
    let mut local = peers.to_vec();
    local.retain(|peer| ips(address(peer, RAFT)).into_iter().any(is_local));
    let mut matching = local.clone();
    matching.retain(|peer| local.len() == 1 || listens_as(peer, layers));
    if let [Peer { id: Some(id), addresses: [.., Some(raft)], .. }] = matching[..] {
        return Ok((id.value, format!("its address {} belongs to this machine", raft.value)));
    }
    let (candidates, why, fix) = match local[..] {
        [] => (
            peers,
            "no peer has a `raft` address that resolves to an address of this machine",
            "correct the address of this machine in the peers list",
        ),
        _ => (
            &local[..],
            "the `raft` addresses of all these peers belong to this machine",
            "give the `kafka` address of one of them as --bind HOST:PORT",
        ),
    };
    let what = format!("`node_id` is not set, so this node could be any of {:?}", ids(candidates));
    Err(Problem::error(Code::NodeIdUnknown, what).why(why).fix(format!("{SET_IT},\nor {fix}")))
}

/// Returns whether the hosts and ports that the layers give for listening agree with the addresses of `peer`.
fn listens_as(peer: &Peer, layers: &[Layer]) -> bool {
    LISTEN.iter().enumerate().all(|(service, key)| {
        let (listen, listed) = (listen_address(layers, key), address(peer, service));
        let has_port = listen.port.is_none() || listen.port == listed.and_then(|listed| listed.port);
        let has_host = || {
            let of_peer = [ips(listed), ips(address(peer, RAFT))].concat();
            ips(Some(&listen)).iter().any(|ip| of_peer.contains(ip))
        };
        has_port && (listen.host.as_deref().is_none_or(is_wildcard) || has_host())
    })
}

/// Returns the parts of the address that are set explicitly.
fn listen_address(layers: &[Layer], key: &Key) -> Address {
    given(layers, key).into_iter().fold(Address { host: None, port: None }, |below, value| match value {
        Value::Address(above) => above.clone().over(&below),
        _ => below,
    })
}

fn ids(peers: &[&Peer]) -> Vec<i32> {
    peers.iter().filter_map(|peer| Some(peer.id.as_ref()?.value)).collect()
}

fn address(peer: &Peer, service: usize) -> Option<&Address> {
    peer.addresses[service].as_ref().map(|listed| &listed.value)
}

fn ips(address: Option<&Address>) -> Vec<IpAddr> {
    let resolved = address.and_then(|address| resolve(address.host.as_deref()?, 0).ok());
    resolved.iter().flatten().map(|address| address.ip()).collect()
}

/// A socket can be bound only to an address of this machine. Nothing is sent.
pub(crate) fn is_local(ip: IpAddr) -> bool {
    !ip.is_unspecified() && UdpSocket::bind((ip, 0)).is_ok()
}
