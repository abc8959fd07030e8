//! The calls that both registries offer.

use crate::claim::Claim;
use crate::config::{Product, RegistryConfig};
use crate::consul::Consul;
use crate::etcd::Etcd;
use crate::http::{Http, RegistryError};

/// A client of Consul or etcd for one node. Every call fails with a [`RegistryError`] after at most 3 s for each request
/// and server.
pub struct Registry(Client);

enum Client {
    Consul(Consul),
    Etcd(Etcd),
}

impl Registry {
    /// Creates a client without connecting.
    ///
    /// # Errors
    /// The authorities for `https` cannot be read.
    pub fn new(config: &RegistryConfig) -> Result<Self, RegistryError> {
        let http = Http::new(config)?;
        Ok(Registry(match config.product.clone() {
            Product::Consul { service, token_file } => {
                Client::Consul(Consul { http, service, token_file, is_registered: false })
            }
            Product::Etcd { prefix, login } => Client::Etcd(Etcd { http, prefix, login, token: None, lease: None }),
        }))
    }

    /// Registers the `raft` address of this node, or renews its registration. It expires 10 s after the last call.
    pub async fn register(&mut self, host: &str, port: u16) -> Result<(), RegistryError> {
        match &mut self.0 {
            Client::Consul(consul) => consul.register(host, port).await,
            Client::Etcd(etcd) if host.contains(':') => etcd.register(&format!("[{host}]:{port}")).await,
            Client::Etcd(etcd) => etcd.register(&format!("{host}:{port}")).await,
        }
    }

    /// Returns the registered addresses, as `host:port`.
    pub async fn nodes(&mut self) -> Result<Vec<String>, RegistryError> {
        match &mut self.0 {
            Client::Consul(consul) => consul.nodes().await,
            Client::Etcd(etcd) => etcd.nodes().await,
        }
    }

    /// Returns the claim by a linearizable read, or none if the key does not exist.
    pub async fn read_claim(&mut self) -> Result<Option<Claim>, RegistryError> {
        let value = match &mut self.0 {
            Client::Consul(consul) => consul.read_claim().await?,
            Client::Etcd(etcd) => etcd.read_claim().await?,
        };
        value.map(|value| serde_json::from_slice(&value).map_err(|_| self.foreign_claim())).transpose()
    }

    /// Writes the claim unless the key exists. Returns whether this call has written it.
    pub async fn create_claim(&mut self, claim: &Claim) -> Result<bool, RegistryError> {
        let value = serde_json::to_string(claim).expect("a claim has only texts");
        match &mut self.0 {
            Client::Consul(consul) => consul.create_claim(value).await,
            Client::Etcd(etcd) => etcd.create_claim(value).await,
        }
    }

    /// Returns the command with which an operator deletes the claim.
    pub fn deletion_command(&self) -> String {
        match &self.0 {
            Client::Consul(consul) => format!("consul kv delete {}", consul.claim_key()),
            Client::Etcd(etcd) => format!("etcdctl del {}", etcd.claim_key()),
        }
    }

    /// Returns the error for a key whose value is not a claim.
    pub fn foreign_claim(&self) -> RegistryError {
        let (key, setting) = match &self.0 {
            Client::Consul(consul) => (consul.claim_key(), "service"),
            Client::Etcd(etcd) => (etcd.claim_key(), "prefix"),
        };
        RegistryError {
            why: format!("the key {key} of the registry does not hold the founders of a cluster"),
            fix: format!("choose another `{setting}` in [cluster.discovery], or run: {}", self.deletion_command()),
        }
    }
}
