//! SaslHandshake (key 17), versions 0 and 1, and SaslAuthenticate (key 36), versions 0 to 2.
//!
//! Errors: UNSUPPORTED_SASL_MECHANISM and SASL_AUTHENTICATION_FAILED, after which the connection ends. A listener without
//! SASL answers ILLEGAL_SASL_STATE, so that a client that is configured for SASL fails at once with a reason.
//!
//! KIP-43, KIP-152, KIP-368.

pub(crate) mod handshake {
    use chronik_wire::messages::{SaslHandshakeRequest, SaslHandshakeResponse};
    use chronik_wire::{ErrorCode, message};
    use tracing::warn;

    use crate::api::security::SecurityApis;
    use crate::errors::BadRequest;
    use crate::log_limiter::Event;
    use crate::reply::Reply;
    use crate::request::Request;
    use crate::request::serves;

    serves!(SaslHandshake, SecurityApis, Open);

    async fn handle(request: Request<'_, SecurityApis>) -> Result<Reply, BadRequest> {
        let body: SaslHandshakeRequest = request.decode()?;
        let (apis, version) = (request.apis, request.version());
        let listener = apis.listeners.of(request.connection);
        // The command line asks with an empty name whether a listener has SASL.
        if request.connection.sasl.is_none() && !body.mechanism.is_empty() {
            apis.log_limiter.count(Event::Sasl, || {
                let mechanism: String = body.mechanism.chars().take(32).collect();
                warn!(peer = %request.connection.peer, client = request.client_id(), mechanism,
                    "a client requests SASL, but this listener has no SASL. Fix: set `security.protocol={}` in the client",
                    listener.config.protocol.name());
            });
        }
        let error = apis.authenticator.sasl_handshake(request.connection, &body.mechanism, version).err();
        error.inspect(|_| request.connection.note_failure());
        request.reply(&message!(SaslHandshakeResponse {
            error_code: error.unwrap_or(ErrorCode::None).code(),
            mechanisms: listener.mechanisms.iter().map(|mechanism| mechanism.name().into()).collect(),
        }))
    }
}

pub(crate) mod authenticate {
    use chronik_wire::message;
    use chronik_wire::messages::{SaslAuthenticateRequest, SaslAuthenticateResponse};

    use crate::api::security::SecurityApis;
    use crate::errors::BadRequest;
    use crate::reply::Reply;
    use crate::request::Request;
    use crate::request::serves;

    serves!(SaslAuthenticate, SecurityApis, Open);

    async fn handle(request: Request<'_, SecurityApis>) -> Result<Reply, BadRequest> {
        let body: SaslAuthenticateRequest = request.decode()?;
        let mut response = message!(SaslAuthenticateResponse { error_message: None });
        match request.apis.authenticator.sasl_authenticate(request.connection, &body.auth_bytes).await {
            Ok(challenge) => {
                response.auth_bytes = challenge.message.into();
                response.session_lifetime_ms =
                    challenge.session_lifetime_ms.filter(|_| request.version() >= 1).unwrap_or(0);
            }
            Err(failure) => {
                request.connection.note_failure();
                (response.error_code, response.error_message) = (failure.code.code(), failure.message.map(Into::into));
            }
        }
        request.reply(&response)
    }
}
