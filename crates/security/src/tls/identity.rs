//! The certificate and the private key that a node or a client shows.

use std::sync::Arc;

use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use x509_parser::certificate::X509Certificate;

use super::{provider, trust};

/// A chain of certificates, and the key of the first.
#[derive(Clone, Debug)]
pub(super) struct Identity(Arc<CertifiedKey>);

/// The reason why a certificate and a key cannot be used together.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum IdentityError {
    #[error("the certificate is damaged")]
    Certificate,
    #[error("the key is damaged, or has an unsupported type or size")]
    Key,
    #[error("the key does not belong to the first certificate")]
    Mismatch,
}

impl Identity {
    /// Unlike rustls, accepts a certificate of version 1.
    pub(super) fn new(
        chain: Vec<CertificateDer<'static>>,
        key: PrivateKeyDer<'static>,
    ) -> Result<Identity, IdentityError> {
        let leaf = chain.first().and_then(|der| trust::parse(der)).ok_or(IdentityError::Certificate)?;
        let key = provider().key_provider.load_private_key(key).map_err(|_| IdentityError::Key)?;
        if key.public_key().is_some_and(|public| public[..] != *leaf.public_key().raw) {
            return Err(IdentityError::Mismatch);
        }
        Ok(Identity(Arc::new(CertifiedKey::new(chain, key))))
    }

    pub(super) fn chain(&self) -> &[CertificateDer<'static>] {
        &self.0.cert
    }

    pub(super) fn leaf(&self) -> X509Certificate<'_> {
        trust::parse(&self.chain()[0]).expect("the constructor has parsed it")
    }

    pub(super) fn resolver(&self) -> Arc<SingleCertAndKey> {
        Arc::new(SingleCertAndKey::from(Arc::clone(&self.0)))
    }
}
