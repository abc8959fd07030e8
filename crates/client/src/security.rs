//! The TLS and SASL settings of a client, and the reasons for which a client and a broker refuse each other.

use std::io::{self, ErrorKind};
use std::sync::Arc;

use chronik_security::rustls::ClientConfig;
use chronik_security::rustls::pki_types::ServerName;

use crate::Sasl;

/// The default is PLAINTEXT.
#[derive(Clone, Debug, Default)]
pub struct Security {
    pub tls: Option<Arc<ClientConfig>>,
    pub sasl: Option<Arc<Sasl>>,
}

/// Returns the name that the certificate of the broker at `host:port` must contain.
pub fn server_name(address: &str) -> io::Result<ServerName<'static>> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
    ServerName::try_from(host.to_owned()).map_err(|error| io::Error::new(ErrorKind::InvalidInput, error))
}
