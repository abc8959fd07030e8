//! Lets rustls check the peers of handshakes against a [`Trust`].

use std::sync::{Arc, LazyLock};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

use super::{Leaf, Purpose, Trust, check_host};

pub(super) static ALGORITHMS: LazyLock<WebPkiSupportedAlgorithms> =
    LazyLock::new(|| crate::tls::provider().signature_verification_algorithms);

#[derive(Debug)]
pub(crate) struct Verifier {
    trust: Arc<Trust>,
    /// Tell a client which of its certificates to send.
    subjects: Vec<DistinguishedName>,
    is_certificate_required: bool,
    checks_host: bool,
    purpose: Purpose,
}

impl Verifier {
    pub(crate) fn of_clients(
        trust: &Arc<Trust>,
        purpose: Purpose,
        is_certificate_required: bool,
    ) -> Arc<dyn ClientCertVerifier> {
        let subjects = trust.anchors.iter().map(|anchor| DistinguishedName::in_sequence(&anchor.subject)).collect();
        Arc::new(Verifier { trust: Arc::clone(trust), subjects, is_certificate_required, checks_host: false, purpose })
    }

    pub(crate) fn of_servers(trust: &Arc<Trust>, checks_host: bool) -> Arc<dyn ServerCertVerifier> {
        Verifier::of_accepting(trust, Purpose::Server, checks_host)
    }

    /// Accepts any host name, so the caller has to check the cluster secret.
    pub(crate) fn of_accepting_nodes(trust: &Arc<Trust>) -> Arc<dyn ServerCertVerifier> {
        Verifier::of_accepting(trust, Purpose::AcceptingNode, false)
    }

    fn of_accepting(trust: &Arc<Trust>, purpose: Purpose, checks_host: bool) -> Arc<dyn ServerCertVerifier> {
        Arc::new(Verifier {
            trust: Arc::clone(trust),
            subjects: Vec::new(),
            is_certificate_required: true,
            checks_host,
            purpose,
        })
    }

    fn verify(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        let chain = [&leaf[..]].into_iter().chain(intermediates.iter().map(|der| &der[..])).map(CertificateDer::from);
        self.trust.verify(&chain.collect::<Vec<_>>(), self.purpose, now)
    }
}

/// Returns a certificate with the same key that rustls can parse.
fn readable(certificate: &[u8]) -> Result<CertificateDer<'static>, Error> {
    Ok(Leaf::new(certificate).ok_or(CertificateError::BadEncoding)?.copy)
}

/// The methods that both traits have.
macro_rules! handshake_signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls12_signature(message, &readable(certificate)?, signature, &ALGORITHMS)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls13_signature(message, &readable(certificate)?, signature, &ALGORITHMS)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            ALGORITHMS.supported_schemes()
        }
    };
}

impl ClientCertVerifier for Verifier {
    fn client_auth_mandatory(&self) -> bool {
        self.is_certificate_required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.subjects
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.verify(leaf, intermediates, now).map(|()| ClientCertVerified::assertion())
    }

    handshake_signatures!();
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.verify(leaf, intermediates, now)?;
        if self.checks_host {
            check_host(leaf, host)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    handshake_signatures!();
}
