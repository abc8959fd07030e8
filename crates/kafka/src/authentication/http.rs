//! Authenticates and authorizes HTTP requests. The credentials are those that a listener accepts from Kafka clients.

use std::net::SocketAddr;

use chronik_runtime::clock::steady_ms;
use chronik_runtime::config::Config;
use chronik_runtime::config::http::verifies_like;
use chronik_runtime::config::security::ListenerConfig;
use chronik_security::rustls::pki_types::CertificateDer;
use chronik_security::sasl::Mechanism;
use chronik_security::tls::ClientCertificates;
use chronik_security::{Protocol, Secret};
use chronik_state::access::Principal;
use tokio::time::{Instant, sleep_until};
use tracing::warn;

use super::Authenticator;
use super::sasl::REFUSAL_DELAY;
use crate::audit::Login;
use crate::authorizer::{Authorizer, Operation, Resource};
use crate::log_limiter::Event;

/// The sender of a request, as far as the request shows.
#[derive(Clone, Debug)]
pub struct HttpClient {
    /// Its address.
    pub peer: SocketAddr,
    /// Its certificate, verified against [`Config::http_tls`].
    pub certificate: Option<CertificateDer<'static>>,
    /// Its header `Authorization`.
    pub login: Option<HttpLogin>,
}

/// The credentials in a request.
#[derive(Clone, Debug)]
pub enum HttpLogin {
    /// A user and its password.
    Basic(String, Secret),
    /// A token as for OAUTHBEARER.
    Bearer(Secret),
}

/// The reason why an HTTP request is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HttpRefusal {
    /// The node has not read its users and ACLs yet.
    Starting,
    /// The credentials are missing or wrong.
    Unauthenticated,
    /// The address has sent too many wrong credentials. This says nothing about those of the request.
    TooManyFailures,
    /// This principal may not describe the cluster.
    Forbidden(String),
}

impl Authenticator {
    /// Checks the credentials, then the right to describe the cluster.
    ///
    /// # Errors
    /// [`HttpRefusal`].
    pub async fn admit_http(&self, authorizer: &Authorizer, client: &HttpClient) -> Result<(), HttpRefusal> {
        if matches!(client.login, Some(HttpLogin::Basic(..))) && !self.has_users() {
            return Err(HttpRefusal::Starting);
        }
        let Some(principal) = self.log_in_http(client).await? else { return Err(HttpRefusal::Unauthenticated) };
        if authorizer.principal_may(&principal, client.peer.ip(), Operation::Describe, Resource::Cluster) {
            return Ok(());
        }
        Err(match self.metadata.is_current() {
            true => HttpRefusal::Forbidden(principal.as_str().to_owned()),
            false => HttpRefusal::Starting,
        })
    }

    /// Authenticates within the limit on guessing, and reports the result. Returns none for a request without credentials.
    async fn log_in_http(&self, client: &HttpClient) -> Result<Option<Principal>, HttpRefusal> {
        let (peer, deadline, guesses) = (client.peer, Instant::now() + REFUSAL_DELAY, &self.http_guesses);
        let (mechanism, user) = match &client.login {
            Some(HttpLogin::Basic(user, _)) => ("Basic", Some(&user[..user.floor_char_boundary(128)])),
            Some(HttpLogin::Bearer(_)) => ("Bearer", None),
            None => ("certificate", None),
        };
        let login = Login { peer, listener: "HTTP", mechanism: Some(mechanism) };
        let is_allowed = || client.login.is_none() || guesses.lock().allows(peer.ip(), steady_ms());
        let checked = if is_allowed() { Some(self.authenticate_http(client).await) } else { None };
        // Requests that were checked meanwhile may have reached the limit. One thread serves HTTP, so no other one comes
        // between this check and the count.
        let refusal = match checked.filter(|_| is_allowed()) {
            Some(Ok(principal)) => {
                return Ok(principal.inspect(|principal| self.audit.login(&login, principal.as_str())));
            }
            Some(Err(why)) => {
                client.login.iter().for_each(|_| guesses.lock().count_failure(peer.ip(), steady_ms()));
                self.failed_http_logins.add(1);
                self.audit.failed_login(&login, user, &why);
                let log = || warn!(%peer, protocol = "HTTP", user, "authentication failed: {why}");
                self.log_limiter.count(Event::FailedLogin, log);
                HttpRefusal::Unauthenticated
            }
            None => {
                self.audit.failed_login(&login, user, &"the address has sent too many wrong credentials");
                HttpRefusal::TooManyFailures
            }
        };
        sleep_until(deadline).await;
        Err(refusal)
    }

    /// Returns none for a request without credentials.
    async fn authenticate_http(&self, client: &HttpClient) -> Result<Option<Principal>, String> {
        let principal = match (&client.login, &client.certificate) {
            (None, None) => return Ok(None),
            _ if !is_accepted_kind(&self.config, client) => {
                Err("no listener accepts credentials of this kind".to_owned())
            }
            (Some(HttpLogin::Basic(user, password)), _) => {
                self.check_password(user, password.clone()).await.map_err(|error| error.to_string())
            }
            (Some(HttpLogin::Bearer(token)), _) => {
                let valid = self.check_token(token).await;
                valid.map(|valid| Principal::user(&valid.user)).map_err(|error| error.to_string())
            }
            (None, Some(certificate)) => self.principal_of_certificate(certificate),
        };
        principal.map(Some)
    }
}

/// HTTP must not ask for less than the listeners do, which may demand a certificate and a login together.
fn is_accepted_kind(config: &Config, client: &HttpClient) -> bool {
    let (listeners, files) = (config.listeners(), config.http_tls().filter(|_| client.certificate.is_some()));
    let is_certified = |listener| files.as_ref().is_some_and(|(files, _)| verifies_like(listener, files));
    let Some(login) = &client.login else {
        return listeners.iter().any(|listener| listener.protocol == Protocol::Ssl && is_certified(listener));
    };
    let fits = |mechanism: &Mechanism| (*mechanism == Mechanism::OauthBearer) == matches!(login, HttpLogin::Bearer(_));
    // Without a listener that authenticates, the operator has asked for logins over HTTP alone.
    !listeners.iter().any(ListenerConfig::authenticates)
        || listeners.iter().any(|listener| {
            let needs_certificate =
                listener.protocol.has_tls() && listener.client_certificates == ClientCertificates::Required;
            config.security.mechanisms_of(listener.protocol).iter().any(fits)
                && (!needs_certificate || is_certified(listener))
        })
}

#[cfg(test)]
mod tests {
    use chronik_security::tls::TlsFiles;

    use super::*;
    use chronik_runtime::config::security::SecurityConfig;

    fn config(protocol: Protocol, client_certificates: ClientCertificates) -> Config {
        let files = TlsFiles {
            cert_file: "crt".into(),
            key_file: "key".into(),
            ca_file: Some("ca".into()),
            ..Default::default()
        };
        let (tls, mechanisms) = (protocol.has_tls().then_some(files), Mechanism::ALL.to_vec());
        let security = SecurityConfig { protocol, tls, client_certificates, mechanisms, ..SecurityConfig::default() };
        Config { security, ..Config::default() }
    }

    #[test]
    fn http_accepts_only_the_kinds_of_credentials_that_a_listener_accepts() {
        // A password, a certificate, and both.
        let accepted = |protocol, certificates| {
            [(true, false), (false, true), (true, true)].map(|(has_password, has_certificate)| {
                let login = has_password.then(|| HttpLogin::Basic("alice".to_owned(), Secret::default()));
                let certificate = has_certificate.then(|| Vec::new().into());
                let client = HttpClient { peer: ([127, 0, 0, 1], 1).into(), certificate, login };
                is_accepted_kind(&config(protocol, certificates), &client)
            })
        };
        assert_eq!(accepted(Protocol::SaslSsl, ClientCertificates::None), [true, false, true]);
        assert_eq!(accepted(Protocol::Ssl, ClientCertificates::Required), [false, true, false]);
        assert_eq!(accepted(Protocol::SaslSsl, ClientCertificates::Required), [false, false, true]);
    }
}
