//! Sends requests to the servers of a registry, and words their failures.

use std::cell::Cell;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use chronik_security::FileError;
use chronik_security::tls::{self, ClientTls, Passwords, Store, Trust};
use reqwest::header::HeaderValue;
use reqwest::redirect::Policy;
use reqwest::{Client, Method, StatusCode};
use serde::de::DeserializeOwned;

use crate::config::{Product, RegistryConfig};

/// A registration ends this long after its last renewal.
pub(crate) const REGISTRATION_TTL_S: u64 = 10;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
const RESPONSE_BYTES_MAX: usize = 4 << 20;
/// The part of a server's error that is quoted.
const QUOTED_CHARACTERS_MAX: usize = 200;

/// A failed call, in words for the operator. It never holds a secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{why}. Fix: {fix}")]
pub struct RegistryError {
    pub why: String,
    pub fix: String,
}

impl From<FileError> for RegistryError {
    fn from(error: FileError) -> Self {
        RegistryError { why: format!("cannot use {}: {}", error.path.display(), error.why), fix: error.fix.to_owned() }
    }
}

/// The connections to a registry.
pub(crate) struct Http {
    client: Client,
    urls: Vec<String>,
    /// The index of the server that has answered last.
    current: Cell<usize>,
    product: &'static str,
    /// The fix for a refused request.
    rights: String,
}

/// A request. `secret` is the name and the value of a header.
pub(crate) struct Request<'a> {
    pub(crate) method: Method,
    pub(crate) path: &'a str,
    pub(crate) secret: Option<(&'static str, &'a str)>,
    pub(crate) body: String,
}

pub(crate) struct Response {
    pub(crate) status: StatusCode,
    pub(crate) body: Vec<u8>,
}

impl Http {
    pub(crate) fn new(config: &RegistryConfig) -> Result<Self, RegistryError> {
        // No proxy and no redirect: the secrets go only to the configured servers.
        let builder = Client::builder().timeout(REQUEST_TIMEOUT).no_proxy().redirect(Policy::none());
        let client = builder.tls_backend_preconfigured(tls_config(config)?).build();
        let client = client.map_err(|error| tls_error(&root_cause(&error)))?;
        let (product, rights) = match &config.product {
            Product::Consul { service, .. } => (
                "Consul",
                format!(
                    "set `token_file` in [cluster.discovery] to a token that may write the service `{service}` and the \
                     keys below `{service}/`, and read nodes"
                ),
            ),
            Product::Etcd { prefix, .. } => (
                "etcd",
                format!(
                    "set `user` and `password_file` in [cluster.discovery] to a user that may read and write the keys \
                     below `{prefix}/`"
                ),
            ),
        };
        Ok(Http { client, urls: config.urls.clone(), current: Cell::new(0), product, rights })
    }

    /// Returns the first response that is not a failure of the server, or the last failure.
    pub(crate) async fn send(&self, request: Request<'_>) -> Result<Response, RegistryError> {
        let mut result = self.send_once(&request).await;
        for _ in 1..self.urls.len() {
            if result.as_ref().is_ok_and(|response| !response.status.is_server_error()) {
                break;
            }
            self.current.set((self.current.get() + 1) % self.urls.len());
            result = self.send_once(&request).await;
        }
        result
    }

    async fn send_once(&self, request: &Request<'_>) -> Result<Response, RegistryError> {
        let url = format!("{}{}", self.url().trim_end_matches('/'), request.path);
        let mut builder = self.client.request(request.method.clone(), url).body(request.body.clone());
        if let Some((name, secret)) = request.secret {
            let mut value = HeaderValue::from_str(secret).map_err(|_| RegistryError {
                why: format!("the token for {} has control characters", self.product),
                fix: self.rights.clone(),
            })?;
            value.set_sensitive(true);
            builder = builder.header(name, value);
        }
        let mut response = builder.send().await.map_err(|error| self.unreachable(&error))?;
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(|error| self.unreachable(&error))? {
            body.extend_from_slice(&chunk);
            if body.len() > RESPONSE_BYTES_MAX {
                return Err(self.unexpected("a response above 4 MiB"));
            }
        }
        Ok(Response { status: response.status(), body })
    }

    /// Returns the body of a successful response.
    pub(crate) fn body(&self, Response { status, body }: Response) -> Result<Vec<u8>, RegistryError> {
        if status.is_success() {
            return Ok(body);
        }
        let text = String::from_utf8_lossy(&body);
        let quoted: String = text.trim().chars().filter(|it| !it.is_control()).take(QUOTED_CHARACTERS_MAX).collect();
        let why = format!("{} at {} refuses the request with {status}: {quoted}", self.product, self.url());
        // etcd answers a missing or wrong login with 400, and Consul an unknown token with 500.
        let is_denied = ["user name is empty", "authentication failed", "ACL not found", "Permission denied"];
        Err(match status.as_u16() {
            401 | 403 => RegistryError { why, fix: self.rights.clone() },
            _ if is_denied.iter().any(|words| text.contains(words)) => RegistryError { why, fix: self.rights.clone() },
            500.. => RegistryError { why, fix: format!("check that {} has a leader, and read its log", self.product) },
            _ => RegistryError { why, fix: self.url_fix() },
        })
    }

    /// Decodes a successful response.
    pub(crate) fn json<T: DeserializeOwned>(&self, response: Response) -> Result<T, RegistryError> {
        serde_json::from_slice(&self.body(response)?).map_err(|_| self.unexpected("a response of another format"))
    }

    pub(crate) fn unexpected(&self, what: &str) -> RegistryError {
        RegistryError { why: format!("the server at {} has sent {what}", self.url()), fix: self.url_fix() }
    }

    fn unreachable(&self, error: &reqwest::Error) -> RegistryError {
        let cause = root_cause(error);
        let fix = match cause.contains("certificate") {
            true => "set `ca_file` in [cluster.discovery] to its authority, and use a host of its certificate in `url`"
                .into(),
            false => format!("start {}, or correct `url` in [cluster.discovery]", self.product),
        };
        RegistryError { why: format!("{} at {} cannot be reached: {cause}", self.product, self.url()), fix }
    }

    fn url_fix(&self) -> String {
        format!("check that `url` in [cluster.discovery] is the HTTP API of {}", self.product)
    }

    fn url(&self) -> &str {
        &self.urls[self.current.get()]
    }
}

fn tls_config(config: &RegistryConfig) -> Result<chronik_security::rustls::ClientConfig, RegistryError> {
    if !config.urls.iter().any(|url| url.to_ascii_lowercase().starts_with("https")) {
        let no_authorities = chronik_security::rustls::RootCertStore::empty();
        return Ok(tls::client_builder().with_root_certificates(no_authorities).with_no_client_auth());
    }
    let passwords = Passwords { store: None, key: None, fix: "save the certificates as PEM" };
    let trust = config.ca_file.as_deref().map(|path| Trust::of(&Store::read(path)?, &passwords)).transpose()?;
    let built = ClientTls { trust, ..ClientTls::default() }.build();
    built.map(Arc::unwrap_or_clone).map_err(|error| tls_error(&error.to_string()))
}

fn tls_error(cause: &str) -> RegistryError {
    let why = format!("TLS to the registry cannot be set up: {cause}");
    RegistryError { why, fix: "set `ca_file` in [cluster.discovery]".to_owned() }
}

fn root_cause(mut error: &dyn Error) -> String {
    while let Some(cause) = error.source() {
        error = cause;
    }
    error.to_string()
}
