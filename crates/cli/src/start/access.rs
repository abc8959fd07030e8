//! The lines of the start card that say which clients may connect.

use chronik_config::Address;
use chronik_node::{Advertise, Config, DEFAULT_LISTENER, ListenerConfig};
use chronik_security::nodes::Mode;
use chronik_security::tls::ClientCertificates;

/// Returns one line for each listener, and a last one if other machines need no authentication.
pub(super) fn lines(config: &Config) -> Vec<String> {
    let mut lines: Vec<_> = config.listeners().iter().map(|listener| line(config, listener)).collect();
    lines.extend(config.security.nodes.as_ref().map(|nodes| match nodes.mode {
        Mode::Require => "nodes: TLS, with a certificate and the cluster secret".to_owned(),
        _ => "nodes: TLS or plain, until `between_nodes` is \"require\"".to_owned(),
    }));
    let mut open: Vec<_> = config.open_ports().into_iter().map(|port| port.name).collect();
    open.dedup();
    match (open.join(", "), config.security.is_insecure) {
        (open, _) if open.is_empty() => {}
        (open, true) => lines.push(format!("open to other machines without authentication, as acknowledged: {open}")),
        (open, false) => lines.push(format!(
            "OPEN to other machines without authentication: {open}. See docs/operate/security.md, or accept it with --insecure"
        )),
    }
    lines
}

fn line(config: &Config, listener: &ListenerConfig) -> String {
    let mechanisms = config.security.mechanisms_of(listener);
    let mechanisms = mechanisms.iter().map(|mechanism| mechanism.name()).collect::<Vec<_>>().join(", ");
    let needs_certificate = listener.protocol.has_tls() && listener.client_certificates == ClientCertificates::Required;
    let clients = match (listener.protocol.has_sasl(), needs_certificate) {
        (true, true) => format!("clients with a certificate and a login by {mechanisms}"),
        (true, false) => format!("clients with a login by {mechanisms}"),
        (false, true) => "clients with a certificate".to_owned(),
        (false, false) => "every client".to_owned(),
    };
    let protocol = listener.protocol.name();
    if listener.name == DEFAULT_LISTENER {
        return format!("kafka: {protocol}, {clients}");
    }
    let address = match &listener.advertise {
        Advertise::Fixed { host, port } => Address { host: Some(host.clone()), port: Some(*port) }.to_string(),
        Advertise::FollowConnection => listener.listen.first().map(ToString::to_string).unwrap_or_default(),
    };
    format!("{} at {address}: {protocol}, {clients}", listener.name)
}
