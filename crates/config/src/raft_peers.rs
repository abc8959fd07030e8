//! The nodes of a cluster as earlier servers were told of them: `--peers "2@host:port,…"`, the others only, and of each the one
//! address that Raft needs. Nodes tell each other the rest when they meet for the first time, so that much is enough to start.

use chronik_runtime::config::discovery::OwnEntry;

use crate::addresses::is_wildcard;
use crate::one_host::is_loopback;
use crate::problem::{Code, Place, Problem};
use crate::settings::{Located, Origin, Peer, Settings};
use crate::value::{self, Address, Value};
use crate::{peers, schema};

/// Where a node listens unless it says so: the conventional ports, taken for granted of nodes that were not met yet.
const KAFKA_PORT: u16 = 9092;
const WAL_PORT: u16 = 9291;

/// Returns this node's host, given those of the others.
type Detect<'a> = &'a dyn Fn(&[&str]) -> Result<String, Problem>;

/// The others, and who said so.
#[derive(Clone, Debug)]
pub(crate) struct RaftPeers {
    others: Vec<(i32, Address)>,
    place: Place,
    origin: Origin,
}

/// Reads `id@host:port,…`.
pub(crate) fn parse(text: &str, place: Place, origin: Origin) -> Result<RaftPeers, String> {
    let peer = |peer: &str| {
        let (id, address) =
            peer.split_once('@').ok_or_else(|| format!("`{peer}` has no node ID: write id@host:port"))?;
        let id = id
            .parse()
            .ok()
            .filter(|id| *id >= 0)
            .ok_or_else(|| format!("`{id}` is not a node ID (0 or more)"))?;
        Ok((id, Address::parse(address, false).map_err(|mismatch| mismatch.what)?))
    };
    let others = value::listed(text).map(peer).collect::<Result<_, String>>()?;
    Ok(RaftPeers { others, place, origin })
}

/// Makes a whole list of it: this node as its settings have it, of the others what is usual.
pub(crate) fn complete(settings: &mut Settings, listed: RaftPeers, detect: Detect<'_>) -> Option<Problem> {
    let RaftPeers { others, place, origin } = listed;
    if let Some(known) = settings.peers.as_ref().and_then(|peers| peers.iter().find_map(|peer| peer.id.as_ref())) {
        let (a, b) = (known.origin.name(), origin.name());
        return Some(
            Problem::error(Code::GivenTwice, format!("{a} and {b} both list the nodes of the cluster"))
                .at(known.place.clone())
                .at(place)
                .fix(format!("remove {b}")),
        );
    }
    let entry = settings.entry(&schema::NODE_ID);
    let own_id = match (&entry.origin, &entry.value) {
        (Origin::Default, _) | (_, None) => None,
        (_, Some(Value::Integer(id))) => i32::try_from(*id).ok(),
        _ => None,
    };
    let mut nodes: Vec<Peer> = others
        .iter()
        .filter(|(id, _)| Some(*id) != own_id)
        .map(|(id, raft)| other(*id, raft, &place, &origin))
        .collect();
    let mut own_entry = OwnEntry::Configured;
    let problem = match own_id {
        // Which one this is, is asked for with the rest of the list.
        None => None,
        Some(id) => {
            let raft = others.iter().find(|(other, _)| *other == id).map(|(_, raft)| raft.clone());
            let raft = raft.or_else(|| settings.address(&schema::ADVERTISE_RAFT).cloned());
            let hosts: Vec<&str> = others.iter().filter_map(|(_, raft)| raft.host.as_deref()).collect();
            let find_host = || match hosts.first().filter(|_| hosts.iter().all(|host| is_loopback(host))) {
                Some(host) => Ok((*host).to_owned()),
                None => detect(&hosts).inspect(|_| own_entry = OwnEntry::Detected),
            };
            match own(settings, id, raft, find_host, &place, &origin) {
                Ok(peer) => {
                    nodes.push(peer);
                    None
                }
                Err(problem) => {
                    nodes.push(Peer { id: Some(Located { value: id, place, origin }), ..Peer::default() });
                    Some(problem)
                }
            }
        }
    };
    settings.own_entry = own_entry;
    settings.has_default_wal_port =
        [&schema::LISTEN_WAL, &schema::ADVERTISE_WAL].iter().all(|key| settings.address(key).is_none());
    for assignment in peers::of_itself(&nodes, own_id.map(i64::from)) {
        settings.lay_under(assignment);
    }
    settings.peers = Some(nodes);
    problem
}

fn other(id: i32, raft: &Address, place: &Place, origin: &Origin) -> Peer {
    let usual = |port| Address { host: raft.host.clone(), port: Some(port) };
    let listed = |value, origin: &Origin| Some(Located { value, place: place.clone(), origin: origin.clone() });
    Peer {
        id: Some(Located { value: id, place: place.clone(), origin: origin.clone() }),
        addresses: [
            listed(usual(KAFKA_PORT), &Origin::Default),
            listed(usual(WAL_PORT), &Origin::Default),
            listed(raft.clone(), origin),
        ],
        own: Vec::new(),
    }
}

/// This node, under the name that clients are told, or the one it listens on, or else that of `find_host`.
fn own(
    settings: &Settings,
    id: i32,
    raft: Option<Address>,
    find_host: impl FnOnce() -> Result<String, Problem>,
    place: &Place,
    origin: &Origin,
) -> Result<Peer, Problem> {
    let listen = settings.address(&schema::LISTEN_KAFKA).expect("there is a default");
    let advertise = settings.address(&schema::ADVERTISE_KAFKA);
    let listen_raft = settings.address(&schema::LISTEN_RAFT);
    let Some(raft_port) = raft.as_ref().or(listen_raft).and_then(|address| address.port) else {
        return Err(Problem::error(Code::BrokenPeers, "the Raft address of this node is not set")
            .at(place.clone())
            .why("the list contains only the other nodes, and they also connect to this one")
            .fix("set CHRONIK_NODE__ADDRESSES__RAFT=HOST:PORT, or give --raft-addr HOST:PORT"));
    };
    let mut hosts = [raft.as_ref(), advertise, Some(listen), listen_raft]
        .into_iter()
        .flatten()
        .filter_map(|address| address.host.clone());
    let host = hosts.find(|host| !is_wildcard(host)).map_or_else(find_host, Ok)?;
    let wal_port = settings.address(&schema::LISTEN_WAL).and_then(|address| address.port).unwrap_or(WAL_PORT);
    let kafka_port = advertise.and_then(|address| address.port).or(listen.port).unwrap_or(KAFKA_PORT);
    let at = |host: &str, port| {
        let value = Address { host: Some(host.to_owned()), port: Some(port) };
        Some(Located { value, place: place.clone(), origin: origin.clone() })
    };
    let told = advertise.and_then(|address| address.host.clone()).unwrap_or_else(|| host.clone());
    Ok(Peer {
        id: Some(Located { value: id, place: place.clone(), origin: origin.clone() }),
        addresses: [at(&told, kafka_port), at(&host, wal_port), at(&host, raft_port)],
        own: Vec::new(),
    })
}
