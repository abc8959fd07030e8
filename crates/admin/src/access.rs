//! The TLS and the credentials that a port demands.

use std::net::SocketAddr;
use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use chronik_node::{Config, HttpClient, HttpLogin, HttpRefusal, Observer};
use chronik_security::rustls::pki_types::CertificateDer;
use chronik_security::tls::Certificates;
use chronik_security::{FileError, Secret};
use hyper::Request;
use hyper::body::Incoming;
use hyper::header::{AUTHORIZATION, HeaderValue};

use crate::answers::Problem;

const PROBES: [&str; 2] = ["/livez", "/readyz"];

/// The demands of one port. The default has none.
#[derive(Default)]
pub struct Access {
    pub(crate) certificates: Option<Arc<Certificates>>,
    authenticates: bool,
    has_open_probes: bool,
    allows_login_without_tls: bool,
}

/// The other side of a connection.
#[derive(Clone)]
pub(crate) struct Peer {
    pub(crate) address: SocketAddr,
    pub(crate) has_tls: bool,
    pub(crate) certificate: Option<CertificateDer<'static>>,
}

impl Access {
    /// Returns the demands of the port at `address`.
    ///
    /// # Errors
    /// A TLS file cannot be used.
    pub fn of(config: &Config, address: SocketAddr) -> Result<Access, FileError> {
        let tls = config.http_tls().filter(|_| config.http_has_tls(address));
        Ok(Access {
            certificates: tls.map(|(files, clients)| Certificates::watch(&files, clients)).transpose()?,
            authenticates: config.http_authenticates(address),
            has_open_probes: config.security.http.has_open_probes,
            allows_login_without_tls: config.security.allows_plain_without_tls,
        })
    }

    /// Returns the words behind the address on the start card.
    pub fn summary(&self) -> &'static str {
        match (self.certificates.is_some(), self.authenticates) {
            (true, true) => " (TLS, authentication)",
            (true, false) => " (TLS)",
            (false, true) => " (authentication)",
            (false, false) => "",
        }
    }

    pub(crate) async fn check(
        &self,
        request: &Request<Incoming>,
        peer: Peer,
        observer: &Observer,
    ) -> Result<(), Problem> {
        if self.has_open_probes && PROBES.contains(&request.uri().path()) {
            return Ok(());
        }
        if self.certificates.is_some() && !peer.has_tls {
            return Err(Problem::needs_tls("use https://"));
        }
        if !self.authenticates {
            return Ok(());
        }
        // Before any challenge, so that a browser does not send the password.
        if !peer.has_tls && !self.allows_login_without_tls && !peer.address.ip().to_canonical().is_loopback() {
            return Err(Problem::needs_tls(
                "give the node a certificate in [tls], or set `allow_plain_without_tls` in [sasl]",
            ));
        }
        let login =
            request.headers().get(AUTHORIZATION).map(|header| login(header).ok_or_else(Problem::unauthenticated));
        let client = HttpClient { peer: peer.address, certificate: peer.certificate, login: login.transpose()? };
        observer.admit(&client).await.map_err(|refusal| match refusal {
            HttpRefusal::Starting => Problem::starting(&[]),
            HttpRefusal::Unauthenticated => Problem::unauthenticated(),
            HttpRefusal::TooManyFailures => Problem::too_many_failures(),
            HttpRefusal::Forbidden(principal) => Problem::forbidden(&principal),
        })
    }
}

/// Parses the schemes Basic (RFC 7617) and Bearer (RFC 6750).
fn login(header: &HeaderValue) -> Option<HttpLogin> {
    let (scheme, value) = header.to_str().ok()?.split_once(' ')?;
    match scheme.to_ascii_lowercase().as_str() {
        "basic" => {
            let text = String::from_utf8(BASE64_STANDARD.decode(value.trim()).ok()?).ok()?;
            text.split_once(':').map(|(user, password)| HttpLogin::Basic(user.to_owned(), Secret::new(password)))
        }
        "bearer" => Some(HttpLogin::Bearer(Secret::new(value.trim()))),
        _ => None,
    }
}
