//! TLS for a Kafka client.

use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use rustls::ClientConfig;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::identity::{Identity, IdentityError};
use super::trust::{Trust, Verifier};

/// The TLS settings of a client.
#[derive(Default)]
pub struct ClientTls {
    /// None for the authorities of the operating system.
    pub trust: Option<Trust>,
    /// The certificate chain and key of the client.
    pub identity: Option<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>)>,
    /// Accepts a trusted certificate that was issued for another host.
    pub ignores_host_name: bool,
    /// IANA names; empty for all supported ones.
    pub cipher_suites: Vec<String>,
}

#[derive(Debug, thiserror::Error)]
pub enum ClientTlsError {
    #[error("no trusted certificate can be used: the system has no authorities")]
    Trust,
    #[error("the private key does not belong to the client certificate, or has an unsupported type: {0}")]
    Identity(IdentityError),
    #[error("none of the cipher suites is supported")]
    CipherSuites,
}

impl ClientTls {
    pub fn build(self) -> Result<Arc<ClientConfig>, ClientTlsError> {
        let mut provider = Arc::unwrap_or_clone(super::provider());
        provider.cipher_suites.retain(|suite| {
            let name = suite.suite().as_str().unwrap_or_default().replace("TLS13_", "TLS_");
            self.cipher_suites.is_empty() || self.cipher_suites.contains(&name)
        });
        let trust = Arc::new(self.trust.unwrap_or_else(Trust::of_system));
        if trust.certificates().is_empty() {
            return Err(ClientTlsError::Trust);
        }
        let builder = ClientConfig::builder_with_provider(Arc::new(provider))
            .with_safe_default_protocol_versions()
            .map_err(|_| ClientTlsError::CipherSuites)?;
        let verifier = Verifier::of_servers(&trust, !self.ignores_host_name);
        let builder = builder.dangerous().with_custom_certificate_verifier(verifier);
        Ok(Arc::new(match self.identity {
            Some((chain, key)) => builder
                .with_client_cert_resolver(Identity::new(chain, key).map_err(ClientTlsError::Identity)?.resolver()),
            None => builder.with_no_client_auth(),
        }))
    }
}

/// Returns a certificate as PEM.
pub fn certificate_pem(certificate: &CertificateDer<'_>) -> String {
    let lines: String = certificate.chunks(48).map(|line| BASE64_STANDARD.encode(line) + "\n").collect();
    format!("-----BEGIN CERTIFICATE-----\n{lines}-----END CERTIFICATE-----\n")
}
