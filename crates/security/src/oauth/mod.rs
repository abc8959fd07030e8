//! Checks JSON Web Tokens against the public keys of an identity provider (KIP-768).

mod key;
mod keys;
mod source;
#[cfg(test)]
mod tests;
mod token_source;

use std::sync::Arc;
use std::time::Duration;

pub use keys::KeySet;
pub use source::KeySource;
pub use token_source::{ClientCredentials, TokenSource};
use tokio::sync::{Notify, watch};

use crate::sasl::LoginError;
use crate::{FileError, Secret};

/// How long a login waits for new keys if its token names an unknown one.
const REFRESH_WAIT: Duration = Duration::from_secs(5);

/// The conditions for a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OauthConfig {
    /// The public keys.
    pub jwks: KeySource,
    /// The required `iss`.
    pub issuer: Option<String>,
    /// `aud` must contain one of these. If there are none, it must be absent.
    pub audiences: Vec<String>,
    /// The claim with the name of the user.
    pub subject_claim: String,
}

/// The result of a check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValidToken {
    /// The name of the user.
    pub user: String,
    /// The end of its validity.
    pub expiry_unix_ms: i64,
}

/// Checks tokens with the newest keys.
pub struct TokenVerifier {
    config: OauthConfig,
    keys: watch::Receiver<KeySet>,
    refresh: Arc<Notify>,
}

impl TokenVerifier {
    /// Starts the thread that follows the keys. An unreachable URL does not fail the start.
    ///
    /// # Errors
    /// The file of keys cannot be used.
    pub fn start(config: OauthConfig) -> Result<TokenVerifier, FileError> {
        let refresh = Arc::new(Notify::new());
        Ok(TokenVerifier { keys: config.jwks.watch(Arc::clone(&refresh))?, config, refresh })
    }

    /// # Errors
    /// The first condition that the token does not meet.
    pub async fn check(&self, token: &Secret) -> Result<ValidToken, LoginError> {
        let mut keys = self.keys.clone();
        let result = keys.borrow_and_update().check(token, &self.config);
        if result != Err(keys::UNKNOWN_KEY) {
            return result;
        }
        self.refresh.notify_one();
        let _ = tokio::time::timeout(REFRESH_WAIT, keys.changed()).await;
        keys.borrow().check(token, &self.config)
    }
}
