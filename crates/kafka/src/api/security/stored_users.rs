//! Exports and imports SCRAM credentials for backups ([`chronik_wire::stored_users`]).
//!
//! A stored key allows guessing the password offline. So only a super user gets it, whatever the ACLs allow, and also without ACLs.

use std::collections::BTreeSet;

use chronik_runtime::ids::random_id;
use chronik_state::access::users::{Credential, Key, MECHANISMS, UserChange};
use chronik_wire::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;
use chronik_wire::messages::{AlterUserScramCredentialsResponse, DescribeUserScramCredentialsResponse};
use chronik_wire::stored_users::{StoredCredential, StoredUsers};
use chronik_wire::{ErrorCode, message};

use super::SecurityApis;
use crate::context::Caller;
use crate::errors::{BadRequest, Failure};
use crate::reply::Reply;
use crate::request::Request;

pub(super) fn export(request: &Request<'_, SecurityApis>) -> Result<Reply, BadRequest> {
    let image = request.apis.metadata.image();
    let super_users = &request.apis.authorizer.super_user_names();
    let of_mechanism = |mechanism: i8| {
        image.users().of_mechanism(mechanism).map(move |(user, credential)| {
            let Credential { salt, iterations, stored_key: Key(stored_key), server_key: Key(server_key) } =
                credential.clone();
            StoredCredential {
                user: user.to_owned(),
                mechanism: mechanism.into(),
                iterations,
                salt,
                stored_key,
                server_key,
                is_super_user: Some(super_users.iter().any(|name| name == user)),
            }
        })
    };
    let mut credentials = MECHANISMS.into_iter().flat_map(of_mechanism).peekable();
    // A cluster without security has neither users nor super users, and can be backed up too.
    if credentials.peek().is_some()
        && let Err(Failure { code, message }) = check_super_user(request, "export")
    {
        request.audit("ExportCredentials", ("Cluster", ""), code, "");
        let error_message = message.map(Into::into);
        return request
            .reply(&message!(DescribeUserScramCredentialsResponse { error_code: code.code(), error_message }));
    }
    let mut credentials: Vec<_> = credentials.collect();
    if !credentials.is_empty() {
        request.audit("ExportCredentials", ("Cluster", ""), ErrorCode::None, "");
    }
    credentials.sort_by(|a, b| a.user.cmp(&b.user));
    request.reply(&message!(DescribeUserScramCredentialsResponse {
        unknown_tagged_fields: StoredUsers { credentials }.to_fields()
    }))
}

pub(super) async fn import(request: &Request<'_, SecurityApis>, users: StoredUsers) -> Result<Reply, BadRequest> {
    let is_check = users.credentials.is_empty();
    let Failure { code, message } = create(request, users).await.err().unwrap_or(ErrorCode::None.into());
    let named = configured_users(request).into_iter().filter(|_| is_check && code == ErrorCode::None);
    let super_users = request.apis.authorizer.super_user_names();
    let credentials = named
        .map(|user| StoredCredential { is_super_user: Some(super_users.contains(&user)), user, ..Default::default() })
        .collect();
    let result =
        message!(AlterUserScramCredentialsResult { error_code: code.code(), error_message: message.map(Into::into) });
    let unknown_tagged_fields = StoredUsers { credentials }.to_fields();
    request.reply(&message!(AlterUserScramCredentialsResponse { results: vec![result], unknown_tagged_fields }))
}

/// Returns the users to whom the node's configuration gives a password or all rights.
fn configured_users(request: &Request<'_, SecurityApis>) -> BTreeSet<String> {
    let security = &request.apis.config.security;
    let with_password = security.admin.iter().map(|(name, _)| name).chain(security.users.keys());
    with_password.cloned().chain(request.apis.authorizer.super_user_names()).collect()
}

async fn create(request: &Request<'_, SecurityApis>, users: StoredUsers) -> Result<(), Failure> {
    check_super_user(request, "import")?;
    let change = |StoredCredential { user, mechanism, iterations, salt, stored_key, server_key, .. }| UserChange {
        name: user,
        mechanism: i8::try_from(mechanism).unwrap_or_default(),
        credential: Some(Credential { salt, iterations, stored_key: Key(stored_key), server_key: Key(server_key) }),
    };
    let (changes, key): (Vec<_>, _) = (users.credentials.into_iter().map(change).collect(), Key(random_id().to_vec()));
    let before = request.apis.metadata.image();
    request.apis.metadata.submit(request.thread(), |controller| controller.restore_users(&changes, &key)).await??;
    let is_new =
        |user: &str| MECHANISMS.into_iter().all(|mechanism| before.users().credential(user, mechanism).is_none());
    for user in
        configured_users(request).iter().filter(|user| is_new(user) && changes.iter().any(|it| it.name == **user))
    {
        tracing::warn!(
            user,
            "a restore has stored the saved password of a super user, or of a user with a password file. That password applies \
             from now on: change it with `user passwd`, or remove it with `user delete`"
        );
    }
    Ok(())
}

fn check_super_user(request: &Request<'_, SecurityApis>, action: &str) -> Result<(), Failure> {
    match &request.connection.caller {
        // The journal saves and restores the users.
        Caller::Node if request.apis.config.backup.is_some() => Ok(()),
        Caller::Client(principal) if request.apis.authorizer.is_super_user(principal) => {
            tracing::info!(principal = principal.as_str(), peer = %request.connection.peer, "{action} of the stored SCRAM credentials");
            Ok(())
        }
        _ => {
            request.connection.note_failure();
            let message = Some(format!("Only a super user can {action} stored credentials."));
            Err(Failure { code: ErrorCode::ClusterAuthorizationFailed, message })
        }
    }
}
