//! A password that follows its file.

use std::path::Path;
use std::sync::Arc;

use arc_swap::ArcSwap;
use tracing::{info, warn};

use crate::{FileError, Secret, file};

/// The current content of the administrator's password file.
pub struct PasswordFile(ArcSwap<Secret>);

impl PasswordFile {
    /// Starts with `first`, and takes over changes of the file within two seconds. An invalid file changes nothing.
    ///
    /// # Errors
    /// The system gives no thread.
    pub fn watch(path: Option<&Path>, first: Secret) -> Result<Arc<PasswordFile>, FileError> {
        let password = Arc::new(PasswordFile(ArcSwap::from_pointee(first.clone())));
        let Some(path) = path else { return Ok(password) };
        let apply = |password: &PasswordFile, read: Result<Secret, FileError>| match read {
            Ok(secret) => {
                password.0.store(Arc::new(secret));
                info!(
                    "password of `sasl.admin_user` reloaded. A password that the cluster stores for this user applies \
                     instead: change that with `chronik-server user passwd`"
                );
            }
            Err(error) => warn!("the node keeps the previous password of `sasl.admin_user`: {error}"),
        };
        let watched = path.to_owned();
        file::follow(path, &password, first, move || Secret::read(&watched), apply)?;
        Ok(password)
    }

    /// Returns the password.
    pub fn current(&self) -> Arc<Secret> {
        self.0.load_full()
    }
}
