//! Confluent's error codes. The first three digits of a code are its HTTP status.

use std::fmt::Display;

use chronik_schema::SchemaError;
use serde::Serialize;

/// The body of a refusal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, thiserror::Error)]
#[error("{message}")]
pub struct ApiError {
    pub error_code: u32,
    pub message: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Code {
    BadRequest = 400,
    Forbidden = 40301,
    UnknownPath = 404,
    SubjectNotFound = 40401,
    VersionNotFound = 40402,
    SchemaNotFound = 40403,
    SubjectSoftDeleted = 40404,
    SubjectNotSoftDeleted = 40405,
    VersionSoftDeleted = 40406,
    VersionNotSoftDeleted = 40407,
    ConfigNotSet = 40408,
    ModeNotSet = 40409,
    MethodNotAllowed = 405,
    NotAcceptable = 406,
    Incompatible = 409,
    UnsupportedMediaType = 415,
    EmptyBody = 422,
    InvalidSchema = 42201,
    InvalidVersion = 42202,
    InvalidLevel = 42203,
    InvalidMode = 42204,
    NotPermitted = 42205,
    ReferenceExists = 42206,
    InvalidSubject = 42208,
    SchemaTooLarge = 42209,
    InvalidRuleSet = 42210,
    ContextNotEmpty = 42211,
    /// For the node: the topic cannot be read or written.
    Store = 50001,
    /// For the node: an append was not acknowledged in time.
    Timeout = 50002,
}

impl Code {
    pub fn because(self, message: impl Into<String>) -> ApiError {
        ApiError { error_code: self as u32, message: message.into() }
    }
}

// Applications match the wording of the three messages for "not found", so it is Confluent's.
impl ApiError {
    pub fn status(&self) -> u16 {
        (if self.error_code < 1000 { self.error_code } else { self.error_code / 100 }) as u16
    }

    pub(crate) fn subject_not_found(subject: &impl Display) -> Self {
        Code::SubjectNotFound.because(format!("Subject '{subject}' not found."))
    }

    pub(crate) fn version_not_found(version: impl Display) -> Self {
        Code::VersionNotFound.because(format!("Version {version} not found."))
    }

    pub(crate) fn schema_not_found(id: Option<&dyn Display>) -> Self {
        Code::SchemaNotFound.because(id.map_or("Schema not found".to_owned(), |id| format!("Schema {id} not found")))
    }

    pub(crate) fn invalid_schema(cause: impl Display) -> Self {
        Code::InvalidSchema.because(format!("Invalid schema: {cause}"))
    }

    pub(crate) fn is(&self, code: Code) -> bool {
        self.error_code == code as u32
    }
}

impl From<SchemaError> for ApiError {
    fn from(error: SchemaError) -> Self {
        match error {
            SchemaError::TooLarge { .. } => Code::SchemaTooLarge.because(format!("Invalid schema: {error}")),
            SchemaError::Invalid { .. } => Self::invalid_schema(error),
        }
    }
}
