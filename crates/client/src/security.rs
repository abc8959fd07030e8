//! The TLS and SASL settings of a client, and the reasons for which a client and a broker refuse each other.

use std::io::{self, ErrorKind};
use std::sync::Arc;

use chronik_security::rustls::pki_types::ServerName;
use chronik_security::rustls::{self, ClientConfig};

use crate::{ClientError, Sasl};

/// The default is PLAINTEXT.
#[derive(Clone, Debug, Default)]
pub struct Security {
    pub tls: Option<Arc<ClientConfig>>,
    pub sasl: Option<Arc<Sasl>>,
}

/// A failed TLS handshake or login.
#[derive(Debug, thiserror::Error)]
pub enum AccessError {
    #[error("the listener requires TLS")]
    TlsRequired,
    #[error("the broker closed the connection during the TLS handshake")]
    HandshakeClosed,
    #[error("TLS failed: {0}")]
    Tls(rustls::Error),
    #[error("the listener requires a SASL login with one of {offered}")]
    SaslRequired { offered: String },
    #[error("the listener does not use SASL")]
    SaslUnexpected,
    #[error("the listener does not offer {wanted}, only {offered}")]
    Mechanism { wanted: &'static str, offered: String },
    #[error("the login {attempt} failed: {reason}")]
    Login { attempt: String, reason: String },
    #[error("the broker did not prove that it knows the password")]
    BrokerProof,
    #[error("cannot get a token from {0}")]
    Token(String),
}

impl AccessError {
    /// Whether a retry is useless. A broker or an identity provider that restarts causes the other errors too.
    pub(crate) fn is_final(&self) -> bool {
        !matches!(self, AccessError::HandshakeClosed | AccessError::Token(_))
    }
}

impl From<io::Error> for ClientError {
    fn from(error: io::Error) -> ClientError {
        error.downcast::<rustls::Error>().map_or_else(ClientError::Io, |error| AccessError::Tls(error).into())
    }
}

impl ClientError {
    /// Whether the peer has closed the connection.
    pub(crate) fn is_closed(&self) -> bool {
        let kinds = [ErrorKind::UnexpectedEof, ErrorKind::ConnectionReset, ErrorKind::BrokenPipe];
        matches!(self, ClientError::Io(error) if kinds.contains(&error.kind()))
    }
}

/// Returns the name that the certificate of the broker at `host:port` must contain.
pub fn server_name(address: &str) -> io::Result<ServerName<'static>> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
    ServerName::try_from(host.to_owned()).map_err(|error| io::Error::new(ErrorKind::InvalidInput, error))
}
