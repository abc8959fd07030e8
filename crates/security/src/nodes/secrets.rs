//! The file with the cluster secret, which is read again when it changes.

use std::path::Path;
use std::sync::Arc;

use arc_swap::ArcSwap;
use tracing::{info, warn};

use crate::{FileError, Secret, file};

pub(super) const SECRETS_MAX: usize = 4;
/// The holder of a node's certificate can test guesses offline, so a password is not enough.
const SECRET_BYTES_MIN: usize = 32;
const FIX: &str = "write one secret per line, such as the output of `openssl rand -hex 32`";

/// One secret, or several during a rotation. Two nodes need one in common.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterSecrets {
    pub(super) of_file: Vec<Secret>,
    /// The secrets before a change that has replaced all of them. They count until another node proves a new one, so
    /// that a wrong file does not cut this node off.
    pub(super) previous: Vec<Secret>,
}

impl ClusterSecrets {
    /// Reads one secret per line. Empty lines and lines that start with `#` do not count.
    ///
    /// # Errors
    /// The file is unreadable, has no secret or too many, or one is too short.
    pub fn read(path: &Path) -> Result<ClusterSecrets, FileError> {
        let text = file::read_text(path, FIX)?;
        let lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
        let secrets: Vec<_> = lines.take(SECRETS_MAX + 1).map(Secret::new).collect();
        let why = if text.contains("-----BEGIN") {
            "the file is a certificate or a key".to_owned()
        } else if secrets.is_empty() {
            "the file contains no secret".to_owned()
        } else if secrets.len() > SECRETS_MAX {
            format!("the file contains more than {SECRETS_MAX} secrets")
        } else if secrets.iter().any(|secret| secret.expose().len() < SECRET_BYTES_MIN) {
            format!("a secret has fewer than {SECRET_BYTES_MIN} characters")
        } else {
            return Ok(ClusterSecrets { of_file: secrets, previous: Vec::new() });
        };
        Err(FileError::new(path, why, FIX))
    }

    /// Returns the secrets that this node offers and accepts.
    pub(super) fn valid(&self) -> Vec<Secret> {
        self.of_file.iter().chain(&self.previous).take(SECRETS_MAX).cloned().collect()
    }

    fn changed_to(&self, of_file: &[Secret]) -> ClusterSecrets {
        let working = if self.previous.is_empty() { &self.of_file } else { &self.previous };
        let is_wholly_new = !of_file.iter().any(|secret| working.contains(secret));
        ClusterSecrets { of_file: of_file.to_vec(), previous: if is_wholly_new { working.clone() } else { Vec::new() } }
    }
}

/// Drops the previous secrets if a peer has proven one of the file.
pub(super) fn confirm(secrets: &ArcSwap<ClusterSecrets>, proven: &[Secret]) {
    let current = secrets.load_full();
    if !current.previous.is_empty() && proven.iter().any(|secret| current.of_file.contains(secret)) {
        let confirmed = ClusterSecrets { of_file: current.of_file.clone(), previous: Vec::new() };
        if Arc::ptr_eq(&secrets.compare_and_swap(&current, Arc::new(confirmed)), &current) {
            info!("another node has the new cluster secret, and the previous one no longer counts");
        }
    }
}

/// Reads the file, and follows its changes while the result lives.
pub(super) fn watch(path: &Path) -> Result<Arc<ArcSwap<ClusterSecrets>>, FileError> {
    let first = ClusterSecrets::read(path)?;
    let secrets = Arc::new(ArcSwap::from_pointee(first.clone()));
    let watched = path.to_owned();
    let apply = |secrets: &ArcSwap<ClusterSecrets>, read: Result<ClusterSecrets, FileError>| match read {
        Ok(read) => {
            secrets.rcu(|current| current.changed_to(&read.of_file));
            info!(secrets = read.of_file.len(), "cluster secret reloaded");
            if !secrets.load().previous.is_empty() {
                warn!(
                    "the node keeps its previous cluster secret beside the new one until another node has the new \
                         one. Fix: copy the file to all nodes, or restore it. A restart drops the previous secret"
                );
            }
        }
        Err(error) => warn!("the node keeps its previous cluster secret: {error}"),
    };
    file::follow(path, &secrets, first, move || ClusterSecrets::read(&watched), apply)?;
    Ok(secrets)
}
