//! The HTTP ports: taken before the node begins, served once it is up.

use chronik_admin::{Access, Port, Surface};
use chronik_config::{Code, HttpAddresses, Problem, unusable_file};
use chronik_node::{Config, Observer};
use tracing::warn;

/// Ports that are taken.
pub(crate) struct Ports {
    taken: Vec<Port>,
    /// Where HTTP is served, for the start card.
    pub(crate) told: String,
}

impl Ports {
    /// Takes the ports, and notes them in `config`. One that nobody asked for is done without if it cannot be had.
    ///
    /// # Errors
    /// What cannot be had that somebody asked for.
    pub(crate) fn take(http: &HttpAddresses, config: &mut Config) -> Result<Ports, Problem> {
        let mut ports = Ports { taken: Vec::new(), told: "off".to_owned() };
        if let Some(address) = http.main {
            let access = Access::of(config, address).map_err(|error| unusable_file(&error))?;
            let summary = access.summary();
            match Port::bind(address, Surface::Whole, access) {
                Ok(port) => {
                    let bound = port.address().unwrap_or(address);
                    config.security.http.ports.push(("http", bound));
                    ports.told = format!("{bound}{summary}");
                    ports.taken.push(port);
                }
                Err(error) if http.is_explicit => return Err(refused(address, &error, "http")),
                Err(error) => {
                    warn!("HTTP is off: cannot listen on {address} ({error}); set `http` in [node.addresses] to another port");
                    ports.told = format!("off: cannot listen on {address}");
                }
            }
        }
        if let Some(address) = http.metrics {
            let access = Access::of(config, address).map_err(|error| unusable_file(&error))?;
            let summary = access.summary();
            let port = Port::bind(address, Surface::Metrics, access).map_err(|error| refused(address, &error, "metrics"))?;
            let told = port.address().unwrap_or(address);
            config.security.http.ports.push(("metrics", told));
            ports.told.push_str(&format!("; metrics only: {told}{summary}"));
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

fn refused(address: std::net::SocketAddr, error: &std::io::Error, key: &str) -> Problem {
    Problem::error(Code::Listen, format!("cannot listen on {address} for HTTP: {error}"))
        .why(format!("`{key}` in [node.addresses] requires this port"))
        .fix(match key {
            // It is served whether the rest of HTTP is or not.
            "metrics" => "stop the process that uses the port, choose another port, or remove `metrics`",
            _ => "stop the process that uses the port, choose another port, or set `enabled = false` in [http]",
        })
}
