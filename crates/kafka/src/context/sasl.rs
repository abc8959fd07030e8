//! The SASL state of one connection. `authentication/sasl.rs` runs the exchange.

use chronik_runtime::clock::steady_ms;
use chronik_security::sasl::{LoginError, Mechanism};
use chronik_security::scram::{ScramServer, Verifier};
use chronik_state::access::Principal;
use chronik_state::access::session::{RequestKind, Session, SessionError};
use chronik_wire::ApiKey;

/// The SASL state of a connection.
#[derive(Default)]
pub(crate) struct Sasl {
    pub session: Session,
    /// After SaslHandshake version 0, messages have a length but no Kafka header.
    pub(crate) has_bare_messages: bool,
    /// Of the last handshake.
    pub(crate) mechanism: Option<Mechanism>,
    pub(crate) exchange: Option<(Mechanism, Awaited)>,
    pub(crate) claimed_user: Option<String>,
}

/// The client's next message.
pub(crate) enum Awaited {
    First,
    /// With the verifier whose salt the client has got.
    Proof(ScramServer, Principal, Box<Verifier>),
    /// The client has been told that its token is invalid, and confirms that.
    Confirmation(LoginError),
}

impl Sasl {
    /// Checks whether the request in `frame` may be served now.
    pub(crate) fn admit(&self, frame: &[u8]) -> Result<(), SessionError> {
        let kind = match frame.first_chunk().and_then(|key| ApiKey::from_code(i16::from_be_bytes(*key))) {
            Some(ApiKey::ApiVersions) => RequestKind::ApiVersions,
            Some(ApiKey::SaslHandshake) => RequestKind::Handshake,
            Some(ApiKey::SaslAuthenticate) => RequestKind::Authenticate,
            _ => RequestKind::Other,
        };
        self.session.admit(kind, steady_ms())
    }
}
