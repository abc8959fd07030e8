//! Kafka's way to renew certificates: a client sets `listener.name.NAME.ssl.keystore.location` or
//! `ssl.truststore.location` of a broker to the file that the listener already uses.
//!
//! A listener follows its files by itself. The request only checks them, and is not stored in the metadata.

use std::path::Path;

use chronik_security::tls::Certificates;
use chronik_state::metadata::record::{ConfigResource, ConfigResourceKind};
use chronik_wire::ErrorCode;

use crate::errors::Failure;
use crate::listeners::Listener;

/// The listeners of one node.
#[derive(Clone, Copy)]
pub(super) struct Stores<'a> {
    pub(super) node_id: i32,
    pub(super) listeners: &'a [Listener],
}

impl Stores<'_> {
    /// Returns whether setting this config asks for a reload.
    ///
    /// # Errors
    /// If it does, and the files cannot be used.
    pub(super) async fn is_reload(self, resource: &ConfigResource, name: &str, value: &str) -> Result<bool, Failure> {
        let is_own = resource.kind == ConfigResourceKind::Broker && resource.name == self.node_id.to_string();
        let named = name.strip_prefix("listener.name.").and_then(|rest| rest.split_once('.')).filter(|_| is_own);
        let Some((listener, config)) = named else { return Ok(false) };
        let listener = self.listeners.iter().find(|own| own.config.name.eq_ignore_ascii_case(listener));
        let listener = listener.map(|listener| &listener.config).filter(|listener| listener.protocol.has_tls());
        let Some((Some(files), clients)) = listener.map(|own| (own.tls.clone(), own.client_certificates)) else {
            return Ok(false);
        };
        let in_use = match config {
            "ssl.keystore.location" => Some(files.cert_file.as_path()),
            "ssl.truststore.location" => files.ca_file.as_deref(),
            _ => None,
        };
        if in_use != Some(Path::new(value.trim())) {
            return Ok(false);
        }
        // Decrypting a key store takes too long for a reactor.
        let check = move || Certificates::read(&files, clients).map(drop).map_err(|error| error.to_string());
        let checked = tokio::task::spawn_blocking(check).await.unwrap_or_else(|error| Err(error.to_string()));
        checked.map(|()| true).map_err(|why| Failure {
            code: ErrorCode::InvalidRequest,
            message: Some(format!("Cannot reload {name}: {why}")),
        })
    }
}
