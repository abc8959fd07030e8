//! Decodes the response to a request.

use bytes::Bytes;
use chronik_wire::decode_response;
use chronik_wire::messages::{KafkaDecode, KafkaResponse};

use crate::error::ClientError;

/// Decodes a frame that must be the answer to the request of this number.
pub(crate) fn decode_answer<M: KafkaResponse + KafkaDecode>(
    frame: Bytes,
    api_version: i16,
    correlation_id: i32,
) -> Result<M, ClientError> {
    let (header, response) = decode_response(frame, api_version)?;
    match header.correlation_id == correlation_id {
        true => Ok(response),
        false => Err(ClientError::Correlation { expected: correlation_id, found: header.correlation_id }),
    }
}
