//! Explains failed TLS handshakes and logins.

use chronik_client::AccessError;
use chronik_config::{Code, Problem};
use chronik_security::rustls::{AlertDescription as Alert, CertificateError as Certificate, Error};

use super::Failure;
use crate::exit::Exit;
use crate::print;

/// The reason, the fix and the exit code.
type Advice = (&'static str, &'static str, Exit);

const MISMATCH: &str =
    "`security.protocol` of the client must be the protocol of the listener; if it is not set, it is PLAINTEXT";
const NO_TLS: Advice = (
    "the listener probably does not use TLS; else it shares no TLS version and cipher with this client, or needs a \
     client certificate",
    "name a listener with TLS, or set security.protocol=PLAINTEXT or SASL_PLAINTEXT; the broker's log has the reason",
    Exit::Configuration,
);

pub(super) fn explain(address: &str, error: &AccessError) -> Failure {
    let mismatch = |fix| (MISMATCH, fix, Exit::Configuration);
    let (why, fix, exit) = match error {
        AccessError::TlsRequired => mismatch("set security.protocol=SSL or SASL_SSL in the file of --client-config"),
        AccessError::SaslRequired { .. } => mismatch(
            "give --client-config FILE with security.protocol=SASL_SSL or SASL_PLAINTEXT, sasl.mechanism, \
             sasl.username and sasl.password",
        ),
        AccessError::SaslUnexpected => mismatch("set security.protocol=SSL or PLAINTEXT, or name a listener with SASL"),
        AccessError::Mechanism { .. } => (
            "the configuration of the broker enables the mechanisms",
            "set sasl.mechanism to one that the listener offers",
            Exit::Configuration,
        ),
        AccessError::HandshakeClosed => NO_TLS,
        AccessError::Tls(error) => of_tls(error),
        AccessError::Login { .. } => (
            "the user is unknown, has no password for this mechanism, or the password or token is wrong or expired",
            "correct the client properties; an administrator sets a password with: chronik-server user passwd NAME",
            Exit::Denied,
        ),
        AccessError::BrokerProof => (
            "in SCRAM both sides prove themselves, so this may not be the real broker",
            "check the address, and use SASL_SSL",
            Exit::Denied,
        ),
        AccessError::Token(_) => (
            "each login with OAUTHBEARER needs a current token",
            "check sasl.oauthbearer.token.endpoint.url, the client id and the client secret",
            Exit::Denied,
        ),
        AccessError::Declined(declined) => (declined.reason, declined.fix, Exit::Unreachable),
    };
    let what = print::harmless(&format!("{address}: {error}"));
    Failure::new(Problem::error(Code::Login, what).why(why).fix(fix), exit)
}

fn of_tls(error: &Error) -> Advice {
    let (why, fix) = match error {
        Error::InvalidCertificate(Certificate::UnknownIssuer | Certificate::BadSignature) => (
            "no authority that this client trusts has signed the certificate of the broker",
            "set ssl.truststore.location to the certificate of the cluster's authority, such as certs/ca.crt",
        ),
        Error::InvalidCertificate(Certificate::NotValidForName | Certificate::NotValidForNameContext { .. }) => (
            "the certificate of a broker must name the host of its bootstrap address and of its advertised address",
            "connect to a host of the certificate, or add this one: chronik-server certs renew NODE=HOST,…",
        ),
        Error::InvalidCertificate(_) => (
            "the certificate of the broker is expired, not yet valid, revoked, or not made for a server",
            "check the clock of this machine, and replace the certificate: chronik-server certs renew NODE",
        ),
        Error::AlertReceived(
            Alert::CertificateRequired
            | Alert::BadCertificate
            | Alert::UnknownCA
            | Alert::DecryptError
            | Alert::CertificateUnknown
            | Alert::UnsupportedCertificate
            | Alert::CertificateExpired
            | Alert::CertificateRevoked
            | Alert::AccessDenied,
        ) => (
            "the listener requires a valid client certificate from an authority that it trusts",
            "set ssl.keystore.location; `chronik-server certs add --client NAME` and `certs renew NAME` issue one",
        ),
        _ => return NO_TLS,
    };
    (why, fix, Exit::Denied)
}
