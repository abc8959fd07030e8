//! HTTP requests to an external catalog, with its login: a token, or OAuth client credentials (RFC 6749, section 4.4).
//!
//! Requests go only to the configured URLs, and follow no redirect.

use std::error::Error;
use std::sync::Arc;
use std::time::{Duration, Instant};

use chronik_runtime::config::tables::CatalogConfig;
use chronik_security::rustls::RootCertStore;
use chronik_security::tls::{self, ClientTls};
use chronik_units::text::escaped;
use parking_lot::Mutex;
use reqwest::header::{ACCEPT, CONTENT_TYPE};
use reqwest::redirect::Policy;
use reqwest::{Client, Method, RequestBuilder, Url};
use serde_json::Value;

use super::error::CatalogError;
use super::table::METADATA_BYTES_MAX;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// The most bytes of a response that is not a table.
const DOCUMENT_BYTES_MAX: usize = 1 << 20;
/// A token that is valid for longer, or for an unknown time, is renewed as if it had this lifetime.
const TOKEN_LIFETIME_MAX_SECONDS: u64 = 3600;

/// The client of one catalog.
pub(super) struct Session {
    client: Client,
    config: CatalogConfig,
    /// The newest token for the client credentials, and the end of the first half of its life.
    token: Mutex<Option<(String, Instant)>>,
}

/// A whole response.
pub(super) struct Response {
    pub(super) status: u16,
    pub(super) body: Vec<u8>,
    /// The URL, the status and the server's reason, without secrets.
    pub(super) summary: String,
}

/// No whole response has arrived.
pub(super) enum SendError {
    NotSent(CatalogError),
    /// The server may have carried the request out.
    NoResponse(String),
}

impl Session {
    pub(super) fn new(config: &CatalogConfig) -> Result<Session, CatalogError> {
        let mut has_tls = vec![is_https("catalog", &config.url)?];
        has_tls.extend(config.oauth_url.as_deref().map(|url| is_https("catalog_oauth_url", url)).transpose()?);
        let unusable = |cause: String| CatalogError::Refused(format!("no client for `tables.catalog`: {cause}"));
        let tls = match has_tls.contains(&true) {
            true => Arc::unwrap_or_clone(ClientTls::default().build().map_err(|error| unusable(error.to_string()))?),
            false => tls::client_builder().with_root_certificates(RootCertStore::empty()).with_no_client_auth(),
        };
        let builder = Client::builder()
            .tls_backend_preconfigured(tls)
            .redirect(Policy::none())
            .user_agent(concat!("chronik-server/", env!("CARGO_PKG_VERSION")))
            .connect_timeout(CONNECT_TIMEOUT)
            .timeout(REQUEST_TIMEOUT)
            // On a connection that the server has just closed, the result of a commit would be unknown.
            .pool_max_idle_per_host(0);
        // Without TLS a proxy would see the secrets.
        let builder = if has_tls.contains(&false) { builder.no_proxy() } else { builder };
        let client = builder.build().map_err(|error| unusable(root_cause(&error)))?;
        Ok(Session { client, config: config.clone(), token: Mutex::new(None) })
    }

    /// Sends a request to `path` below `/v1/`. It is repeated only with a new token, after the old one was refused.
    pub(super) async fn send(&self, method: Method, path: &str, body: Option<&Value>) -> Result<Response, SendError> {
        let response = self.send_once(method.clone(), path, body).await?;
        let has_expired = matches!(response.status, 401 | 419) && self.token.lock().take().is_some();
        if has_expired { self.send_once(method, path, body).await } else { Ok(response) }
    }

    async fn send_once(&self, method: Method, path: &str, body: Option<&Value>) -> Result<Response, SendError> {
        let token = self.token().await.map_err(SendError::NotSent)?;
        let url = self.url_of(path);
        let mut request = self.client.request(method, &url);
        if let Some(token) = &token {
            request = request.bearer_auth(token);
        }
        if let Some(body) = body {
            request = request.header(CONTENT_TYPE, "application/json").body(body.to_string());
        }
        exchange(request, &url, token.as_deref().unwrap_or_default()).await
    }

    async fn token(&self) -> Result<Option<String>, CatalogError> {
        let Some(secret) = &self.config.client_secret else { return Ok(self.config.token.clone()) };
        let cached = self.token.lock().clone().filter(|(_, until)| Instant::now() < *until);
        if let Some((token, _)) = cached {
            return Ok(Some(token));
        }
        let (token, lifetime) = self.request_token(secret).await?;
        *self.token.lock() = Some((token.clone(), Instant::now() + lifetime / 2));
        Ok(Some(token))
    }

    /// The credentials are in the form, as Iceberg's own clients send them.
    async fn request_token(&self, secret: &str) -> Result<(String, Duration), CatalogError> {
        let url = self.config.oauth_url.clone().unwrap_or_else(|| self.url_of("oauth/tokens"));
        let form = format!(
            "grant_type=client_credentials&client_id={}&client_secret={}&scope={}",
            encoded(self.config.client_id.as_deref().unwrap_or_default()),
            encoded(secret),
            encoded(self.config.scope.as_deref().unwrap_or("catalog")),
        );
        let request = self.client.post(&url).header(CONTENT_TYPE, "application/x-www-form-urlencoded").body(form);
        let response = exchange(request, &url, secret).await?;
        let document = response.document();
        let seconds = document["expires_in"].as_u64().unwrap_or(u64::MAX).min(TOKEN_LIFETIME_MAX_SECONDS);
        match document["access_token"].as_str() {
            Some(token) if response.is_success() => Ok((token.to_owned(), Duration::from_secs(seconds))),
            _ => {
                Err(response
                    .error("`catalog_client_id`, `catalog_client_secret_file` and `catalog_oauth_url` in [tables]"))
            }
        }
    }

    fn url_of(&self, path: &str) -> String {
        format!("{}/v1/{path}", self.config.url.trim_end_matches('/'))
    }
}

impl Response {
    pub(super) fn is_success(&self) -> bool {
        (200..300).contains(&self.status)
    }

    /// Returns the JSON of a small body, and otherwise null.
    pub(super) fn document(&self) -> Value {
        let is_small = self.body.len() <= DOCUMENT_BYTES_MAX;
        if is_small { serde_json::from_slice(&self.body).unwrap_or_default() } else { Value::Null }
    }

    /// Explains a response that is not the wanted one.
    pub(super) fn unexpected(&self) -> CatalogError {
        self.error(match self.status {
            401 | 419 => "`catalog_token_file`, or the client credentials, in [tables]",
            403 => "that this login may create, change and drop the tables of `catalog_namespace` below `tables.url`",
            _ => "`catalog`, `catalog_warehouse` and `catalog_namespace` in [tables]",
        })
    }

    fn error(&self, to_check: &str) -> CatalogError {
        match self.status {
            408 | 429 | 500.. => CatalogError::Unavailable(self.summary.clone()),
            _ => CatalogError::Refused(format!("{}; check {to_check}", self.summary)),
        }
    }

    /// Returns the message of an error of Iceberg or OAuth. A server may quote the secret that it has refused.
    fn reason(&self, secret: &str) -> Option<String> {
        let document = (!self.is_success()).then(|| self.document())?;
        let places = ["/error/message", "/error_description", "/error"];
        let reason = places.into_iter().find_map(|place| document.pointer(place)?.as_str())?;
        Some(match secret {
            "" => escaped(reason),
            _ => escaped(&reason.replace(secret, "***").replace(&encoded(secret), "***")),
        })
    }
}

impl From<SendError> for CatalogError {
    fn from(error: SendError) -> CatalogError {
        match error {
            SendError::NotSent(error) => error,
            SendError::NoResponse(reason) => CatalogError::Unavailable(reason),
        }
    }
}

/// Encodes a name for a path, a query or a form.
pub(super) fn encoded(text: &str) -> String {
    form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>().replace('+', "%20")
}

async fn exchange(request: RequestBuilder, url: &str, secret: &str) -> Result<Response, SendError> {
    let failed = |error: reqwest::Error| {
        let reason = format!("the request to {url} failed: {}", root_cause(&error));
        match error.is_connect() || error.is_builder() {
            true => SendError::NotSent(CatalogError::Unavailable(reason)),
            false => SendError::NoResponse(reason),
        }
    };
    let mut incoming = request.header(ACCEPT, "application/json").send().await.map_err(failed)?;
    let status = incoming.status().as_u16();
    let mut response = Response { status, body: Vec::new(), summary: format!("{url} answers with status {status}") };
    while let Some(chunk) = incoming.chunk().await.map_err(failed)? {
        if response.body.len() + chunk.len() > METADATA_BYTES_MAX {
            return Err(SendError::NoResponse(format!("the response of {url} exceeds 64 MiB")));
        }
        response.body.extend_from_slice(&chunk);
    }
    if let Some(reason) = response.reason(secret) {
        response.summary += &format!(": {reason:.300}");
    }
    Ok(response)
}

/// Errors quote the URL, so it must have no credentials.
fn is_https(key: &str, url: &str) -> Result<bool, CatalogError> {
    let plain = Url::parse(url).ok().filter(|url| url.username().is_empty() && url.password().is_none());
    match plain.as_ref().map(Url::scheme) {
        Some(scheme @ ("http" | "https")) => Ok(scheme == "https"),
        _ => Err(CatalogError::Refused(format!("`tables.{key}` must be an http or https URL without credentials"))),
    }
}

fn root_cause(mut error: &dyn Error) -> String {
    while let Some(cause) = error.source() {
        error = cause;
    }
    error.to_string()
}
