//! PEM files, with errors that name the usual mistakes.

use std::path::{Path, PathBuf};

use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer};

use crate::file::{self, FileError};

const CONVERT: &str =
    "convert it to PEM, for example: openssl pkcs12 -in FILE -nodes, or openssl x509 -inform der -in FILE";

/// The text of a PEM file.
#[derive(Clone, PartialEq, Eq)]
pub struct Pem {
    path: PathBuf,
    text: String,
}

impl Pem {
    /// Takes text from anywhere. `path` names it in errors.
    pub fn new(path: &Path, text: &str) -> Pem {
        // Text from YAML is indented, and text from Java properties has lost its line ends.
        let parts = text.split("-----").map(|part| match part.starts_with("BEGIN ") || part.starts_with("END ") {
            true => format!("\n-----{part}-----\n"),
            false => part.split_whitespace().collect(),
        });
        Pem { path: path.to_owned(), text: parts.collect() }
    }

    /// # Errors
    /// The file is unreadable, or not text.
    pub fn read(path: &Path) -> Result<Pem, FileError> {
        Ok(Pem::new(path, &file::read_text(path, CONVERT)?))
    }

    /// # Errors
    /// The text has no certificate, or is damaged.
    pub fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, FileError> {
        self.sections("certificate", "name a PEM file with a section BEGIN CERTIFICATE")
    }

    /// # Errors
    /// The text has no certificate, or is damaged.
    pub fn roots(&self) -> Result<RootCertStore, FileError> {
        let mut roots = RootCertStore::empty();
        for certificate in self.certificates()? {
            roots.add(certificate).map_err(|error| self.error(error, "name the certificate of the authority"))?;
        }
        Ok(roots)
    }

    /// # Errors
    /// The text has no revocation list, or is damaged.
    pub fn revocation_lists(&self) -> Result<Vec<CertificateRevocationListDer<'static>>, FileError> {
        self.sections("revocation list", "name a PEM file with a section BEGIN X509 CRL")
    }

    /// # Errors
    /// The text has no key or an encrypted one, or is damaged.
    pub fn private_key(&self) -> Result<PrivateKeyDer<'static>, FileError> {
        if self.text.contains("BEGIN ENCRYPTED") || self.text.contains("4,ENCRYPTED") {
            return Err(self.error("the key is encrypted", "decrypt it: openssl pkey -in FILE -out NEW_FILE"));
        }
        Ok(self.sections("private key", "name a PEM file with a section BEGIN PRIVATE KEY")?.swap_remove(0))
    }

    pub(super) fn error(&self, why: impl ToString, fix: &'static str) -> FileError {
        FileError::new(&self.path, why, fix)
    }

    /// Returns at least one section.
    fn sections<T: PemObject>(&self, name: &str, fix: &'static str) -> Result<Vec<T>, FileError> {
        match T::pem_slice_iter(self.text.as_bytes()).collect::<Result<Vec<_>, _>>() {
            Ok(sections) if sections.is_empty() => Err(self.error(format!("it has no {name}"), fix)),
            Ok(sections) => Ok(sections),
            // The error of the parser can quote a line of a key.
            Err(_) => Err(self.error("a PEM section is cut off or damaged", "copy the whole file again")),
        }
    }
}
