//! The HTTP client below `object_store`: timeouts, retries, the count of requests, and the checksums that it omits.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use futures_util::future::BoxFuture;
use md5::{Digest, Md5};
use object_store::azure::{AzureAuthorizer, AzureCredential, AzureCredentialProvider};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService, ReqwestConnector,
};
use object_store::{BackoffConfig, ClientOptions, HeaderValue, RetryConfig};

use super::unsettled::Unsettled;
use super::{ErrorKind, Operation, StoreConfig, StoreError, listing};

/// Enough for a closed connection, a timeout or a moment of throttling. Callers deal with longer outages.
const RETRIES_MAX: usize = 3;

/// The API of a store.
#[derive(Clone, Debug)]
pub(super) enum Protocol {
    S3,
    Google,
    /// With the account and its credentials, which exist only once the client is built, and with the flag for a
    /// hierarchical namespace.
    Azure(Arc<OnceLock<(String, AzureCredentialProvider)>>, Arc<AtomicBool>),
}

/// An extension of a PUT request. The body of a request is not readable.
#[derive(Clone)]
pub(super) struct Contents(pub(super) bytes::Bytes);

pub(super) fn options(config: &StoreConfig, endpoint: Option<&str>) -> ClientOptions {
    let timeout = Duration::from_millis(config.timeout_ms);
    let is_plain = endpoint.is_some_and(|endpoint| endpoint.starts_with("http://"));
    ClientOptions::new().with_timeout(timeout).with_connect_timeout(timeout).with_allow_http(is_plain)
}

/// Only the count limits the retries, so that an attempt that has timed out is repeated too.
pub(super) fn retry() -> RetryConfig {
    RetryConfig { backoff: BackoffConfig::default(), max_retries: RETRIES_MAX, retry_timeout: Duration::MAX }
}

#[derive(Debug)]
pub(super) struct Connector(pub(super) Protocol, pub(super) Unsettled);

#[derive(Debug)]
struct Client {
    protocol: Protocol,
    unsettled: Unsettled,
    inner: HttpClient,
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let inner = ReqwestConnector::default().connect(options)?;
        Ok(HttpClient::new(Client { protocol: self.0.clone(), unsettled: self.1.clone(), inner }))
    }
}

impl HttpService for Client {
    fn call<'a: 'b, 'b>(&'a self, mut request: HttpRequest) -> BoxFuture<'b, Result<HttpResponse, HttpError>> {
        Box::pin(async move {
            let Some(operation) = self.protocol.operation(&request) else {
                return self.ask_for_credentials(request).await;
            };
            self.protocol
                .add_checksum(&mut request)
                .await
                .map_err(|error| HttpError::new(HttpErrorKind::Unknown, error))?;
            // As the provider bills them: each retry and page.
            operation.count_request();
            if operation == Operation::Delete {
                return self.delete(request).await.map_err(retriable);
            }
            let response = self.inner.execute(request).await.map_err(retriable)?;
            if operation != Operation::List || !response.status().is_success() {
                return Ok(response);
            }
            let (head, body) = response.into_parts();
            let page = body.bytes().await.map_err(retriable)?;
            let page = String::from_utf8_lossy(&page);
            if let Some(why) = listing::flaw(&page) {
                return Err(HttpError::new(
                    HttpErrorKind::Request,
                    StoreError::new(ErrorKind::Unavailable, why.to_owned()),
                ));
            }
            // Only such an account tells files from directories.
            if let Protocol::Azure(_, has_folders) = &self.protocol
                && page.contains("<ResourceType>")
            {
                has_folders.store(true, Relaxed);
            }
            Ok(HttpResponse::from_parts(head, listing::without_foreign_keys(&page).into()))
        })
    }
}

impl Client {
    async fn delete(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let sent = self.unsettled.begin();
        let (head, body) = match self.inner.execute(request).await {
            Err(error) if error.kind() == HttpErrorKind::Connect => {
                sent.settle();
                return Err(error);
            }
            response => response?.into_parts(),
        };
        // S3 may send its status before it has deleted all objects of a request.
        let body = body.bytes().await?;
        // After any other error of the server, or one of a gateway, the store may go on.
        let is_refusal = match head.status.as_u16() {
            503 => String::from_utf8_lossy(&body).contains("<Code>"),
            status => matches!(status, 501 | 507),
        };
        if is_refusal || !head.status.is_server_error() {
            sent.settle();
        }
        Ok(HttpResponse::from_parts(head, body.into()))
    }

    /// Azure's service for managed identities answers 404 and 410 while it is updated, and asks for a retry.
    async fn ask_for_credentials(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let is_managed_identity =
            matches!(self.protocol, Protocol::Azure(..)) && request.headers().contains_key("metadata");
        let response = self.inner.execute(request).await.map_err(retriable)?;
        if is_managed_identity && matches!(response.status().as_u16(), 404 | 410) {
            let why = format!("the machine's token service answers {}", response.status());
            return Err(HttpError::new(HttpErrorKind::Request, StoreError::new(ErrorKind::Unavailable, why)));
        }
        Ok(response)
    }
}

impl Protocol {
    /// Returns `None` for a request for credentials.
    fn operation(&self, request: &HttpRequest) -> Option<Operation> {
        let (method, headers) = (request.method().as_str(), request.headers());
        let query = request.uri().query().unwrap_or_default();
        let is_for_store = match self {
            // A request without a signature lacks that header.
            Protocol::S3 => headers.contains_key("x-amz-content-sha256") || method == "DELETE" || query == "delete",
            Protocol::Google => method != "POST" && !headers.contains_key("metadata-flavor"),
            Protocol::Azure(..) => headers.contains_key("x-ms-version"),
        };
        is_for_store.then(|| match method {
            "GET" if query.contains("list-type=") || query.contains("comp=list") => Operation::List,
            "GET" => Operation::Get,
            "HEAD" => Operation::Head,
            "DELETE" | "POST" => Operation::Delete,
            _ => Operation::Put,
        })
    }

    /// Makes the store refuse an object that was damaged on its way. For S3, `object_store` does that itself.
    async fn add_checksum(&self, request: &mut HttpRequest) -> object_store::Result<()> {
        let Some(Contents(bytes)) = request.extensions_mut().remove() else { return Ok(()) };
        let header = |text: String| HeaderValue::try_from(text).expect("Base64 is ASCII");
        match self {
            Protocol::S3 => {}
            Protocol::Google => {
                let checksum = BASE64_STANDARD.encode(crc32c::crc32c(&bytes).to_be_bytes());
                request.headers_mut().insert("x-goog-hash", header(format!("crc32c={checksum}")));
            }
            Protocol::Azure(signer, _) => {
                let Some((account, credentials)) = signer.get() else { return Ok(()) };
                request.headers_mut().insert("content-md5", header(BASE64_STANDARD.encode(Md5::digest(&bytes))));
                let credential = credentials.get_credential().await?;
                // The signature of a shared key covers this header.
                if matches!(*credential, AzureCredential::AccessKey(_)) {
                    request.headers_mut().remove("authorization");
                    AzureAuthorizer::new(&credential, account).try_authorize(request)?;
                }
            }
        }
        Ok(())
    }
}

/// Every request of a [`Store`](super::Store) may be repeated, also a conditional write or a deletion that has taken effect.
fn retriable(error: HttpError) -> HttpError {
    HttpError::new(HttpErrorKind::Request, error)
}
