//! Gives a node that `cluster add-node` has added its entry in a list of peers that was left unchanged.

use std::path::Path;

use chronik_runtime::config::discovery::ADDRESSES_FILE;

use crate::problem::Place;
use crate::settings::{Located, Origin, Peer};
use crate::value::Address;

/// Returns the addresses of the node's last run, with which it starts while its cluster is down.
pub(crate) fn stored_addresses(directory: &Path) -> Option<[Address; 3]> {
    let text = std::fs::read_to_string(directory.join(ADDRESSES_FILE)).ok()?;
    let addresses: Option<Vec<_>> = text.lines().map(|line| Address::parse(line, false).ok()).collect();
    addresses?.try_into().ok()
}

/// Adds the entry, unless the list has one with this ID. Returns whether it did.
pub(crate) fn add(peers: &mut Vec<Peer>, id: i32, addresses: [Address; 3]) -> bool {
    if peers.iter().any(|peer| peer.id.as_ref().is_none_or(|listed| listed.value == id)) {
        return false;
    }
    let command = format!("cluster add-node {id}");
    let (place, origin) = (Place::Given(command.clone()), Origin::Detected(command));
    let addresses = addresses.map(|value| Some(Located { value, place: place.clone(), origin: origin.clone() }));
    peers.push(Peer { id: Some(Located { value: id, place, origin }), addresses, own: Vec::new() });
    true
}
