//! The SCRAM credentials of a cluster (KIP-554).

use std::collections::BTreeMap;
use std::time::Duration;

use chronik_client::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use chronik_client::messages::{
    AlterUserScramCredentialsRequest as AlterRequest, AlterUserScramCredentialsResponse as AlterResponse,
    DescribeUserScramCredentialsRequest,
};
use chronik_client::stored_users::{StoredCredential, StoredUsers};
use chronik_client::{Cluster, ErrorCode, Sasl, To, Topics, Versions, message};
use chronik_security::Secret;
use chronik_security::sasl::Mechanism;
use chronik_security::scram::{Hash, ITERATIONS, Verifier, new_salt};
use chronik_units::text::escaped;
use tokio::time::{sleep, timeout};

use crate::{OperationError, refusal};

const VERSIONS: Versions = Versions::new(0, 0);
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(5);

/// The hash functions of a user with their iterations, in the order of [`Hash::ALL`].
pub type Credentials = Vec<(Hash, u32)>;

/// The stored keys of each user.
pub type Verifiers = BTreeMap<String, Vec<(Hash, Verifier)>>;

pub async fn list(cluster: &Cluster, to: To<'_>) -> Result<BTreeMap<String, Credentials>, OperationError> {
    // Null means all users too, but Apache Kafka 4.3 then closes the connection instead of answering a denial.
    let request = message!(DescribeUserScramCredentialsRequest { users: Some(Vec::new()) });
    let response = cluster.ask(to, &request, VERSIONS, |response| response.error_code).await?;
    if response.error_code != 0 {
        let what = "the users cannot be listed".to_owned();
        return Err(refusal(what, response.error_code, response.error_message.as_deref()));
    }
    let users = response.results.iter().filter(|user| user.error_code == 0).map(|user| {
        let find = |hash: Hash| user.credential_infos.iter().find(|info| info.mechanism == hash as i8);
        let credentials = Hash::ALL.into_iter().filter_map(|hash| Some((hash, find(hash)?.iterations.unsigned_abs())));
        (user.user.to_string(), credentials.collect())
    });
    Ok(users.collect())
}

/// Returns the stored keys, which Chronik shows to a super user, and Apache Kafka to none.
pub async fn verifiers(cluster: &Cluster) -> Option<Verifiers> {
    let unknown_tagged_fields = StoredUsers::default().to_fields();
    let request = message!(DescribeUserScramCredentialsRequest { users: Some(Vec::new()), unknown_tagged_fields });
    let response = cluster.ask(To::Any, &request, VERSIONS, |_| 0).await.ok()?;
    let mut verifiers = Verifiers::new();
    for stored in StoredUsers::from_fields(&response.unknown_tagged_fields)?.credentials {
        let StoredCredential { user, mechanism, iterations, salt, stored_key, server_key, .. } = stored;
        let hash = Hash::ALL.into_iter().find(|hash| *hash as i32 == mechanism)?;
        verifiers.entry(user).or_default().push((hash, Verifier { salt, iterations, stored_key, server_key }));
    }
    Some(verifiers)
}

/// Returns the client's own user if `stored` has credentials of it with another password, or none for its mechanism.
pub fn locked_out_user<'a>(cluster: &'a Cluster, stored: &[StoredCredential]) -> Option<&'a str> {
    let (user, password, needed) = match cluster.settings().security.sasl.as_deref()? {
        Sasl::Plain { user, password } => (user, password, None),
        Sasl::Scram { user, password, hash, .. } => (user, password, Some(*hash as i32)),
        Sasl::OauthBearer { .. } => return None,
    };
    let own = Vec::from_iter(stored.iter().filter(|credential| credential.user == *user));
    let admits = |stored: &&StoredCredential| {
        Hash::ALL.into_iter().find(|hash| *hash as i32 == stored.mechanism).is_some_and(|hash| {
            Verifier::of_password(hash, password, &stored.salt, stored.iterations).stored_key == stored.stored_key
        })
    };
    let has_mechanism = own.iter().any(|stored| needed.is_none_or(|needed| needed == stored.mechanism));
    let is_admitted = own.is_empty() || (has_mechanism && own.iter().all(admits));
    (!is_admitted).then_some(user)
}

/// Returns the credentials for a new password. Without `mechanisms` a user keeps its own, and a new user gets all.
pub fn after_change(old: &[(Hash, u32)], mechanisms: &[Hash], iterations: Option<u32>) -> Credentials {
    let before = |hash: Hash| old.iter().find(|(known, _)| *known == hash).map(|(_, iterations)| *iterations);
    let wanted = Hash::ALL.into_iter().filter(|hash| match mechanisms.is_empty() {
        true => old.is_empty() || before(*hash).is_some(),
        false => mechanisms.contains(hash),
    });
    wanted.map(|hash| (hash, iterations.or(before(hash)).unwrap_or(ITERATIONS))).collect()
}

/// Changes the credentials of a user from `old` to `new`. Kafka takes one change of a user per request.
pub async fn replace(
    cluster: &Cluster,
    user: &str,
    old: &[(Hash, u32)],
    new: &[(Hash, u32)],
    password: &Secret,
) -> Result<(), OperationError> {
    for &(hash, iterations) in new {
        let salt = new_salt();
        let upsertion = message!(ScramCredentialUpsertion {
            name: user.into(),
            mechanism: hash as i8,
            iterations: iterations as i32,
            salted_password: hash.salted_password(password, &salt, iterations).into(),
            salt: salt.into(),
        });
        alter(cluster, user, hash, &message!(AlterRequest { upsertions: vec![upsertion] })).await?;
    }
    for &(hash, _) in old.iter().filter(|(hash, _)| new.iter().all(|(kept, _)| kept != hash)) {
        let deletion = message!(ScramCredentialDeletion { name: user.into(), mechanism: hash as i8 });
        alter(cluster, user, hash, &message!(AlterRequest { deletions: vec![deletion] })).await?;
    }
    // The change is committed. A broker that cannot be asked applies it later.
    let _ = timeout(PROPAGATION_TIMEOUT, wait_for_brokers(cluster, user, new)).await;
    Ok(())
}

async fn alter(cluster: &Cluster, user: &str, hash: Hash, request: &AlterRequest) -> Result<(), OperationError> {
    let code = |response: &AlterResponse| response.results.first().map_or(-1, |result| result.error_code);
    let response = cluster.ask(To::Controller, request, VERSIONS, code).await?;
    // A deletion is repeated if its answer was lost.
    if code(&response) == 0 || (code(&response) == ErrorCode::ResourceNotFound.code() && request.upsertions.is_empty())
    {
        return Ok(());
    }
    let what = format!("{} of user `{}` was not changed", Mechanism::Scram(hash).name(), escaped(user));
    Err(refusal(what, code(&response), response.results.first().and_then(|result| result.error_message.as_deref())))
}

/// Clients do not retry a failed login, so a new user has to be known to every broker.
async fn wait_for_brokers(cluster: &Cluster, user: &str, expected: &[(Hash, u32)]) -> Result<(), OperationError> {
    for id in cluster.metadata(Topics::None).await?.brokers.into_keys() {
        while list(cluster, To::Broker(id)).await?.remove(user).unwrap_or_default() != expected {
            sleep(Duration::from_millis(20)).await;
        }
    }
    Ok(())
}
