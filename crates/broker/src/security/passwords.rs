//! Finds the verifier of a user's password. An unknown user gets a decoy, so that responses and work are the same.

use chronik_security::Secret;
use chronik_security::sasl::LoginError;
use chronik_security::scram::{Hash, Verifier};
use chronik_state::access::Principal;
use chronik_state::access::users::{Credential, MECHANISMS, Users};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use crate::net::examiner::on_another_thread;
use crate::node::Node;

/// Passwords that are hashed at one time. Guessing takes no more cores than this from the other clients.
static HASHING: Semaphore = Semaphore::const_new(2);

/// The verifiers of `sasl.admin_user`, for each hash.
#[derive(Default)]
pub(super) struct Passwords([Mutex<Verifier>; 2]);

/// Tells whether the node has its users. Until then it would refuse all of them, and accept a password from
/// `sasl.admin_password_file` that a stored one has replaced.
pub(crate) fn has_users(node: &Node) -> bool {
    node.metadata.is_current() || node.metadata.image().cluster_id().is_some()
}

/// Checks a password in clear text against the user's SCRAM credential.
pub(crate) async fn check_password(node: &Node, user: &str, password: Secret) -> Result<Principal, LoginError> {
    let turn = HASHING.acquire().await;
    let image = node.metadata.image();
    let own = Hash::ALL.into_iter().find(|hash| image.users().credential(user, *hash as i8).is_some());
    let usual = Hash::ALL.into_iter().find(|hash| image.users().of_mechanism(*hash as i8).next().is_some());
    let hash = own.or(usual).unwrap_or(Hash::Sha256);
    let verifier = verifier(node, image.users(), user, hash);
    let check = move || {
        let _turn = turn;
        verifier.accepts(hash, &password)
    };
    on_another_thread(check).await.then(|| Principal::user(user)).ok_or(LoginError::Credentials)
}

/// Returns the stored verifier, else that of the configured administrator, else a decoy. Computes all three for every name.
pub(super) fn verifier(node: &Node, users: &Users, user: &str, hash: Hash) -> Verifier {
    let model = users.of_mechanism(hash as i8).next().map(|(_, credential)| of_credential(credential));
    let key = users.decoy_key().map_or(&node.directory_id[..], |key| &key.0);
    let decoy = |name| Verifier::decoy(hash, key, name, model.as_ref());
    let admin = node.config.security.admin.as_ref().and_then(|(name, password)| {
        let (form, mut cached) = (decoy(name), node.security.passwords.0[usize::from(hash == Hash::Sha512)].lock());
        if (&cached.salt, cached.iterations) != (&form.salt, form.iterations) {
            *cached = Verifier::of_password(hash, password, &form.salt, form.iterations);
        }
        // A stored password replaces that of the file, also for the other mechanism.
        let is_stored = MECHANISMS.into_iter().any(|mechanism| users.credential(name, mechanism).is_some());
        Some(cached.clone()).filter(|_| name == user && !is_stored)
    });
    users.credential(user, hash as i8).map(of_credential).or(admin).unwrap_or(decoy(user))
}

fn of_credential(credential: &Credential) -> Verifier {
    let Credential { salt, iterations, stored_key, server_key } = credential.clone();
    Verifier { salt, iterations, stored_key: stored_key.0, server_key: server_key.0 }
}
