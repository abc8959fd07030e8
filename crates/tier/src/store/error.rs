//! Turns the errors of `object_store` into one line that can be logged.

use std::error::Error;
use std::io;

use super::{Operation, instance};

const REASON_LETTERS_MAX: usize = 300;

/// A failed request. Its text has the object and the store's reason, and no credentials.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub struct StoreError {
    pub kind: ErrorKind,
    message: String,
}

/// The classes of failures that callers treat differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorKind {
    /// The store works, and has no such object.
    NotFound,
    AlreadyExists,
    /// The object was replaced while it was read.
    Changed,
    /// Credentials or a permission are missing.
    Forbidden,
    /// A disk or quota is exhausted.
    Full,
    /// The configuration is wrong, or the store lacks a function.
    Invalid,
    /// Any other failure. A later attempt may succeed.
    Unavailable,
}

impl StoreError {
    pub fn new(kind: ErrorKind, message: String) -> StoreError {
        StoreError { kind, message }
    }

    pub(super) fn of(operation: Operation, url: &str, error: &object_store::Error) -> StoreError {
        StoreError::new(ErrorKind::of(error), format!("{} {url} failed: {}", operation.name(), reason(error)))
    }
}

impl ErrorKind {
    pub(super) fn of(error: &object_store::Error) -> ErrorKind {
        use object_store::Error::{AlreadyExists, NotFound, PermissionDenied, Precondition, Unauthenticated};
        let cause = root_cause(error);
        if let Some(own) = cause.downcast_ref::<StoreError>() {
            return own.kind;
        }
        let text = cause.to_string();
        let says = |words: &[&str]| words.iter().any(|word| text.contains(word));
        match (error, cause.downcast_ref::<io::Error>().map(io::Error::kind)) {
            _ if instance::has_failed(error) => ErrorKind::Forbidden,
            (_, Some(io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)) => ErrorKind::Full,
            (_, Some(io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem)) => ErrorKind::Forbidden,
            _ if says(&["507 Insufficient Storage", "QuotaExceeded"]) => ErrorKind::Full,
            _ if says(&["NoSuchBucket", "ContainerNotFound", "501 Not Implemented", "configured region"]) => {
                ErrorKind::Invalid
            }
            _ if says(&["401 Unauthorized", "403 Forbidden", "AccessDenied", "ExpiredToken"]) => ErrorKind::Forbidden,
            _ if says(&["invalid_grant", "invalid_client", "unauthorized_client"]) => ErrorKind::Forbidden,
            _ if says(&["InvalidRequest", "InvalidArgument", "KMS.NotFound", "KMS.Disabled"]) => ErrorKind::Invalid,
            // S3 answers 409 to a write that overlaps another one, and asks for a retry.
            _ if says(&["ConditionalRequestConflict", "OperationAborted"]) => ErrorKind::Unavailable,
            (PermissionDenied { .. } | Unauthenticated { .. }, _) => ErrorKind::Forbidden,
            (NotFound { .. }, _) => ErrorKind::NotFound,
            (AlreadyExists { .. }, _) => ErrorKind::AlreadyExists,
            (Precondition { .. }, _) => ErrorKind::Changed,
            _ => ErrorKind::Unavailable,
        }
    }
}

/// Wraps an error of this crate that has to pass through `object_store`.
pub(super) fn own(kind: ErrorKind, message: String) -> object_store::Error {
    object_store::Error::Generic { store: "store", source: Box::new(StoreError::new(kind, message)) }
}

/// Takes only the code and the message from a response: its other elements can repeat the key and the session token.
fn reason(error: &object_store::Error) -> String {
    let text = root_cause(error).to_string();
    let element = |name: &str| text.split_once(&format!("<{name}>"))?.1.split('<').next();
    let head = match text.strip_prefix("Server returned non-2xx status code: ") {
        Some(response) => response.split(':').next(),
        None => text.split('<').next(),
    };
    let role =
        instance::has_failed(error).then_some("no credentials in variables or a file, and none from an instance role");
    // Azure adds lines with the id and the time of the request.
    let message = element("Message").and_then(|message| message.lines().next());
    let parts: Vec<&str> = [role, head, element("Code"), message].into_iter().flatten().collect();
    parts.join(": ").chars().filter(|letter| !letter.is_control()).take(REASON_LETTERS_MAX).collect()
}

fn root_cause<'a>(error: &'a (dyn Error + 'static)) -> &'a (dyn Error + 'static) {
    error.source().map_or(error, root_cause)
}
