//! The ports that a node leaves open to other machines, and its security warnings.

use chronik_client::message;
use chronik_client::messages::DescribeConfigsRequest;
use chronik_client::messages::describe_configs_request::DescribeConfigsResource;
use serde_json::{Value as Json, json};

use super::gather::BROKER;
use super::speaker::Speaker;

const PORTS: &str = "chronik.open.ports";
const INSECURE: &str = "chronik.insecure";
const WARNINGS: &str = "chronik.security.warnings";

pub struct OpenPorts {
    /// Names and addresses.
    pub ports: Vec<(String, String)>,
    pub is_acknowledged: bool,
    /// Each is a sentence with its fix.
    pub warnings: Vec<String>,
}

/// Returns none for a node before version 0.7, and for a principal that may not describe its configs.
pub async fn ask(speaker: &mut Speaker, id: i32) -> Option<OpenPorts> {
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
    pub fn json(&self) -> Json {
        let port = |(name, address): &(String, String)| json!({ "name": name, "address": address, "acknowledged": self.is_acknowledged });
        self.ports.iter().map(port).collect()
    }
}
