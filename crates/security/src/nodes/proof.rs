//! Inside TLS, two nodes prove to each other that they know a cluster secret.
//!
//! ```text
//!   connecting node ── count u8, a tag for each of its secrets ─▶ accepting node
//!                   ◀─ count u8, a tag for each secret that both have (0: refused) ──
//! ```
//! A tag is HMAC-SHA-256(secret, role ‖ 32 bytes exported from the TLS session). So it is useless in another session
//! and in the other direction. The accepting node sends a tag only to a peer that has proven that secret.

use std::sync::Arc;

use aws_lc_rs::hmac;
use rustls::pki_types::UnixTime;
use rustls::{CertificateError, ProtocolVersion};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::refusals::HandshakeError;
use super::secrets::{self, ClusterSecrets, SECRETS_MAX};
use super::{Credentials, Tls};
use crate::tls::{Purpose, Trust};
use crate::{Secret, is_equal_in_constant_time};

const LABEL: &[u8] = b"EXPORTER-chronik-node-v1";
const CONNECTS: &[u8] = b"connect";
const ACCEPTS: &[u8] = b"accept";
const TAG_BYTES: usize = 32;
/// In place of the count: the certificate has passed TLS, but is for client use only.
const NO_NODE_CERTIFICATE: u8 = 255;

/// The grounds on which a connection was admitted.
pub(super) struct Proof {
    credentials: Credentials,
    /// The secrets that the peer has proven.
    proven: Vec<Secret>,
    made_at: UnixTime,
    /// The states of the files at the last check.
    checked: Option<(Arc<ClusterSecrets>, Arc<Trust>)>,
}

impl Proof {
    /// Runs the exchange on the connecting node.
    pub(super) async fn offer(tls: &mut Tls, credentials: &Credentials) -> Result<Proof, HandshakeError> {
        let own = credentials.secrets.load().valid();
        send(tls, CONNECTS, &own).await?;
        let proven = receive(tls, ACCEPTS, &own).await?;
        Proof::new(tls, credentials, proven)
    }

    /// Runs the exchange on the accepting node.
    pub(super) async fn answer(tls: &mut Tls, credentials: &Credentials) -> Result<Proof, HandshakeError> {
        let own = credentials.secrets.load().valid();
        let proven = receive(tls, CONNECTS, &own).await?;
        let proof = Proof::new(tls, credentials, proven);
        match &proof {
            Ok(proof) => send(tls, ACCEPTS, &proof.proven).await?,
            Err(HandshakeError::Secret) => tls.write_u8(0).await?,
            Err(_) => tls.write_u8(NO_NODE_CERTIFICATE).await?,
        }
        proof
    }

    fn new(tls: &Tls, credentials: &Credentials, proven: Vec<Secret>) -> Result<Proof, HandshakeError> {
        let mut proof = Proof { credentials: credentials.clone(), proven, made_at: UnixTime::now(), checked: None };
        proof.check(tls)?;
        secrets::confirm(&credentials.secrets, &proof.proven);
        Ok(proof)
    }

    /// Fails once the proven secrets are removed from the file, or the peer's certificate is revoked or no longer
    /// trusted. While no file changes, it only compares two pointers.
    pub(super) fn check(&mut self, tls: &Tls) -> Result<(), HandshakeError> {
        let secrets = self.credentials.secrets.load_full();
        let trust = self.credentials.certificates.trust().expect("client certificates need an authority");
        if self.checked.as_ref().is_some_and(|last| Arc::ptr_eq(&last.0, &secrets) && Arc::ptr_eq(&last.1, &trust)) {
            return Ok(());
        }
        // Only a new connection shows whether the peer has a wholly new secret too.
        let has_changed = self.checked.as_ref().is_some_and(|last| !Arc::ptr_eq(&last.0, &secrets));
        if (has_changed && !secrets.previous.is_empty())
            || !secrets.valid().iter().any(|secret| self.proven.contains(secret))
        {
            return Err(HandshakeError::Secret);
        }
        // As a server's certificate in both directions, which that of a Kafka client is not.
        trust.verify(tls.get_ref().1.peer_certificates().unwrap_or_default(), Purpose::AcceptingNode, self.made_at)?;
        self.checked = Some((secrets, trust));
        Ok(())
    }
}

async fn send(tls: &mut Tls, role: &[u8], secrets: &[Secret]) -> Result<(), HandshakeError> {
    let (signed, mut message) = (signed_text(tls, role)?, vec![secrets.len() as u8]);
    secrets.iter().for_each(|secret| message.extend(tag(secret, &signed).as_ref()));
    tls.write_all(&message).await?;
    Ok(tls.flush().await?)
}

/// Returns those of the `own` secrets for which the peer has sent the tag.
async fn receive(tls: &mut Tls, role: &[u8], own: &[Secret]) -> Result<Vec<Secret>, HandshakeError> {
    let (signed, mut buffer) = (signed_text(tls, role)?, [0; SECRETS_MAX * TAG_BYTES]);
    let count = match tls.read_u8().await? {
        NO_NODE_CERTIFICATE => return Err(HandshakeError::OwnCertificate(CertificateError::InvalidPurpose.into())),
        count => usize::from(count),
    };
    let tags = buffer.get_mut(..count * TAG_BYTES).ok_or(HandshakeError::Secret)?;
    tls.read_exact(tags).await?;
    let is_proven = |secret: &&Secret| {
        let expected = tag(secret, &signed);
        tags.chunks(TAG_BYTES).any(|sent| is_equal_in_constant_time(sent, expected.as_ref()))
    };
    Ok(own.iter().filter(is_proven).cloned().collect())
}

fn signed_text(tls: &Tls, role: &[u8]) -> Result<Vec<u8>, rustls::Error> {
    // Two sessions of TLS 1.2 can be made to export the same bytes (RFC 7627).
    if tls.get_ref().1.protocol_version() != Some(ProtocolVersion::TLSv1_3) {
        return Err(rustls::Error::General("nodes need TLS 1.3".to_owned()));
    }
    let exported = match tls {
        Tls::Client(tls) => tls.get_ref().1.export_keying_material([0; 32], LABEL, None)?,
        Tls::Server(tls) => tls.get_ref().1.export_keying_material([0; 32], LABEL, None)?,
    };
    Ok([role, &exported].concat())
}

fn tag(secret: &Secret, text: &[u8]) -> hmac::Tag {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret.expose().as_bytes()), text)
}
