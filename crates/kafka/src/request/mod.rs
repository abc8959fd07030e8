//! One request as its handler sees it, and the declaration of a handler.

pub mod apis;
mod audited;

use std::cell::Cell;
use std::pin::Pin;
use std::rc::Rc;

use bytes::BytesMut;
use chronik_coordinator::thread::ThreadContext;
use chronik_runtime::blocking::on_another_thread;
use chronik_wire::messages::{KafkaDecode, KafkaEncode, KafkaMessage, KafkaRequest, KafkaResponse};
use chronik_wire::{ApiKey, ErrorCode, RequestHeader};

use crate::audit::changes::PendingChange;
use crate::authorizer::{Access, Operation, Resource};
use crate::context::ConnectionContext;
use crate::errors::BadRequest;
use crate::quota::mutations::Mutations;
use crate::reply::Reply;
use crate::request::apis::KafkaApis;

/// A request is decoded elsewhere from this size on: that takes about as long as the hand-over.
const LARGE_BYTES: usize = 16 << 10;
/// The same for a response, by the number of its items.
const LARGE_ITEMS: usize = 1000;

/// What a handler gives: its work, to be awaited on the thread of its connection.
pub(crate) type Serving<'a> = Pin<Box<dyn Future<Output = Result<Reply, BadRequest>> + 'a>>;

/// One Kafka API.
pub struct Api {
    pub(crate) key: ApiKey,
    pub(crate) rule: Rule,
    pub serve: for<'a> fn(Request<'a>) -> Serving<'a>,
}

/// The rights that an API needs. `tests/e2e/harness/acl_steps.py` must have a step for every API that is not open.
#[derive(Clone, Copy)]
pub(crate) enum Rule {
    Open,
    /// Without this right on the cluster, `denied` answers instead of the handler.
    Cluster {
        operation: Operation,
        denied: fn(&Request<'_>) -> Result<Reply, BadRequest>,
    },
    /// The handler checks each resource of the request.
    InHandler,
}

/// Declares the [`Api`] of a file from its [`Rule`] and its functions `handle` and, for `Cluster(…)`, `denied`.
macro_rules! serves {
    ($key:ident, $rule:ident $(($operation:ident))?) => {
        pub(crate) const API: $crate::request::Api = $crate::request::Api {
            key: chronik_wire::ApiKey::$key,
            rule: $crate::request::Rule::$rule $({ operation: $crate::authorizer::Operation::$operation, denied })?,
            serve: |request| Box::pin(handle(request)),
        };
    };
}
pub(crate) use serves;

/// One request, with all that a handler may ask for.
pub struct Request<'a> {
    pub apis: &'a Rc<KafkaApis>,
    pub connection: &'a mut ConnectionContext,
    inner: chronik_wire::Request,
    /// Present until the response, if a client asks for a change.
    change: Cell<Option<Box<PendingChange>>>,
}

impl<'a> Request<'a> {
    pub fn new(apis: &'a Rc<KafkaApis>, connection: &'a mut ConnectionContext, inner: chronik_wire::Request) -> Self {
        Request { apis, connection, inner, change: Cell::new(None) }
    }

    /// Returns the context with which this thread appends and waits for commits.
    pub fn thread(&self) -> &'a ThreadContext {
        &self.apis.thread
    }

    pub(crate) fn header(&self) -> &RequestHeader {
        &self.inner.header
    }

    pub fn version(&self) -> i16 {
        self.inner.header.api_version
    }

    /// What the client calls itself; empty when it does not.
    pub(crate) fn client_id(&self) -> &str {
        self.inner.header.client_id.as_deref().unwrap_or("")
    }

    pub fn access(&self) -> Access<'_> {
        self.apis.authorizer.access(self.connection)
    }

    /// See [`Access::check`].
    pub(crate) fn check(&self, operation: Operation, resource: Resource<'_>) -> Result<(), ErrorCode> {
        self.access().check(operation, resource)
    }

    /// Returns the account of the partitions that this request creates or deletes.
    pub(crate) fn mutation_quota(&self) -> Mutations<'_> {
        Mutations::new(&self.apis.quotas, self.connection, self.header())
    }

    /// Returns the most bytes of a fetch or share fetch: `fetch.max.bytes`, or less if the client is near its quota.
    pub(crate) fn fetch_bytes_max(&self) -> usize {
        let allowance = self.apis.quotas.fetch_allowance(self.connection, self.header());
        self.apis.settings.fetch_bytes_max.min(allowance.unwrap_or(usize::MAX))
    }

    /// The body as `M`, the request of this API.
    pub(crate) fn decode<M: KafkaRequest + KafkaMessage + KafkaDecode>(&self) -> Result<M, BadRequest> {
        Ok(self.inner.decode()?)
    }

    /// The same. A large body is decoded on another thread.
    pub(crate) async fn decode_large<M>(&self) -> Result<M, BadRequest>
    where
        M: KafkaRequest + KafkaMessage + KafkaDecode + Send + 'static,
    {
        if self.inner.body.len() < LARGE_BYTES {
            return self.decode();
        }
        let inner = self.inner.clone();
        Ok(on_another_thread(move || inner.decode()).await?)
    }

    /// As [`Request::reply`]. A response with many `items`, such as partitions, is encoded on another thread.
    pub(crate) async fn reply_large<M>(&self, response: M, items: usize) -> Result<Reply, BadRequest>
    where
        M: KafkaResponse + KafkaEncode + Send + 'static,
    {
        if items < LARGE_ITEMS {
            return self.reply(&response);
        }
        let (header, change) = (self.header().clone(), self.change.take());
        let encode = move || {
            change.into_iter().for_each(|mut change| change.answered(&response));
            let mut buffer = BytesMut::new();
            chronik_wire::encode_response(&mut buffer, &header, &response).map(|()| buffer.freeze())
        };
        Ok(Reply::Bytes(on_another_thread(encode).await?))
    }

    /// `response` as the answer to this request.
    pub(crate) fn reply<M: KafkaResponse + KafkaEncode + 'static>(&self, response: &M) -> Result<Reply, BadRequest> {
        self.change.take().into_iter().for_each(|mut change| change.answered(response));
        let mut buffer = BytesMut::new();
        chronik_wire::encode_response(&mut buffer, self.header(), response)?;
        Ok(Reply::Bytes(buffer.freeze()))
    }
}
