//! The certificate, key and authorities of a node, which are read again when their files change.

use std::path::PathBuf;
use std::sync::Arc;

use arc_swap::ArcSwap;
use rustls::client::danger::ServerCertVerifier;
use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::server::{NoServerSessionStorage, VerifierBuilderError, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, ServerConfig};
use tracing::{info, warn};

use super::client::AnyHost;
use super::pem::Pem;
use super::{client_builder, provider};
use crate::{FileError, file};

/// PEM files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// The node's certificate, followed by intermediate ones.
    pub cert_file: PathBuf,
    /// Its private key.
    pub key_file: PathBuf,
    /// The authorities that sign the certificates of the other side.
    pub ca_file: Option<PathBuf>,
    /// Their revocation lists.
    pub crl_file: Option<PathBuf>,
}

/// Kafka's `ssl.client.auth`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClientCertificates {
    /// The server asks for none.
    #[default]
    None,
    /// A client may come without one. A certificate that it sends must be valid.
    Requested,
    /// A client needs a valid one.
    Required,
}

/// The configurations from the last valid state of the files.
pub struct Certificates(ArcSwap<Configs>);

struct Configs {
    server: Arc<ServerConfig>,
    client: Option<(Arc<ClientConfig>, Arc<dyn ServerCertVerifier>)>,
    expiry_unix_seconds: i64,
}

#[derive(Clone, PartialEq)]
struct Contents {
    chain: Pem,
    key: Pem,
    authorities: Option<Pem>,
    revocations: Option<Pem>,
}

impl Certificates {
    /// Reads the files once.
    ///
    /// # Errors
    /// The first file that cannot be used.
    pub fn read(files: &TlsFiles, clients: ClientCertificates) -> Result<Certificates, FileError> {
        Ok(Certificates(ArcSwap::from_pointee(Contents::read(files)?.configs(clients)?)))
    }

    /// Reads the files, and starts a thread that follows their changes while the result lives.
    ///
    /// # Errors
    /// The first file that cannot be used.
    pub fn watch(files: &TlsFiles, clients: ClientCertificates) -> Result<Arc<Certificates>, FileError> {
        let contents = Contents::read(files)?;
        let certificates = Arc::new(Certificates(ArcSwap::from_pointee(contents.configs(clients)?)));
        let (watched, name) = (files.clone(), files.cert_file.clone());
        let apply = move |certificates: &Certificates, read: Result<Contents, FileError>| match read
            .and_then(|contents| contents.configs(clients))
        {
            Ok(configs) => {
                certificates.0.store(Arc::new(configs));
                info!(certificate = %name.display(), "TLS files reloaded");
            }
            Err(error) => warn!("the node keeps its previous TLS files: {error}"),
        };
        file::follow(&files.cert_file, &certificates, contents, move || Contents::read(&watched), apply)?;
        Ok(certificates)
    }

    /// Returns the configuration for the next accepted connection.
    pub fn server_config(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.0.load().server)
    }

    /// Returns the configuration for the next connection to another node; none without `ca_file`.
    /// It accepts any host name, so the caller has to check the cluster secret.
    pub(crate) fn client_config(&self) -> Option<Arc<ClientConfig>> {
        self.0.load().client.as_ref().map(|(config, _)| Arc::clone(config))
    }

    /// Returns the verifier of that configuration.
    pub(crate) fn node_verifier(&self) -> Option<Arc<dyn ServerCertVerifier>> {
        self.0.load().client.as_ref().map(|(_, verifier)| Arc::clone(verifier))
    }

    /// Returns the end of the validity of the node's certificate.
    pub fn expiry_unix_seconds(&self) -> i64 {
        self.0.load().expiry_unix_seconds
    }
}

impl Contents {
    fn read(files: &TlsFiles) -> Result<Contents, FileError> {
        Ok(Contents {
            chain: Pem::read(&files.cert_file)?,
            key: Pem::read(&files.key_file)?,
            authorities: files.ca_file.as_deref().map(Pem::read).transpose()?,
            revocations: files.crl_file.as_deref().map(Pem::read).transpose()?,
        })
    }

    fn configs(&self, clients: ClientCertificates) -> Result<Configs, FileError> {
        let chain = self.chain.certificates()?;
        let (_, leaf) = x509_parser::parse_x509_certificate(&chain[0])
            .map_err(|_| self.chain.error("the certificate is damaged", "copy the whole file again"))?;
        let expiry_unix_seconds = leaf.validity().not_after.timestamp();
        let identity = CertifiedKey::from_der(chain.clone(), self.key.private_key()?, &provider());
        let identity = Arc::new(SingleCertAndKey::from(identity.map_err(|error| self.identity_error(&error))?));
        let (mut of_clients, mut client) = (WebPkiClientVerifier::no_client_auth(), None);
        if let Some(authorities) = &self.authorities {
            let roots = Arc::new(authorities.roots()?);
            let lists = self.revocations.as_ref().map(Pem::revocation_lists).transpose()?.unwrap_or_default();
            let invalid = |error: VerifierBuilderError| {
                self.revocations.as_ref().unwrap_or(authorities).error(error, "use a revocation list of version 2")
            };
            // An authority without a list has revoked nothing.
            let builder = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), provider());
            let builder = builder.with_crls(lists.clone()).allow_unknown_revocation_status();
            match clients {
                ClientCertificates::None => {}
                ClientCertificates::Requested => {
                    of_clients = builder.allow_unauthenticated().build().map_err(invalid)?
                }
                ClientCertificates::Required => of_clients = builder.build().map_err(invalid)?,
            }
            let builder = WebPkiServerVerifier::builder_with_provider(roots, provider());
            let of_servers = builder.with_crls(lists).allow_unknown_revocation_status().build().map_err(invalid)?;
            let of_nodes: Arc<dyn ServerCertVerifier> = Arc::new(AnyHost(of_servers));
            let builder = client_builder().dangerous().with_custom_certificate_verifier(Arc::clone(&of_nodes));
            let mut config = builder.with_client_cert_resolver(identity.clone());
            config.resumption = Resumption::disabled();
            client = Some((Arc::new(config), of_nodes));
        } else if clients != ClientCertificates::None {
            let why = "the node asks for client certificates, but has no authority to check them";
            return Err(self.chain.error(why, "set `ca_file` in [tls]"));
        }
        let mut server = ServerConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .expect("the provider has ciphers for both versions")
            .with_client_cert_verifier(of_clients)
            .with_cert_resolver(identity);
        // A resumed session skips the check of the client's certificate, which may have expired since.
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;
        Ok(Configs { server: Arc::new(server), client, expiry_unix_seconds })
    }

    fn identity_error(&self, error: &rustls::Error) -> FileError {
        match error {
            rustls::Error::InconsistentKeys(_) => self.key.error(
                "the key does not belong to the first certificate of `cert_file`",
                "name the matching key, and put the node's certificate before those of authorities",
            ),
            rustls::Error::InvalidCertificate(_) => {
                self.chain.error(error, "use an X.509 version 3 certificate with subject alternative names")
            }
            _ => self.key.error(error, "use an ECDSA or Ed25519 key, or an RSA key of at least 2048 bits"),
        }
    }
}
