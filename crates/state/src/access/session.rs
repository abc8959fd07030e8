//! The requests that a SASL connection may send in each phase, and the end of its session (KIP-43, KIP-152, KIP-368).
//!
//! ```text
//!   New ──handshake──▶ Exchanging ──complete──▶ LoggedIn ──handshake──▶ Exchanging (same mechanism and principal)
//! ```
//! Every failure is final: a connection has one attempt.

use super::Principal;

/// A request, as far as a session tells requests apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestKind {
    /// ApiVersions.
    ApiVersions,
    /// SaslHandshake.
    Handshake,
    /// SaslAuthenticate.
    Authenticate,
    /// Every other API.
    Other,
}

/// The reason why a connection ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SessionError {
    #[error("the client sent a request without a completed SASL login")]
    NotLoggedIn,
    #[error("the session has expired, and the client has not logged in again")]
    Expired,
    #[error("a client must keep its mechanism when it logs in again")]
    OtherMechanism,
    #[error("a client must keep its principal when it logs in again")]
    OtherPrincipal,
}

/// The SASL state of one connection.
#[derive(Debug, Default)]
pub struct Session {
    phase: Phase,
    mechanism: Option<&'static str>,
    principal: Option<Principal>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    New,
    Exchanging,
    LoggedIn {
        expiry_ms: Option<i64>,
    },
    Failed,
}

impl Session {
    /// # Errors
    /// The request is not served, and the connection ends.
    pub fn admit(&self, request: RequestKind, now_ms: i64) -> Result<(), SessionError> {
        match (self.phase, request) {
            (Phase::New | Phase::LoggedIn { .. }, RequestKind::ApiVersions | RequestKind::Handshake) => Ok(()),
            (Phase::LoggedIn { expiry_ms: Some(expiry_ms) }, _) if now_ms >= expiry_ms => Err(SessionError::Expired),
            (Phase::LoggedIn { .. }, _) | (Phase::Exchanging, RequestKind::Authenticate) => Ok(()),
            _ => Err(SessionError::NotLoggedIn),
        }
    }

    /// Starts an exchange.
    ///
    /// # Errors
    /// An earlier login of this connection had another mechanism.
    pub fn begin(&mut self, mechanism: &'static str) -> Result<(), SessionError> {
        if *self.mechanism.get_or_insert(mechanism) != mechanism {
            self.fail();
            return Err(SessionError::OtherMechanism);
        }
        self.phase = Phase::Exchanging;
        Ok(())
    }

    /// Ends an exchange that has proven `principal`. Returns the lifetime of the session: the shortest of `limits_ms`.
    ///
    /// # Errors
    /// An earlier login of this connection had another principal.
    pub fn complete(
        &mut self,
        principal: &Principal,
        limits_ms: [Option<i64>; 2],
        now_ms: i64,
    ) -> Result<Option<i64>, SessionError> {
        if self.principal.get_or_insert_with(|| principal.clone()) != principal {
            self.fail();
            return Err(SessionError::OtherPrincipal);
        }
        // A client reads 0 as unlimited, and Java's client converts the value to nanoseconds.
        let lifetime_ms = limits_ms.into_iter().flatten().min().map(|ms| ms.clamp(1, i64::MAX / 4_000_000));
        self.phase = Phase::LoggedIn { expiry_ms: lifetime_ms.map(|ms| now_ms.saturating_add(ms)) };
        Ok(lifetime_ms)
    }

    /// Ends the session for good.
    pub fn fail(&mut self) {
        self.phase = Phase::Failed;
    }

    /// Tells whether the last exchange has succeeded.
    pub fn is_logged_in(&self) -> bool {
        matches!(self.phase, Phase::LoggedIn { .. })
    }

    /// Tells whether the connection ends after the current response.
    pub fn has_failed(&self) -> bool {
        self.phase == Phase::Failed
    }
}

#[cfg(test)]
mod tests {
    use super::RequestKind::{ApiVersions, Authenticate, Handshake, Other};
    use super::*;

    fn admitted(session: &Session, now_ms: i64) -> Vec<RequestKind> {
        [ApiVersions, Handshake, Authenticate, Other]
            .into_iter()
            .filter(|kind| session.admit(*kind, now_ms).is_ok())
            .collect()
    }

    #[test]
    fn requests_are_served_only_between_a_login_and_its_expiry() {
        let (mut session, alice) = (Session::default(), Principal::user("alice"));
        assert_eq!(admitted(&session, 0), [ApiVersions, Handshake]);
        for start_ms in [0, 1000] {
            session.begin("PLAIN").unwrap();
            assert_eq!(admitted(&session, start_ms), [Authenticate]);
            assert_eq!(session.complete(&alice, [Some(500), Some(100)], start_ms), Ok(Some(100)));
            assert_eq!(session.admit(Other, start_ms + 99), Ok(()));
            assert_eq!(admitted(&session, start_ms + 100), [ApiVersions, Handshake]);
        }
        assert_eq!(session.begin("OAUTHBEARER"), Err(SessionError::OtherMechanism));
        assert_eq!(admitted(&session, 0), []);
    }

    #[test]
    fn a_connection_keeps_its_principal() {
        let mut session = Session::default();
        session.begin("PLAIN").unwrap();
        assert_eq!(session.complete(&Principal::user("alice"), [None; 2], 0), Ok(None));
        session.begin("PLAIN").unwrap();
        assert_eq!(session.complete(&Principal::user("bob"), [None; 2], 0), Err(SessionError::OtherPrincipal));
        assert_eq!(admitted(&session, 0), []);
    }
}
