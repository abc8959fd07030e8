//! A private certificate authority: issues certificates for nodes and clients, and signs the list of revoked ones.
//!
//! Keys are ECDSA P-256 in PKCS #8, which rustls, OpenSSL, Go and Java all read. Times are seconds since 1970.

use std::net::IpAddr;

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DistinguishedName, DnType,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256,
    PublicKeyData, RevokedCertParams, SerialNumber,
};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, DnsName};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::time::ASN1Time;
use x509_parser::{parse_x509_certificate, parse_x509_crl};

pub use crate::clock::now;
use crate::random_bytes;

/// The lifetime of a new authority. No certificate outlives its authority.
pub const AUTHORITY_DAYS: u32 = 3650;
/// A certificate begins this long before it is issued, for machines whose clocks are behind.
const CLOCK_SKEW_S: i64 = 3600;

/// The certificate and the private key of an authority.
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    certificate_pem: String,
    key_identifier: KeyIdMethod,
    not_after: i64,
}

/// The holder of a certificate. Its distinguished name is `CN=name`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subject {
    pub name: String,
    pub role: Role,
    /// DNS names and IP addresses.
    pub hosts: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Authority,
    /// A server, and a client of other nodes.
    Node,
    Client,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    pub not_before: i64,
    pub not_after: i64,
}

/// A new certificate with its private key.
pub struct Issued {
    pub certificate_pem: String,
    pub key_pem: String,
}

/// The contents of a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Description {
    pub subject: Subject,
    pub serial: Vec<u8>,
    pub validity: Validity,
}

/// An entry of a revocation list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Revocation {
    pub serial: Vec<u8>,
    pub revoked_at: i64,
}

#[derive(Debug, thiserror::Error)]
pub enum AuthorityError {
    #[error("it contains no valid {0} in PEM format")]
    Malformed(&'static str),
    #[error("the private key does not belong to the certificate of the authority")]
    WrongKey,
    #[error("the certificate of the authority has expired")]
    Expired,
    #[error("the time {0} cannot be written in a certificate")]
    Time(i64),
    #[error("signing failed: {0}")]
    Signing(#[from] rcgen::Error),
}

impl Authority {
    /// Generates an authority. A random suffix to `name` tells it from the authorities of other clusters.
    pub fn generate(name: &str) -> Result<Authority, AuthorityError> {
        let name = format!("{name} {}", hex(&random_bytes::<4>()));
        let subject = Subject { name, role: Role::Authority, hosts: Vec::new() };
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
        let certificate = parameters(&subject, Validity::days(AUTHORITY_DAYS))?.self_signed(&key)?;
        Authority::open(&certificate.pem(), &key.serialize_pem())
    }

    pub fn open(certificate_pem: &str, key_pem: &str) -> Result<Authority, AuthorityError> {
        let key = KeyPair::from_pem(key_pem).map_err(|_| AuthorityError::Malformed("private key"))?;
        let der = CertificateDer::from_pem_slice(certificate_pem.as_bytes()).map_err(no_certificate)?;
        let (_, certificate) = parse_x509_certificate(&der).map_err(no_certificate)?;
        if certificate.public_key().raw != key.subject_public_key_info() {
            return Err(AuthorityError::WrongKey);
        }
        let key_identifier = certificate.iter_extensions().find_map(|extension| match extension.parsed_extension() {
            ParsedExtension::SubjectKeyIdentifier(identifier) => Some(KeyIdMethod::PreSpecified(identifier.0.to_vec())),
            _ => None,
        });
        Ok(Authority {
            issuer: Issuer::from_ca_cert_der(&der, key)?,
            certificate_pem: certificate_pem.to_owned(),
            key_identifier: key_identifier.unwrap_or(KeyIdMethod::Sha256),
            not_after: certificate.validity().not_after.timestamp(),
        })
    }

    pub fn certificate_pem(&self) -> &str {
        &self.certificate_pem
    }

    pub fn key_pem(&self) -> String {
        self.issuer.key().serialize_pem()
    }

    /// Issues a certificate for a new key.
    pub fn issue(&self, subject: &Subject, validity: Validity) -> Result<Issued, AuthorityError> {
        let validity = Validity { not_after: validity.not_after.min(self.end()?), ..validity };
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
        let certificate = parameters(subject, validity)?.signed_by(&key, &self.issuer)?;
        Ok(Issued { certificate_pem: certificate.pem(), key_pem: key.serialize_pem() })
    }

    /// Signs a revocation list (CRL), as PEM. It is valid as long as the authority, so that it needs no upkeep.
    pub fn revocation_list(&self, revoked: &[Revocation]) -> Result<String, AuthorityError> {
        let entry = |revocation: &Revocation| {
            Ok(RevokedCertParams {
                serial_number: SerialNumber::from_slice(&revocation.serial),
                revocation_time: time(revocation.revoked_at)?.to_datetime(),
                reason_code: None,
                invalidity_date: None,
            })
        };
        let list = CertificateRevocationListParams {
            this_update: time(now() - CLOCK_SKEW_S)?.to_datetime(),
            next_update: time(self.end()?)?.to_datetime(),
            // Entries are never removed, so their count grows with each list.
            crl_number: SerialNumber::from(revoked.len() as u64 + 1),
            issuing_distribution_point: None,
            revoked_certs: revoked.iter().map(entry).collect::<Result<_, AuthorityError>>()?,
            key_identifier_method: self.key_identifier.clone(),
        };
        Ok(list.signed_by(&self.issuer)?.pem()?)
    }

    fn end(&self) -> Result<i64, AuthorityError> {
        if self.not_after > now() { Ok(self.not_after) } else { Err(AuthorityError::Expired) }
    }
}

impl Subject {
    pub fn node(name: &str, hosts: &[impl AsRef<str>]) -> Subject {
        let hosts = hosts.iter().map(|host| host.as_ref().to_owned()).collect();
        Subject { name: name.to_owned(), role: Role::Node, hosts }
    }

    pub fn client(name: &str) -> Subject {
        Subject { name: name.to_owned(), role: Role::Client, hosts: Vec::new() }
    }
}

impl Validity {
    /// From now on.
    pub fn days(days: u32) -> Validity {
        Validity { not_before: now() - CLOCK_SKEW_S, not_after: now() + i64::from(days) * 86_400 }
    }
}

/// Whether a certificate can name this host: an IP address, a DNS name, or `*.` before a DNS name.
pub fn is_host(host: &str) -> bool {
    let name = host.strip_prefix("*.").unwrap_or(host);
    host.parse::<IpAddr>().is_ok() || (DnsName::try_from(name).is_ok() && !name.ends_with('.'))
}

/// Returns 256 random bits in hexadecimal.
pub fn cluster_secret() -> String {
    hex(&random_bytes::<32>())
}

/// Describes all certificates of a PEM file. There is at least one.
pub fn describe(pem: &str) -> Result<Vec<Description>, AuthorityError> {
    let mut found = Vec::new();
    for der in CertificateDer::pem_slice_iter(pem.as_bytes()) {
        found.push(description(&parse_x509_certificate(&der.map_err(no_certificate)?).map_err(no_certificate)?.1));
    }
    if found.is_empty() { Err(no_certificate(())) } else { Ok(found) }
}

/// Returns the entries of a revocation list in PEM.
pub fn revocations(pem: &str) -> Result<Vec<Revocation>, AuthorityError> {
    let malformed = || AuthorityError::Malformed("revocation list");
    let der = CertificateRevocationListDer::from_pem_slice(pem.as_bytes()).map_err(|_| malformed())?;
    let (_, list) = parse_x509_crl(&der).map_err(|_| malformed())?;
    let entries = list
        .iter_revoked_certificates()
        .map(|entry| Revocation { serial: entry.raw_serial().to_vec(), revoked_at: entry.revocation_date.timestamp() });
    Ok(entries.collect())
}

pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn parameters(subject: &Subject, validity: Validity) -> Result<CertificateParams, AuthorityError> {
    use ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
    use KeyUsagePurpose::{CrlSign, DigitalSignature, KeyCertSign};

    let mut parameters = CertificateParams::new(subject.hosts.clone())?;
    parameters.distinguished_name = DistinguishedName::new();
    parameters.distinguished_name.push(DnType::CommonName, subject.name.as_str());
    parameters.not_before = time(validity.not_before)?.to_datetime();
    parameters.not_after = time(validity.not_after)?.to_datetime();
    let mut serial = random_bytes::<16>();
    // Positive and without a leading zero, so that DER stores exactly these bytes.
    serial[0] = (serial[0] & 0x3f) | 0x40;
    parameters.serial_number = Some(SerialNumber::from_slice(&serial));
    parameters.use_authority_key_identifier_extension = true;
    (parameters.is_ca, parameters.key_usages, parameters.extended_key_usages) = match subject.role {
        Role::Authority => (IsCa::Ca(BasicConstraints::Constrained(0)), vec![KeyCertSign, CrlSign], Vec::new()),
        Role::Node => (IsCa::ExplicitNoCa, vec![DigitalSignature], vec![ServerAuth, ClientAuth]),
        Role::Client => (IsCa::ExplicitNoCa, vec![DigitalSignature], vec![ClientAuth]),
    };
    Ok(parameters)
}

fn description(certificate: &X509Certificate<'_>) -> Description {
    let common_name = certificate.subject().iter_common_name().find_map(|name| name.as_str().ok());
    let name = common_name.map_or_else(|| certificate.subject().to_string(), str::to_owned);
    let hosts = hosts(certificate);
    let role = match certificate.extended_key_usage().ok().flatten() {
        _ if certificate.is_ca() => Role::Authority,
        Some(usage) if !usage.value.server_auth => Role::Client,
        _ => Role::Node,
    };
    let validity = certificate.validity();
    Description {
        subject: Subject { name, role, hosts },
        serial: certificate.raw_serial().to_vec(),
        validity: Validity { not_before: validity.not_before.timestamp(), not_after: validity.not_after.timestamp() },
    }
}

pub(crate) fn hosts(certificate: &X509Certificate<'_>) -> Vec<String> {
    let names = certificate.subject_alternative_name().ok().flatten();
    names.iter().flat_map(|names| &names.value.general_names).filter_map(host).collect()
}

fn host(name: &GeneralName<'_>) -> Option<String> {
    match *name {
        GeneralName::DNSName(name) => Some(name.to_owned()),
        GeneralName::IPAddress(&[a, b, c, d]) => Some(IpAddr::from([a, b, c, d]).to_string()),
        GeneralName::IPAddress(bytes) => Some(IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?).to_string()),
        _ => None,
    }
}

fn no_certificate<E>(_: E) -> AuthorityError {
    AuthorityError::Malformed("certificate")
}

fn time(seconds: i64) -> Result<ASN1Time, AuthorityError> {
    ASN1Time::from_timestamp(seconds).map_err(|_| AuthorityError::Time(seconds))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_names_its_subject_and_ends_with_its_authority() {
        let authority = Authority::generate("test").unwrap();
        for subject in [Subject::node("n1", &["*.example.com", "10.0.0.1", "::1"]), Subject::client("alice")] {
            let issued = authority.issue(&subject, Validity::days(2 * AUTHORITY_DAYS)).unwrap();
            let found = describe(&issued.certificate_pem).unwrap().remove(0);
            assert_eq!((found.subject, found.validity.not_after), (subject, authority.not_after));
            let revoked = [Revocation { serial: found.serial, revoked_at: now() }];
            assert_eq!(revocations(&authority.revocation_list(&revoked).unwrap()).unwrap(), revoked);
        }
    }

    #[test]
    fn the_key_of_another_authority_is_refused() {
        let [first, second] = ["a", "b"].map(|name| Authority::generate(name).unwrap());
        assert!(matches!(Authority::open(first.certificate_pem(), &second.key_pem()), Err(AuthorityError::WrongKey)));
    }
}
