//! The ports that a node leaves open to other machines, and its security warnings.

use serde_json::{Value as Json, json};

use super::broker_config;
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
    let [ports, insecure, warnings] = broker_config::ask(speaker, id, [PORTS, INSECURE, WARNINGS]).await?;
    let ports = ports.as_ref()?.split(',').filter_map(|port| port.split_once('='));
    let ports = ports.map(|(name, address)| (name.to_owned(), address.to_owned())).collect();
    let warnings = warnings.unwrap_or_default().lines().map(str::to_owned).collect();
    Some(OpenPorts { ports, is_acknowledged: insecure.as_deref() == Some("true"), warnings })
}

impl OpenPorts {
    pub fn json(&self) -> Json {
        let port = |(name, address): &(String, String)| json!({ "name": name, "address": address, "acknowledged": self.is_acknowledged });
        self.ports.iter().map(port).collect()
    }
}
