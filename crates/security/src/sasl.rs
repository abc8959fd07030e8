//! The SASL mechanisms, and the messages of PLAIN (RFC 4616) and OAUTHBEARER (RFC 7628).

use thiserror::Error;

use crate::Secret;
use crate::scram_hash::Hash;

/// A SASL mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mechanism {
    /// The client proves that it knows the password.
    Scram(Hash),
    /// The client sends the password.
    Plain,
    /// The client sends a signed token.
    OauthBearer,
}

/// The cause of a failed login. It never contains text from the peer.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
pub enum LoginError {
    #[error("the SASL message is malformed")]
    Malformed,
    #[error("the user is unknown or the password is wrong")]
    Credentials,
    #[error("the client asks to act for another user")]
    OtherIdentity,
    #[error("delegation tokens are not supported")]
    DelegationToken,
    #[error("the token is invalid: {0}")]
    Token(&'static str),
}

impl Mechanism {
    /// All mechanisms.
    pub const ALL: [Mechanism; 4] =
        [Mechanism::Scram(Hash::Sha256), Mechanism::Scram(Hash::Sha512), Mechanism::Plain, Mechanism::OauthBearer];
    /// Their names, in the same order.
    pub const NAMES: [&str; 4] = ["SCRAM-SHA-256", "SCRAM-SHA-512", "PLAIN", "OAUTHBEARER"];

    /// Finds a mechanism by its exact name.
    pub fn from_name(name: &str) -> Option<Mechanism> {
        Mechanism::ALL.into_iter().find(|mechanism| mechanism.name() == name)
    }

    /// Returns the value of `sasl.mechanism`.
    pub fn name(self) -> &'static str {
        Mechanism::NAMES[Mechanism::ALL.iter().position(|known| *known == self).expect("the list is complete")]
    }
}

/// Returns the user and the password of a PLAIN message.
///
/// # Errors
/// The message is malformed, or names two identities.
pub fn parse_plain(message: &[u8]) -> Result<(&str, Secret), LoginError> {
    match text(message)?.splitn(4, '\0').collect::<Vec<_>>()[..] {
        [acting_for, user, password] if !user.is_empty() && !password.is_empty() => {
            check_acting_for(acting_for, user).map(|()| (user, Secret::new(password)))
        }
        _ => Err(LoginError::Malformed),
    }
}

/// Returns the authorization id and the token of an OAUTHBEARER message. Extensions (KIP-342) are ignored.
///
/// # Errors
/// The message is malformed.
pub fn parse_bearer(message: &[u8]) -> Result<(String, Secret), LoginError> {
    let (acting_for, rest) = split_gs2_header(text(message)?)?;
    let token = || {
        let mut pairs = rest.strip_prefix('\x01')?.strip_suffix("\x01\x01")?.split('\x01');
        let (scheme, token) = pairs.find_map(|pair| pair.strip_prefix("auth="))?.split_once(' ')?;
        scheme.eq_ignore_ascii_case("bearer").then(|| Secret::new(token.trim()))
    };
    Ok((acting_for, token().ok_or(LoginError::Malformed)?))
}

/// # Errors
/// The authorization id is neither empty nor the user's own name.
pub fn check_acting_for(acting_for: &str, user: &str) -> Result<(), LoginError> {
    (acting_for.is_empty() || acting_for == user).then_some(()).ok_or(LoginError::OtherIdentity)
}

pub(crate) fn text(message: &[u8]) -> Result<&str, LoginError> {
    str::from_utf8(message).map_err(|_| LoginError::Malformed)
}

/// Returns the authorization id, which may be empty, and the text after the header (RFC 5801, section 4).
pub(crate) fn split_gs2_header(message: &str) -> Result<(String, &str), LoginError> {
    match message.splitn(3, ',').collect::<Vec<_>>()[..] {
        ["n" | "y", "", rest] => Ok((String::new(), rest)),
        ["n" | "y", name, rest] => Ok((unescape_name(name.strip_prefix("a=").ok_or(LoginError::Malformed)?)?, rest)),
        _ => Err(LoginError::Malformed),
    }
}

pub(crate) fn unescape_name(name: &str) -> Result<String, LoginError> {
    let is_valid = name.split('=').skip(1).all(|rest| rest.starts_with("2C") || rest.starts_with("3D"));
    is_valid.then(|| name.replace("=2C", ",").replace("=3D", "=")).ok_or(LoginError::Malformed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_follows_the_examples_of_rfc_4616() {
        assert_eq!(parse_plain(b"\0tim\0tanstaaftanstaaf"), Ok(("tim", Secret::new("tanstaaftanstaaf"))));
        assert_eq!(parse_plain(b"Ursel\0Kurt\0xipj3plmq"), Err(LoginError::OtherIdentity));
        for message in [&b""[..], b"\0tim\0", b"\0\0x", b"tim\0x", b"\0tim\0x\0", b"\0tim\0\xff"] {
            assert_eq!(parse_plain(message), Err(LoginError::Malformed));
        }
    }

    #[test]
    fn bearer_follows_the_examples_of_rfc_7628() {
        let message =
            |auth| format!("n,a=user@example.com,\x01host=server.example.com\x01port=143\x01auth={auth}\x01\x01");
        let token = "vF9dft4qmTc2Nvb3RlckBhbHRhdmlzdGEuY29tCg==";
        let parsed = parse_bearer(message(format!("Bearer {token}")).as_bytes());
        assert_eq!(parsed, Ok(("user@example.com".to_owned(), Secret::new(token))));
        for auth in [String::new(), format!("Basic {token}")] {
            assert_eq!(parse_bearer(message(auth).as_bytes()), Err(LoginError::Malformed));
        }
    }
}
