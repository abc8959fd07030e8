//! PKCS#12 (RFC 7292): a checksum over *safes*, which may be encrypted, with a *bag* for each key and certificate.

use std::num::NonZeroU32;

use aws_lc_rs::hmac;
use rustls::pki_types::CertificateDer;
use x509_parser::parse_x509_certificate;

use super::encryption::{self, Derived};
use super::{Entries, KeyEntry, StoreError, intact};
use crate::tls::asn1::Element;

const PLAIN_SAFE: &str = "1.2.840.113549.1.7.1";
const ENCRYPTED_SAFE: &str = "1.2.840.113549.1.7.6";
const PLAIN_KEY_BAG: &str = "1.2.840.113549.1.12.10.1.1";
const ENCRYPTED_KEY_BAG: &str = "1.2.840.113549.1.12.10.1.2";
const CERTIFICATE_BAG: &str = "1.2.840.113549.1.12.10.1.3";
const LOCAL_KEY_ID: &str = "1.2.840.113549.1.9.21";
/// Java's mark on the certificates of a trust store.
const TRUSTED: &str = "2.16.840.1.113894.746875.1.1";

#[derive(Default)]
struct Bags {
    keys: Vec<Bag>,
    certificates: Vec<Bag>,
}

struct Bag {
    der: Vec<u8>,
    /// Pairs a key with its certificate.
    key_id: Option<Vec<u8>>,
    is_trusted: bool,
}

pub(super) fn read(bytes: &[u8], password: Option<&str>) -> Result<Entries, StoreError> {
    let parts = intact(Element::first(bytes).and_then(Element::children))?;
    let (_, safes) = intact(parts.get(1).copied().and_then(typed))?;
    let (safes, text) = (intact(safes.octets())?, password.unwrap_or_default());
    // Like Java, skips the checksum if there is no password.
    if let Some(checksum) = parts.get(2).filter(|_| password.is_some()) {
        verify(*checksum, &safes, text)?;
    }
    let mut bags = Bags::default();
    for safe in intact(Element::first(&safes).and_then(Element::children))? {
        match intact(typed(safe))? {
            (kind, contents) if kind == PLAIN_SAFE => intact(bags.add(&intact(contents.octets())?))?,
            (kind, contents) if kind == ENCRYPTED_SAFE => {
                let [_, algorithm, data] = intact(contents.fields().and_then(|[_, encrypted]| encrypted.fields()))?;
                let plain = encryption::decrypt(algorithm, intact(data.octets())?, text)?;
                plain.and_then(|plain| bags.add(&plain)).ok_or(StoreError::StorePassword)?;
            }
            (kind, _) => return Err(StoreError::Algorithm(kind)),
        }
    }
    Ok(bags.entries())
}

/// Splits `SEQUENCE { type, [0] value }`.
fn typed(element: Element<'_>) -> Option<(String, Element<'_>)> {
    let [kind, wrapped] = element.fields()?;
    Some((kind.oid(), wrapped.fields::<1>()?[0]))
}

fn verify(checksum: Element<'_>, safes: &[u8], password: &str) -> Result<(), StoreError> {
    let [digest, salt] = intact(checksum.fields())?;
    let [algorithm, expected] = intact(digest.fields())?;
    let algorithm = match intact(algorithm.fields::<1>())?[0].oid().as_str() {
        "1.3.14.3.2.26" => hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY,
        "2.16.840.1.101.3.4.2.1" => hmac::HMAC_SHA256,
        "2.16.840.1.101.3.4.2.2" => hmac::HMAC_SHA384,
        "2.16.840.1.101.3.4.2.3" => hmac::HMAC_SHA512,
        "2.16.840.1.101.3.4.2.4" => hmac::HMAC_SHA224,
        other => return Err(StoreError::Algorithm(other.to_owned())),
    };
    let count = checksum.fields().map_or(Ok(NonZeroU32::MIN), |[_, _, count]| encryption::iterations(count))?;
    let (hash, password) = (algorithm.digest_algorithm(), [encryption::utf16(password), vec![0, 0]].concat());
    let key = encryption::derive(hash, &password, salt.contents, count, Derived::Mac, hash.output_len());
    hmac::verify(&hmac::Key::new(algorithm, &key), safes, expected.contents).map_err(|_| StoreError::StorePassword)
}

impl Bags {
    fn add(&mut self, safe: &[u8]) -> Option<()> {
        for bag in Element::first(safe).filter(|bags| bags.raw.len() == safe.len())?.children()? {
            let (kind, value) = typed(bag)?;
            let attributes = bag.fields().and_then(|[_, _, attributes]| attributes.children()).unwrap_or_default();
            let attribute = |oid| attributes.iter().filter_map(|found| typed(*found)).find(|found| found.0 == oid);
            let (key_id, is_trusted) =
                (attribute(LOCAL_KEY_ID).map(|(_, id)| id.contents.to_vec()), attribute(TRUSTED).is_some());
            match kind.as_str() {
                PLAIN_KEY_BAG | ENCRYPTED_KEY_BAG => self.keys.push(Bag { der: value.raw.into(), key_id, is_trusted }),
                CERTIFICATE_BAG => self.certificates.push(Bag { der: typed(value)?.1.octets()?, key_id, is_trusted }),
                _ => {}
            }
        }
        Some(())
    }

    fn entries(self) -> Entries {
        // OpenSSL marks no certificate. Its file without a key can only be meant as a trust store.
        let trusts_all = self.keys.is_empty() && !self.certificates.iter().any(|bag| bag.is_trusted);
        let trusted = self.certificates.iter().filter(|bag| bag.is_trusted || trusts_all);
        Entries {
            keys: self.keys.iter().map(|key| KeyEntry { key: key.der.clone(), chain: self.chain_of(key) }).collect(),
            trusted: trusted.map(|bag| bag.der.clone().into()).collect(),
        }
    }

    fn chain_of(&self, key: &Bag) -> Vec<CertificateDer<'static>> {
        let own = self.certificates.iter().find(|bag| bag.key_id.is_some() && bag.key_id == key.key_id);
        let mut next = own.or(self.certificates.iter().find(|bag| !bag.is_trusted));
        let mut chain: Vec<CertificateDer<'static>> = Vec::new();
        while let Some(last) = next {
            chain.push(last.der.clone().into());
            let is_new = |bag: &&Bag| chain.iter().all(|known| known[..] != bag.der[..]);
            next = self.certificates.iter().filter(is_new).find(|bag| is_issuer(&bag.der, &last.der) == Some(true));
        }
        chain
    }
}

fn is_issuer(candidate: &[u8], certificate: &[u8]) -> Option<bool> {
    let (candidate, certificate) =
        (parse_x509_certificate(candidate).ok()?.1, parse_x509_certificate(certificate).ok()?.1);
    let issuer = certificate.issuer().as_raw();
    Some(issuer != certificate.subject().as_raw() && issuer == candidate.subject().as_raw())
}
