//! The older shape of a cluster's file: `[cluster]` with its nodes inside. Read as what it means, with a warning that shows the
//! new form; where it says too little, the new form is shown with what is missing.

use chronik_units::suggest::closest;
use toml::Spanned;
use toml::de::{DeString, DeTable, DeValue};

use super::{NOT_READ, Reader, convert, type_name};
use crate::old_names::READ_ON;
use crate::peers::{ID, SERVICES};
use crate::problem::{Code, Problem};
use crate::schema::{self, Key};
use crate::settings::{Assignment, Located, Peer};
use crate::value::{Address, Kind, Value};
use crate::{foreign, one_address};

/// The table that all of it stood in.
pub(super) const TABLE: &str = "cluster";
/// Keys that are at the top of the file now.
const MOVED: [&Key; 3] = [&schema::NODE_ID, &schema::REPLICATION_FACTOR, &schema::MIN_INSYNC_REPLICAS];
const ENABLED: &str = "enabled";
/// A list of nodes, or in `peers` a table that holds one of this name.
const NODES: &str = "nodes";
const PEERS: &str = "peers";
/// By [`SERVICES`].
const ADDRESSES: [&str; 3] = ["kafka_addr", "wal_addr", "raft_addr"];
/// A port of the host that `kafka_addr` names.
const RAFT_PORT: &str = "raft_port";
/// Ports on which the node of that number listens, and no other looks for it.
const OWN_PORTS: [(&str, &Key); 2] = [("metrics_port", &schema::LISTEN_METRICS), ("search_port", &schema::LISTEN_HTTP)];
/// The only address of a node: that for clients if it has their usual port or stands beside another for Raft, else that for Raft.
const ADDRESS: &str = "addr";

impl Reader<'_> {
    /// Takes what is of the older shape out of `[cluster]`. The rest is read like any other table.
    pub(super) fn older(&mut self, name: &Spanned<DeString<'_>>, entries: &DeTable<'_>) {
        let find = |wanted: &str| entries.iter().find(|(name, _)| name.get_ref() == wanted).map(|(_, value)| value);
        let is_on = match find(ENABLED).map(|value| (value.span(), convert(Kind::Boolean, value.get_ref()))) {
            Some((span, Err(mismatch))) => {
                let problem = Problem::error(mismatch.reason.code(), format!("`{TABLE}.{ENABLED}`: {}", mismatch.what));
                self.problems.push((span.start, problem.at(self.place(&span, "")).fix(mismatch.fix)));
                true
            }
            Some((_, Ok(value))) => value == Value::Boolean(true),
            None => true,
        };
        for key in MOVED {
            if let Some(value) = find(key.name) {
                self.value(key, value);
            }
        }
        let mut listed = find(NODES).map(|list| self.older_nodes(list)).unwrap_or_default();
        match find(PEERS).map(|peers| (peers, peers.get_ref())) {
            Some((_, DeValue::Table(inner))) => {
                for (name, value) in inner {
                    match name.get_ref() == NODES {
                        true => listed.extend(self.older_nodes(value)),
                        false => self.unknown("cluster.peers", name, value),
                    }
                }
            }
            Some((list, _)) => listed.extend(self.older_nodes(list)),
            None => {}
        }
        let new_form = new_form(entries, if is_on { &listed } else { &[] });
        let span = name.span();
        let is_whole = listed.iter().all(|peer| peer.id.is_some() && peer.addresses[2].is_some());
        let problem = if is_on && (listed.is_empty() || !is_whole) {
            Problem::error(Code::BrokenPeers, "the file has an older format, and addresses of some nodes are missing")
                .why("each node needs an ID and its address for metadata (raft). It tells the other nodes its addresses for clients (kafka) and for records (wal)")
        } else {
            Problem::warning(Code::OldName, "[cluster] with a list of nodes is an older file format; it still works")
                .why(READ_ON)
        };
        self.problems.push((span.start, problem.at(self.place(&span, "")).fix(new_form)));
        if is_on {
            self.list(&span, listed);
        }
    }

    fn older_nodes(&mut self, list: &Spanned<DeValue<'_>>) -> Vec<Peer> {
        let DeValue::Array(nodes) = list.get_ref() else {
            let what = format!("`{TABLE}.{NODES}` must be a list of nodes, not {}", type_name(list.get_ref()));
            let problem = Problem::error(Code::WrongType, what)
                .at(self.place(&list.span(), ""))
                .fix("list the nodes as [[peers]]");
            self.problems.push((list.span().start, problem));
            return Vec::new();
        };
        let node = |node: &Spanned<DeValue<'_>>| match node.get_ref() {
            DeValue::Table(fields) => Some(self.older_node(fields)),
            other => {
                let what = format!("a node in `{TABLE}.{NODES}` must be a table, not {}", type_name(other));
                let problem = Problem::error(Code::WrongType, what).at(self.place(&node.span(), ""));
                self.problems.push((node.span().start, problem.fix("list the nodes as [[peers]]")));
                None
            }
        };
        nodes.iter().filter_map(node).collect()
    }

    fn older_node(&mut self, fields: &DeTable<'_>) -> Peer {
        let id = self.field(fields, ID.name, ID.kind).and_then(|listed| {
            let Value::Integer(id) = listed.value else { return None };
            Some(Located { value: i32::try_from(id).ok()?, place: listed.place, origin: listed.origin })
        });
        let mut addresses = ADDRESSES.map(|name| {
            let listed = self.field(fields, name, Kind::Address)?;
            let Value::Address(value) = listed.value else { return None };
            Some(Located { value, place: listed.place, origin: listed.origin })
        });
        if let Some(Located { value: Value::Address(value), place, origin }) = self.field(fields, ADDRESS, Kind::Address) {
            let has_raft = addresses[2].is_some() || fields.iter().any(|(name, _)| name.get_ref() == RAFT_PORT);
            let is_kafka = has_raft || value.port == Some(one_address::KAFKA_PORT);
            if is_kafka && !has_raft {
                let value = Address { host: value.host.clone(), port: Some(one_address::RAFT_PORT) };
                addresses[2] = Some(Located { value, place: place.clone(), origin: origin.clone() });
            }
            addresses[if is_kafka { 0 } else { 2 }].get_or_insert(Located { value, place, origin });
        }
        let port = Kind::Integer { min: 1, max: i64::from(u16::MAX), unit: "" };
        if let (None, Some(port), Some(beside)) = (&addresses[2], self.field(fields, RAFT_PORT, port), &addresses[0]) {
            let Value::Integer(number) = port.value else { unreachable!("a port is a number") };
            let value = Address { host: beside.value.host.clone(), port: u16::try_from(number).ok() };
            addresses[2] = Some(Located { value, place: port.place, origin: port.origin });
        }
        let own = OWN_PORTS.iter().filter_map(|(name, key)| {
            let listed = self.field(fields, name, port)?;
            let Value::Integer(number) = listed.value else { return None };
            let value = Value::Address(Address { host: None, port: u16::try_from(number).ok() });
            Some(Assignment { key, value, origin: listed.origin })
        });
        let own = own.collect();
        let known = || [ID.name, RAFT_PORT, ADDRESS].into_iter().chain(ADDRESSES).chain(OWN_PORTS.map(|(name, _)| name));
        for (name, _) in fields.iter().filter(|(name, _)| !known().any(|known| name.get_ref() == known)) {
            let written = name.get_ref().as_ref();
            let fix = match (closest(written, known()), foreign::moved(written)) {
                (Some(near), _) => format!("did you mean `{near}`?"),
                (None, Some(fix)) => fix.to_owned(),
                (None, None) => "remove it: a node in this list has id, kafka_addr, wal_addr and raft_addr".to_owned(),
            };
            let problem = Problem::error(Code::UnknownKey, format!("unknown key `{TABLE}.{NODES}.{written}`"));
            self.problems.push((name.span().start, problem.at(self.place(&name.span(), "")).why(NOT_READ).fix(fix)));
        }
        Peer { id, addresses, own }
    }
}

/// Whether a table `[cluster]` is of the older shape.
pub(super) fn is_older(entries: &DeTable<'_>) -> bool {
    entries.iter().any(|(name, _)| is_of_it(name.get_ref()))
}

/// Whether this name in `[cluster]` is of the older shape, and not for the reader of tables.
pub(super) fn is_of_it(name: &str) -> bool {
    [ENABLED, NODES, PEERS].contains(&name) || MOVED.iter().any(|key| key.name == name)
}

/// The same in the shape of today.
fn new_form(entries: &DeTable<'_>, peers: &[Peer]) -> String {
    let mut lines = vec!["write it as:".to_owned()];
    for (name, value) in entries.iter().filter(|(name, _)| MOVED.iter().any(|key| name.get_ref() == key.name)) {
        if let DeValue::Integer(number) = value.get_ref() {
            lines.push(format!("{} = {number}", name.get_ref()));
        }
    }
    for peer in peers {
        lines.push("[[peers]]".to_owned());
        lines.push(format!("id = {}", peer.id.as_ref().map_or_else(|| "N".to_owned(), |id| id.value.to_string())));
        let is_needed = |(_, address): &(_, &Option<_>)| address.is_some() || peer.addresses[2].is_none();
        for (service, address) in SERVICES.iter().zip(&peer.addresses).filter(is_needed) {
            let address = address.as_ref().map_or_else(|| "HOST:PORT".to_owned(), |address| address.value.to_string());
            lines.push(format!("{service} = \"{address}\""));
        }
    }
    for (peer, own) in peers.iter().flat_map(|peer| peer.own.iter().map(move |own| (peer, own))) {
        let id = peer.id.as_ref().map_or_else(|| "N".to_owned(), |id| id.value.to_string());
        let Value::Address(Address { port: Some(port), .. }) = own.value else { continue };
        lines.push(format!("and on node {id} only: {}=0.0.0.0:{port}", own.key.variable()));
    }
    if lines.len() == 1 {
        lines = vec!["remove [cluster]: a node without [[peers]] is a single node".to_owned()];
    }
    lines.join("\n")
}
