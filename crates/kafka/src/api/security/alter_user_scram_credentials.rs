//! AlterUserScramCredentials (key 51): sets and deletes the passwords of users. Version 0.
//!
//! Errors per user: UNACCEPTABLE_CREDENTIAL, UNSUPPORTED_SASL_MECHANISM, DUPLICATE_RESOURCE, RESOURCE_NOT_FOUND.
//!
//! KIP-554.

use std::collections::BTreeSet;

use chronik_runtime::ids::random_id;
use chronik_runtime::turn::Turns;
use chronik_security::scram::{Hash, Verifier};
use chronik_state::access::users::{Credential, Key, UserChange};
use chronik_wire::message;
use chronik_wire::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use chronik_wire::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;
use chronik_wire::messages::{AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse};
use chronik_wire::stored_users::StoredUsers;

use super::SecurityApis;
use crate::errors::{BadRequest, Failure};
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(AlterUserScramCredentials, SecurityApis, Cluster(Alter));

async fn handle(request: Request<'_, SecurityApis>) -> Result<Reply, BadRequest> {
    let body: AlterUserScramCredentialsRequest = request.decode_large().await?;
    if let Some(users) = StoredUsers::from_fields(&body.unknown_tagged_fields) {
        return super::stored_users::import(&request, users).await;
    }
    let (mut changes, mut turns) = (Vec::new(), Turns::default());
    for deletion in &body.deletions {
        changes.push(UserChange { name: deletion.name.to_string(), mechanism: deletion.mechanism, credential: None });
    }
    for upsertion in &body.upsertions {
        changes.push(change(upsertion));
        turns.step().await;
    }
    let key = Key(random_id().to_vec());
    let results = request.apis.metadata.submit(request.thread(), |controller| controller.alter_users(&changes, &key));
    let results = results.await.map_err(Failure::from);
    request.reply(&response(&body, |user| match &results {
        Ok(results) => results[user].err().map(Failure::from),
        Err(failure) => Some(failure.clone()),
    }))
}

fn denied(request: &Request<'_, SecurityApis>) -> Result<Reply, BadRequest> {
    request.reply(&response(&request.decode()?, |_| Some(chronik_wire::ErrorCode::ClusterAuthorizationFailed.into())))
}

/// Returns one result for each user of the request.
fn response(
    body: &AlterUserScramCredentialsRequest,
    failure_of: impl Fn(&str) -> Option<Failure>,
) -> AlterUserScramCredentialsResponse {
    let deleted = body.deletions.iter().map(|deletion| &deletion.name);
    let users: BTreeSet<_> = deleted.chain(body.upsertions.iter().map(|upsertion| &upsertion.name)).collect();
    let results = users.into_iter().map(|user| {
        let failure = failure_of(user);
        message!(AlterUserScramCredentialsResult {
            user: user.clone(),
            error_code: failure.as_ref().map_or(0, |failure| failure.code.code()),
            error_message: failure.and_then(|failure| failure.message).map(Into::into),
        })
    });
    message!(AlterUserScramCredentialsResponse { results: results.collect() })
}

/// The salted password would be enough for a login, so only keys that are derived from it are stored.
fn change(upsertion: &ScramCredentialUpsertion) -> UserChange {
    let iterations = u32::try_from(upsertion.iterations).unwrap_or(0);
    let derive = |hash| Verifier::new(hash, &upsertion.salted_password, &upsertion.salt, iterations);
    let Verifier { salt, stored_key, server_key, .. } =
        Hash::from_code(upsertion.mechanism).map(derive).unwrap_or_default();
    let credential = Credential { salt, iterations, stored_key: Key(stored_key), server_key: Key(server_key) };
    UserChange { name: upsertion.name.to_string(), mechanism: upsertion.mechanism, credential: Some(credential) }
}
