//! The HTTP client of the commands that Kafka's protocol cannot serve: search, and the schema registry.

mod events;
mod node;
mod patience;

use std::error::Error;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use chronik_client::{Sasl, Settings};
use chronik_config::{Code, Problem};
use chronik_security::rustls::{self, AlertDescription as Alert, ClientConfig, RootCertStore};
use chronik_security::tls::{self, ClientTls};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
pub(crate) use reqwest::Method;
use reqwest::header::{ACCEPT, CONTENT_TYPE, RETRY_AFTER};
use reqwest::redirect::Policy;
use reqwest::{Client, Url};
use serde::Serialize;
use serde_json::Value as Json;

pub(crate) use self::events::EventReader;
pub(crate) use self::node::HttpArguments;
use self::patience::{Patience, parse_retry_after};
use crate::connection::Failure;
use crate::exit::Exit;
use crate::print;

/// The size of a response that is read at once. A page of a search can have one record of 64 MiB, as text and as Base64.
const RESPONSE_BYTES_MAX: usize = 512 << 20;
const QUOTED_CHARACTERS_MAX: usize = 200;
const NOT_IN_SEGMENT: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// A server with the credentials for it. It follows no redirect, so that they reach no other server.
#[derive(Clone)]
pub(crate) struct HttpClient {
    client: Client,
    /// Without credentials, and without a slash at the end.
    url: String,
    login: Option<Arc<Sasl>>,
    timeout: Duration,
    patience: Option<Arc<Patience>>,
}

/// A whole response, of any status.
pub(crate) struct Response {
    pub(crate) status: u16,
    pub(crate) body: Vec<u8>,
    url: String,
}

/// A response whose body is read as it arrives.
pub(crate) struct Stream {
    response: reqwest::Response,
    url: String,
}

impl HttpClient {
    /// Returns a client for any server: `https://user:password@host/prefix`. It sends only the login of the URL, and trusts
    /// the authorities of the system. `timeout` is the longest silence of the server.
    pub(crate) fn of_url(text: &str, timeout: Duration) -> Result<HttpClient, Failure> {
        let (url, login) = parse_url(text)?;
        let tls = url.starts_with("https").then(|| ClientTls::default().build()).transpose().map_err(|error| {
            let problem = Problem::error(Code::Missing, "TLS cannot be set up").why(error.to_string());
            Failure::new(problem.fix("set SSL_CERT_FILE to the certificate of an authority"), Exit::Configuration)
        })?;
        HttpClient::new(url, tls, login, &Settings { total_timeout: timeout, ..Settings::new(Vec::<String>::new()) })
    }

    fn new(
        url: String,
        tls: Option<Arc<ClientConfig>>,
        login: Option<Arc<Sasl>>,
        settings: &Settings,
    ) -> Result<HttpClient, Failure> {
        let no_trust = || tls::client_builder().with_root_certificates(RootCertStore::empty()).with_no_client_auth();
        let client = Client::builder()
            .tls_backend_preconfigured(tls.map_or_else(no_trust, Arc::unwrap_or_clone))
            .redirect(Policy::none())
            .no_proxy()
            .user_agent(concat!("chronik-server/", env!("CARGO_PKG_VERSION")))
            .connect_timeout(settings.connect_timeout.min(settings.total_timeout))
            .build();
        let client = client.map_err(|error| failed(&url, &error))?;
        Ok(HttpClient { client, url, login, timeout: settings.total_timeout, patience: None })
    }

    /// Returns the URL of the server, without credentials.
    pub(crate) fn url(&self) -> &str {
        &self.url
    }

    /// Returns the same client with another longest silence of the server.
    #[must_use]
    pub(crate) fn with_timeout(&self, timeout: Duration) -> HttpClient {
        HttpClient { timeout, ..self.clone() }
    }

    /// Returns a client that repeats a GET after the statuses 429 and 502 to 504, until the server has served no request for `limit`.
    #[must_use]
    pub(crate) fn with_patience(self, limit: Duration) -> HttpClient {
        HttpClient { patience: Some(Arc::new(Patience::new(limit, Instant::now()))), ..self }
    }

    /// Sends a request, with the type and the bytes of its body. `path` begins with a slash, and may have a query.
    ///
    /// # Errors
    /// No whole response has arrived. A response with an error status is `Ok`.
    pub(crate) async fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<(&str, Vec<u8>)>,
    ) -> Result<Response, Failure> {
        let Some(patience) = self.patience.as_ref().filter(|_| method == Method::GET) else {
            return self.open(method, path, body).await?.whole(self.timeout).await;
        };
        loop {
            let stream = self.open(Method::GET, path, None).await?;
            let header = stream.response.headers().get(RETRY_AFTER);
            let retry_after = header.and_then(|value| parse_retry_after(value.to_str().ok()?, SystemTime::now()));
            let response = stream.whole(self.timeout).await?;
            match patience.pause(response.status, retry_after, Instant::now()) {
                Some(pause) => tokio::time::sleep(pause).await,
                None => return Ok(response),
            }
        }
    }

    /// Sends JSON to Chronik's API, and returns the JSON of a successful response.
    pub(crate) async fn call(&self, method: Method, path: &str, body: Option<&Json>) -> Result<Json, Failure> {
        self.send(method, path, body.map(json_body)).await?.into_json()
    }

    /// Posts JSON to Chronik's API, and returns as soon as a successful response begins.
    pub(crate) async fn stream(&self, path: &str, body: &impl Serialize) -> Result<Stream, Failure> {
        let stream = self.open(Method::POST, path, Some(json_body(body))).await?;
        match stream.response.status().is_success() {
            true => Ok(stream),
            false => Err(stream.whole(self.timeout).await?.failure()),
        }
    }

    /// Explains a problem document that has arrived within a stream.
    pub(crate) fn failure_of(&self, problem: &Json) -> Failure {
        let status = problem["status"].as_u64().unwrap_or_default() as u16;
        Response { status, body: problem.to_string().into_bytes(), url: self.url.clone() }.failure()
    }

    async fn open(&self, method: Method, path: &str, body: Option<(&str, Vec<u8>)>) -> Result<Stream, Failure> {
        let mut request = self.client.request(method, format!("{}{path}", self.url)).header(ACCEPT, "*/*");
        if let Some((content_type, bytes)) = body {
            request = request.header(CONTENT_TYPE, content_type).body(bytes);
        }
        request = match self.login.as_deref() {
            None => request,
            Some(Sasl::Plain { user, password } | Sasl::Scram { user, password, .. }) => {
                request.basic_auth(user, Some(password.expose()))
            }
            Some(Sasl::OauthBearer { source, .. }) => {
                request.bearer_auth(source.token().await.map_err(no_token)?.expose())
            }
        };
        let response = within(self.timeout, &self.url, request.send()).await?;
        Ok(Stream { response, url: self.url.clone() })
    }
}

impl Stream {
    /// Returns the next bytes of the body; `None` at its end.
    pub(crate) async fn next(&mut self, timeout: Duration) -> Result<Option<Vec<u8>>, Failure> {
        Ok(within(timeout, &self.url, self.response.chunk()).await?.map(Vec::from))
    }

    async fn whole(mut self, timeout: Duration) -> Result<Response, Failure> {
        let mut body = Vec::new();
        while let Some(chunk) = self.next(timeout).await? {
            body.extend_from_slice(&chunk);
            if body.len() > RESPONSE_BYTES_MAX {
                return Err(unexpected(&self.url, "a response above 512 MiB"));
            }
        }
        Ok(Response { status: self.response.status().as_u16(), body, url: self.url })
    }
}

impl Response {
    pub(crate) fn is_success(&self) -> bool {
        (200..300).contains(&self.status)
    }

    /// Returns the JSON of a successful response, and otherwise its [`failure`](Self::failure).
    pub(crate) fn into_json(self) -> Result<Json, Failure> {
        if !self.is_success() {
            return Err(self.failure());
        }
        serde_json::from_slice(&self.body).map_err(|_| unexpected(&self.url, "a response that is not JSON"))
    }

    /// Explains an error status with the words of the body: a problem document, or the `message` of a schema registry.
    pub(crate) fn failure(&self) -> Failure {
        let document: Json = serde_json::from_slice(&self.body).unwrap_or_default();
        let text = |key: &str| document[key].as_str().map(print::harmless);
        let what = text("detail").or_else(|| text("message")).unwrap_or_else(|| {
            let quoted: String =
                String::from_utf8_lossy(&self.body).trim().chars().take(QUOTED_CHARACTERS_MAX).collect();
            print::harmless(&format!("{} answers with status {}: {quoted}", self.url, self.status))
        });
        let (code, exit) = match self.status {
            400 | 413 | 422 => (Code::Argument, Exit::Usage),
            401 => (Code::Login, Exit::Denied),
            403 => (Code::Forbidden, Exit::Denied),
            404 => (Code::NoTopic, Exit::NotFound),
            409 => (Code::Refused, Exit::Refused),
            429 | 502..=504 => (Code::Refused, Exit::Unhealthy),
            _ => (Code::Refused, Exit::Failed),
        };
        let fix = match self.status {
            401 => "give --client-config FILE with the login of a Kafka client".to_owned(),
            _ => text("fix").unwrap_or_default(),
        };
        Failure::new(Problem::error(code, what).fix(fix), exit)
    }
}

/// Encodes a name for its place between two slashes of a path, or in a query.
pub(crate) fn segment(name: &str) -> String {
    utf8_percent_encode(name, NOT_IN_SEGMENT).to_string()
}

fn json_body(body: &impl Serialize) -> (&'static str, Vec<u8>) {
    ("application/json", serde_json::to_vec(body).expect("the keys of a body are strings"))
}

/// Returns the URL without its credentials, and those. The error does not quote it.
fn parse_url(text: &str) -> Result<(String, Option<Arc<Sasl>>), Failure> {
    let is_plain = |url: &Url| ["http", "https"].contains(&url.scheme()) && url.query().or(url.fragment()).is_none();
    let mut url = Url::parse(text).ok().filter(is_plain).ok_or_else(|| {
        let problem = Problem::error(Code::Argument, "the URL is malformed").fix(
            "write http://HOST:PORT or https://HOST:PORT; encode @, :, ? and # in a password as %40, %3A, %3F and %23",
        );
        Failure::new(problem, Exit::Usage)
    })?;
    let decoded = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
    let login = (!url.username().is_empty()).then(|| {
        let password = chronik_security::Secret::new(decoded(url.password().unwrap_or_default()));
        Arc::new(Sasl::Plain { user: decoded(url.username()), password })
    });
    // Both fail only for a URL without a host.
    let _ = (url.set_username(""), url.set_password(None));
    Ok((url.as_str().trim_end_matches('/').to_owned(), login))
}

async fn within<T>(timeout: Duration, url: &str, work: impl Future<Output = reqwest::Result<T>>) -> Result<T, Failure> {
    match tokio::time::timeout(timeout, work).await {
        Ok(result) => result.map_err(|error| failed(url, &error)),
        Err(_) => Err(unreachable(url, &format!("it has sent nothing for {timeout:?}"))),
    }
}

fn unreachable(url: &str, cause: &str) -> Failure {
    let problem = Problem::error(Code::Unreachable, format!("no response from {url}")).why(print::harmless(cause));
    Failure::new(problem.fix("check the address, and whether it needs http or https"), Exit::Unreachable)
}

fn failed(url: &str, error: &(dyn Error + 'static)) -> Failure {
    let failure = unreachable(url, &root_cause(error));
    let fix = "use a host of the server's certificate, and set ssl.truststore.location to its authority";
    if is_about_certificate(error) { Failure::new(failure.problem.fix(fix), Exit::Denied) } else { failure }
}

fn is_about_certificate(error: &(dyn Error + 'static)) -> bool {
    // The `source` of an I/O error skips the error that it wraps.
    if let Some(wrapped) = error.downcast_ref().and_then(std::io::Error::get_ref) {
        return is_about_certificate(wrapped);
    }
    match error.downcast_ref() {
        Some(rustls::Error::InvalidCertificate(_) | rustls::Error::NoCertificatesPresented) => true,
        Some(rustls::Error::AlertReceived(alert)) => matches!(
            alert,
            Alert::BadCertificate
                | Alert::CertificateExpired
                | Alert::CertificateRequired
                | Alert::CertificateRevoked
                | Alert::CertificateUnknown
                | Alert::UnsupportedCertificate
        ),
        _ => error.source().is_some_and(is_about_certificate),
    }
}

fn unexpected(url: &str, what: &str) -> Failure {
    let problem = Problem::error(Code::Broken, format!("{url} has sent {what}"));
    Failure::new(problem.fix("check that this is the address of the right server"), Exit::Failed)
}

fn no_token(cause: String) -> Failure {
    let problem = Problem::error(Code::Login, "no token for the login").why(print::harmless(&cause));
    Failure::new(
        problem.fix("check sasl.oauthbearer.token.endpoint.url, the client id and the client secret"),
        Exit::Denied,
    )
}

fn root_cause(mut error: &dyn Error) -> String {
    while let Some(cause) = error.source() {
        error = cause;
    }
    error.to_string()
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    #[test]
    fn the_type_of_an_error_decides_the_exit_code() {
        let expired = rustls::Error::InvalidCertificate(rustls::CertificateError::Expired);
        assert_eq!(failed("https://node", &io::Error::other(io::Error::other(expired))).exit, Exit::Denied);
        assert_eq!(failed("https://node", &io::Error::other("no route to certificates-1")).exit, Exit::Unreachable);
    }
}
