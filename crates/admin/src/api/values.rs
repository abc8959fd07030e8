//! Offsets and counts in documents, and the failures of Kafka requests as problems.

use chronik_operations::{ErrorKind, OperationError};
use hyper::StatusCode;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

use super::Problem;

/// The greatest integer that JavaScript tells from its neighbours.
const EXACT_MAX: u64 = (1 << 53) - 1;

/// An offset, an id or a count: a number in JSON, and from 2^53 on a string. Requests may use either.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Long(pub(super) i64);

impl Serialize for Long {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0.unsigned_abs() <= EXACT_MAX {
            true => serializer.serialize_i64(self.0),
            false => serializer.collect_str(&self.0),
        }
    }
}

impl<'de> Deserialize<'de> for Long {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Long, D::Error> {
        let value = Value::deserialize(deserializer)?;
        let number = value.as_i64().or_else(|| value.as_str()?.parse().ok());
        number.map(Long).ok_or_else(|| D::Error::custom("expected an integer of 64 bits, as a number or a string"))
    }
}

/// Returns the sum of the numbers; none if one of them is unknown, or there are none.
pub(super) fn sum(numbers: impl IntoIterator<Item = Option<i64>>) -> Option<i64> {
    numbers.into_iter().reduce(|sum, number| Some(sum?.saturating_add(number?)))?
}

impl From<OperationError> for Problem {
    fn from(error: OperationError) -> Problem {
        let (status, code) = match error.kind() {
            ErrorKind::Denied => return Problem::forbidden(error.summary()),
            ErrorKind::NotFound => (StatusCode::NOT_FOUND, "NOT_FOUND"),
            ErrorKind::Conflict => (StatusCode::CONFLICT, "CONFLICT"),
            ErrorKind::Rejected => (StatusCode::BAD_REQUEST, "INVALID_REQUEST"),
            ErrorKind::Unavailable | ErrorKind::Unreachable => (StatusCode::SERVICE_UNAVAILABLE, "UNAVAILABLE"),
        };
        let general = match status.is_server_error() {
            true => "look at the state of the cluster, and repeat the request",
            false => "correct the request",
        };
        Problem::new(status, code, error.summary()).fix(error.fix().unwrap_or_else(|| general.to_owned()))
    }
}

/// Fails unless a broker has answered without an error code.
pub(super) fn accepted(answer: Option<(i16, Option<String>)>) -> Result<(), Problem> {
    match answer.unwrap_or((-1, None)) {
        (0, _) => Ok(()),
        (code, message) => Err(Problem::of_kafka(code, message.as_deref())),
    }
}
