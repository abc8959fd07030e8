//! Consul: a node is an instance of a service with a TTL check, and the claim is the key `SERVICE/founders`.

use std::path::PathBuf;

use chronik_security::Secret;
use reqwest::{Method, StatusCode};
use serde::Deserialize;
use serde_json::json;

use crate::http::{Http, REGISTRATION_TTL_S, RegistryError, Request, Response};

pub(crate) struct Consul {
    pub(crate) http: Http,
    pub(crate) service: String,
    pub(crate) token_file: Option<PathBuf>,
    /// The instance was registered by this process, so its address is current.
    pub(crate) is_registered: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Entry {
    service: Instance,
    checks: Option<Vec<Check>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Check {
    #[serde(rename = "CheckID")]
    id: String,
    status: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Instance {
    address: String,
    port: u16,
}

impl Consul {
    pub(crate) async fn register(&mut self, host: &str, port: u16) -> Result<(), RegistryError> {
        let name: String = host.chars().map(|it| if it.is_ascii_alphanumeric() { it } else { '-' }).collect();
        let id = format!("{}-{name}-{port}", self.service);
        if self.is_registered {
            let passed = self.send(Method::PUT, &format!("/v1/agent/check/pass/service:{id}"), String::new()).await?;
            // An agent that has lost its data does not know the check.
            if passed.status.is_success() {
                return Ok(());
            }
        }
        let check = json!({
            "TTL": format!("{REGISTRATION_TTL_S}s"),
            "Status": "passing",
            "DeregisterCriticalServiceAfter": "1m",
        });
        let instance = json!({ "ID": id, "Name": self.service, "Address": host, "Port": port, "Check": check });
        self.http.body(self.send(Method::PUT, "/v1/agent/service/register", instance.to_string()).await?)?;
        self.is_registered = true;
        Ok(())
    }

    pub(crate) async fn nodes(&self) -> Result<Vec<String>, RegistryError> {
        let path = format!("/v1/health/service/{}", self.service);
        let entries: Vec<Entry> = self.http.json(self.send(Method::GET, &path, String::new()).await?)?;
        let address = |Entry { service: Instance { address, port }, .. }| match address.contains(':') {
            true => format!("[{address}]:{port}"),
            false => format!("{address}:{port}"),
        };
        Ok(entries.into_iter().filter(Entry::is_alive).map(address).collect())
    }

    pub(crate) async fn read_claim(&self) -> Result<Option<Vec<u8>>, RegistryError> {
        let path = format!("/v1/kv/{}?raw&consistent", self.claim_key());
        let response = self.send(Method::GET, &path, String::new()).await?;
        if response.status == StatusCode::NOT_FOUND { Ok(None) } else { self.http.body(response).map(Some) }
    }

    pub(crate) async fn create_claim(&self, value: String) -> Result<bool, RegistryError> {
        self.http.json(self.send(Method::PUT, &format!("/v1/kv/{}?cas=0", self.claim_key()), value).await?)
    }

    pub(crate) fn claim_key(&self) -> String {
        format!("{}/founders", self.service)
    }

    async fn send(&self, method: Method, path: &str, body: String) -> Result<Response, RegistryError> {
        let token = self.token_file.as_deref().map(Secret::read).transpose()?;
        let secret = token.as_ref().map(|token| ("X-Consul-Token", token.expose()));
        self.http.send(Request { method, path, secret, body }).await
    }
}

impl Entry {
    /// Only the TTL and the agent that watches it count. Consul's filter `passing` would also apply the machine's other checks.
    fn is_alive(&self) -> bool {
        let counts = |check: &&Check| check.id == "serfHealth" || check.id.starts_with("service:");
        self.checks.iter().flatten().filter(counts).all(|check| check.status != "critical")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_checks_of_the_machine_do_not_hide_a_node() {
        let is_alive = |id: &str, status: &str| {
            let checks = json!([{ "CheckID": id, "Status": status }]);
            let entry = json!({ "Service": { "Address": "a", "Port": 1 }, "Checks": checks });
            serde_json::from_value::<Entry>(entry).unwrap().is_alive()
        };
        assert!(is_alive("disk", "warning") && is_alive("disk", "critical") && is_alive("service:c-a-1", "passing"));
        assert!(!is_alive("service:c-a-1", "critical") && !is_alive("serfHealth", "critical"));
    }
}
