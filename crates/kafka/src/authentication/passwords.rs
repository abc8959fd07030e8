//! Finds the verifier of a user's password. An unknown user gets a decoy, so that responses and work are the same.

use std::sync::Arc;

use chronik_runtime::blocking::on_another_thread;
use chronik_runtime::config::security::{ListenerConfig, SecurityConfig};
use chronik_security::sasl::{LoginError, Mechanism};
use chronik_security::scram::{Hash, Verifier};
use chronik_security::seal::sha256;
use chronik_security::{FileError, PasswordFile, Secret, is_equal_in_constant_time};
use chronik_state::access::users::{Credential, MECHANISMS, Users};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use super::Authenticator;

/// Passwords that are hashed at one time. Guessing takes no more cores than this from the other clients.
static HASHING: Semaphore = Semaphore::const_new(2);

/// Tells which of a user's passwords a client has shown. With `plain_users`, a user can have two.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KnownPassword {
    /// It is the stored password, or the configured one of a user without a stored one.
    pub is_current: bool,
    /// It is the configured password.
    pub is_in_file: bool,
}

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

    fn configured(&self, user: &str) -> Option<Arc<Secret>> {
        self.0.iter().find(|configured| configured.name == user).map(|found| found.file.current())
    }

    /// Returns the password of the file if it applies to `user`. A stored password replaces it, also for the other mechanism.
    fn of_file(&self, users: &Users, user: &str) -> Option<Arc<Secret>> {
        let is_stored = MECHANISMS.into_iter().any(|mechanism| users.credential(user, mechanism).is_some());
        self.configured(user).filter(|_| !is_stored)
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

    /// Checks a password in clear text against the user's SCRAM credential and its configured password.
    pub(crate) async fn check_password(&self, user: &str, password: Secret) -> Result<KnownPassword, LoginError> {
        let turn = HASHING.acquire().await;
        let image = self.metadata.image();
        let own = Hash::ALL.into_iter().find(|hash| image.users().credential(user, *hash as i8).is_some());
        let usual = Hash::ALL.into_iter().find(|hash| image.users().of_mechanism(*hash as i8).next().is_some());
        let hash = own.or(usual).unwrap_or(Hash::Sha256);
        let verifier = self.verifier(image.users(), user, hash);
        // A comparison of the texts would show their lengths.
        let digest = |password: &Secret| sha256(password.expose().as_bytes());
        let configured = self.passwords.configured(user).map(|configured| digest(&configured));
        let is_in_file = is_equal_in_constant_time(&configured.unwrap_or_default(), &digest(&password));
        let check = move || {
            let _turn = turn;
            verifier.accepts(hash, &password)
        };
        let is_current = on_another_thread(check).await;
        let is_known = is_current || (is_in_file && self.has_plain_users);
        is_known.then_some(KnownPassword { is_current, is_in_file }).ok_or(LoginError::Credentials)
    }

    /// Tells whether `listener` accepts a password of `user`. As in Kafka, stored users have SCRAM on every listener.
    pub(super) fn allows_password(
        &self,
        listener: &ListenerConfig,
        mechanism: Mechanism,
        user: &str,
        password: KnownPassword,
    ) -> bool {
        let security = &self.config.security;
        let is_among = |names: &[String]| names.iter().any(|name| name == user);
        let is_stored = |hash: Hash| self.metadata.image().users().credential(user, hash as i8).is_some();
        let is_allowed = listener.allowed_users.as_deref().is_none_or(is_among);
        match (mechanism, listener.plain_users.as_deref()) {
            (Mechanism::OauthBearer, _) => false,
            _ if security.admin.as_ref().is_some_and(|(admin, _)| admin == user) => password.is_current,
            (Mechanism::Plain, Some(names)) => is_allowed && password.is_in_file && is_among(names),
            (Mechanism::Plain, None) => is_allowed && password.is_current,
            (Mechanism::Scram(hash), _) if is_stored(hash) => password.is_current,
            (Mechanism::Scram(hash), _) => {
                let is_listed = |names: &[String]| password.is_in_file && is_among(names);
                is_allowed && password.is_current && security.scram_users(hash).is_none_or(is_listed)
            }
        }
    }

    /// Returns a digest that changes when the user gets a new password or is deleted.
    pub(super) fn password_digest(&self, user: &str) -> [u8; 32] {
        let image = self.metadata.image();
        let mut material = Vec::new();
        for credential in MECHANISMS.into_iter().filter_map(|mechanism| image.users().credential(user, mechanism)) {
            material.extend_from_slice(&credential.stored_key.0);
        }
        let replaced = || self.passwords.configured(user).filter(|_| self.has_plain_users);
        if let Some(password) = self.passwords.of_file(image.users(), user).or_else(replaced) {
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
            configured = configured.or((name == user).then_some(cached.1.clone()));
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
            assert_eq!(check("admin", "right").await, Ok(KnownPassword { is_current: true, is_in_file: true }));
            assert_eq!(check("admin", "wrong").await, Err(LoginError::Credentials));
            assert_eq!(check("other", "right").await, Err(LoginError::Credentials));
        });
    }
}
