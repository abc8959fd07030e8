//! DescribeUserScramCredentials (key 50): the mechanisms and iterations of users. Version 0.
//!
//! Errors per user: RESOURCE_NOT_FOUND, DUPLICATE_RESOURCE.
//!
//! KIP-554.

use std::collections::BTreeMap;

use chronik_state::access::users::{MECHANISMS, Users};
use chronik_wire::messages::describe_user_scram_credentials_response::{
    CredentialInfo, DescribeUserScramCredentialsResult,
};
use chronik_wire::messages::{DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse};
use chronik_wire::stored_users::StoredUsers;
use chronik_wire::{ErrorCode, message};

use super::SecurityApis;
use crate::errors::BadRequest;
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(DescribeUserScramCredentials, SecurityApis, Cluster(Describe));

async fn handle(request: Request<'_, SecurityApis>) -> Result<Reply, BadRequest> {
    let body: DescribeUserScramCredentialsRequest = request.decode_large().await?;
    if StoredUsers::from_fields(&body.unknown_tagged_fields).is_some() {
        return super::stored_users::export(&request);
    }
    let image = request.apis.metadata.image();
    let mut mentions: BTreeMap<&str, usize> = BTreeMap::new();
    body.users.iter().flatten().for_each(|user| *mentions.entry(&user.name).or_default() += 1);
    if mentions.is_empty() {
        let all = MECHANISMS.into_iter().flat_map(|mechanism| image.users().of_mechanism(mechanism));
        mentions.extend(all.map(|(name, _)| (name, 1)));
    }
    let results = mentions.iter().map(|(name, count)| describe(image.users(), name, *count)).collect();
    request.reply_large(message!(DescribeUserScramCredentialsResponse { results }), mentions.len()).await
}

fn denied(request: &Request<'_, SecurityApis>) -> Result<Reply, BadRequest> {
    let error_code = ErrorCode::ClusterAuthorizationFailed.code();
    request.reply(&message!(DescribeUserScramCredentialsResponse { error_code, error_message: None }))
}

fn describe(users: &Users, name: &str, mentions: usize) -> DescribeUserScramCredentialsResult {
    let info = |mechanism| {
        let iterations = users.credential(name, mechanism)?.iterations.cast_signed();
        Some(message!(CredentialInfo { mechanism, iterations }))
    };
    let (user, credential_infos): (_, Vec<_>) = (name.into(), MECHANISMS.into_iter().filter_map(info).collect());
    // In Kafka's words.
    let (code, text) = match (mentions, credential_infos.len()) {
        (2.., _) => (
            ErrorCode::DuplicateResource,
            "Cannot describe SCRAM credentials for the same user twice in a single request",
        ),
        (_, 0) => (ErrorCode::ResourceNotFound, "Attempt to describe a user credential that does not exist"),
        _ => return message!(DescribeUserScramCredentialsResult { user, credential_infos }),
    };
    let error_message = Some(format!("{text}: {}", &name[..name.floor_char_boundary(1024)]).into());
    message!(DescribeUserScramCredentialsResult { user, error_code: code.code(), error_message })
}
