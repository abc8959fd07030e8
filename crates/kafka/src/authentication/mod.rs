//! The authentication of clients: listeners with their certificates, passwords and tokens (ADR 0034).

pub(crate) mod admitted;
mod guesses;
pub(crate) mod http;
mod passwords;
pub(crate) mod sasl;

use std::fmt::Display;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use arc_swap::ArcSwapOption;
use chronik_runtime::config::Config;
use chronik_runtime::metrics::Counter;
use chronik_security::oauth::{TokenVerifier, ValidToken};
use chronik_security::rustls::pki_types::CertificateDer;
use chronik_security::sasl::{LoginError, Mechanism};
use chronik_security::tls::{self, Certificates};
use chronik_security::{FileError, Secret};
use chronik_state::access::Principal;
use tracing::{debug, warn};

use crate::kafka::audit::Login;
use crate::kafka::context::{Caller, Connection};
use crate::kafka::listeners::{Listener, pending};
use crate::kafka::log_limiter::{self, Event};
use crate::kafka::protections;
use crate::node::Node;
pub(crate) use passwords::{check_password, has_users};

/// The identity provider and the authority choose names too, and must not get the administrator's rights by that.
const RESERVED_USER: &str = "it has the name of `sasl.admin_user`, which only a password proves. Fix: use another name, \
                             or add this one to `super_users` in [acl]";

/// The state of authentication that the threads of a node share.
pub(crate) struct Security {
    /// In the order of [`Config::listeners`].
    pub(crate) listeners: Vec<Listener>,
    pub(crate) failed_http_logins: Counter,
    http_guesses: parking_lot::Mutex<guesses::Guesses>,
    pub(crate) protections: protections::Protections,
    passwords: passwords::Passwords,
    tokens: Option<TokenVerifier>,
    admitted: admitted::Admitted,
    /// The current [`config::SecurityConfig::reserved_user`].
    reserved_user: ArcSwapOption<String>,
}

impl Security {
    /// Reads the files of TLS and OAUTHBEARER.
    pub(crate) fn new(config: &Config) -> Result<Security, FileError> {
        let listener = |listener: chronik_runtime::config::security::ListenerConfig| {
            let files = listener.protocol.has_tls().then(|| listener.tls.as_ref().expect("a TLS listener has files"));
            Ok(Listener {
                certificates: files
                    .map(|files| Certificates::watch(files, listener.client_certificates))
                    .transpose()?,
                mechanisms: config.security.mechanisms_of(listener.protocol),
                config: listener,
                connections: AtomicUsize::new(0),
                accepted: Default::default(),
                pending: pending::PendingLogins::default(),
                logins: Counter::default(),
                failed_logins: Counter::default(),
            })
        };
        let oauth =
            config.security.oauth.clone().filter(|_| config.security.mechanisms.contains(&Mechanism::OauthBearer));
        Ok(Security {
            listeners: config.listeners().into_iter().map(listener).collect::<Result<_, FileError>>()?,
            failed_http_logins: Counter::default(),
            http_guesses: Default::default(),
            protections: Default::default(),
            passwords: passwords::Passwords::new(&config.security)?,
            tokens: oauth.map(TokenVerifier::start).transpose()?,
            admitted: admitted::Admitted::default(),
            reserved_user: ArcSwapOption::from_pointee(config.security.reserved_user.clone()),
        })
    }

    pub(crate) fn listener_of(&self, connection: &Connection) -> &Listener {
        &self.listeners[connection.listener]
    }

    pub(crate) async fn check_token(&self, token: &Secret) -> Result<ValidToken, LoginError> {
        let valid = self.tokens.as_ref().ok_or(LoginError::Token("this node accepts no tokens"))?.check(token).await?;
        if self.is_reserved(&valid.user) { Err(LoginError::Token(RESERVED_USER)) } else { Ok(valid) }
    }

    /// Takes over the part of a reloaded configuration that applies at once.
    pub(crate) fn reconfigure(&self, config: &Config) {
        self.reserved_user.store(config.security.reserved_user.clone().map(Arc::new));
    }

    fn is_reserved(&self, user: &str) -> bool {
        self.reserved_user.load().as_deref().is_some_and(|reserved| reserved == user)
    }
}

/// Returns the principal of a verified client certificate, or the reason why it has none.
pub(crate) fn principal_of_certificate(node: &Node, certificate: &CertificateDer<'_>) -> Result<Principal, String> {
    let subject = tls::subject(certificate).ok_or("the subject of the client's certificate is unreadable")?;
    let user = node.config.security.principal_rules.user(&subject);
    if user.as_ref().is_some_and(|name| node.security.is_reserved(name)) {
        return Err(format!("the certificate of {subject:?} is refused: {RESERVED_USER}"));
    }
    user.map(|name| Principal::user(&name))
        .ok_or_else(|| format!("no rule in `tls.principal_mapping_rules` gives a name for the subject {subject:?}"))
}

/// Counts and audits the login that has given the connection its principal.
pub(crate) fn report_login(node: &Node, connection: &Connection, mechanism: &str) {
    let listener = node.security.listener_of(connection);
    listener.logins.add(1);
    if let Caller::Client(principal) = &connection.caller {
        let login = Login { peer: connection.peer, listener: &listener.config.name, mechanism: Some(mechanism) };
        node.audit.login(&login, principal.as_str());
    }
}

/// Counts and logs a failed TLS handshake or login. `user` is the name that the client has claimed.
pub(crate) fn report_failure(node: &Arc<Node>, connection: &Connection, user: Option<&str>, why: &dyn Display) {
    let (listener, peer) = (node.security.listener_of(connection), connection.peer);
    listener.failed_logins.add(1);
    let (listener, protocol) = (&listener.config.name, listener.config.protocol.name());
    let user = user.map(|user| &user[..user.floor_char_boundary(128)]);
    let mechanism = connection.sasl.as_ref().and_then(|sasl| sasl.mechanism).map(Mechanism::name);
    node.audit.failed_login(&Login { peer, listener, mechanism }, user, why);
    debug!(%peer, listener, user, reason = %why, "login refused");
    log_limiter::count(
        node,
        Event::FailedLogin,
        || warn!(%peer, listener, protocol, user, "authentication failed: {why}"),
    );
}
