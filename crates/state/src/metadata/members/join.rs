//! A number is reserved for a node, and exactly one empty data directory takes it.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{NO_DIRECTORY, Refusal, raft_id};
use crate::ids::BrokerId;
use crate::metadata::record::{BrokerRecord, Endpoint, Record, SuccessionRecord, Transition};
use crate::metadata::{Controller, Decision, Image, LevelRange};
use crate::rule::{Rule, upheld};

/// A node with an empty data directory that asks to join.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Applicant {
    pub id: BrokerId,
    pub directory_id: [u8; 16],
    pub endpoints: Vec<Endpoint>,
    pub levels: LevelRange,
}

impl Image {
    /// Returns whether this directory is the member with that number. No other directory may register (KAFKA-19850).
    pub fn is_member(&self, id: BrokerId, directory_id: [u8; 16]) -> bool {
        let is_known = |broker: &BrokerRecord| broker.raft_id().is_some() && broker.directory_id == directory_id;
        self.broker(id).is_some_and(|broker| is_known(broker)) || !upheld(Rule::OnlyMembersRegister)
    }

    /// Returns ` -b HOST:PORT,…` with up to three other nodes, for a command in the log of node `id`. On that machine, the
    /// default broker is the node that cannot serve.
    pub fn bootstrap_option(&self, id: BrokerId) -> String {
        let mut others: Vec<_> = self.brokers().filter(|broker| broker.id != id).collect();
        others.sort_by_key(|broker| !broker.may_lead());
        let endpoints = others.iter().filter_map(|broker| broker.endpoints.iter().find(|at| at.name == "PLAINTEXT"));
        let address = |Endpoint { host, port, .. }: &Endpoint| match host.contains(':') {
            true => format!("'[{host}]:{port}'"),
            false => format!("{host}:{port}"),
        };
        let addresses: Vec<String> = endpoints.take(3).map(address).collect();
        if addresses.is_empty() { String::new() } else { format!(" -b {}", addresses.join(",")) }
    }

    /// Checks whether a directory that is not a member may take its number.
    ///
    /// # Errors
    /// The cause, and the command that makes room for it.
    pub fn check_applicant(&self, applicant: &Applicant) -> Result<(), Refusal> {
        let id = applicant.id;
        let what = format!("node {id} cannot join the cluster");
        let through = || self.bootstrap_option(id);
        let Some(broker) = self.broker(id).filter(|broker| !broker.is_leaving()) else {
            let fix = format!("chronik-server cluster add-node {id}{}{}", as_flags(&applicant.endpoints), through());
            return Err(Refusal::new(what, format!("the cluster has no node {id}"), fix));
        };
        if broker.raft_id().is_some() && upheld(Rule::OneDirectoryTakesANumber) {
            let fix = format!(
                "if node {id} runs on another machine, correct `node_id` here. If this is node {id}, start it with the \
                 data directory of its last run, or if that is lost: chronik-server cluster replace-node {id}{}",
                through()
            );
            return Err(Refusal::new(what, format!("the cluster knows node {id} with another data directory"), fix));
        }
        let (level, max) = (self.chronik_version(), applicant.levels.max);
        if !applicant.levels.contains(level) {
            let why =
                format!("the cluster has finalized chronik.version {level}, and its program supports up to {max}");
            return Err(Refusal::new(what, why, "start it with the version that the other nodes run"));
        }
        if broker.transition == Some(Transition::Joining) && !broker.endpoints.starts_with(&applicant.endpoints) {
            let (added, own) = (as_flags(&broker.endpoints), as_flags(&applicant.endpoints));
            let fix =
                format!("use the file from: chronik-server cluster add-node {id}{added} --print-config{}", through());
            return Err(Refusal::new(what, format!("it was added with{added}, but has{own}"), fix));
        }
        let is_taken = self.brokers().any(|other| other.raft_id() == Some(raft_id(applicant.directory_id)));
        if is_taken || applicant.directory_id == NO_DIRECTORY {
            let why = "its data directory has the id of another node's";
            return Err(Refusal::new(what, why, "start it with an empty data directory"));
        }
        check_addresses(self, id, &applicant.endpoints, &what)
    }
}

impl Controller {
    /// Binds a reserved number to the directory of `applicant`.
    pub fn admit_directory(&self, applicant: &Applicant) -> Decision<Result<(), Refusal>> {
        let broker = self.image.broker(applicant.id);
        if broker.is_some_and(|broker| broker.raft_id().is_some() && broker.directory_id == applicant.directory_id) {
            return Decision { records: Vec::new(), reply: Ok(()) };
        }
        let reply = self.image.check_applicant(applicant);
        let admitted = broker.filter(|_| reply.is_ok()).map(|broker| {
            let (directory_id, endpoints) = (applicant.directory_id, applicant.endpoints.clone());
            Record::Broker(BrokerRecord { directory_id, endpoints, ..BrokerRecord::clone(broker) })
        });
        Decision { records: admitted.into_iter().collect(), reply }
    }

    /// Makes the single node `own` the first member of a cluster of `peers`, which includes it, at `level` of `chronik.version`.
    pub fn grow_from_single(&self, own: BrokerId, peers: &[(BrokerId, Vec<Endpoint>)], level: i16) -> Vec<Record> {
        // Forgets configured followers, and the peers of an attempt that a crash has interrupted.
        let alone = SuccessionRecord { leaders: Vec::new(), brokers: Vec::from([own]), starts: Vec::new() };
        let peer = |(id, endpoints): &(BrokerId, Vec<Endpoint>)| match self.image.broker(own).filter(|_| *id == own) {
            Some(broker) => {
                Record::Broker(BrokerRecord { endpoints: endpoints.clone(), ..BrokerRecord::clone(broker) })
            }
            None => reserved(*id, endpoints, None),
        };
        let first = [Record::of_version(level), Record::Succession(alone)];
        first.into_iter().chain(peers.iter().map(peer)).collect()
    }
}

pub(super) fn add_node(
    image: &Image,
    id: BrokerId,
    endpoints: &[Endpoint],
    rack: &Option<String>,
) -> Result<Vec<Record>, Refusal> {
    let what = format!("node {id} cannot be added");
    match image.broker(id) {
        None if id < 0 => Err(Refusal::new(what, "a node number cannot be negative", "choose a free number")),
        None => {
            check_addresses(image, id, endpoints, &what).map(|()| Vec::from([reserved(id, endpoints, rack.clone())]))
        }
        Some(known) if known.is_leaving() => {
            let fix = format!("wait for it, or keep the node: chronik-server cluster remove-node {id} --cancel");
            Err(Refusal::new(what, "its removal is under way", fix))
        }
        Some(known) if known.endpoints.starts_with(endpoints) && (rack.is_none() || known.rack == *rack) => {
            Ok(Vec::new())
        }
        Some(known) => {
            let free = image.brokers().last().map_or(1, |last| last.id.saturating_add(1));
            let rack = known.rack.as_ref().map_or(String::new(), |rack| format!(" --rack {rack}"));
            let why = format!("the number is taken by the node with{}{rack}", as_flags(&known.endpoints));
            let fix = match known.transition {
                Some(Transition::Joining) => format!("free the number: chronik-server cluster remove-node {id}"),
                _ => format!("if that node has lost its disk: chronik-server cluster replace-node {id}"),
            };
            Err(Refusal::new(what, why, format!("choose a free number such as {free}, or {fix}")))
        }
    }
}

fn reserved(id: BrokerId, endpoints: &[Endpoint], rack: Option<String>) -> Record {
    BrokerRecord::unregistered(id, NO_DIRECTORY, endpoints.to_vec(), rack).with_transition(Some(Transition::Joining))
}

fn check_addresses(image: &Image, id: BrokerId, endpoints: &[Endpoint], what: &str) -> Result<(), Refusal> {
    for (at, endpoint) in endpoints.iter().enumerate() {
        let is_same = |other: &Endpoint| other.port == endpoint.port && other.host.eq_ignore_ascii_case(&endpoint.host);
        let why = match image.brokers().find(|other| other.id != id && other.endpoints.iter().any(is_same)) {
            Some(other) => format!("{} is an address of node {}", address(endpoint), other.id),
            None if endpoints[..at].iter().any(is_same) => format!("{} is given for two services", address(endpoint)),
            None => continue,
        };
        return Err(Refusal::new(what, why, "give each service of each node its own host and port"));
    }
    Ok(())
}

/// Writes addresses as the flags of `add-node`, each after a space.
pub(super) fn as_flags(endpoints: &[Endpoint]) -> String {
    let flag = |endpoint: &Endpoint| match endpoint.name.as_str() {
        "PLAINTEXT" => format!(" --kafka {}", address(endpoint)),
        name @ ("WAL" | "RAFT") => format!(" --{} {}", name.to_ascii_lowercase(), address(endpoint)),
        // A node registers its named listeners itself.
        _ => String::new(),
    };
    endpoints.iter().map(flag).collect()
}

fn address(Endpoint { host, port, .. }: &Endpoint) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}
