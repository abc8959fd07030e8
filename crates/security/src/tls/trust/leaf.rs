//! The certificate of a peer, in the form that webpki accepts.
//!
//! webpki follows the rules of browsers. Java also accepts version 1, the flag of an authority, `anyExtendedKeyUsage`, and
//! a host in the common name. So webpki gets a copy without these differences, and the issuer's signature is checked
//! against the original bytes.

use rustls::pki_types::{AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm};

use crate::authority::is_host;
use crate::tls::asn1::{Element, OCTET_STRING, OID, SEQUENCE, encode};

const VERSION: u8 = 0xa0;
const VERSION_3: &[u8] = &[VERSION, 3, 2, 1, 2];
const EXTENSIONS: u8 = 0xa3;
const DNS_NAME: u8 = 0x82;
const COMMON_NAME: &[u8] = &[0x55, 4, 3];
const ALTERNATIVE_NAMES: &[u8] = &[0x55, 0x1d, 17];
/// Basic constraints, which mean nothing for a leaf, and the purposes, which the caller checks: the extended key usage
/// and Netscape's certificate type.
const LEFT_OUT: [&[u8]; 3] = [&[0x55, 0x1d, 19], &[0x55, 0x1d, 37], &[0x60, 0x86, 0x48, 1, 0x86, 0xf8, 0x42, 1, 1]];

pub(super) struct Leaf<'a> {
    pub(super) copy: CertificateDer<'static>,
    signed_copy: Vec<u8>,
    signed_original: &'a [u8],
}

/// Checks the signature of the copy against the original, and every other signature as usual.
pub(super) struct OfOriginal<'a>(pub(super) &'a Leaf<'a>, pub(super) &'static dyn SignatureVerificationAlgorithm);

impl<'a> Leaf<'a> {
    /// Returns none for a malformed certificate.
    pub(super) fn new(original: &'a [u8]) -> Option<Leaf<'a>> {
        Leaf::of(original, true)
    }

    /// With `is_common_name_host`, the common name stands in for missing alternative names.
    pub(super) fn of(original: &'a [u8], is_common_name_host: bool) -> Option<Leaf<'a>> {
        let whole = Element::first(original).filter(|whole| whole.raw.len() == original.len())?;
        let [signed, algorithm, signature] = whole.children()?.try_into().ok()?;
        let fields = signed.children()?;
        let (version, fields) = fields.split_at(usize::from(fields.first()?.tag == VERSION));
        // The serial number, algorithm, issuer, validity, subject and key.
        let (required, optional) = fields.split_first_chunk::<6>()?;
        let mut extensions = Vec::new();
        let mut host = common_name(required[4]).filter(|name| is_common_name_host && is_dns_name(name));
        if let Some(listed) = optional.iter().find(|field| field.tag == EXTENSIONS) {
            version.first().filter(|version| version.raw == VERSION_3)?;
            for extension in listed.fields::<1>()?[0].children()? {
                let [oid] = extension.fields()?;
                host = host.filter(|_| oid.contents != ALTERNATIVE_NAMES);
                extensions.extend((!LEFT_OUT.contains(&oid.contents)).then_some(extension.raw));
            }
        }
        let names = host.map(alternative_name);
        extensions.extend(names.as_deref());
        let extensions = encode(EXTENSIONS, &[&encode(SEQUENCE, &extensions)]);
        let signed_copy = encode(SEQUENCE, &[VERSION_3, &required.map(|field| field.raw).concat(), &extensions]);
        let copy = encode(SEQUENCE, &[&signed_copy, algorithm.raw, signature.raw]).into();
        Some(Leaf { copy, signed_copy, signed_original: signed.raw })
    }
}

/// Returns the most specific one.
fn common_name(subject: Element<'_>) -> Option<&str> {
    let attributes = subject.children()?.into_iter().filter_map(Element::children).flatten();
    let [_, value] = attributes.filter_map(Element::fields).rfind(|[oid, _]| oid.contents == COMMON_NAME)?;
    str::from_utf8(value.contents).ok()
}

fn is_dns_name(name: &str) -> bool {
    is_host(name) && name.parse::<std::net::IpAddr>().is_err()
}

fn alternative_name(host: &str) -> Vec<u8> {
    let names = encode(SEQUENCE, &[&encode(DNS_NAME, &[host.as_bytes()])]);
    encode(SEQUENCE, &[&encode(OID, &[ALTERNATIVE_NAMES]), &encode(OCTET_STRING, &[&names])])
}

impl SignatureVerificationAlgorithm for OfOriginal<'_> {
    fn verify_signature(&self, key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        let OfOriginal(leaf, algorithm) = self;
        let signed = if message == leaf.signed_copy { leaf.signed_original } else { message };
        algorithm.verify_signature(key, signed, signature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.1.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.1.signature_alg_id()
    }
}

impl std::fmt::Debug for OfOriginal<'_> {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.1.fmt(formatter)
    }
}
