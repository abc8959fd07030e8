//! Metrics of listeners and authentication.

use std::sync::atomic::Ordering::Relaxed;

use super::catalogue::{AUTHENTICATIONS, CERTIFICATE_EXPIRY, CONNECTIONS, OPEN_PORTS};
use super::text::Text;
use crate::node::Node;

pub(super) fn security(text: &mut Text, node: &Node) {
    let listeners: &[_] = &node.listeners;
    let mut connections = text.family(&CONNECTIONS);
    for listener in listeners {
        connections.sample(&[&listener.config.name], listener.connections.load(Relaxed) as f64);
    }
    let mut authentications = text.family(&AUTHENTICATIONS);
    for listener in listeners {
        authentications.sample(&[&listener.config.name, "ok"], listener.logins.value() as f64);
        authentications.sample(&[&listener.config.name, "error"], listener.failed_logins.value() as f64);
    }
    let mut expiry = text.family(&CERTIFICATE_EXPIRY);
    for listener in listeners {
        if let Some(certificates) = &listener.certificates {
            expiry.sample(&[&listener.config.name], certificates.expiry_unix_seconds() as f64);
        }
    }
    let state = if node.config.security.is_insecure { "acknowledged" } else { "unacknowledged" };
    text.family(&OPEN_PORTS).sample(&[state], node.config.open_ports().len() as f64);
}
