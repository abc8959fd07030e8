//! Writes the configuration file of a new node.

use std::collections::BTreeMap;
use std::net::IpAddr;

use chronik_client::members::{Address, Addresses, MemberCommand, MemberReport};
use chronik_config::OWN_HOST;
use chronik_config::schema::{MIN_INSYNC_REPLICAS, REPLICATION_FACTOR};

use super::nodes::{address_text, find};
use crate::text::escaped;

/// A cluster that has one of these keys has no `[[peers]]`.
const DISCOVERY_KEYS: [&str; 2] = ["cluster.discovery.join =", "cluster.discovery.expect ="];

/// Returns the file for the node that `command` adds or replaces. After a dry run, the report does not list that node.
pub(super) fn text(command: &MemberCommand, report: &MemberReport) -> String {
    let (id, own) = (command.node_id, addresses(command, report));
    let mut peers: BTreeMap<i32, &Addresses> = report.nodes.iter().map(|node| (node.id, &node.addresses)).collect();
    peers.insert(id, &own);
    let mut text = format!(
        "# Node {id} of cluster {}. Start it with an empty data directory:\n\
         #   chronik-server start --config node{id}.toml\n\
         node_id = {id}\n\
         # data_dir = \"/var/lib/chronik\"\n",
        escaped(&report.cluster_id)
    );
    if let Some(rack) = command.rack.as_ref().or_else(|| find(report, id)?.rack.as_ref()) {
        text += &format!("rack = {}\n", quoted(rack));
    }
    let host = if own.kafka.host.contains(':') { format!("[{}]", own.kafka.host) } else { own.kafka.host.clone() };
    text.extend(report.shared_settings.replace(OWN_HOST, &host).lines().map(|line| shared_line(line, peers.len())));
    text += &site_lines(report, id);
    text += &format!("\n[node.addresses]\n{}", address_lines(&own, listen_address));
    if report.shared_settings.lines().any(|line| DISCOVERY_KEYS.iter().any(|key| line.starts_with(key))) {
        return text + &format!("\n[node.advertise]\n{}", address_lines(&own, address_text));
    }
    for (id, addresses) in peers {
        text += &format!("\n[[peers]]\nid = {id}\n{}", address_lines(addresses, address_text));
    }
    text
}

/// Returns `[cluster.datacenters]`: that of a node that is replaced, or one in which the operator has to fill in the site.
fn site_lines(report: &MemberReport, id: i32) -> String {
    let own = find(report, id).filter(|node| node.site.is_some());
    let Some(node) = own.or_else(|| report.nodes.iter().find(|node| node.site.is_some())) else { return String::new() };
    let (local, remotes) =
        (node.site.as_deref().unwrap_or_default(), node.remote_sites.iter().map(|site| quoted(site)));
    let (local, remotes) = (quoted(local), remotes.collect::<Vec<_>>().join(", "));
    let sites = match own {
        Some(_) => format!("cluster.datacenters.local = {local}\ncluster.datacenters.remotes = [{remotes}]\n"),
        None => format!(
            "# Set the site of this node, and the other sites. Node {} has:\n# cluster.datacenters.local = {local}\n\
             # cluster.datacenters.remotes = [{remotes}]\n",
            node.id
        ),
    };
    sites + "cluster.datacenters.replication_mode = \"sync\"\n"
}

pub(super) fn addresses(command: &MemberCommand, report: &MemberReport) -> Addresses {
    command.addresses.clone().or_else(|| Some(find(report, command.node_id)?.addresses.clone())).unwrap_or_default()
}

/// A cluster that has shrunk may be set to more replicas than it has nodes, and no node starts with such a file.
fn shared_line(line: &str, nodes: usize) -> String {
    let counts_replicas = |key: &str| [REPLICATION_FACTOR.name, MIN_INSYNC_REPLICAS.name].contains(&key);
    match line.split_once(" = ") {
        Some((key, value)) if counts_replicas(key) && value.parse().is_ok_and(|count: usize| count > nodes) => {
            format!("{key} = {nodes}  # the number of nodes; the metadata leader has {value}\n")
        }
        _ => format!("{line}\n"),
    }
}

fn address_lines(addresses: &Addresses, write: fn(&Address) -> String) -> String {
    let [kafka, wal, raft] = [&addresses.kafka, &addresses.wal, &addresses.raft].map(|address| quoted(&write(address)));
    format!("kafka = {kafka}\nwal = {wal}\nraft = {raft}\n")
}

/// Behind NAT or in a container, the advertised host is no address of the machine. So only loopback is bound as it is.
fn listen_address(advertised: &Address) -> String {
    match advertised.host.parse::<IpAddr>() {
        Ok(ip) if ip.is_loopback() => address_text(advertised),
        Ok(IpAddr::V6(_)) => format!("[::]:{}", advertised.port),
        _ if advertised.host == "localhost" => address_text(advertised),
        _ => format!("0.0.0.0:{}", advertised.port),
    }
}

fn quoted(text: &str) -> String {
    toml::Value::String(text.to_owned()).to_string()
}
