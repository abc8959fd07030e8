//! The SCRAM credentials of users in the metadata (KIP-554).

use alloc::collections::BTreeMap;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

use crate::metadata::record::Record;
use crate::metadata::{Controller, Decision, SharedMap};

/// Kafka's numbers of SCRAM-SHA-256 and SCRAM-SHA-512.
pub const MECHANISMS: [i8; 2] = [1, 2];
const ITERATIONS_MIN: u32 = 4096;
const ITERATIONS_MAX: u32 = 16_384;
/// The limit of a name and of a salt.
const FIELD_BYTES_MAX: usize = 1024;

/// Bytes that no log line may show.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Key(pub Vec<u8>);

/// The stored form of one password for one mechanism (RFC 5802, section 3).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Credential {
    /// Chosen by the client that has set the password.
    pub salt: Vec<u8>,
    /// Rounds of PBKDF2.
    pub iterations: u32,
    /// Checks a client's proof.
    pub stored_key: Key,
    /// Proves the server to a client.
    pub server_key: Key,
}

/// Sets or deletes one credential.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserChange {
    /// The user.
    pub name: String,
    /// One of [`MECHANISMS`].
    pub mechanism: i8,
    /// None deletes it.
    pub credential: Option<Credential>,
}

/// See [`Record::User`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserRecord {
    /// The change.
    pub change: UserChange,
    /// [`Users::decoy_key`] from here on.
    pub decoy_key: Key,
}

/// The reason why a user is not changed. The texts are Kafka's where Kafka has the case.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UserError {
    #[error("{0}")]
    Unacceptable(&'static str),
    #[error("Unknown SCRAM mechanism")]
    UnknownMechanism,
    #[error("A user credential cannot be altered twice in the same request")]
    Duplicate,
    #[error("Attempt to delete a user credential that does not exist")]
    NotFound,
    #[error("Users need chronik.version 5. Upgrade all nodes, then raise the level.")]
    Level,
}

/// All credentials.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Users {
    /// In the order of [`MECHANISMS`].
    credentials: [SharedMap<Arc<str>, Arc<Credential>>; 2],
    decoy_key: Option<Arc<Key>>,
}

impl fmt::Debug for Key {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("[hidden]")
    }
}

impl Users {
    /// Returns one credential.
    pub fn credential(&self, name: &str, mechanism: i8) -> Option<&Credential> {
        self.credentials[index(mechanism)?].get(name).map(AsRef::as_ref)
    }

    /// Returns the credentials of a mechanism by ascending name.
    pub fn of_mechanism(&self, mechanism: i8) -> impl Iterator<Item = (&str, &Credential)> {
        let entries = index(mechanism).into_iter().flat_map(|index| self.credentials[index].iter());
        entries.map(|(name, credential)| (&**name, &**credential))
    }

    /// Returns the secret from which all nodes derive the same salt for an unknown user. Different salts from two nodes
    /// would show that the user does not exist. None while there are no users.
    pub fn decoy_key(&self) -> Option<&Key> {
        self.decoy_key.as_deref()
    }

    pub(crate) fn apply(&mut self, UserRecord { change, decoy_key }: &UserRecord) {
        let Some(credentials) = index(change.mechanism).map(|index| &mut self.credentials[index]) else { return };
        match &change.credential {
            Some(credential) => credentials.insert(change.name.as_str().into(), Arc::new(credential.clone())),
            None => credentials.remove(change.name.as_str()),
        };
        self.decoy_key = (!self.credentials.iter().all(SharedMap::is_empty)).then(|| Arc::new(decoy_key.clone()));
    }

    /// Appends the records that make these users equal to `after`.
    pub(crate) fn records_towards(&self, after: &Users, records: &mut Vec<Record>) {
        for mechanism in MECHANISMS {
            let deleted = self.of_mechanism(mechanism).filter(|(name, _)| after.credential(name, mechanism).is_none());
            let changed = after.of_mechanism(mechanism).filter(|(name, credential)| {
                self.decoy_key != after.decoy_key || self.credential(name, mechanism) != Some(credential)
            });
            records.extend(deleted.chain(changed).map(|(name, _)| {
                let credential = after.credential(name, mechanism).cloned();
                let change = UserChange { name: name.to_string(), mechanism, credential };
                Record::User(UserRecord { change, decoy_key: after.decoy_key().cloned().unwrap_or_default() })
            }));
        }
    }

    fn check(&self, UserChange { name, mechanism, credential }: &UserChange) -> Result<(), UserError> {
        let unacceptable = |why| Err(UserError::Unacceptable(why));
        match credential {
            _ if name.is_empty() => unacceptable("Username must not be empty"),
            _ if index(*mechanism).is_none() => Err(UserError::UnknownMechanism),
            None => self.credential(name, *mechanism).map(drop).ok_or(UserError::NotFound),
            Some(new) if new.iterations < ITERATIONS_MIN => unacceptable("Too few iterations"),
            Some(new) if new.iterations > ITERATIONS_MAX => unacceptable("Too many iterations"),
            Some(new) if new.salt.is_empty() || name.len().max(new.salt.len()) > FIELD_BYTES_MAX => {
                unacceptable("A name and a salt must have 1 to 1024 bytes")
            }
            Some(_) => Ok(()),
        }
    }
}

impl Controller {
    /// Makes all changes of a user or none, and returns a result for each user. Unlike Kafka with KRaft, one request may set
    /// both mechanisms of a user, as KIP-554 says. `fresh_key` is random.
    pub fn alter_users(
        &self,
        changes: &[UserChange],
        fresh_key: &Key,
    ) -> Decision<BTreeMap<String, Result<(), UserError>>> {
        let users = self.image().users();
        let mut by_user: BTreeMap<&str, Vec<&UserChange>> = BTreeMap::new();
        changes.iter().for_each(|change| by_user.entry(&change.name).or_default().push(change));
        let mut decision = Decision { records: Vec::new(), reply: BTreeMap::new() };
        for (name, changes) in by_user {
            let are_compatible = match changes[..] {
                [a, b] => a.mechanism != b.mechanism && a.credential.is_some() == b.credential.is_some(),
                _ => changes.len() == 1,
            };
            let result = match changes.iter().try_for_each(|change| users.check(change)) {
                Ok(()) if !self.image().is_level_5() => Err(UserError::Level),
                Ok(()) if !are_compatible => Err(UserError::Duplicate),
                result => result,
            };
            decision.records.extend(changes.into_iter().filter(|_| result.is_ok()).map(|change| {
                let decoy_key = users.decoy_key().unwrap_or(fresh_key).clone();
                Record::User(UserRecord { change: change.clone(), decoy_key })
            }));
            decision.reply.insert(name.to_string(), result);
        }
        decision
    }
}

fn index(mechanism: i8) -> Option<usize> {
    MECHANISMS.iter().position(|known| *known == mechanism)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::Image;

    fn change(name: &str, mechanism: i8, iterations: Option<u32>) -> UserChange {
        let credential = iterations.map(|iterations| Credential { salt: vec![1], iterations, ..Credential::default() });
        UserChange { name: name.into(), mechanism, credential }
    }

    fn alter(controller: &mut Controller, changes: &[UserChange], key: u8) -> Vec<Result<(), UserError>> {
        let decision = controller.alter_users(changes, &Key(vec![key]));
        decision.records.iter().for_each(|record| controller.apply(record));
        decision.reply.into_values().collect()
    }

    #[test]
    fn the_changes_of_a_user_are_made_together_or_not_at_all() {
        let mut controller = Controller::default();
        assert_eq!(alter(&mut controller, &[change("a", 1, Some(4096))], 1), [Err(UserError::Level)]);
        controller.apply(&Record::of_version(5));
        let changes =
            [("a", 1, 4096), ("a", 2, 16_384), ("b", 1, 4096), ("b", 2, 4095), ("c", 1, 4096), ("c", 1, 4096)];
        let mut changes =
            changes.map(|(name, mechanism, iterations)| change(name, mechanism, Some(iterations))).to_vec();
        changes.extend([change("d", 1, None), change("e", 3, None)]);
        let few = UserError::Unacceptable("Too few iterations");
        assert_eq!(
            alter(&mut controller, &changes, 1),
            [Ok(()), Err(few), Err(UserError::Duplicate), Err(UserError::NotFound), Err(UserError::UnknownMechanism)]
        );
        let users = controller.image().users();
        assert_eq!(MECHANISMS.map(|mechanism| users.of_mechanism(mechanism).count()), [1, 1]);
    }

    #[test]
    fn snapshots_and_followers_get_the_users_with_their_first_decoy_key() {
        let mut controller = Controller::default();
        controller.apply(&Record::of_version(5));
        alter(&mut controller, &[change("a", 1, Some(4096)), change("b", 2, Some(4096))], 1);
        let mut follower = controller.image().clone();
        alter(&mut controller, &[change("a", 1, None), change("b", 2, Some(8192))], 2);
        let (image, mut restored) = (controller.image(), Image::default());
        assert_eq!(image.users().decoy_key(), Some(&Key(vec![1])));
        image.to_records().iter().for_each(|record| restored.apply(record));
        follower.records_towards(image).iter().for_each(|record| follower.apply(record));
        assert_eq!((&restored, &follower), (image, image));
    }
}
