//! `/compatibility`: tests a schema without registering it.

use serde_json::json;

use super::call::{Call, Reply};
use crate::error::{ApiError, Code};
use crate::state::{Entry, Wanted};

/// Compares with the versions that a registration would be compared with.
pub(super) fn with_subject(call: &Call) -> Result<Reply, ApiError> {
    test(call, None)
}

/// A subject without versions accepts any valid schema as its `latest`.
pub(super) fn with_version(call: &Call) -> Result<Reply, ApiError> {
    let wanted = call.version()?;
    match (call.state().find(&call.subject, wanted, false), wanted) {
        (Err(_), Wanted::Number(number)) => Err(ApiError::version_not_found(number)),
        (found, _) => test(call, found.ok()),
    }
}

fn test(call: &Call, only: Option<Entry>) -> Result<Reply, ApiError> {
    let is_verbose = call.flag("verbose");
    let messages = match call.decider.test(&call.subject, &call.body()?, call.flag("normalize"), only) {
        Err(error) if is_verbose && error.is(Code::InvalidSchema) => vec![error.message],
        result => result?,
    };
    Ok(Reply::json(&match is_verbose {
        true => json!({ "is_compatible": messages.is_empty(), "messages": messages }),
        false => json!({ "is_compatible": messages.is_empty() }),
    }))
}
