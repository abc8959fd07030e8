//! The HTTP ports: taken before the node begins, served once it is up.

use std::net::SocketAddr;

use chronik_admin::{Access, Port, Surface};
use chronik_config::{Address, Code, HttpAddresses, Problem, unusable_file};
use chronik_node::config::http::{SCHEMA_REGISTRY_PORT, SEARCH_PORT};
use chronik_node::{Advertise, Config, Observer};
use tracing::warn;

/// Ports that are taken.
pub(crate) struct Ports {
    taken: Vec<Port>,
    /// Where HTTP is served, for the start card.
    pub(crate) told: String,
    /// The URL of the console, if it is served.
    pub(crate) console: Option<String>,
}

impl Ports {
    /// Takes the ports, and notes them in `config`. One that nobody asked for is done without if it cannot be had.
    ///
    /// # Errors
    /// What cannot be had that somebody asked for.
    pub(crate) fn take(http: &HttpAddresses, config: &mut Config) -> Result<Ports, Problem> {
        let mut ports = Ports { taken: Vec::new(), told: "off".to_owned(), console: None };
        if let Some(address) = http.main {
            let access = Access::of(config, address).map_err(|error| unusable_file(&error))?;
            let (summary, scheme) = (access.summary(), access.scheme());
            match Port::bind(address, Surface::Whole, access) {
                Ok(port) => {
                    let bound = port.address().unwrap_or(address);
                    config.security.http.ports.push(("http", bound));
                    ports.told = format!("{bound}{summary}");
                    ports.console = console_url(config, scheme, bound);
                    ports.taken.push(port);
                }
                Err(error) if http.is_explicit => return Err(refused(address, &error, "http")),
                Err(error) => {
                    warn!("HTTP is off: cannot listen on {address} ({error}); set `http` in [node.addresses] to another port");
                    ports.told = format!("off: cannot listen on {address}");
                }
            }
        }
        let further = [
            (http.metrics, Surface::Metrics, "metrics", "metrics"),
            (http.schema_registry, Surface::SchemaRegistry, SCHEMA_REGISTRY_PORT, "schema registry"),
            (http.search, Surface::Search, SEARCH_PORT, "search"),
        ];
        for (address, surface, key, service) in further {
            let Some(address) = address else { continue };
            let access = Access::of(config, address).map_err(|error| unusable_file(&error))?;
            let summary = access.summary();
            let port = Port::bind(address, surface, access).map_err(|error| refused(address, &error, key))?;
            let told = port.address().unwrap_or(address);
            config.security.http.ports.push((key, told));
            ports.told.push_str(&format!("; {service} only: {told}{summary}"));
            ports.taken.push(port);
        }
        Ok(ports)
    }

    /// Serves them from here on.
    pub(crate) fn serve(&mut self, observer: &Observer) {
        let taken = std::mem::take(&mut self.taken);
        if taken.is_empty() {
            return;
        }
        if let Err(error) = chronik_admin::spawn(taken, observer.clone()) {
            warn!("HTTP is off: the system could not create a thread: {error}");
        }
    }
}

/// Returns the address that works in a browser beside the person who reads the start card.
fn console_url(config: &Config, scheme: &str, bound: SocketAddr) -> Option<String> {
    let http = &config.security.http;
    let host = match &config.advertise {
        // The certificate has this name.
        Advertise::Fixed { host, .. } if scheme == "https" && bound.ip().is_unspecified() => host.clone(),
        _ if bound.ip().is_unspecified() || bound.ip() == std::net::Ipv4Addr::LOCALHOST => "localhost".to_owned(),
        _ => bound.ip().to_string(),
    };
    let own = format!("{scheme}://{}", Address { host: Some(host), port: Some(bound.port()) });
    (http.api != Some(false) && !http.hides_console).then(|| format!("{}/console/", http.public_url.as_ref().unwrap_or(&own)))
}

fn refused(address: SocketAddr, error: &std::io::Error, key: &str) -> Problem {
    Problem::error(Code::Listen, format!("cannot listen on {address} for HTTP: {error}"))
        .why(format!("`{key}` in [node.addresses] requires this port"))
        .fix(match key {
            // It is served whether the rest of HTTP is or not.
            "metrics" => "stop the process that uses the port, choose another port, or remove `metrics`",
            SCHEMA_REGISTRY_PORT => "stop the process that uses the port, choose another port, or remove `schema_registry`",
            SEARCH_PORT => "stop the process that uses the port, choose another port, or remove `search_api` and --search-port",
            _ => "stop the process that uses the port, choose another port, or set `enabled = false` in [http]",
        })
}
