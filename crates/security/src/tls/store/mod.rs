//! Files with certificates, keys and revocation lists: PEM, DER, PKCS#12 and JKS. The content shows the format.

mod encryption;
mod jks;
mod pem;
mod pkcs12;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};

use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer};

use super::asn1::{Element, INTEGER, SEQUENCE};
use crate::{FileError, Secret, file};

const CERTIFICATE_FIX: &str = "name a PEM file with a section BEGIN CERTIFICATE, or a PKCS12 or JKS store";

/// The bytes of such a file.
#[derive(Clone, PartialEq, Eq)]
pub struct Store {
    path: PathBuf,
    bytes: Vec<u8>,
}

/// The passwords of a [`Store`]. Each stands in for the other if that is missing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Passwords {
    /// Opens a PKCS#12 or JKS file.
    pub store: Option<Secret>,
    /// Decrypts a private key.
    pub key: Option<Secret>,
    /// The advice for a missing or wrong password, with the names of the caller's settings.
    pub fix: &'static str,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Format {
    Pem,
    Der,
    Pkcs12,
    Jks,
}

/// The entries of a PKCS#12 or JKS file.
#[derive(Default)]
struct Entries {
    keys: Vec<KeyEntry>,
    trusted: Vec<CertificateDer<'static>>,
}

struct KeyEntry {
    /// PKCS #8, which may be encrypted.
    key: Vec<u8>,
    chain: Vec<CertificateDer<'static>>,
}

#[derive(Debug, PartialEq, Eq)]
enum StoreError {
    Damaged,
    StorePassword,
    KeyPassword,
    /// The object identifier or the name of the algorithm.
    Algorithm(String),
    Jceks,
}

impl Store {
    /// Takes PEM text from anywhere. `name` stands for it in errors.
    pub fn of_text(name: &str, text: &str) -> Store {
        Store { path: name.into(), bytes: text.into() }
    }

    /// # Errors
    /// The file is unreadable.
    pub fn read(path: &Path) -> Result<Store, FileError> {
        Ok(Store { path: path.to_owned(), bytes: file::read(path)? })
    }

    /// Tells whether this is a PKCS#12 or JKS file.
    pub fn is_key_store(&self) -> bool {
        matches!(self.format(), Format::Pkcs12 | Format::Jks)
    }

    /// Returns the certificate of a node or a client, followed by intermediate ones.
    ///
    /// # Errors
    /// The file has no certificate or is damaged, or the password is wrong.
    pub fn chain(&self, passwords: &Passwords) -> Result<Vec<CertificateDer<'static>>, FileError> {
        match self.format() {
            Format::Pem | Format::Der => self.trusted(passwords),
            _ => self.some("certificate", CERTIFICATE_FIX, self.key_entry(passwords)?.chain),
        }
    }

    /// Returns the certificates that a trust store vouches for. As in Java, the authorities above a key are not among them.
    ///
    /// # Errors
    /// The file has no certificate or is damaged, or the password is wrong.
    pub fn trusted(&self, passwords: &Passwords) -> Result<Vec<CertificateDer<'static>>, FileError> {
        let found = match self.format() {
            Format::Pem => pem::sections(&self.text()?).ok_or_else(|| self.damaged())?,
            Format::Der => Vec::from_iter(
                x509_parser::parse_x509_certificate(&self.bytes).is_ok().then(|| self.bytes.clone().into()),
            ),
            _ => {
                let Entries { keys, mut trusted } = self.entries(passwords)?;
                trusted.extend(keys.into_iter().filter_map(|entry| entry.chain.into_iter().next()));
                trusted
            }
        };
        self.some("certificate", CERTIFICATE_FIX, found)
    }

    /// # Errors
    /// The file has no revocation list, or is damaged.
    pub fn revocation_lists(&self) -> Result<Vec<CertificateRevocationListDer<'static>>, FileError> {
        let found = match self.format() {
            Format::Pem => pem::sections(&self.text()?).ok_or_else(|| self.damaged())?,
            _ => {
                let whole = Element { tag: SEQUENCE, contents: &self.bytes, raw: &[] };
                whole.children().ok_or_else(|| self.damaged())?.iter().map(|list| list.raw.to_vec().into()).collect()
            }
        };
        self.some("revocation list", "name a file with a section BEGIN X509 CRL", found)
    }

    /// # Errors
    /// The file has no key or is damaged, or the password is wrong.
    pub fn private_key(&self, passwords: &Passwords) -> Result<PrivateKeyDer<'static>, FileError> {
        let password = passwords.key.as_ref().or(passwords.store.as_ref()).map_or("", Secret::expose);
        let found = match self.format() {
            Format::Pem => pem::private_key(&self.text()?, password),
            Format::Der => encryption::private_key(&self.bytes, password).map(Some),
            _ => encryption::private_key(&self.key_entry(passwords)?.key, password).map(Some),
        };
        let missing = || self.error("it has no private key", "name a file with a section BEGIN PRIVATE KEY");
        found.map_err(|error| self.explain(error, passwords))?.ok_or_else(missing)
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn error(&self, why: impl ToString, fix: &'static str) -> FileError {
        FileError::new(&self.path, why, fix)
    }

    pub(super) fn damaged(&self) -> FileError {
        self.explain(StoreError::Damaged, &Passwords::default())
    }

    fn format(&self) -> Format {
        let first_field = || Some(Element::first(&self.bytes)?.fields::<1>()?[0]);
        match self.bytes[..] {
            [0xfe, 0xed, 0xfe, 0xed, ..] | [0xce, 0xce, 0xce, 0xce, ..] => Format::Jks,
            // Text can start with the digit 0, but not with such a length.
            [SEQUENCE, 0x80..=0x84, ..] | [SEQUENCE, _, INTEGER | SEQUENCE, 0..=0x1f, ..] => match first_field() {
                Some(version) if version.number() != Some(3) => Format::Der,
                _ => Format::Pkcs12,
            },
            _ => Format::Pem,
        }
    }

    fn text(&self) -> Result<String, FileError> {
        file::check_not_utf16(&self.path, &self.bytes)?;
        Ok(pem::normalized(&String::from_utf8_lossy(&self.bytes)))
    }

    fn entries(&self, passwords: &Passwords) -> Result<Entries, FileError> {
        let entries = match self.format() {
            Format::Jks => jks::read(&self.bytes, passwords.store.as_ref().map(Secret::expose)),
            _ => pkcs12::read(&self.bytes, passwords.store.as_ref().or(passwords.key.as_ref()).map(Secret::expose)),
        };
        entries.map_err(|error| self.explain(error, passwords))
    }

    fn key_entry(&self, passwords: &Passwords) -> Result<KeyEntry, FileError> {
        let mut keys = self.entries(passwords)?.keys;
        if keys.len() > 1 {
            let fix = "copy one of them to a new file: keytool -importkeystore -srckeystore FILE -srcalias NAME \
                       -destkeystore NEW_FILE";
            return Err(self.error(format!("the key store has {} private keys", keys.len()), fix));
        }
        keys.pop().ok_or_else(|| self.error("it has no private key", "name the key store, and not the trust store"))
    }

    fn some<T>(&self, name: &str, fix: &'static str, found: Vec<T>) -> Result<Vec<T>, FileError> {
        if found.is_empty() { Err(self.error(format!("it has no {name}"), fix)) } else { Ok(found) }
    }

    /// No text quotes the file, which may hold a key.
    fn explain(&self, error: StoreError, passwords: &Passwords) -> FileError {
        let is_given = passwords.store.is_some() || passwords.key.is_some();
        match error {
            StoreError::Damaged if self.format() == Format::Pem => {
                self.error("a PEM section is cut off or damaged", "copy the whole file again")
            }
            StoreError::Damaged => self.error("the file is cut off or damaged", "copy the whole file again"),
            StoreError::StorePassword if is_given => self.error("the password of the store is wrong", passwords.fix),
            StoreError::StorePassword => self.error("it is a PKCS12 store that needs a password", passwords.fix),
            StoreError::KeyPassword if is_given => self.error("the password of the key is wrong", passwords.fix),
            StoreError::KeyPassword => self.error("the key is encrypted, and no password is given", passwords.fix),
            StoreError::Algorithm(name) => self.error(
                format!("it is protected with an unsupported algorithm ({name})"),
                match self.is_key_store() {
                    true => "convert it to PEM: openssl pkcs12 -legacy -in FILE -out NEW_FILE",
                    false => "encrypt it with AES: openssl pkey -in FILE -aes256 -out NEW_FILE",
                },
            ),
            StoreError::Jceks => self.error(
                "it is a JCEKS store",
                "convert it: keytool -importkeystore -srckeystore FILE -destkeystore NEW_FILE -deststoretype PKCS12",
            ),
        }
    }
}

/// Turns a missing element into [`StoreError::Damaged`].
fn intact<T>(found: Option<T>) -> Result<T, StoreError> {
    found.ok_or(StoreError::Damaged)
}
