//! Splits an IncrementalAlterConfigs request that changes log levels. Those belong to the node that the client asked, and all
//! other configs to the metadata leader.

use bytes::{Bytes, BytesMut};
use chronik_wire::messages::{IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse};
use chronik_wire::{Request, RequestHeader, decode_response, encode_request, encode_response, message};

use crate::api::configs::resources::resource::BROKER_LOGGER;
use crate::errors::BadRequest;
use crate::reply::Reply;

/// The two parts of a request, as frames without their length.
pub(super) struct LoggerSplit {
    pub(super) loggers: Bytes,
    /// None if the request names only loggers.
    pub(super) others: Option<Bytes>,
    header: RequestHeader,
    /// For each resource, in the order of the request.
    is_logger: Vec<bool>,
}

impl LoggerSplit {
    /// Returns none if the request names no logger.
    pub(super) fn of(frame: &Bytes) -> Result<Option<Self>, BadRequest> {
        let request = Request::parse(frame.clone())?;
        let IncrementalAlterConfigsRequest { resources, validate_only, .. } = request.decode()?;
        let is_logger: Vec<bool> = resources.iter().map(|item| item.resource_type == BROKER_LOGGER).collect();
        if !is_logger.contains(&true) {
            return Ok(None);
        }
        let header = request.header;
        let encode = |resources| {
            let (mut buffer, body) =
                (BytesMut::new(), message!(IncrementalAlterConfigsRequest { resources, validate_only }));
            encode_request(&mut buffer, header.correlation_id, header.client_id.as_deref(), &body, header.api_version)?;
            Ok::<_, BadRequest>(buffer.freeze().slice(4..))
        };
        let (loggers, others): (Vec<_>, Vec<_>) =
            resources.into_iter().partition(|item| item.resource_type == BROKER_LOGGER);
        let (loggers, others) = (encode(loggers)?, if others.is_empty() { None } else { Some(encode(others)?) });
        Ok(Some(LoggerSplit { loggers, others, header, is_logger }))
    }

    /// Joins the responses to the two parts, in the order of the request.
    pub(super) async fn join(&self, loggers: Reply, others: Reply) -> Result<Reply, BadRequest> {
        let mut loggers = self.decode(loggers).await?.responses.into_iter();
        let mut others = self.decode(others).await?.responses.into_iter();
        let responses =
            self.is_logger.iter().filter_map(|&is_logger| if is_logger { loggers.next() } else { others.next() });
        let mut buffer = BytesMut::new();
        encode_response(
            &mut buffer,
            &self.header,
            &message!(IncrementalAlterConfigsResponse { responses: responses.collect() }),
        )?;
        Ok(Reply::Bytes(buffer.freeze()))
    }

    async fn decode(&self, reply: Reply) -> Result<IncrementalAlterConfigsResponse, BadRequest> {
        let frame = reply.into_frame().await.unwrap_or_default();
        let (_, response) = decode_response(frame.slice(frame.len().min(4)..), self.header.api_version)?;
        Ok(response)
    }
}
