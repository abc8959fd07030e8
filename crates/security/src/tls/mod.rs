//! TLS 1.2 and 1.3 by rustls, which has only AEAD ciphers with forward secrecy, and no renegotiation.

mod asn1;
mod certificates;
mod client;
mod files;
mod identity;
mod reload;
mod session;
mod store;
mod subject;
mod trust;

use std::sync::Arc;
use std::time::Duration;

pub use certificates::{Certificates, ClientCertificates};
pub use client::{ClientTls, ClientTlsError, certificate_pem};
pub use files::TlsFiles;
pub use identity::IdentityError;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::UnixTime;
use rustls::{ClientConfig, ConfigBuilder, RootCertStore, WantsVerifier};
pub use session::TlsSession;
pub use store::{Passwords, Store};
pub use subject::subject;
pub(crate) use trust::Verifier;
pub use trust::{Purpose, Revocations, Trust, explain};

/// Returns the ciphers and signature algorithms.
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::aws_lc_rs::default_provider())
}

/// Starts the configuration of a client.
pub fn client_builder() -> ConfigBuilder<ClientConfig, WantsVerifier> {
    let builder = ClientConfig::builder_with_provider(provider());
    builder.with_safe_default_protocol_versions().expect("the provider has ciphers for both versions")
}

/// Returns the authorities that the system trusts, or those in `SSL_CERT_FILE`.
pub fn system_roots() -> RootCertStore {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    roots
}

fn unix_time(seconds: i64) -> UnixTime {
    UnixTime::since_unix_epoch(Duration::from_secs(seconds.max(0).cast_unsigned()))
}
