//! Turns the errors of `object_store` into one line that can be logged.

use std::error::Error;
use std::io;

use super::{Operation, instance};

const REASON_LETTERS_MAX: usize = 300;
const STATUS_PREFIX: &str = "Server returned non-2xx status code: ";
/// Codes of denials that come with the status 400, 409 or 412, or for one object of a deletion.
const DENIALS: [&str; 12] = [
    "InvalidToken",
    "TokenRefreshRequired",
    "InvalidIdentityToken",
    "IDPRejectedClaim",
    "InvalidAccessKeyId",
    "AllAccessDisabled",
    "AccountProblem",
    "InvalidAuthenticationInfo",
    "AccountIsDisabled",
    "BlobImmutableDueTo",
    "LeaseIdMissing",
    "PublicAccessNotPermitted",
];
/// Failures that last until the operator changes the store or the configuration.
const LASTING: [&str; 6] = [
    "BlobArchived",
    "ContainerBeingDeleted",
    "ContainerDisabled",
    "InvalidBlobType",
    "invalid peer certificate",
    "InvalidCertificate",
];
/// Codes with the status 400 that blame the transfer or the load.
const PASSING: [&str; 9] = [
    "RequestTimeout",
    "IncompleteBody",
    "BadDigest",
    "Md5Mismatch",
    "SHA256Mismatch",
    "ChecksumMismatch",
    "Throttling",
    "ConnectionClosedByRequester",
    "IDPCommunicationError",
];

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

    /// Returns whether the object lies in a storage class that cannot be read without a request to bring it back.
    pub fn is_archived(&self) -> bool {
        ["InvalidObjectState", "BlobArchived"].iter().any(|code| self.message.contains(code))
    }

    pub(super) fn of(operation: Operation, url: &str, error: &object_store::Error) -> StoreError {
        let kind = match ErrorKind::of(error) {
            // A store lists nothing for a missing directory, so the address or a gateway is wrong.
            ErrorKind::NotFound if operation == Operation::List => ErrorKind::Invalid,
            kind => kind,
        };
        StoreError::new(kind, format!("{} {url} failed: {}", operation.name(), reason(error)))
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
            // No answer, throttling and a server error say nothing about the machine's identity.
            _ if instance::has_failed(error) => match status(&text).map(ErrorKind::of_status) {
                None | Some(ErrorKind::Unavailable) => ErrorKind::Unavailable,
                Some(_) => ErrorKind::Forbidden,
            },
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
            // A directory's answer for the status 416.
            _ if says(&["Wanted range starting at"]) => ErrorKind::Changed,
            _ if says(&DENIALS) => ErrorKind::Forbidden,
            _ if says(&LASTING) => ErrorKind::Invalid,
            _ if says(&PASSING) => ErrorKind::Unavailable,
            (PermissionDenied { .. } | Unauthenticated { .. }, _) => ErrorKind::Forbidden,
            (NotFound { .. }, _) => ErrorKind::NotFound,
            (AlreadyExists { .. }, _) => ErrorKind::AlreadyExists,
            (Precondition { .. }, _) => ErrorKind::Changed,
            _ => status(&text).map_or(ErrorKind::Unavailable, ErrorKind::of_status),
        }
    }

    /// A store that refuses a request has answered, so that is no outage.
    fn of_status(status: u16) -> ErrorKind {
        match status {
            401..=403 | 407 => ErrorKind::Forbidden,
            408 | 425 | 429 | 499 => ErrorKind::Unavailable,
            // The object is shorter than it was.
            416 => ErrorKind::Changed,
            507 => ErrorKind::Full,
            300..=499 | 501 => ErrorKind::Invalid,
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
    let head = match text.strip_prefix(STATUS_PREFIX) {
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

/// Returns the HTTP status in the text of an error, whose type is private. Azure gives each object of a deletion its own.
fn status(text: &str) -> Option<u16> {
    text.strip_prefix(STATUS_PREFIX).or_else(|| Some(text.rsplit_once("(code: ")?.1))?.get(..3)?.parse().ok()
}

fn root_cause<'a>(error: &'a (dyn Error + 'static)) -> &'a (dyn Error + 'static) {
    error.source().map_or(error, root_cause)
}

#[cfg(test)]
mod tests {
    use super::ErrorKind::{Changed, Forbidden, Invalid, Unavailable};
    use super::*;

    fn kind_of(text: String) -> ErrorKind {
        ErrorKind::of(&object_store::Error::Generic { store: "test", source: text.into() })
    }

    #[test]
    fn a_listing_with_the_status_404_shows_no_missing_object() {
        let error = object_store::Error::NotFound { path: "a".into(), source: "404 Not Found".into() };
        let kinds =
            [Operation::Get, Operation::List].map(|operation| StoreError::of(operation, "s3://b/a", &error).kind);
        assert_eq!(kinds, [ErrorKind::NotFound, Invalid]);
    }

    #[test]
    fn a_refusal_is_no_outage() {
        for (code, kind) in [
            ("403", Forbidden),
            ("409", Invalid),
            ("503", Unavailable),
            ("AllAccessDisabled", Forbidden),
            ("SlowDown", Unavailable),
        ] {
            assert_eq!(kind_of(format!("Bulk delete request failed for key a: No. (code: {code})")), kind, "{code}");
        }
        for (status, code, kind) in [
            (400, "InvalidToken", Forbidden),
            (400, "AuthorizationHeaderMalformed", Invalid),
            (400, "RequestTimeout", Unavailable),
            (400, "Md5Mismatch", Unavailable),
            (405, "MethodNotAllowed", Invalid),
            (409, "BlobImmutableDueToPolicy", Forbidden),
            (416, "InvalidRange", Changed),
            (429, "TooManyRequests", Unavailable),
            (500, "InternalError", Unavailable),
        ] {
            assert_eq!(kind_of(format!("{STATUS_PREFIX}{status} Text: <Code>{code}</Code>")), kind, "{code}");
        }
    }
}
