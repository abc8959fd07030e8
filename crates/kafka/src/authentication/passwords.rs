//! Finds the verifier of a user's password. An unknown user gets a decoy, so that responses and work are the same.

use std::sync::Arc;

use chronik_runtime::blocking::on_another_thread;
use chronik_runtime::config::security::{ListenerConfig, SecurityConfig};
use chronik_security::sasl::{LoginError, Mechanism};
use chronik_security::scram::{Hash, Verifier};
use chronik_security::seal::sha256;
use chronik_security::{FileError, PasswordFile, Secret};
use chronik_state::access::Principal;
use chronik_state::access::users::{Credential, MECHANISMS, Users};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use super::Authenticator;

/// Passwords that are hashed at one time. Guessing takes no more cores than this from the other clients.
static HASHING: Semaphore = Semaphore::const_new(2);

/// The passwords of `sasl.admin_user` and `sasl.users_file`.
pub(super) struct Passwords(Vec<ConfiguredUser>);

struct ConfiguredUser {
    name: String,
    file: Arc<PasswordFile>,
    /// For each hash, the last verifier and the password of which it was made.
    cached: [Mutex<(Arc<Secret>, Verifier)>; 2],
}

impl Passwords {
    pub(super) fn new(config: &SecurityConfig) -> Result<Passwords, FileError> {
        let admin = config.admin.iter().map(|(name, first)| (name, first, config.admin_password_file.as_deref()));
        let mut users = Vec::new();
        for (name, first, path) in admin.chain(config.users.iter().map(|(name, password)| (name, password, None))) {
            let file = PasswordFile::watch(path, first.clone())?;
            users.push(ConfiguredUser { name: name.clone(), file, cached: Default::default() });
        }
        Ok(Passwords(users))
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.0.iter().map(|user| user.name.clone()).collect()
    }

    /// Returns the password of the file if it applies to `user`. A stored password replaces it, also for the other mechanism.
    fn of_file(&self, users: &Users, user: &str) -> Option<Arc<Secret>> {
        let is_stored = MECHANISMS.into_iter().any(|mechanism| users.credential(user, mechanism).is_some());
        self.0.iter().find(|configured| configured.name == user && !is_stored).map(|found| found.file.current())
    }
}

impl Authenticator {
    /// Tells whether the node has its users. Until then it would refuse all of them, and accept a password from
    /// `sasl.admin_password_file` that a stored one has replaced.
    pub(super) fn has_users(&self) -> bool {
        self.metadata.is_current() || self.metadata.image().cluster_id().is_some()
    }

    /// Returns when the node has its users. A new follower accepts connections before its first copy of the metadata.
    pub(crate) async fn until_users_loaded(&self) {
        if !self.has_users() {
            self.metadata.until_current().await;
        }
    }

    /// Checks a password in clear text against the user's SCRAM credential.
    pub(crate) async fn check_password(&self, user: &str, password: Secret) -> Result<Principal, LoginError> {
        let turn = HASHING.acquire().await;
        let image = self.metadata.image();
        let own = Hash::ALL.into_iter().find(|hash| image.users().credential(user, *hash as i8).is_some());
        let usual = Hash::ALL.into_iter().find(|hash| image.users().of_mechanism(*hash as i8).next().is_some());
        let hash = own.or(usual).unwrap_or(Hash::Sha256);
        let verifier = self.verifier(image.users(), user, hash);
        let check = move || {
            let _turn = turn;
            verifier.accepts(hash, &password)
        };
        on_another_thread(check).await.then(|| Principal::user(user)).ok_or(LoginError::Credentials)
    }

    /// Tells whether `listener` accepts the password of `user`. As in Kafka, stored users have SCRAM on every listener.
    pub(super) fn allows_password(&self, listener: &ListenerConfig, mechanism: Mechanism, user: &str) -> bool {
        let is_stored = |hash: Hash| self.metadata.image().users().credential(user, hash as i8).is_some();
        listener.allowed_users.as_ref().is_none_or(|allowed| allowed.iter().any(|name| name == user))
            || self.config.security.admin.as_ref().is_some_and(|(admin, _)| admin == user)
            || matches!(mechanism, Mechanism::Scram(hash) if is_stored(hash))
    }

    /// Returns a digest that changes when the user gets a new password or is deleted.
    pub(super) fn password_digest(&self, user: &str) -> [u8; 32] {
        let image = self.metadata.image();
        let mut material = Vec::new();
        for credential in MECHANISMS.into_iter().filter_map(|mechanism| image.users().credential(user, mechanism)) {
            material.extend_from_slice(&credential.stored_key.0);
        }
        if let Some(password) = self.passwords.of_file(image.users(), user) {
            material.extend_from_slice(password.expose().as_bytes());
        }
        sha256(&material)
    }

    /// Returns the stored verifier, else that of a configured user, else a decoy. Computes all three for every name.
    pub(super) fn verifier(&self, users: &Users, user: &str, hash: Hash) -> Verifier {
        let model = users.of_mechanism(hash as i8).next().map(|(_, credential)| of_credential(credential));
        let key = users.decoy_key().map_or(&self.directory_id[..], |key| &key.0);
        let decoy = |name| Verifier::decoy(hash, key, name, model.as_ref());
        let mut configured: Option<Verifier> = None;
        for ConfiguredUser { name, file, cached } in &self.passwords.0 {
            let (form, password) = (decoy(name), file.current());
            let mut cached = cached[usize::from(hash == Hash::Sha512)].lock();
            if !Arc::ptr_eq(&cached.0, &password) || !has_same_salt(&cached.1, &form) {
                cached.1 = Verifier::of_password(hash, &password, &form.salt, form.iterations);
                cached.0 = password;
            }
            configured = configured.or(Some(cached.1.clone()).filter(|_| name == user));
        }
        let configured = self.passwords.of_file(users, user).and(configured);
        users.credential(user, hash as i8).map(of_credential).or(configured).unwrap_or(decoy(user))
    }

    /// Returns the current verifier for the second message of SCRAM. The salt of the configured administrator follows the stored
    /// users, and may have changed since the client got that of `challenged`.
    pub(super) fn verifier_for_proof(&self, users: &Users, user: &str, hash: Hash, challenged: &Verifier) -> Verifier {
        let current = self.verifier(users, user, hash);
        match self.passwords.of_file(users, user) {
            Some(password) if !has_same_salt(&current, challenged) => {
                Verifier::of_password(hash, &password, &challenged.salt, challenged.iterations)
            }
            _ => current,
        }
    }
}

fn has_same_salt(one: &Verifier, other: &Verifier) -> bool {
    (&one.salt, one.iterations) == (&other.salt, other.iterations)
}

fn of_credential(credential: &Credential) -> Verifier {
    let Credential { salt, iterations, stored_key, server_key } = credential.clone();
    Verifier { salt, iterations, stored_key: stored_key.0, server_key: server_key.0 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::authentication::CredentialFiles;
    use crate::listeners::ClientListeners;
    use chronik_controller::testing::{self, MetadataFixture};

    #[test]
    fn the_configured_password_proves_only_the_administrator() {
        let data_dir = tempfile::tempdir().unwrap();
        let mut config = testing::config(data_dir.path());
        config.security.admin = Some(("admin".to_owned(), Secret::new("right")));
        let fixture = MetadataFixture::with_config(config, 1).unwrap();
        let MetadataFixture { config, metadata, directory_id, .. } = &fixture;
        let (files, listeners) = (CredentialFiles::open(config).unwrap(), ClientListeners::new(config).unwrap().into());
        let authenticator =
            Authenticator::new(config, files, *directory_id, metadata, &listeners, &Arc::default(), &Arc::default());
        fixture.run(async |_| {
            let check = |user, password: &str| authenticator.check_password(user, Secret::new(password));
            assert_eq!(check("admin", "right").await, Ok(Principal::user("admin")));
            assert_eq!(check("admin", "wrong").await, Err(LoginError::Credentials));
            assert_eq!(check("other", "right").await, Err(LoginError::Credentials));
        });
    }
}
