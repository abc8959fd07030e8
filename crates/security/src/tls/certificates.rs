//! The certificate, key and authorities of a node, which are read again when their files change.

use std::sync::Arc;

use arc_swap::ArcSwap;
use rustls::client::Resumption;
use rustls::server::{NoClientAuth, NoServerSessionStorage};
use rustls::{ClientConfig, ServerConfig};
use tracing::{info, warn};

use super::files::{Contents, TlsFiles};
use super::reload::{InUse, Peers};
use super::trust::{Purpose, Trust, Verifier};
use super::{client_builder, provider};
use crate::authority::now;
use crate::{FileError, file};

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

/// The configurations from the last working state of the files.
pub struct Certificates(ArcSwap<Configs>);

struct Configs {
    in_use: InUse,
    server: Arc<ServerConfig>,
    client: Option<Arc<ClientConfig>>,
    expiry_unix_seconds: i64,
}

impl Certificates {
    /// Reads the files once.
    ///
    /// # Errors
    /// The first file that cannot be used.
    pub fn read(files: &TlsFiles, clients: ClientCertificates) -> Result<Certificates, FileError> {
        Certificates::of(files, &files.read(), clients, Peers::Clients)
    }

    /// Reads the files of a port for clients, and starts a thread that follows their changes while the result lives.
    ///
    /// # Errors
    /// The first file that cannot be used.
    pub fn watch(files: &TlsFiles, clients: ClientCertificates) -> Result<Arc<Certificates>, FileError> {
        Certificates::follow(files, clients, Peers::Clients)
    }

    /// The same for the connections between nodes.
    pub(crate) fn watch_for_nodes(files: &TlsFiles) -> Result<Arc<Certificates>, FileError> {
        Certificates::follow(files, ClientCertificates::Required, Peers::Nodes)
    }

    /// Returns the configuration for the next accepted connection.
    pub fn server_config(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.0.load().server)
    }

    /// Returns the configuration for the next connection to another node; none without `ca_file`.
    /// It accepts any host name, so the caller has to check the cluster secret.
    pub(crate) fn client_config(&self) -> Option<Arc<ClientConfig>> {
        self.0.load().client.clone()
    }

    /// Returns the trust of both configurations; none without `ca_file`. Each reload gives another pointer.
    pub fn trust(&self) -> Option<Arc<Trust>> {
        self.0.load().in_use.trust.clone()
    }

    /// Returns the end of the validity of the node's certificate.
    pub fn expiry_unix_seconds(&self) -> i64 {
        self.0.load().expiry_unix_seconds
    }

    fn of(
        files: &TlsFiles,
        contents: &Contents,
        clients: ClientCertificates,
        peers: Peers,
    ) -> Result<Certificates, FileError> {
        let in_use = InUse::first(contents)?;
        if in_use.trust.is_none() && clients != ClientCertificates::None {
            let why = "the node asks for client certificates, but has no authority to check them";
            return Err(FileError::new(&files.cert_file, why, "set `ca_file` in [tls]"));
        }
        Ok(Certificates(ArcSwap::from_pointee(Configs::new(in_use, clients, peers))))
    }

    fn follow(files: &TlsFiles, clients: ClientCertificates, peers: Peers) -> Result<Arc<Certificates>, FileError> {
        let contents = files.read();
        let certificates = Arc::new(Certificates::of(files, &contents, clients, peers)?);
        let first = certificates.0.load_full();
        first.in_use.warnings(files, now()).iter().for_each(|warning| warn!("{warning}"));
        let (watched, named) = (files.clone(), files.clone());
        let apply = move |certificates: &Certificates, contents: &Contents| {
            let reloaded = certificates.0.load().in_use.reload(&named, contents, peers, now());
            let warnings = reloaded.in_use.warnings(&named, now());
            certificates.0.store(Arc::new(Configs::new(reloaded.in_use, clients, peers)));
            if reloaded.kept.is_empty() {
                info!(certificate = %named.cert_file.display(), "TLS files reloaded");
            }
            reloaded
                .kept
                .iter()
                .for_each(|error| warn!("the node keeps its previous TLS files for this part: {error}"));
            warnings.iter().for_each(|warning| warn!("{warning}"));
            reloaded.again_unix_seconds
        };
        let start = (contents, first.in_use.next_expiry(now()));
        file::follow_and_repeat(&files.cert_file, &certificates, start, move || watched.read(), apply)?;
        Ok(certificates)
    }
}

impl Configs {
    fn new(in_use: InUse, clients: ClientCertificates, peers: Peers) -> Configs {
        let purpose = if peers == Peers::Nodes { Purpose::ConnectingNode } else { Purpose::Client };
        let of_clients = match &in_use.trust {
            Some(trust) if clients != ClientCertificates::None => {
                Verifier::of_clients(trust, purpose, clients == ClientCertificates::Required)
            }
            _ => Arc::new(NoClientAuth),
        };
        let mut server = ServerConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .expect("the provider has ciphers for both versions")
            .with_client_cert_verifier(of_clients)
            .with_cert_resolver(in_use.identity.resolver());
        // A resumed session skips the check of the client's certificate, which may be expired or revoked by now.
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;
        let client = in_use.trust.as_ref().map(|trust| {
            let builder =
                client_builder().dangerous().with_custom_certificate_verifier(Verifier::of_accepting_nodes(trust));
            let mut config = builder.with_client_cert_resolver(in_use.identity.resolver());
            config.resumption = Resumption::disabled();
            Arc::new(config)
        });
        let expiry_unix_seconds = in_use.identity.leaf().validity().not_after.timestamp();
        Configs { in_use, server: Arc::new(server), client, expiry_unix_seconds }
    }
}
