//! Who listens where.

use std::net::TcpListener;

use chronik_config::{Address, Code, Place as Given, Problem, schema};

use super::place::Place;
use crate::arguments::{OldFlags, StartArguments};

/// Each node next to the one before it; Kafka, WAL, Raft, HTTP.
const FIRST_PORTS: [u16; 4] = [9092, 9291, 5001, 6092];
const NODES: u16 = 3;
/// Nobody else is to reach a cluster that was made to be tried.
const HOST: &str = "127.0.0.1";
/// The key that says where a node listens for HTTP, in builds that do.
const HTTP: &str = "node.addresses.http";

pub(super) struct Plan {
    pub(super) nodes: Vec<NodePlan>,
}

/// Addresses as `host:port`.
pub(super) struct NodePlan {
    pub(super) id: u16,
    pub(super) kafka: String,
    pub(super) wal: String,
    pub(super) raft: String,
    pub(super) http: Option<String>,
}

impl Plan {
    pub(super) fn of(arguments: &StartArguments, old: &OldFlags) -> Result<Plan, Problem> {
        if let Some((flag, value)) = old.given().into_iter().next() {
            return Err(Problem::error(Code::Contradiction, format!("{flag} cannot be used with --dev"))
                .at(Given::flag(flag, &value))
                .why("--dev generates the configuration of every node")
                .fix("remove it; --bind HOST and --first-ports KAFKA:WAL:RAFT:HTTP set the addresses of the nodes"));
        }
        let host = match &arguments.node.bind {
            None => HOST.to_owned(),
            Some(bind) => host_of(bind)?,
        };
        let first = match &arguments.dev.first_ports {
            None => FIRST_PORTS,
            Some(text) => ports_of(text)?,
        };
        let count = arguments.dev.nodes.unwrap_or(NODES);
        let has_http = schema::find(HTTP).is_some();
        let node = |id: u16| {
            let at = |service: usize| Some(address(&host, first[service].checked_add(id - 1)?));
            let [kafka, wal, raft, http] = [at(0)?, at(1)?, at(2)?, at(3)?];
            Some(NodePlan { id, kafka, wal, raft, http: has_http.then_some(http) })
        };
        let nodes: Option<Vec<_>> = (1..=count).map(node).collect();
        nodes.map(|nodes| Plan { nodes }).ok_or_else(|| {
            Problem::error(Code::OutOfRange, "the port numbers of the last nodes would exceed 65535")
                .fix("choose lower ports: --first-ports KAFKA:WAL:RAFT:HTTP")
        })
    }

    pub(super) fn addresses(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.kafka.clone()).collect()
    }

    /// The error of the first port that a node would not get.
    pub(super) fn taken(&self) -> Option<Problem> {
        let of_node = |node: &NodePlan| [Some(&node.kafka), Some(&node.wal), Some(&node.raft), node.http.as_ref()].map(Option::<&String>::cloned);
        let mut addresses = self.nodes.iter().flat_map(|node| of_node(node).into_iter().flatten().map(move |address| (node.id, address)));
        addresses.find_map(|(id, address)| {
            let error = TcpListener::bind(&address).err()?;
            Some(
                Problem::error(Code::Listen, format!("node {id} cannot listen on {address}: {error}"))
                    .why("another process uses the port, perhaps an earlier cluster started with --dev")
                    .fix("stop that process, or use other ports: --first-ports KAFKA:WAL:RAFT:HTTP"),
            )
        })
    }

    /// The configuration file of all nodes.
    pub(super) fn file(&self) -> String {
        let mut file =
            "# Made by `chronik-server start --dev`: CHRONIK_NODE_ID says which of the nodes one is.\n".to_owned();
        for NodePlan { id, kafka, wal, raft, .. } in &self.nodes {
            file.push_str(&format!(
                "\n[[peers]]\nid = {id}\nkafka = \"{kafka}\"\nwal = \"{wal}\"\nraft = \"{raft}\"\n"
            ));
        }
        file
    }

    /// What a node is told that the file does not say.
    pub(super) fn variables(&self, node: &NodePlan) -> Vec<(String, String)> {
        let mut variables = vec![("CHRONIK_NODE_ID".to_owned(), node.id.to_string())];
        for (path, address) in [
            ("node.addresses.kafka", Some(&node.kafka)),
            ("node.addresses.wal", Some(&node.wal)),
            ("node.addresses.raft", Some(&node.raft)),
            (HTTP, node.http.as_ref()),
        ] {
            let key = schema::find(path);
            variables.extend(key.zip(address).map(|(key, address)| (key.variable(), address.clone())));
        }
        variables
    }

    /// How a node is started by hand.
    pub(super) fn command_line(&self, id: u16, place: &Place) -> String {
        let variables =
            self.nodes.iter().find(|node| node.id == id).map(|node| self.variables(node)).unwrap_or_default();
        let variables: Vec<_> = variables.iter().map(|(name, value)| format!("{name}={value}")).collect();
        let (file, data) = (place.file(), place.of_node(id));
        format!("{} chronik-server start -c {} -d {}", variables.join(" "), file.display(), data.display())
    }
}

fn host_of(bind: &str) -> Result<String, Problem> {
    let wrong = |what: String| {
        Problem::error(Code::ListenAddress, what)
            .at(Given::flag("--bind", bind))
            .why("with --dev, --bind sets the host on which all nodes listen and are reached")
            .fix(
                "give a host without a port, for example --bind 127.0.0.1; --first-ports KAFKA:WAL:RAFT:HTTP sets the ports",
            )
    };
    match Address::parse(bind, true) {
        Ok(Address { host: Some(host), port: None }) if !chronik_config::is_wildcard(&host) => Ok(host),
        Ok(Address { port: Some(_), .. }) => Err(wrong(format!("--bind {bind} has a port"))),
        Ok(_) => Err(wrong(format!("--bind {bind} is a wildcard"))),
        Err(mismatch) => Err(wrong(format!("--bind: {}", mismatch.what))),
    }
}

fn ports_of(text: &str) -> Result<[u16; 4], Problem> {
    let wrong = || {
        Problem::error(Code::Malformed, format!("--first-ports: `{text}` is not four ports"))
            .at(Given::flag("--first-ports", text))
            .fix("write KAFKA:WAL:RAFT:HTTP, for example 9092:9291:5001:6092")
    };
    let ports: Vec<u16> = text.split(':').map(str::parse).collect::<Result<_, _>>().map_err(|_| wrong())?;
    let ports: [u16; 4] = ports.try_into().map_err(|_| wrong())?;
    if ports.contains(&0) { Err(wrong()) } else { Ok(ports) }
}

fn address(host: &str, port: u16) -> String {
    Address { host: Some(host.to_owned()), port: Some(port) }.to_string()
}
