//! TLS 1.2 and 1.3 by rustls, which has only AEAD ciphers with forward secrecy, and no renegotiation.

mod certificates;
mod client;
pub mod pem;
mod session;
mod subject;

use std::sync::Arc;

pub use certificates::{Certificates, ClientCertificates, TlsFiles};
pub use client::{ClientTls, ClientTlsError, certificate_pem};
use rustls::crypto::CryptoProvider;
use rustls::{ClientConfig, ConfigBuilder, RootCertStore, WantsVerifier};
pub use session::TlsSession;
pub use subject::subject;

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
