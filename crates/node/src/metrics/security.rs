//! Metrics of listeners and authentication.

use std::sync::atomic::Ordering::Relaxed;

use chronik_kafka::listeners::ClientListeners;
use chronik_runtime::config::Config;

use super::catalogue::{AUTHENTICATIONS, CERTIFICATE_EXPIRY, CONNECTIONS, OPEN_PORTS};
use super::text::Text;

pub(super) fn security(text: &mut Text, config: &Config, listeners: &ClientListeners) {
    let listeners: &[_] = listeners;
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
    let state = if config.security.is_insecure { "acknowledged" } else { "unacknowledged" };
    text.family(&OPEN_PORTS).sample(&[state], config.open_ports().len() as f64);
}
