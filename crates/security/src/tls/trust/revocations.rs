//! Revocation lists. A certificate is revoked if any list of its issuer names it, whatever the order and age of the lists.

use std::collections::HashSet;
use std::sync::Arc;

use rustls::pki_types::CertificateDer;
use x509_parser::certificate::X509Certificate;
use x509_parser::error::X509Error;
use x509_parser::prelude::FromDer;
use x509_parser::revocation_list::CertificateRevocationList;
use x509_parser::time::ASN1Time;
use x509_parser::x509::{ReasonCode, SubjectPublicKeyInfo, X509Name};

use super::{Trust, may_issue, parse};
use crate::FileError;
use crate::tls::{Store, subject};

/// The extension of an entry that names another issuer than that of the list.
const CERTIFICATE_ISSUER: &str = "2.5.29.29";
/// The extension of a list that has only the changes since a complete one.
const DELTA_INDICATOR: &str = "2.5.29.27";

/// The lists of one file.
#[derive(Clone, Debug, Default)]
pub struct Revocations(Vec<Arc<List>>);

#[derive(Debug)]
struct List {
    issuer: String,
    signer: Signer,
    /// The time of issue and the number, which order the lists of one issuer.
    age: (ASN1Time, Option<x509_parser::num_bigint::BigUint>),
    next_update: Option<ASN1Time>,
    is_delta: bool,
    /// Without leading zeros.
    serials: HashSet<Box<[u8]>>,
}

/// The file is as trusted as the authorities are, so a signature only tells two authorities with one name apart.
#[derive(Debug, PartialEq, Eq)]
enum Signer {
    /// The public key of a trusted authority.
    Trusted(Vec<u8>),
    /// Perhaps an intermediate authority that peers send along.
    Unknown,
    /// Probably the list of another cluster.
    Foreign,
}

impl Revocations {
    /// Reads lists of version 1 and 2.
    ///
    /// # Errors
    /// The file has no list, or one that is damaged or speaks for other authorities.
    pub fn read(store: &Store, trust: &Trust) -> Result<Revocations, FileError> {
        let trusted: Vec<_> = trust.certificates.iter().filter_map(|der| parse(der)).collect();
        let mut lists = Vec::new();
        for der in store.revocation_lists()? {
            let (_, list) = x509_parser::parse_x509_crl(&der).map_err(|_| store.damaged())?;
            let mut extensions = list.iter_revoked_certificates().flat_map(|entry| entry.extensions());
            if extensions.any(|extension| extension.oid.to_id_string() == CERTIFICATE_ISSUER) {
                let why = "a list revokes the certificates of other authorities (an indirect list)";
                return Err(store.error(why, "use one list from each authority: openssl ca -gencrl"));
            }
            lists.push(Arc::new(List::new(&list, &trusted)));
        }
        Ok(Revocations(lists))
    }

    /// Adds the lists of `previous` that this file lacks or has only in an older version, and returns their issuers.
    pub(in crate::tls) fn keep_newer(&mut self, previous: &Revocations, trust: &Trust) -> Vec<String> {
        let is_trusted = |key: &[u8]| {
            trust.certificates.iter().filter_map(|der| parse(der)).any(|found| found.public_key().raw == key)
        };
        let counts = |list: &List| match &list.signer {
            Signer::Trusted(key) => is_trusted(key),
            signer => *signer == Signer::Unknown,
        };
        let is_lost =
            |old: &&Arc<List>| !old.serials.is_empty() && counts(old) && !self.0.iter().any(|new| new.replaces(old));
        let lost: Vec<_> = previous.0.iter().filter(is_lost).cloned().collect();
        let issuers = lost.iter().map(|list| list.issuer.clone()).collect();
        self.0.extend(lost);
        issuers
    }

    /// Describes the lists that are out of date or incomplete, or that belong to no trusted authority.
    pub(in crate::tls) fn warnings(&self, now_unix_seconds: i64) -> Vec<String> {
        let has_complete =
            |issuer: &str| self.0.iter().any(|list| !list.is_delta && is_same_name(&list.issuer, issuer));
        let warning = |list: &Arc<List>| match list.next_update {
            _ if list.signer == Signer::Foreign => Some(format!(
                "no authority in `ca_file` has signed the revocation list of {:?}. Fix: copy the list of the authority \
                 that issues the certificates",
                list.issuer
            )),
            _ if !has_complete(&list.issuer) => Some(format!(
                "the revocation list of {:?} has only the latest changes (a delta list), so earlier revocations do not \
                 apply. Fix: add the complete list of the authority to the file",
                list.issuer
            )),
            Some(due)
                if due.timestamp() <= now_unix_seconds
                    && !self.0.iter().any(|new| new.age > list.age && new.replaces(list)) =>
            {
                Some(format!(
                    "the revocation list of {:?} has expired on {due}. It still applies, but lacks later revocations. \
                     Fix: copy a new list from the authority",
                    list.issuer
                ))
            }
            _ => None,
        };
        self.0.iter().filter_map(warning).collect()
    }

    pub(in crate::tls) fn expiries_unix_seconds(&self) -> impl Iterator<Item = i64> {
        self.0.iter().filter_map(|list| Some(list.next_update?.timestamp()))
    }

    pub(in crate::tls) fn has(&self, certificate: &X509Certificate<'_>) -> bool {
        let serial = without_zeros(certificate.raw_serial());
        let mut naming = self.0.iter().filter(|list| list.serials.contains(serial));
        naming.any(|list| is_same_name(&list.issuer, &name(certificate.issuer())) && list.may_have_issued(certificate))
    }

    /// Tells for each trusted certificate whether it is revoked, or all its issuers among the others are.
    pub(super) fn among(&self, trusted: &[CertificateDer<'_>]) -> Vec<bool> {
        if self.0.is_empty() {
            return vec![false; trusted.len()];
        }
        let parsed: Vec<_> = trusted.iter().map(|der| parse(der)).collect();
        let mut is_revoked: Vec<_> =
            parsed.iter().map(|found| found.as_ref().is_some_and(|found| self.has(found))).collect();
        let has_issued = |issuer: usize, index: usize| {
            parsed[issuer].as_ref().zip(parsed[index].as_ref()).is_some_and(|(issuer, certificate)| {
                issuer.subject().as_raw() == certificate.issuer().as_raw()
                    && may_have_signed(issuer.public_key(), certificate)
            })
        };
        while let Some(orphan) = (0..trusted.len()).find(|index| {
            let issuers = || (0..trusted.len()).filter(|issuer| has_issued(*issuer, *index));
            !is_revoked[*index]
                && is_revoked.contains(&true)
                && issuers().next().is_some()
                && issuers().all(|issuer| is_revoked[issuer])
        }) {
            is_revoked[orphan] = true;
        }
        is_revoked
    }
}

impl List {
    fn new(list: &CertificateRevocationList<'_>, trusted: &[X509Certificate<'_>]) -> List {
        let issuer = name(list.issuer());
        let named = trusted.iter().filter(|found| is_same_name(&name(found.subject()), &issuer));
        let results: Vec<_> = named.map(|found| (found, list.verify_signature(found.public_key()))).collect();
        let has_intermediates = |found: &X509Certificate<'_>| {
            let constraints = found.basic_constraints().ok().flatten();
            may_issue(found) && constraints.is_none_or(|found| found.value.path_len_constraint != Some(0))
        };
        let signer = match results.iter().find(|(_, result)| result.is_ok()) {
            Some((authority, _)) => Signer::Trusted(authority.public_key().raw.to_vec()),
            None if results.is_empty() && trusted.iter().any(has_intermediates) => Signer::Unknown,
            None if results.iter().all(|(_, result)| is_wrong(result)) => Signer::Foreign,
            None => Signer::Unknown,
        };
        // A delta list releases a hold with such an entry.
        let revoked = list
            .iter_revoked_certificates()
            .filter(|entry| entry.reason_code().is_none_or(|(_, reason)| reason != ReasonCode::RemoveFromCRL));
        List {
            issuer,
            signer,
            age: (list.last_update(), list.crl_number().cloned()),
            next_update: list.next_update(),
            is_delta: list.extensions().iter().any(|extension| extension.oid.to_id_string() == DELTA_INDICATOR),
            serials: revoked.map(|entry| without_zeros(entry.raw_serial()).into()).collect(),
        }
    }

    fn may_have_issued(&self, certificate: &X509Certificate<'_>) -> bool {
        let Signer::Trusted(key) = &self.signer else { return true };
        SubjectPublicKeyInfo::from_der(key).ok().is_none_or(|(_, key)| may_have_signed(&key, certificate))
    }

    fn replaces(&self, old: &List) -> bool {
        let has_same_signer = self.signer == old.signer || old.signer == Signer::Unknown;
        let is_newer = self.age > old.age || (self.age == old.age && self.serials.is_superset(&old.serials));
        is_same_name(&self.issuer, &old.issuer) && has_same_signer && is_newer && (old.is_delta || !self.is_delta)
    }
}

/// True also for an algorithm that the library cannot check, so that a doubt refuses the certificate.
fn may_have_signed(key: &SubjectPublicKeyInfo<'_>, certificate: &X509Certificate<'_>) -> bool {
    !is_wrong(&certificate.verify_signature(Some(key)))
}

fn is_wrong(signature: &Result<(), X509Error>) -> bool {
    matches!(signature, Err(X509Error::SignatureVerificationError))
}

fn name(name: &X509Name<'_>) -> String {
    subject::written(name).unwrap_or_default()
}

/// Tools write one name with different string types and cases.
fn is_same_name(left: &str, right: &str) -> bool {
    left.eq_ignore_ascii_case(right)
}

fn without_zeros(serial: &[u8]) -> &[u8] {
    &serial[serial.iter().take_while(|digit| **digit == 0).count()..]
}
