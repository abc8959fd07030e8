//! A JSON Web Key Set (RFC 7517), and the check of a token with it.

use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::jwk::{AlgorithmParameters, Jwk};
use jsonwebtoken::{Algorithm, DecodingKey, Validation};
use serde_json::Value;

use super::{OauthConfig, ValidToken};
use crate::Secret;
use crate::sasl::LoginError;

/// Kafka's default for `sasl.oauthbearer.clock.skew.seconds`. It applies to `nbf`.
const CLOCK_SKEW_SECONDS: u64 = 30;
pub(super) const UNKNOWN_KEY: LoginError = LoginError::Token("`oauth.jwks` has no key with its `kid`");
const MALFORMED: LoginError = LoginError::Token("it is not a signed JSON Web Token");
const WRONG_SIGNATURE: LoginError = LoginError::Token("its signature or algorithm does not fit the key");

/// Public keys for signatures.
#[derive(Default)]
pub struct KeySet(Vec<Key>);

struct Key {
    id: Option<String>,
    /// A token chooses only among these, so that it cannot turn a public key into an HMAC secret.
    algorithms: Vec<Algorithm>,
    key: DecodingKey,
}

impl KeySet {
    /// Skips keys that are symmetric, meant for encryption, or of an unknown type.
    ///
    /// # Errors
    /// The text is not a key set.
    pub fn parse(json: &[u8]) -> Result<KeySet, String> {
        let document: Value = serde_json::from_slice(json).map_err(|error| format!("it is not JSON: {error}"))?;
        let keys = document["keys"].as_array().ok_or("it has no list `keys`")?;
        Ok(KeySet(keys.iter().filter_map(Key::parse).collect()))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// # Errors
    /// The first condition that the token does not meet.
    pub fn check(&self, token: &Secret, config: &OauthConfig) -> Result<ValidToken, LoginError> {
        let header = jsonwebtoken::decode_header(token.expose()).map_err(|_| MALFORMED)?;
        let mut result = Err(UNKNOWN_KEY);
        for key in self.0.iter().filter(|key| header.kid.is_none() || key.id == header.kid) {
            result = key.check(token, config);
            if result != Err(WRONG_SIGNATURE) {
                break;
            }
        }
        result
    }
}

impl Key {
    fn parse(json: &Value) -> Option<Key> {
        use Algorithm::{ES256, ES384, EdDSA, PS256, PS384, PS512, RS256, RS384, RS512};
        let jwk: Jwk = serde_json::from_value(json.clone()).ok().filter(|_| json["use"] != "enc")?;
        let mut algorithms = match jwk.algorithm {
            AlgorithmParameters::RSA(_) => vec![RS256, RS384, RS512, PS256, PS384, PS512],
            AlgorithmParameters::EllipticCurve(_) => vec![ES256, ES384],
            AlgorithmParameters::OctetKeyPair(_) => vec![EdDSA],
            _ => return None,
        };
        if let Some(name) = json["alg"].as_str() {
            algorithms = vec![name.parse().ok().filter(|named| algorithms.contains(named))?];
        }
        Some(Key { key: DecodingKey::from_jwk(&jwk).ok()?, id: jwk.common.key_id, algorithms })
    }

    fn check(&self, token: &Secret, config: &OauthConfig) -> Result<ValidToken, LoginError> {
        let mut validation = Validation {
            algorithms: self.algorithms.clone(),
            validate_nbf: true,
            leeway: CLOCK_SKEW_SECONDS,
            // Cancels the leeway for `exp`: a session with an expired token would end at once.
            reject_tokens_expiring_in_less_than: CLOCK_SKEW_SECONDS + 1,
            ..Validation::default()
        };
        if let Some(issuer) = &config.issuer {
            validation.set_issuer(&[issuer]);
            validation.required_spec_claims.insert("iss".to_owned());
        }
        if !config.audiences.is_empty() {
            validation.set_audience(&config.audiences);
            validation.required_spec_claims.insert("aud".to_owned());
        }
        let decoded = jsonwebtoken::decode::<Value>(token.expose(), &self.key, &validation);
        let claims = decoded.map_err(|error| cause(error.kind()))?.claims;
        let user = claims[&config.subject_claim].as_str().filter(|user| !user.trim().is_empty());
        Ok(ValidToken {
            user: user.ok_or(LoginError::Token("it lacks the claim that `oauth.subject_claim` names"))?.to_owned(),
            expiry_unix_ms: (claims["exp"].as_f64().ok_or(MALFORMED)? * 1000.0) as i64,
        })
    }
}

fn cause(error: &ErrorKind) -> LoginError {
    LoginError::Token(match error {
        ErrorKind::InvalidSignature | ErrorKind::InvalidAlgorithm => return WRONG_SIGNATURE,
        ErrorKind::ExpiredSignature => "it has expired",
        ErrorKind::ImmatureSignature => "it is not valid yet",
        ErrorKind::InvalidIssuer => "its `iss` differs from `oauth.issuer`",
        ErrorKind::InvalidAudience => "its `aud` differs from `oauth.audience`",
        ErrorKind::MissingRequiredClaim(_) => "it lacks `exp`, or a required `iss` or `aud`",
        _ => return MALFORMED,
    })
}
