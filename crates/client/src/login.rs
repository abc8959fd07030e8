//! A SASL login without I/O, for any kind of socket. A re-authentication (KIP-368) is the same exchange.

use std::fmt;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use chronik_security::Secret;
use chronik_security::oauth::TokenSource;
use chronik_security::sasl::Mechanism;
use chronik_security::scram::{Hash, ScramClient, ServerSignature, new_nonce};
use chronik_wire::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};
use chronik_wire::{ErrorCode, Versions, encode_request, message};

use crate::response::decode_answer;
use crate::{AccessError, ClientError, code_text};

/// From version 1 on, the SASL messages travel in SaslAuthenticate requests.
pub(crate) const HANDSHAKE: i16 = 1;
/// No other request is in flight during a login.
const CORRELATION_ID: i32 = i32::MAX;

/// A mechanism with its credentials.
#[derive(Debug)]
pub enum Sasl {
    Plain { user: String, password: Secret },
    Scram { hash: Hash, user: String, password: Secret, salted: SaltedPassword },
    OauthBearer { source: Box<TokenSource>, extensions: Vec<(String, String)> },
}

/// Keeps the result of PBKDF2, which takes milliseconds, for further connections.
#[derive(Default)]
pub struct SaltedPassword(Mutex<Salted>);

#[derive(Default)]
struct Salted {
    salt: Vec<u8>,
    iterations: u32,
    password: Vec<u8>,
}

/// One login. The caller sends each [`request`](Login::request) and passes its answer to [`receive`](Login::receive).
pub struct Login<'a> {
    sasl: &'a Sasl,
    version: i16,
    began: Instant,
    has_mechanism: bool,
    /// The next SASL message of the client.
    message: String,
    expected: Expected<'a>,
    renew_at: Option<Instant>,
}

/// The next SASL message of the broker.
enum Expected<'a> {
    Challenge { client: ScramClient, hash: Hash, password: &'a Secret, salted: &'a SaltedPassword },
    Signature(ServerSignature),
    Empty,
    Refusal,
    Nothing,
}

impl Sasl {
    pub fn scram(hash: Hash, user: &str, password: Secret) -> Sasl {
        Sasl::Scram { hash, user: user.to_owned(), password, salted: SaltedPassword::default() }
    }

    pub fn mechanism(&self) -> Mechanism {
        match self {
            Sasl::Plain { .. } => Mechanism::Plain,
            Sasl::Scram { hash, .. } => Mechanism::Scram(*hash),
            Sasl::OauthBearer { .. } => Mechanism::OauthBearer,
        }
    }
}

impl<'a> Login<'a> {
    /// The versions of SaslAuthenticate. Version 1 reports the lifetime of the session.
    pub const VERSIONS: Versions = Versions::new(0, 1);

    /// Gets a token, if the mechanism needs one. `version` is one of [`Login::VERSIONS`].
    pub async fn begin(sasl: &'a Sasl, version: i16) -> Result<Login<'a>, AccessError> {
        let (message, expected) = match sasl {
            Sasl::Plain { user, password } => (format!("\0{user}\0{}", password.expose()), Expected::Empty),
            Sasl::Scram { hash, user, password, salted } => {
                let client = ScramClient::new(*hash, user, new_nonce());
                (client.first(), Expected::Challenge { client, hash: *hash, password, salted })
            }
            Sasl::OauthBearer { source, extensions } => {
                let token = Box::pin(source.token()).await.map_err(AccessError::Token)?;
                let extensions: String = extensions.iter().map(|(name, value)| format!("{name}={value}\x01")).collect();
                (format!("n,,\x01auth=Bearer {}\x01{extensions}\x01", token.expose()), Expected::Empty)
            }
        };
        Ok(Login { sasl, version, began: Instant::now(), has_mechanism: false, message, expected, renew_at: None })
    }

    /// Returns the next frame with its length, or none when the login has succeeded.
    pub fn request(&self, client_id: &str) -> Result<Option<BytesMut>, ClientError> {
        let mut frame = BytesMut::new();
        if matches!(self.expected, Expected::Nothing) {
            return Ok(None);
        } else if self.has_mechanism {
            let request = message!(SaslAuthenticateRequest { auth_bytes: self.message.clone().into() });
            encode_request(&mut frame, CORRELATION_ID, Some(client_id), &request, self.version)?;
        } else {
            let request = message!(SaslHandshakeRequest { mechanism: self.sasl.mechanism().name().into() });
            encode_request(&mut frame, CORRELATION_ID, Some(client_id), &request, HANDSHAKE)?;
        }
        Ok(Some(frame))
    }

    /// Takes an answer without its length.
    pub fn receive(&mut self, frame: Bytes) -> Result<(), ClientError> {
        match std::mem::replace(&mut self.has_mechanism, true) {
            false => Ok(self.check_mechanism(&decode_answer(frame, HANDSHAKE, CORRELATION_ID)?)?),
            true => Ok(self.advance(&decode_answer(frame, self.version, CORRELATION_ID)?)?),
        }
    }

    /// Returns the middle of the session; none if it never ends. The second half is left for requests in flight.
    pub fn renew_at(&self) -> Option<Instant> {
        self.renew_at
    }

    fn check_mechanism(&self, response: &SaslHandshakeResponse) -> Result<(), AccessError> {
        match ErrorCode::from_code(response.error_code) {
            Some(ErrorCode::None) => Ok(()),
            Some(ErrorCode::IllegalSaslState) => Err(AccessError::SaslUnexpected),
            Some(ErrorCode::UnsupportedSaslMechanism) => {
                Err(AccessError::Mechanism { wanted: self.sasl.mechanism().name(), offered: offered(response) })
            }
            _ => Err(self.refused(code_text(response.error_code, None))),
        }
    }

    fn advance(&mut self, response: &SaslAuthenticateResponse) -> Result<(), AccessError> {
        if response.error_code != 0 {
            return Err(self.refused(code_text(response.error_code, response.error_message.as_deref())));
        }
        let answer = &response.auth_bytes[..];
        match std::mem::replace(&mut self.expected, Expected::Nothing) {
            Expected::Challenge { client, hash, password, salted } => {
                let proof = client.prove_salted(answer, |salt, iterations| salted.of(hash, password, salt, iterations));
                let (message, signature) = proof.map_err(|_| AccessError::BrokerProof)?;
                (self.message, self.expected) = (message, Expected::Signature(signature));
            }
            Expected::Signature(signature) => signature.check(answer).map_err(|_| AccessError::BrokerProof)?,
            Expected::Empty if answer.is_empty() => {}
            // The client acknowledges the refusal of a token, and then gets the error (RFC 7628, section 3.2.3).
            Expected::Empty => (self.message, self.expected) = ("\x01".to_owned(), Expected::Refusal),
            Expected::Refusal | Expected::Nothing => return Err(self.refused("the broker gave no reason".to_owned())),
        }
        let lifetime_ms = u64::try_from(response.session_lifetime_ms).ok().filter(|ms| *ms > 0);
        self.renew_at = lifetime_ms.and_then(|ms| self.began.checked_add(Duration::from_millis(ms / 2)));
        // Apache Kafka refuses a re-authentication within a second of the last one.
        self.renew_at = self.renew_at.map(|at| at.max(Instant::now() + Duration::from_secs(1)));
        Ok(())
    }

    fn refused(&self, reason: String) -> AccessError {
        let mechanism = self.sasl.mechanism().name();
        let attempt = match self.sasl {
            Sasl::Plain { user, .. } | Sasl::Scram { user, .. } => format!("of `{user}` with {mechanism}"),
            Sasl::OauthBearer { .. } => format!("with {mechanism}"),
        };
        AccessError::Login { attempt, reason }
    }
}

impl SaltedPassword {
    fn of(&self, hash: Hash, password: &Secret, salt: &[u8], iterations: u32) -> Vec<u8> {
        let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if kept.salt != salt || kept.iterations != iterations {
            *kept =
                Salted { salt: salt.to_vec(), iterations, password: hash.salted_password(password, salt, iterations) };
        }
        kept.password.clone()
    }
}

impl fmt::Debug for SaltedPassword {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("[hidden]")
    }
}

/// Returns the mechanisms of a listener as one text.
pub(crate) fn offered(response: &SaslHandshakeResponse) -> String {
    response.mechanisms.iter().map(|name| name.as_str()).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(text: &str) -> SaslAuthenticateResponse {
        message!(SaslAuthenticateResponse { auth_bytes: text.to_owned().into() })
    }

    #[tokio::test]
    async fn a_broker_that_does_not_know_the_password_is_refused() {
        let sasl = Sasl::scram(Hash::Sha256, "alice", Secret::new("pencil"));
        for signature in ["", "v=AAAA"] {
            let mut login = Login::begin(&sasl, 1).await.unwrap();
            let challenge = format!("r={}x,s=c2FsdA==,i=4096", login.message.split_once(",r=").unwrap().1);
            login.advance(&answer(&challenge)).unwrap();
            assert!(matches!(login.advance(&answer(signature)), Err(AccessError::BrokerProof)));
        }
        let mut login = Login::begin(&sasl, 1).await.unwrap();
        assert!(matches!(login.advance(&answer("")), Err(AccessError::BrokerProof)), "success without a challenge");
        assert!(!format!("{sasl:?}").contains("pencil"));
    }
}
