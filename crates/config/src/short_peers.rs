//! Reads `CHRONIK_CLUSTER_PEERS=host:port,…`, which has one port for each node.

use std::net::Ipv4Addr;

use crate::one_address::{KAFKA_PORT, RAFT_PORT, WAL_PORT};
use crate::problem::{Code, Place, Problem};
use crate::schema::{LISTEN_KAFKA, LISTEN_RAFT, LISTEN_WAL};
use crate::settings::{Assignment, Located, Origin, Peer};
use crate::value::{self, Address, Value};

/// Returns the peers, and a warning or an error with the full form of the list; none if `text` has another form.
pub(crate) fn read(variable: &str, text: &str) -> Option<(Vec<Peer>, Problem)> {
    let nodes: Vec<(i32, Address)> = (1..).zip(value::listed(text)).map(node).collect::<Option<_>>()?;
    let are_kafka = nodes.iter().any(|(_, address)| address.port.is_some_and(is_usual_for_kafka));
    let (place, origin) = (Place::variable(variable, text), Origin::Variable(variable.to_owned()));
    let (mut peers, mut full_form, mut shares_host) = (Vec::new(), Vec::new(), false);
    for (index, (id, address)) in nodes.iter().enumerate() {
        let neighbours = nodes[..index].iter().filter(|(_, other)| other.host == address.host).count();
        shares_host |= neighbours > 0;
        let step = u16::try_from(neighbours).ok()?;
        let mut ports = [KAFKA_PORT, WAL_PORT, RAFT_PORT].map(|port| port.saturating_add(step));
        ports[if are_kafka { 0 } else { 2 }] = address.port?;
        let at = |port| Address { host: address.host.clone(), port: Some(port) };
        full_form.push(format!("{id}@{}:{}:{}", at(ports[0]), ports[1], ports[2]));
        let listed = |port| Some(Located { value: at(port), place: place.clone(), origin: origin.clone() });
        // Nodes at 127.0.0.1, 127.0.0.2 … have the same ports, so none of them can listen on all addresses.
        let binds_host = address.host.iter().any(|host| host.parse().is_ok_and(|ip: Ipv4Addr| ip.is_loopback()));
        let listens = [&LISTEN_KAFKA, &LISTEN_WAL, &LISTEN_RAFT].into_iter().zip(ports).filter(|_| binds_host);
        peers.push(Peer {
            id: Some(Located { value: *id, place: place.clone(), origin: origin.clone() }),
            addresses: [listed(ports[0]).filter(|_| are_kafka), None, listed(ports[2])],
            own: listens
                .map(|(key, port)| Assignment { key, value: Value::Address(at(port)), origin: origin.clone() })
                .collect(),
        });
    }
    let problem = if shares_host {
        Problem::error(
            Code::SharedAddress,
            format!("{variable} has several nodes on one host, with only one port each"),
        )
        .why("a node has three ports, and only one node of a host can have the usual ones")
    } else {
        let service = if are_kafka { "kafka" } else { "raft" };
        Problem::warning(
            Code::OldName,
            format!("{variable} with one port for each node is an old form; it still works"),
        )
        .why(format!("these are taken as the `{service}` ports, and the other ports as the usual ones"))
    };
    let fix = format!("write host:kafka:wal:raft on all nodes: {variable}={}", full_form.join(","));
    Some((peers, problem.at(place).fix(fix)))
}

/// Returns whether the port is one of 9092 to 9099, 19092 to 19099, and so on.
fn is_usual_for_kafka(port: u16) -> bool {
    (KAFKA_PORT..9100).contains(&(port % 10_000))
}

fn node((position, text): (i32, &str)) -> Option<(i32, Address)> {
    let (id, address) = match text.split_once('@') {
        Some((id, address)) => (id.parse().ok().filter(|id: &i32| *id >= 0)?, address),
        None => (position, text),
    };
    Some((id, Address::parse(address, false).ok()?))
}
