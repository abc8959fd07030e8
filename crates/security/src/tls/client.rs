//! TLS for a Kafka client.

use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

/// The TLS settings of a client.
#[derive(Default)]
pub struct ClientTls {
    /// Trusted authorities; none for those of the operating system.
    pub roots: Option<RootCertStore>,
    pub revoked: Vec<CertificateRevocationListDer<'static>>,
    /// The certificate chain and key of the client.
    pub identity: Option<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>)>,
    /// Accepts a trusted certificate that was issued for another host.
    pub ignores_host_name: bool,
    /// IANA names; empty for all supported ones.
    pub cipher_suites: Vec<String>,
}

#[derive(Debug, thiserror::Error)]
pub enum ClientTlsError {
    #[error("no trusted certificate can be used: {0}")]
    Trust(String),
    #[error("the private key does not belong to the client certificate, or has an unsupported type: {0}")]
    Identity(Error),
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
        let provider = Arc::new(provider);
        let roots = self.roots.unwrap_or_else(super::system_roots);
        let verifier = WebPkiServerVerifier::builder_with_provider(roots.into(), Arc::clone(&provider))
            .with_crls(self.revoked)
            .allow_unknown_revocation_status()
            .build()
            .map_err(|error| ClientTlsError::Trust(error.to_string()))?;
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|_| ClientTlsError::CipherSuites)?;
        let builder = match self.ignores_host_name {
            true => builder.dangerous().with_custom_certificate_verifier(Arc::new(AnyHost(verifier))),
            false => builder.with_webpki_verifier(verifier),
        };
        Ok(Arc::new(match self.identity {
            Some((chain, key)) => builder.with_client_auth_cert(chain, key).map_err(ClientTlsError::Identity)?,
            None => builder.with_no_client_auth(),
        }))
    }
}

/// Returns a certificate as PEM.
pub fn certificate_pem(certificate: &CertificateDer<'_>) -> String {
    let lines: String = certificate.chunks(48).map(|line| BASE64_STANDARD.encode(line) + "\n").collect();
    format!("-----BEGIN CERTIFICATE-----\n{lines}-----END CERTIFICATE-----\n")
}

/// Verifies everything except the host name, which the inner verifier checks last.
#[derive(Debug)]
pub(super) struct AnyHost(pub(super) Arc<WebPkiServerVerifier>);

impl ServerCertVerifier for AnyHost {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match self.0.verify_server_cert(certificate, intermediates, name, ocsp, now) {
            Err(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) => Ok(ServerCertVerified::assertion()),
            result => result,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}
