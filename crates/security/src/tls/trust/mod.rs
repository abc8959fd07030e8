//! Decides whether the certificate of a peer is trusted, by the rules of Java (`docs/adr/0044-credentials.md`).
//! Listeners, HTTP, nodes and commands all use this one check.

mod leaf;
mod refusal;
mod revocations;
#[cfg(test)]
pub(super) mod tests;
mod verifier;

use rustls::pki_types::{CertificateDer, ServerName, SignatureVerificationAlgorithm, TrustAnchor, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, Error};
use webpki::{EndEntityCert, KeyUsage, VerifiedPath};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::ParsedExtension;
use x509_parser::public_key::PublicKey;
use x509_parser::x509::X509Version;

use super::{Passwords, Store};
use crate::FileError;
use leaf::{Leaf, OfOriginal};
use refusal::Cause;
pub use refusal::explain;
pub use revocations::Revocations;
pub(crate) use verifier::Verifier;

/// The trusted certificates and the revoked ones, at one time.
#[derive(Clone, Debug)]
pub struct Trust {
    certificates: Vec<CertificateDer<'static>>,
    /// One for each certificate.
    anchors: Vec<TrustAnchor<'static>>,
    /// One for each certificate: it is revoked, or descends from a revoked one.
    is_revoked: Vec<bool>,
    revocations: Revocations,
}

/// The side of a connection that shows a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// The side that connects.
    Client,
    /// The side that accepts.
    Server,
    /// A node that connects to another one. Its certificate needs no key usage and no Netscape type, which Java demands:
    /// released versions ignore both, and a node also proves the cluster secret.
    ConnectingNode,
    /// A node that accepts another one, with the same exception.
    AcceptingNode,
}

impl Purpose {
    fn connects(self) -> bool {
        matches!(self, Purpose::Client | Purpose::ConnectingNode)
    }

    fn is_of_node(self) -> bool {
        matches!(self, Purpose::ConnectingNode | Purpose::AcceptingNode)
    }
}

impl Trust {
    /// Trusts the certificates of a file, and revokes none.
    ///
    /// # Errors
    /// The file has no certificate or a damaged one, or the password is wrong.
    pub fn of(store: &Store, passwords: &Passwords) -> Result<Trust, FileError> {
        let certificates = store.trusted(passwords)?;
        let count = certificates.len();
        let trust = Some(Trust::of_readable(certificates)).filter(|trust| trust.certificates.len() == count);
        trust.ok_or_else(|| store.error("a certificate is damaged", "copy the whole file again"))
    }

    /// Trusts the authorities of the system, or those in `SSL_CERT_FILE`.
    pub fn of_system() -> Trust {
        Trust::of_readable(rustls_native_certs::load_native_certs().certs)
    }

    /// Returns the same trust with other revocations.
    pub fn revoking(&self, revocations: Revocations) -> Trust {
        Trust { is_revoked: revocations.among(&self.certificates), revocations, ..self.clone() }
    }

    /// Returns the trusted certificates.
    pub fn certificates(&self) -> &[CertificateDer<'static>] {
        &self.certificates
    }

    /// Checks a peer's certificate, which its intermediate ones follow in `chain`.
    ///
    /// # Errors
    /// The cause of the refusal, which [`explain`] puts in words.
    pub fn verify(&self, chain: &[CertificateDer<'_>], purpose: Purpose, now: UnixTime) -> Result<(), Error> {
        let (original, intermediates) = chain.split_first().ok_or(Error::NoCertificatesPresented)?;
        let certificate = parse(original).ok_or(CertificateError::BadEncoding)?;
        let leaf = Leaf::of(original, self.constrains_common_name(intermediates, purpose));
        let leaf = leaf.ok_or(CertificateError::BadEncoding)?;
        check_key(&certificate)?;
        match self.certificates.iter().position(|trusted| trusted == original) {
            Some(index) if self.is_revoked[index] => Err(CertificateError::Revoked)?,
            Some(_) => check_validity(&certificate, now)?,
            None => self.verify_path(&leaf, intermediates, purpose, now)?,
        }
        if self.revocations.has(&certificate) {
            Err(CertificateError::Revoked)?;
        }
        check_purpose(&certificate, purpose)
    }

    pub(super) fn revocations(&self) -> &Revocations {
        &self.revocations
    }

    fn of_readable(certificates: Vec<CertificateDer<'static>>) -> Trust {
        let with_anchor = |certificate: CertificateDer<'static>| {
            let anchor = webpki::anchor_from_trusted_cert(&certificate).ok()?.to_owned();
            Some((certificate, anchor))
        };
        let (certificates, anchors): (Vec<_>, Vec<_>) = certificates.into_iter().filter_map(with_anchor).unzip();
        Trust { is_revoked: vec![false; anchors.len()], certificates, anchors, revocations: Revocations::default() }
    }

    /// Tells whether name constraints apply to the common name. That of a client or a node is never compared with a
    /// host. Java constrains a client's all the same, but only by intermediate authorities.
    fn constrains_common_name(&self, sent: &[CertificateDer<'_>], purpose: Purpose) -> bool {
        let constrains = |der: &CertificateDer<'_>| {
            !self.certificates.iter().any(|trusted| trusted[..] == der[..])
                && parse(der).is_none_or(|found| !matches!(found.name_constraints(), Ok(None)))
        };
        purpose == Purpose::Server || (purpose == Purpose::Client && sent.iter().any(constrains))
    }

    fn verify_path(
        &self,
        leaf: &Leaf<'_>,
        sent: &[CertificateDer<'_>],
        purpose: Purpose,
        now: UnixTime,
    ) -> Result<(), Error> {
        // A root of version 1 that the peer sends along would hide the real cause of a refusal.
        let is_old_root =
            |found: X509Certificate<'_>| found.version() != X509Version::V3 && found.subject() == found.issuer();
        let intermediates: Vec<_> = sent.iter().filter(|der| !parse(der).is_some_and(is_old_root)).cloned().collect();
        let of_original: Vec<_> = verifier::ALGORITHMS.all.iter().map(|inner| OfOriginal(leaf, *inner)).collect();
        let algorithms: Vec<_> = of_original.iter().map(|found| found as &dyn SignatureVerificationAlgorithm).collect();
        let end_entity = EndEntityCert::try_from(&leaf.copy).map_err(refusal::of_webpki)?;
        let check = |path: &VerifiedPath<'_>| self.check_issuers(path);
        // The copy has no purposes, so only those of intermediate authorities count here.
        let usage = if purpose.connects() { KeyUsage::client_auth() } else { KeyUsage::server_auth() };
        let path =
            end_entity.verify_for_usage(&algorithms, &self.anchors, &intermediates, now, usage, None, Some(&check));
        path.map(drop).map_err(refusal::of_webpki)
    }

    /// Adds the checks that webpki lacks. It takes every trusted certificate for an authority, also that of a client.
    fn check_issuers(&self, path: &VerifiedPath<'_>) -> Result<(), webpki::Error> {
        let index = self.anchors.iter().position(|anchor| std::ptr::eq(anchor, path.anchor()));
        let index = index.ok_or(webpki::Error::UnknownIssuer)?;
        let intermediates = path.intermediate_certificates().map(|certificate| certificate.der());
        for der in intermediates.chain([CertificateDer::from(&self.certificates[index][..])]) {
            let issuer = parse(&der).ok_or(webpki::Error::BadDer)?;
            if !may_issue(&issuer) {
                return Err(webpki::Error::EndEntityUsedAsCa);
            }
            if self.is_revoked[index] || self.revocations.has(&issuer) {
                return Err(webpki::Error::CertRevoked);
            }
        }
        Ok(())
    }
}

/// Checks that a server's certificate names `host`. Without alternative names, its common name counts.
pub(super) fn check_host(certificate: &[u8], host: &ServerName<'_>) -> Result<(), Error> {
    let leaf = Leaf::new(certificate).ok_or(CertificateError::BadEncoding)?;
    rustls::client::verify_server_name(&ParsedCertificate::try_from(&leaf.copy)?, host)
}

/// Returns the hosts that [`check_host`] accepts.
pub(super) fn hosts(certificate: &[u8]) -> Vec<String> {
    let leaf = Leaf::new(certificate);
    leaf.as_ref().and_then(|leaf| parse(&leaf.copy)).map(|found| crate::authority::hosts(&found)).unwrap_or_default()
}

pub(super) fn parse(der: &[u8]) -> Option<X509Certificate<'_>> {
    Some(x509_parser::parse_x509_certificate(der).ok()?.1)
}

pub(super) fn check_validity(certificate: &X509Certificate<'_>, now: UnixTime) -> Result<(), Error> {
    let [not_before, not_after] = [certificate.validity().not_before, certificate.validity().not_after]
        .map(|time| super::unix_time(time.timestamp()));
    match now {
        time if time < not_before => Err(CertificateError::NotValidYetContext { time, not_before }.into()),
        time if time > not_after => Err(CertificateError::ExpiredContext { time, not_after }.into()),
        _ => Ok(()),
    }
}

pub(super) fn check_purpose(certificate: &X509Certificate<'_>, purpose: Purpose) -> Result<(), Error> {
    let is_client = purpose.connects();
    let extended =
        certificate.extended_key_usage().map_err(|_| CertificateError::BadEncoding)?.map(|found| found.value);
    if extended.is_some_and(|usage| !usage.any && !if is_client { usage.client_auth } else { usage.server_auth }) {
        return Err(CertificateError::InvalidPurpose.into());
    }
    let forbids = |extension: &ParsedExtension<'_>| match extension {
        ParsedExtension::KeyUsage(usage) => is_client && !usage.digital_signature(),
        ParsedExtension::NSCertType(kind) => !if is_client { kind.ssl_client() } else { kind.ssl_server() },
        _ => false,
    };
    match !purpose.is_of_node() && certificate.iter_extensions().any(|extension| forbids(extension.parsed_extension()))
    {
        true => Err(Cause::KeyUsage.into()),
        false => Ok(()),
    }
}

/// The signature check would only report a wrong signature.
fn check_key(certificate: &X509Certificate<'_>) -> Result<(), Error> {
    match certificate.public_key().parsed() {
        Ok(PublicKey::RSA(key)) if key.modulus.iter().skip_while(|digit| **digit == 0).count() < 256 => {
            Err(Cause::Key.into())
        }
        Ok(PublicKey::DSA(_)) => Err(Cause::Key.into()),
        _ => Ok(()),
    }
}

/// A trusted certificate of version 1 has no flags, and counts as an authority.
fn may_issue(certificate: &X509Certificate<'_>) -> bool {
    let signs = certificate.key_usage().is_ok_and(|usage| usage.is_none_or(|usage| usage.value.key_cert_sign()));
    certificate.version() != X509Version::V3 || (certificate.is_ca() && signs)
}
