//! The settings of the HTTP ports, and their defaults, which follow the listeners.

use std::net::SocketAddr;

use chronik_security::oauth::OidcClient;
use chronik_security::tls::{ClientCertificates, TlsFiles};
use chronik_state::backup::anonymous::Served;

use super::Config;
use super::security::ListenerConfig;

/// The keys of `[http]`. Unset ones follow the listeners.
#[derive(Clone, Debug, Default)]
pub struct HttpSecurity {
    /// The bound ports, by the names of their keys.
    pub ports: Vec<(&'static str, SocketAddr)>,
    /// Requests need TLS.
    pub tls: Option<bool>,
    /// Requests need credentials.
    pub authentication: Option<bool>,
    /// `/livez` and `/readyz` need neither TLS nor credentials.
    pub has_open_probes: bool,
    /// The API is served on all addresses of the port, or on none.
    pub api: Option<bool>,
    /// The console's files are not served.
    pub hides_console: bool,
    /// The node answers no search, neither over HTTP nor for other nodes.
    pub refuses_search: bool,
    /// The API serves requests without credentials, or refuses them.
    pub anonymous: Option<bool>,
    /// The listeners that all have to accept a login from another machine, by their names in upper case.
    pub login_listeners: Vec<String>,
    /// The API refuses all changes.
    pub read_only: bool,
    /// Further names in the header `Host`, in lower case. `*` stands for all, and `.example.com` for the names in a domain.
    pub allowed_hosts: Vec<String>,
    /// The scheme, host, port and path at which browsers reach the node, without a slash at the end.
    pub public_url: Option<String>,
    /// The console's registration at an identity provider.
    pub oidc: Option<OidcClient>,
    /// The responses of the Elasticsearch subset have the header `X-Elastic-Product`.
    pub has_elastic_product_header: bool,
}

/// The name of the schema registry's own port in [`HttpSecurity::ports`].
pub const SCHEMA_REGISTRY_PORT: &str = "schema_registry";
/// The name of the port that serves only searches.
pub const SEARCH_PORT: &str = "search_api";

impl Config {
    /// Returns the listeners whose credentials HTTP accepts. A client on this machine can reach each of them. For another one,
    /// a firewall may close some, so it has to satisfy all of `http.login_listeners`.
    pub fn http_listeners(&self, is_on_this_machine: bool) -> Vec<ListenerConfig> {
        let mut listeners = self.listeners();
        for listener in listeners.iter_mut().filter(|listener| !is_on_this_machine && listener.authenticates()) {
            listener.is_required_by_http = self.security.http.login_listeners.contains(&listener.name);
        }
        listeners
    }

    /// Returns whether the HTTP port at `address` demands credentials.
    pub fn http_authenticates(&self, address: SocketAddr) -> bool {
        let by_default = || !is_local(&address) && self.remote_clients_need(ListenerConfig::authenticates);
        self.security.http.authentication.unwrap_or_else(by_default)
    }

    /// Returns whether the API demands credentials. One listener that authenticates is enough: a listener that does not may be
    /// behind a firewall that the HTTP port is not behind.
    pub fn api_authenticates(&self) -> bool {
        let http = &self.security.http;
        let by_default =
            || http.authentication == Some(true) || self.listeners().iter().any(ListenerConfig::authenticates);
        http.anonymous.map_or_else(by_default, |is_anonymous| !is_anonymous)
    }

    /// Returns the requests that a listener or the API takes without credentials.
    pub fn anonymous_requests(&self) -> Served {
        match (self.listeners().iter().all(ListenerConfig::authenticates), self.has_open_api()) {
            (true, false) => Served::None,
            (true, true) if self.security.http.read_only => Served::Reads,
            _ => Served::All,
        }
    }

    fn has_open_api(&self) -> bool {
        self.security.http.api != Some(false) && !self.api_authenticates()
    }

    /// Returns whether the HTTP port with this name serves anything but probes without credentials.
    pub(super) fn is_http_port_open(&self, name: &str, address: SocketAddr) -> bool {
        match name {
            "metrics" => !self.http_authenticates(address),
            SCHEMA_REGISTRY_PORT | SEARCH_PORT => self.has_open_api(),
            _ => self.has_open_api() || !self.http_authenticates(address),
        }
    }

    /// Returns whether the HTTP port at `address` demands TLS.
    pub fn http_has_tls(&self, address: SocketAddr) -> bool {
        let is_needed =
            self.http_authenticates(address) || self.remote_clients_need(|listener| listener.protocol.has_tls());
        self.security.http.tls.unwrap_or(is_needed && !is_local(&address) && self.http_tls().is_some())
    }

    /// Returns the files of `[tls]`, or else of the first listener that has some, and whether HTTP asks for certificates.
    pub fn http_tls(&self) -> Option<(TlsFiles, ClientCertificates)> {
        let listeners = self.listeners();
        let files = listeners.iter().find_map(|listener| listener.tls.clone())?;
        let asks = listeners.iter().any(|listener| verifies_like(listener, &files));
        Some((files, if asks { ClientCertificates::Requested } else { ClientCertificates::None }))
    }

    /// Tells whether a listener has the property, and only listeners on loopback lack it.
    fn remote_clients_need(&self, property: fn(&ListenerConfig) -> bool) -> bool {
        let listeners = self.listeners();
        listeners.iter().any(property)
            && listeners.iter().all(|listener| property(listener) || listener.listen.iter().all(is_local))
    }
}

fn is_local(address: &SocketAddr) -> bool {
    address.ip().to_canonical().is_loopback()
}

/// Returns whether the listener accepts the client certificates that these files accept.
pub fn verifies_like(listener: &ListenerConfig, files: &TlsFiles) -> bool {
    let has_same_trust = |own: &TlsFiles| (&own.ca_file, &own.crl_file) == (&files.ca_file, &files.crl_file);
    listener.protocol.has_tls()
        && listener.client_certificates != ClientCertificates::None
        && listener.tls.as_ref().is_some_and(has_same_trust)
}

#[cfg(test)]
mod tests {
    use chronik_security::Protocol;
    use chronik_security::sasl::Mechanism;

    use super::*;
    use crate::config::security::SecurityConfig;

    fn config(protocol: Protocol, client_certificates: ClientCertificates) -> Config {
        let files = TlsFiles {
            cert_file: "crt".into(),
            key_file: "key".into(),
            ca_file: Some("ca".into()),
            ..Default::default()
        };
        let (tls, mechanisms) = (protocol.has_tls().then_some(files), Mechanism::ALL.to_vec());
        let security = SecurityConfig { protocol, tls, client_certificates, mechanisms, ..SecurityConfig::default() };
        Config { security, ..Config::default() }
    }

    #[test]
    fn beyond_loopback_http_demands_what_the_listeners_demand() {
        let (remote, local) = (([0, 0, 0, 0], 6092).into(), ([127, 0, 0, 1], 6092).into());
        for (protocol, certificates, expected) in [
            (Protocol::Plaintext, ClientCertificates::None, (false, false)),
            (Protocol::Ssl, ClientCertificates::Requested, (true, false)),
            (Protocol::Ssl, ClientCertificates::Required, (true, true)),
            (Protocol::SaslPlaintext, ClientCertificates::None, (false, true)),
            (Protocol::SaslSsl, ClientCertificates::None, (true, true)),
        ] {
            let mut config = config(protocol, certificates);
            assert_eq!((config.http_has_tls(remote), config.http_authenticates(remote)), expected, "{protocol:?}");
            assert!(!config.http_has_tls(local) && !config.http_authenticates(local));
            config.security.http.ports = vec![("http", remote), ("metrics", local)];
            let open: Vec<_> = config.open_ports().into_iter().map(|port| port.name).collect();
            assert_eq!(open.join(" "), if expected.1 { "" } else { "kafka http" });
        }
    }
}
