//! The settings of listeners, TLS and SASL.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;

use chronik_security::nodes::{Mode, NodeSecurity};
use chronik_security::oauth::OauthConfig;
use chronik_security::principal_rules::PrincipalRules;
use chronik_security::sasl::Mechanism;
use chronik_security::scram::Hash;
use chronik_security::tls::{ClientCertificates, TlsFiles};
use chronik_security::{Protocol, Secret};

use super::http::HttpSecurity;
use crate::config::{Advertise, Config, OneLeader, Part};

/// The name of the listener at the `kafka` address in metadata and metrics, whatever its protocol.
pub const DEFAULT_LISTENER: &str = "PLAINTEXT";

/// The settings of listeners, TLS and authentication.
#[derive(Clone, Debug, Default)]
pub struct SecurityConfig {
    /// The protocol at the `kafka` address.
    pub protocol: Protocol,
    /// The files in `[tls]`.
    pub tls: Option<TlsFiles>,
    /// The setting in `[tls]`.
    pub client_certificates: ClientCertificates,
    /// Further listeners.
    pub listeners: Vec<ListenerConfig>,
    /// Maps the subjects of client certificates to users.
    pub principal_rules: PrincipalRules,
    /// No certificate and no token may have this name: that of the administrator, unless `acl.super_users` lists it too.
    pub reserved_user: Option<String>,
    /// The enabled mechanisms in `[sasl]`.
    pub mechanisms: Vec<Mechanism>,
    /// The [`ListenerConfig::allowed_users`] in `[sasl]`.
    pub allowed_users: Option<Vec<String>>,
    /// The [`ListenerConfig::plain_users`] in `[sasl]`.
    pub plain_users: Option<Vec<String>>,
    /// If set, the passwords of `users` count with SCRAM-SHA-256 only for these names.
    pub scram_sha_256_users: Option<Vec<String>>,
    /// The same for SCRAM-SHA-512.
    pub scram_sha_512_users: Option<Vec<String>>,
    /// PLAIN is also offered by SASL_PLAINTEXT listeners.
    pub allows_plain_without_tls: bool,
    /// A client has to log in again after this time.
    pub session_max_ms: Option<u64>,
    /// The name and the password of the first administrator.
    pub admin: Option<(String, Secret)>,
    /// The file of that password, whose changes a running node takes over.
    pub admin_password_file: Option<PathBuf>,
    /// The passwords of further configured users, by their names.
    pub users: BTreeMap<String, Secret>,
    /// The configuration disables ACLs explicitly. Otherwise stored ACLs enable them.
    pub ignores_stored_acls: bool,
    /// The log writes the audit trail.
    pub has_audit_trail: bool,
    /// `audit.file`
    pub audit_file: Option<PathBuf>,
    /// The conditions for OAUTHBEARER tokens.
    pub oauth: Option<OauthConfig>,
    /// None if the connections between nodes are plain.
    pub nodes: Option<NodeSecurity>,
    /// The settings of the HTTP ports.
    pub http: HttpSecurity,
    /// The operator has acknowledged the [open ports](Config::open_ports).
    pub is_insecure: bool,
}

/// One listener for Kafka clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListenerConfig {
    /// In upper case. A client gets the addresses of the listeners with this name on the other nodes.
    pub name: String,
    /// The addresses to bind.
    pub listen: Vec<SocketAddr>,
    /// The address for its clients.
    pub advertise: Advertise,
    /// Its protocol.
    pub protocol: Protocol,
    /// Required if the protocol has TLS.
    pub tls: Option<TlsFiles>,
    /// Applies if the protocol has TLS.
    pub client_certificates: ClientCertificates,
    /// The enabled mechanisms. [`SecurityConfig::mechanisms_of`] returns those that the listener offers.
    pub mechanisms: Vec<Mechanism>,
    /// If set, a password logs in only these users, the administrator and, with SCRAM, the stored users.
    pub allowed_users: Option<Vec<String>>,
    /// If set, PLAIN logs in only the administrator and these users, and these only with the password of `sasl.users_file`.
    pub plain_users: Option<Vec<String>>,
    /// A login over HTTP has to be one that this listener accepts. Only [`Config::http_listeners`] sets it.
    pub is_required_by_http: bool,
    /// A limit within that of the node.
    pub connections_max: Option<usize>,
    /// The most connections that it accepts per second.
    pub connection_rate_max: Option<u32>,
}

/// A port that other machines can use without authentication.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OpenPort {
    /// The name of the listener or service.
    pub name: String,
    /// The bound address.
    pub address: SocketAddr,
}

impl SecurityConfig {
    /// Returns the configured users whose password counts with this kind of SCRAM; none if that of each does.
    pub fn scram_users(&self, hash: Hash) -> Option<&[String]> {
        match hash {
            Hash::Sha256 => self.scram_sha_256_users.as_deref(),
            Hash::Sha512 => self.scram_sha_512_users.as_deref(),
        }
    }

    /// Returns the mechanisms that a listener offers.
    pub fn mechanisms_of(&self, listener: &ListenerConfig) -> Vec<Mechanism> {
        let protocol = listener.protocol;
        let is_offered = |mechanism: &Mechanism| match mechanism {
            Mechanism::Scram(_) => true,
            Mechanism::Plain => protocol.has_tls() || self.allows_plain_without_tls,
            Mechanism::OauthBearer => self.oauth.is_some(),
        };
        listener.mechanisms.iter().copied().filter(|mechanism| protocol.has_sasl() && is_offered(mechanism)).collect()
    }
}

impl ListenerConfig {
    /// Returns whether every client has to authenticate.
    pub fn authenticates(&self) -> bool {
        self.protocol.has_sasl()
            || (self.protocol.has_tls() && self.client_certificates == ClientCertificates::Required)
    }
}

impl Config {
    /// Returns the listener at the `kafka` address, followed by the named ones.
    pub fn listeners(&self) -> Vec<ListenerConfig> {
        let default = ListenerConfig {
            name: DEFAULT_LISTENER.to_owned(),
            listen: self.listen.clone(),
            advertise: self.advertise.clone(),
            protocol: self.security.protocol,
            tls: self.security.tls.clone(),
            client_certificates: self.security.client_certificates,
            mechanisms: self.security.mechanisms.clone(),
            allowed_users: self.security.allowed_users.clone(),
            plain_users: self.security.plain_users.clone(),
            is_required_by_http: false,
            connections_max: None,
            connection_rate_max: None,
        };
        std::iter::once(default).chain(self.security.listeners.iter().cloned()).collect()
    }

    /// Returns the ports beyond loopback that demand no authentication.
    pub fn open_ports(&self) -> Vec<OpenPort> {
        let mut ports = Vec::new();
        for listener in self.listeners().iter().filter(|listener| !listener.authenticates()) {
            let name = if listener.name == DEFAULT_LISTENER { "kafka" } else { &listener.name };
            ports.extend(listener.listen.iter().map(|address| OpenPort { name: name.to_owned(), address: *address }));
        }
        let mut others = Vec::new();
        if self.security.nodes.as_ref().is_none_or(|nodes| nodes.mode < Mode::Require) {
            others.extend(
                self.cluster.iter().flat_map(|cluster| [("wal", cluster.wal_listen), ("raft", cluster.raft_listen)]),
            );
            if let Some(OneLeader { part: Part::Follows { listen }, .. }) = self.one_leader {
                others.push(("receiver", listen));
            }
        }
        others.extend(self.security.http.ports.iter().filter(|(name, address)| self.is_http_port_open(name, *address)));
        ports.extend(others.into_iter().map(|(name, address)| OpenPort { name: name.to_owned(), address }));
        ports.retain(|port| !port.address.ip().to_canonical().is_loopback());
        ports
    }
}
