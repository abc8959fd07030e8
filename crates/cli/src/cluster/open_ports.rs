//! The ports that nodes leave open to other machines. They change neither the verdict nor the exit code.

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

pub(super) struct OpenPorts {
    /// Names and addresses.
    ports: Vec<(String, String)>,
    is_acknowledged: bool,
}

/// Returns none for a node before version 0.7, and for a principal that may not describe its configs.
pub(super) async fn ask(speaker: &mut Speaker, id: i32) -> Option<OpenPorts> {
    let (resource_name, configuration_keys) = (id.to_string().into(), Some(vec![PORTS.into(), INSECURE.into()]));
    let resources =
        vec![message!(DescribeConfigsResource { resource_type: BROKER, resource_name, configuration_keys })];
    let response = speaker.ask(4, &message!(DescribeConfigsRequest { resources })).await.ok()?;
    let configs = &response.results.first()?.configs;
    let value = |name: &str| configs.iter().find(|config| config.name.as_str() == name)?.value.as_deref();
    let ports = value(PORTS)?.split(',').filter_map(|port| port.split_once('='));
    let ports = ports.map(|(name, address)| (name.to_owned(), address.to_owned())).collect();
    Some(OpenPorts { ports, is_acknowledged: value(INSECURE) == Some("true") })
}

impl OpenPorts {
    pub(super) fn json(&self) -> Json {
        let port = |(name, address): &(String, String)| json!({ "name": name, "address": address, "acknowledged": self.is_acknowledged });
        self.ports.iter().map(port).collect()
    }
}

/// Returns the section of the table; it is empty if all open ports are acknowledged.
pub(super) fn section(found: &Found) -> String {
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
    let mut text = "\nSECURITY\n".to_owned();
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
