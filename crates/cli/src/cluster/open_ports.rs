//! The ports that nodes leave open to other machines, and their security warnings. They change neither the verdict nor the exit code.

use std::collections::BTreeMap;

use chronik_client::message;
use chronik_client::messages::DescribeConfigsRequest;
use chronik_client::messages::describe_configs_request::DescribeConfigsResource;
use serde_json::{Value as Json, json};

use super::gather::{BROKER, Found};
use super::speaker::Speaker;
use crate::print::harmless;

const PORTS: &str = "chronik.open.ports";
const INSECURE: &str = "chronik.insecure";
const WARNINGS: &str = "chronik.security.warnings";

pub(super) struct OpenPorts {
    /// Names and addresses.
    ports: Vec<(String, String)>,
    is_acknowledged: bool,
    /// Each is a sentence with its fix.
    pub(super) warnings: Vec<String>,
}

/// Returns none for a node before version 0.7, and for a principal that may not describe its configs.
pub(super) async fn ask(speaker: &mut Speaker, id: i32) -> Option<OpenPorts> {
    let (resource_name, configuration_keys) =
        (id.to_string().into(), Some(vec![PORTS.into(), INSECURE.into(), WARNINGS.into()]));
    let resources =
        vec![message!(DescribeConfigsResource { resource_type: BROKER, resource_name, configuration_keys })];
    let response = speaker.ask(4, &message!(DescribeConfigsRequest { resources })).await.ok()?;
    let configs = &response.results.first()?.configs;
    let value = |name: &str| configs.iter().find(|config| config.name.as_str() == name)?.value.as_deref();
    let ports = value(PORTS)?.split(',').filter_map(|port| port.split_once('='));
    let ports = ports.map(|(name, address)| (name.to_owned(), address.to_owned())).collect();
    let warnings = value(WARNINGS).unwrap_or_default().lines().map(str::to_owned).collect();
    Some(OpenPorts { ports, is_acknowledged: value(INSECURE) == Some("true"), warnings })
}

impl OpenPorts {
    pub(super) fn json(&self) -> Json {
        let port = |(name, address): &(String, String)| json!({ "name": name, "address": address, "acknowledged": self.is_acknowledged });
        self.ports.iter().map(port).collect()
    }
}

/// Returns the section of the table; it is empty without warnings and unacknowledged open ports.
pub(super) fn section(found: &Found) -> String {
    let lines = port_lines(found) + &warning_lines(found);
    if lines.is_empty() { lines } else { format!("\nSECURITY\n{lines}") }
}

fn warning_lines(found: &Found) -> String {
    let mut nodes: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (id, own) in &found.own {
        for warning in own.iter().filter_map(|own| own.open_ports.as_ref()).flat_map(|open| &open.warnings) {
            nodes.entry(warning).or_default().push(id.to_string());
        }
    }
    let line = |(warning, ids): (&str, Vec<String>)| {
        let (what, fix) = warning.split_once(". Fix: ").unwrap_or((warning, "see docs/operate/security.md"));
        let noun = if ids.len() == 1 { "node" } else { "nodes" };
        format!(" · {noun} {}: {}\n   -> {}\n", ids.join(", "), harmless(what), harmless(fix))
    };
    nodes.into_iter().map(line).collect()
}

fn port_lines(found: &Found) -> String {
    let mut nodes: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (id, own) in &found.own {
        let open = own.as_ref().ok().and_then(|own| own.open_ports.as_ref());
        let Some(open) = open.filter(|open| !open.is_acknowledged && !open.ports.is_empty()) else { continue };
        let mut names: Vec<_> = open.ports.iter().map(|(name, _)| name.as_str()).collect();
        names.dedup();
        nodes.entry(names.join(", ")).or_default().push(id.to_string());
    }
    if nodes.is_empty() {
        return String::new();
    }
    let mut text = String::new();
    for (ports, ids) in nodes {
        let noun = if ids.len() == 1 { "node" } else { "nodes" };
        text += &format!(
            " · open to other machines without authentication on {noun} {}: {}\n",
            ids.join(", "),
            harmless(&ports)
        );
    }
    text + "   -> secure these ports (docs/operate/security.md), or acknowledge them: `insecure = true` in [security]\n"
}
