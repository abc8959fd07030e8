//! Encryption by a password: PBES2 (RFC 8018), the schemes of PKCS#12 (RFC 7292), and older ones of OpenSSL and Java.

use std::num::NonZeroU32;

use aws_lc_rs::cipher::{self, DecryptionContext, PaddedBlockDecryptingKey, UnboundCipherKey};
use aws_lc_rs::digest::{self, SHA1_FOR_LEGACY_USE_ONLY as SHA1};
use aws_lc_rs::pbkdf2;
use des::cipher::{Block, BlockCipherDecrypt, KeyInit};
use md5::{Digest, Md5};
use rustls::pki_types::PrivateKeyDer;

use super::{StoreError, intact};
use crate::tls::asn1::{Element, INTEGER, SEQUENCE};

/// A damaged count must not keep the node busy for hours.
const ITERATIONS_MAX: u32 = 10_000_000;
const PBES2: &str = "1.2.840.113549.1.5.13";
const PBKDF2: &str = "1.2.840.113549.1.5.12";
const MD5_DES: &str = "1.2.840.113549.1.5.3";
const SHA1_TRIPLE_DES: &str = "1.2.840.113549.1.12.1.3";
const SHA1_RC2_128: &str = "1.2.840.113549.1.12.1.5";
const SHA1_RC2_40: &str = "1.2.840.113549.1.12.1.6";
const JKS: &str = "1.3.6.1.4.1.42.2.17.1.1";

/// OpenSSL's name, the object identifier, the cipher in CBC mode, and the bytes of its key.
const CIPHERS: [(&str, &str, Cipher, usize); 5] = [
    ("AES-128-CBC", "2.16.840.1.101.3.4.1.2", Cipher::Aes(&cipher::AES_128), 16),
    ("AES-192-CBC", "2.16.840.1.101.3.4.1.22", Cipher::Aes(&cipher::AES_192), 24),
    ("AES-256-CBC", "2.16.840.1.101.3.4.1.42", Cipher::Aes(&cipher::AES_256), 32),
    ("DES-EDE3-CBC", "1.2.840.113549.3.7", Cipher::TripleDes, 24),
    ("DES-CBC", "1.3.14.3.2.7", Cipher::Des, 8),
];

#[derive(Clone, Copy)]
enum Cipher {
    Aes(&'static cipher::Algorithm),
    TripleDes,
    Des,
    Rc2,
}

/// The use of bytes that PKCS#12 derives from a password.
#[derive(Clone, Copy)]
pub(super) enum Derived {
    Key = 1,
    Iv = 2,
    Mac = 3,
}

/// Returns a DER key, and decrypts it if it is an `EncryptedPrivateKeyInfo`.
pub(super) fn private_key(der: &[u8], password: &str) -> Result<PrivateKeyDer<'static>, StoreError> {
    let [algorithm, data] = intact(Element::first(der).and_then(Element::fields))?;
    if algorithm.tag == INTEGER {
        return intact(PrivateKeyDer::try_from(der.to_vec()).ok());
    }
    as_key(decrypt(algorithm, intact(data.octets())?, password)?)
}

/// Decrypts a PEM key that has the header `DEK-Info`.
pub(super) fn traditional_key(
    cipher: &str,
    iv: &[u8],
    data: Vec<u8>,
    password: &str,
) -> Result<PrivateKeyDer<'static>, StoreError> {
    let known = CIPHERS.iter().find(|known| known.0 == cipher);
    let (_, _, cipher, key_bytes) = known.ok_or_else(|| StoreError::Algorithm("in DEK-Info".to_owned()))?;
    let seed = [password.as_bytes(), &iv[..8]].concat();
    let first = Md5::digest(&seed).to_vec();
    let key = [&first[..], &Md5::digest([&first[..], &seed].concat())[..]].concat();
    as_key(cipher.decrypt(&key[..*key_bytes], iv, data))
}

/// Returns none if the password is certainly wrong.
pub(super) fn decrypt(algorithm: Element<'_>, data: Vec<u8>, password: &str) -> Result<Option<Vec<u8>>, StoreError> {
    let oid = intact(algorithm.fields::<1>())?[0].oid();
    let (cipher, key_bytes) = match oid.as_str() {
        JKS => return Ok(decrypt_jks(&data, password)),
        PBES2 => return decrypt_pbes2(intact(algorithm.fields::<2>())?[1], data, password),
        MD5_DES => (Cipher::Des, 8),
        SHA1_TRIPLE_DES => (Cipher::TripleDes, 24),
        SHA1_RC2_128 => (Cipher::Rc2, 16),
        SHA1_RC2_40 => (Cipher::Rc2, 5),
        _ => return Err(StoreError::Algorithm(oid)),
    };
    let [salt, count] = intact(algorithm.fields::<2>().and_then(|[_, parameters]| parameters.fields()))?;
    let count = iterations(count)?;
    if oid == MD5_DES {
        let seed = [password.as_bytes(), salt.contents].concat();
        let derived = (0..count.get()).fold(seed, |bytes, _| Md5::digest(bytes).to_vec());
        return Ok(cipher.decrypt(&derived[..8], &derived[8..], data));
    }
    let password = [utf16(password), vec![0, 0]].concat();
    let bytes = |kind, length| derive(&SHA1, &password, salt.contents, count, kind, length);
    Ok(cipher.decrypt(&bytes(Derived::Key, key_bytes), &bytes(Derived::Iv, 8), data))
}

/// RFC 7292, appendix B.2.
pub(super) fn derive(
    hash: &'static digest::Algorithm,
    password: &[u8],
    salt: &[u8],
    iterations: NonZeroU32,
    kind: Derived,
    length: usize,
) -> Vec<u8> {
    let block = hash.block_len();
    let fill = |bytes: &[u8]| Vec::from_iter(bytes.iter().cycle().take(bytes.len().next_multiple_of(block)).copied());
    let (mut input, mut output) = ([fill(salt), fill(password)].concat(), Vec::new());
    while output.len() < length {
        let first = digest::digest(hash, &[&vec![kind as u8; block][..], &input].concat());
        let last = (1..iterations.get()).fold(first, |previous, _| digest::digest(hash, previous.as_ref()));
        output.extend(last.as_ref());
        let addend = fill(last.as_ref());
        for number in input.chunks_mut(block) {
            let mut carry = 1;
            for (digit, added) in number.iter_mut().zip(&addend).rev() {
                let sum = u16::from(*digit) + u16::from(*added) + carry;
                (*digit, carry) = (sum as u8, sum >> 8);
            }
        }
    }
    output.truncate(length);
    output
}

pub(super) fn iterations(count: Element<'_>) -> Result<NonZeroU32, StoreError> {
    intact(count.number().filter(|count| *count <= ITERATIONS_MAX).and_then(NonZeroU32::new))
}

pub(super) fn utf16(password: &str) -> Vec<u8> {
    password.encode_utf16().flat_map(u16::to_be_bytes).collect()
}

pub(super) fn sha1(parts: &[&[u8]]) -> Vec<u8> {
    digest::digest(&SHA1, &parts.concat()).as_ref().to_vec()
}

/// One wrong password in 256 gives a valid padding, so the result has to look like a key too.
fn as_key(plain: Option<Vec<u8>>) -> Result<PrivateKeyDer<'static>, StoreError> {
    let plain = plain.filter(|plain| Element::first(plain).is_some_and(|key| key.raw.len() == plain.len()));
    plain.and_then(|plain| PrivateKeyDer::try_from(plain).ok()).ok_or(StoreError::KeyPassword)
}

fn decrypt_pbes2(parameters: Element<'_>, data: Vec<u8>, password: &str) -> Result<Option<Vec<u8>>, StoreError> {
    let [derivation, scheme] = intact(parameters.fields())?;
    let ([function, settings], [cipher, iv]) = intact(derivation.fields().zip(scheme.fields()))?;
    if function.oid() != PBKDF2 {
        return Err(StoreError::Algorithm(function.oid()));
    }
    let known = CIPHERS.iter().find(|known| known.1 == cipher.oid());
    let (_, _, cipher, key_bytes) = known.ok_or_else(|| StoreError::Algorithm(cipher.oid()))?;
    let [salt, count] = intact(settings.fields())?;
    let named = intact(settings.children())?.into_iter().find(|setting| setting.tag == SEQUENCE);
    let hash = match named.and_then(Element::fields).map(|[oid]| oid.oid()).as_deref() {
        None | Some("1.2.840.113549.2.7") => pbkdf2::PBKDF2_HMAC_SHA1,
        Some("1.2.840.113549.2.9") => pbkdf2::PBKDF2_HMAC_SHA256,
        Some("1.2.840.113549.2.10") => pbkdf2::PBKDF2_HMAC_SHA384,
        Some("1.2.840.113549.2.11") => pbkdf2::PBKDF2_HMAC_SHA512,
        Some(other) => return Err(StoreError::Algorithm(other.to_owned())),
    };
    let mut key = vec![0; *key_bytes];
    pbkdf2::derive(hash, iterations(count)?, salt.contents, password.as_bytes(), &mut key);
    Ok(cipher.decrypt(&key, iv.contents, data))
}

/// A salt, the key XOR a chain of hashes, and a checksum.
fn decrypt_jks(data: &[u8], password: &str) -> Option<Vec<u8>> {
    let (salt, rest) = data.split_first_chunk::<20>()?;
    let (encrypted, checksum) = rest.split_last_chunk::<20>()?;
    let password = utf16(password);
    let hashes = std::iter::successors(Some(salt.to_vec()), |previous| Some(sha1(&[&password, previous])));
    let key: Vec<u8> = encrypted.iter().zip(hashes.skip(1).flatten()).map(|(byte, mask)| byte ^ mask).collect();
    (sha1(&[&password, &key]) == checksum).then_some(key)
}

impl Cipher {
    /// Returns none if the padding is invalid.
    fn decrypt(self, key: &[u8], iv: &[u8], mut data: Vec<u8>) -> Option<Vec<u8>> {
        match self {
            Cipher::Aes(algorithm) => {
                let key = PaddedBlockDecryptingKey::cbc_pkcs7(UnboundCipherKey::new(algorithm, key).ok()?).ok()?;
                Some(key.decrypt(&mut data, DecryptionContext::Iv128(iv.try_into().ok()?)).ok()?.to_vec())
            }
            Cipher::TripleDes => decrypt_cbc::<des::TdesEde3>(key, iv, &data),
            Cipher::Des => decrypt_cbc::<des::Des>(key, iv, &data),
            Cipher::Rc2 => decrypt_cbc::<rc2::Rc2>(key, iv, &data),
        }
    }
}

/// For ciphers with blocks of 8 bytes.
fn decrypt_cbc<C: BlockCipherDecrypt + KeyInit>(key: &[u8], iv: &[u8], data: &[u8]) -> Option<Vec<u8>> {
    let (cipher, mut plain) = (C::new_from_slice(key).ok()?, Vec::new());
    for (encrypted, previous) in data.as_chunks::<8>().0.iter().zip([iv].into_iter().chain(data.chunks(8))) {
        let mut block = Block::<C>::default();
        block.copy_from_slice(encrypted);
        cipher.decrypt_block(&mut block);
        plain.extend(block.iter().zip(previous).map(|(byte, mask)| byte ^ mask));
    }
    let padding = plain.last().copied().filter(|length| (1..=8).contains(length))?;
    let removed = plain.split_off(plain.len().checked_sub(padding.into())?);
    removed.iter().all(|byte| *byte == padding).then_some(plain)
}
