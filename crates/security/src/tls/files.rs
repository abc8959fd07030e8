//! Reads the TLS files of a node. Each part can fail alone, so that a broken key does not hold back a revocation.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::identity::{Identity, IdentityError};
use super::{Passwords, Store, Trust};
use crate::{FileError, Secret};

/// The paths in `[tls]`, or in a listener.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsFiles {
    /// The node's certificate, followed by intermediate ones; or a key store, which also has the key.
    pub cert_file: PathBuf,
    /// Its private key.
    pub key_file: PathBuf,
    /// The authorities that sign the certificates of the other side, or those certificates themselves.
    pub ca_file: Option<PathBuf>,
    /// Their revocation lists.
    pub crl_file: Option<PathBuf>,
    /// The password of an encrypted key.
    pub key_password_file: Option<PathBuf>,
    /// The password of a key store in `cert_file`.
    pub keystore_password_file: Option<PathBuf>,
    /// The password of a trust store in `ca_file`.
    pub truststore_password_file: Option<PathBuf>,
    /// Texts that stand in for the files at these paths. Kafka's configuration has passwords and PEM text inline.
    pub inline: BTreeMap<PathBuf, Secret>,
}

/// The bytes of the files at one time.
#[derive(Clone, PartialEq)]
pub(super) struct Contents {
    /// The certificate, the key, and their passwords.
    identity: Result<(Store, Store, Passwords), FileError>,
    pub(super) authorities: Option<Result<(Store, Passwords), FileError>>,
    pub(super) revocations: Option<Result<Store, FileError>>,
}

impl TlsFiles {
    /// Returns the files that hold a secret.
    pub fn secrets(&self) -> impl Iterator<Item = &PathBuf> {
        let passwords = [&self.key_password_file, &self.keystore_password_file, &self.truststore_password_file];
        [&self.key_file].into_iter().chain(passwords.into_iter().flatten())
    }

    pub(super) fn read(&self) -> Contents {
        let trust_store = |path: &Path| {
            let fix = "write the password into a file, and name that in `truststore_password_file` in [tls]";
            Ok((self.store(path)?, Passwords { store: self.password(&self.truststore_password_file)?, key: None, fix }))
        };
        Contents {
            identity: self.read_identity(),
            authorities: self.ca_file.as_deref().map(trust_store),
            revocations: self.crl_file.as_deref().map(Store::read),
        }
    }

    fn read_identity(&self) -> Result<(Store, Store, Passwords), FileError> {
        let chain = self.store(&self.cert_file)?;
        // A listener with its own key store inherits `key_file` from [tls].
        let key = if chain.is_key_store() { chain.clone() } else { self.store(&self.key_file)? };
        let fix = "write the password into a file, and name that in [tls]: `keystore_password_file` for a PKCS12 or JKS \
                   store, `key_password_file` for a key";
        let (store, of_key) = (self.password(&self.keystore_password_file)?, self.password(&self.key_password_file)?);
        Ok((chain, key, Passwords { store, key: of_key, fix }))
    }

    fn store(&self, path: &Path) -> Result<Store, FileError> {
        match self.inline.get(path) {
            Some(text) => Ok(Store::of_text(&path.to_string_lossy(), text.expose())),
            None => Store::read(path),
        }
    }

    fn password(&self, path: &Option<PathBuf>) -> Result<Option<Secret>, FileError> {
        path.as_deref().map(|path| self.inline.get(path).cloned().map_or_else(|| Secret::read(path), Ok)).transpose()
    }
}

impl Contents {
    pub(super) fn identity(&self) -> Result<Identity, FileError> {
        let (chain, key, passwords) = self.identity.as_ref().map_err(Clone::clone)?;
        Identity::new(chain.chain(passwords)?, key.private_key(passwords)?).map_err(|error| match error {
            IdentityError::Certificate => chain.error(error, "copy the whole file again"),
            IdentityError::Mismatch => key.error(
                format!("{error} of `cert_file`"),
                "name the matching key, and put the node's certificate before those of authorities",
            ),
            IdentityError::Key => key.error(
                error,
                "use an ECDSA or Ed25519 key, or an RSA key of at least 2048 bits: openssl req -new -newkey rsa:2048 \
                 -nodes -keyout NAME.key -out NAME.csr",
            ),
        })
    }

    /// Returns the trust without revocations; none without `ca_file`.
    pub(super) fn trust(&self) -> Option<Result<Trust, FileError>> {
        Some(self.authorities.clone()?.and_then(|(store, passwords)| Trust::of(&store, &passwords)))
    }
}
