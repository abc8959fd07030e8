//! CreateDelegationToken, RenewDelegationToken, ExpireDelegationToken and DescribeDelegationToken (keys 38 to 41).
//!
//! There are no tokens. The errors are those of a Kafka without `delegation.token.secret.key`, in its order:
//! DELEGATION_TOKEN_REQUEST_NOT_ALLOWED (no login), DELEGATION_TOKEN_AUTHORIZATION_FAILED (another owner, without CreateTokens on
//! that user), INVALID_PRINCIPAL_TYPE (a renewer is no user), and otherwise DELEGATION_TOKEN_AUTH_DISABLED.
//!
//! KIP-48, KIP-373.

use chronik_state::access::Principal;
use chronik_wire::messages::{
    CreateDelegationTokenRequest, CreateDelegationTokenResponse, DescribeDelegationTokenRequest,
    DescribeDelegationTokenResponse, ExpireDelegationTokenRequest, ExpireDelegationTokenResponse,
    RenewDelegationTokenRequest, RenewDelegationTokenResponse,
};
use chronik_wire::{ApiKey, ErrorCode, message};

use super::SecurityApis;
use crate::authorizer::{Operation, Resource};
use crate::context::Caller;
use crate::errors::BadRequest;
use crate::reply::Reply;
use crate::request::{Api, Request, Rule};

pub(crate) const CREATE: Api<SecurityApis> =
    Api { key: ApiKey::CreateDelegationToken, rule: Rule::InHandler, handle: |request| Box::pin(create(request)) };
pub(crate) const RENEW: Api<SecurityApis> =
    Api { key: ApiKey::RenewDelegationToken, rule: Rule::Open, handle: |request| Box::pin(renew(request)) };
pub(crate) const EXPIRE: Api<SecurityApis> =
    Api { key: ApiKey::ExpireDelegationToken, rule: Rule::Open, handle: |request| Box::pin(expire(request)) };
pub(crate) const DESCRIBE: Api<SecurityApis> =
    Api { key: ApiKey::DescribeDelegationToken, rule: Rule::Open, handle: |request| Box::pin(describe(request)) };

const USER: &str = "User";
const NO_TIMESTAMP: i64 = -1;

async fn create(request: Request<'_, SecurityApis>) -> Result<Reply, BadRequest> {
    let body: CreateDelegationTokenRequest = request.decode()?;
    let requester = logged_in(&request).cloned().unwrap_or_default();
    let (owner_type, owner_name) = match body.owner_principal_name.as_deref() {
        None | Some("") => (USER, requester.name()),
        Some(name) => (body.owner_principal_type.as_deref().unwrap_or_default(), name),
    };
    let error = check_creation(&request, &body, &format!("{owner_type}:{owner_name}")).err();
    let mut response = message!(CreateDelegationTokenResponse {
        error_code: error.unwrap_or(ErrorCode::DelegationTokenAuthDisabled).code(),
        principal_type: owner_type.to_owned().into(),
        principal_name: owner_name.to_owned().into(),
        issue_timestamp_ms: NO_TIMESTAMP,
        expiry_timestamp_ms: NO_TIMESTAMP,
        max_timestamp_ms: NO_TIMESTAMP,
    });
    if request.version() >= 3 {
        response.token_requester_principal_type = USER.into();
        response.token_requester_principal_name = requester.name().to_owned().into();
    }
    request.reply(&response)
}

fn check_creation(
    request: &Request<'_, SecurityApis>,
    body: &CreateDelegationTokenRequest,
    owner: &str,
) -> Result<(), ErrorCode> {
    let requester = logged_in(request).ok_or(ErrorCode::DelegationTokenRequestNotAllowed)?;
    if owner != requester.as_str() {
        request.check(Operation::CreateTokens, Resource::User(owner))?;
    }
    match body.renewers.iter().all(|renewer| renewer.principal_type.as_str() == USER) {
        true => Ok(()),
        false => Err(ErrorCode::InvalidPrincipalType),
    }
}

async fn renew(request: Request<'_, SecurityApis>) -> Result<Reply, BadRequest> {
    request.decode::<RenewDelegationTokenRequest>()?;
    let error_code = refusal(&request).code();
    request.reply(&message!(RenewDelegationTokenResponse { error_code, expiry_timestamp_ms: NO_TIMESTAMP }))
}

async fn expire(request: Request<'_, SecurityApis>) -> Result<Reply, BadRequest> {
    request.decode::<ExpireDelegationTokenRequest>()?;
    let error_code = refusal(&request).code();
    request.reply(&message!(ExpireDelegationTokenResponse { error_code, expiry_timestamp_ms: NO_TIMESTAMP }))
}

async fn describe(request: Request<'_, SecurityApis>) -> Result<Reply, BadRequest> {
    request.decode::<DescribeDelegationTokenRequest>()?;
    request.reply(&message!(DescribeDelegationTokenResponse { error_code: refusal(&request).code() }))
}

fn refusal(request: &Request<'_, SecurityApis>) -> ErrorCode {
    match logged_in(request) {
        Some(_) => ErrorCode::DelegationTokenAuthDisabled,
        None => ErrorCode::DelegationTokenRequestNotAllowed,
    }
}

/// Returns the principal of a client that has authenticated, by SASL or with a certificate.
fn logged_in<'a>(request: &'a Request<'_, SecurityApis>) -> Option<&'a Principal> {
    match &request.connection.caller {
        Caller::Client(principal) if *principal != Principal::anonymous() => Some(principal),
        _ => None,
    }
}
