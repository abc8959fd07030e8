//! The tokens of a client: from a file, or from an identity provider by client credentials (RFC 6749, section 4.4).

use std::error::Error;
use std::sync::Arc;
use std::time::{Duration, Instant};

use arc_swap::ArcSwapOption;
use reqwest::redirect::Policy;
use reqwest::{Client, Url};
use serde_json::Value;

use crate::Secret;
use crate::tls::{self, Trust, Verifier};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// A `file:` URL, or the token endpoint of an identity provider.
#[derive(Debug)]
pub struct TokenSource {
    url: Url,
    credentials: ClientCredentials,
    /// The last token of the provider, and the end of the first half of its life.
    cached: ArcSwapOption<(Secret, Instant)>,
}

/// The account of a client at an identity provider.
#[derive(Debug, Default)]
pub struct ClientCredentials {
    pub id: String,
    pub secret: Secret,
    pub scope: Option<String>,
    /// The authorities of the provider; none for those of the system.
    pub trust: Option<Trust>,
}

impl TokenSource {
    /// # Errors
    /// The URL is unusable, or needs credentials that are missing.
    pub fn new(url: &str, credentials: ClientCredentials) -> Result<TokenSource, &'static str> {
        let url = Url::parse(url).map_err(|_| "the URL is malformed")?;
        match url.scheme() {
            _ if url.password().is_some() => Err("a password in the URL would appear in errors"),
            "file" if url.to_file_path().is_err() => Err("a file URL needs an absolute path"),
            "http" | "https" if credentials.id.is_empty() || credentials.secret.expose().is_empty() => {
                Err("the client id or the client secret is missing")
            }
            "file" | "http" | "https" => Ok(TokenSource { url, credentials, cached: ArcSwapOption::empty() }),
            _ => Err("the URL begins with none of https, http and file"),
        }
    }

    /// Returns a current token. A file is read each time, since another program renews it.
    ///
    /// # Errors
    /// The source and the cause, without any secret.
    pub async fn token(&self) -> Result<Secret, String> {
        if self.url.scheme() == "file" {
            let path = self.url.to_file_path().unwrap_or_default();
            return Secret::read(&path).map_err(|error| format!("{}: {}", path.display(), error.why));
        }
        if let Some(cached) = self.cached.load_full().filter(|cached| Instant::now() < cached.1) {
            return Ok(cached.0.clone());
        }
        let (token, lifetime) = self.request().await.map_err(|error| {
            let causes = std::iter::successors(Some(&*error), |cause| (*cause).source());
            format!("{}: {}", self.url, causes.last().unwrap_or(&*error))
        })?;
        self.cached.store(Instant::now().checked_add(lifetime / 2).map(|until| (token.clone(), until).into()));
        Ok(token)
    }

    async fn request(&self) -> Result<(Secret, Duration), Box<dyn Error>> {
        let ClientCredentials { id, secret, scope, trust } = &self.credentials;
        let trust = Arc::new(trust.clone().unwrap_or_else(Trust::of_system));
        let builder =
            tls::client_builder().dangerous().with_custom_certificate_verifier(Verifier::of_servers(&trust, true));
        let config = builder.with_no_client_auth();
        let builder = Client::builder().tls_backend_preconfigured(config).redirect(Policy::none());
        // Without TLS a proxy would see the secret.
        let client = if self.url.scheme() == "http" { builder.no_proxy() } else { builder }.build()?;
        // A form has the encoding of a query.
        let mut form = self.url.clone();
        let scope = scope.iter().map(|scope| ("scope", scope));
        form.query_pairs_mut().clear().append_pair("grant_type", "client_credentials").extend_pairs(scope);
        let request = client
            .post(self.url.clone())
            .basic_auth(id, Some(secret.expose()))
            .header("Accept", "application/json")
            .header("Content-Type", "application/x-www-form-urlencoded")
            .body(form.query().unwrap_or_default().to_owned());
        let (mut response, mut body) = (request.timeout(REQUEST_TIMEOUT).send().await?, Vec::new());
        while body.len() < RESPONSE_BYTES_MAX {
            let Some(chunk) = response.chunk().await? else { break };
            body.extend_from_slice(&chunk);
        }
        let answer: Value = serde_json::from_slice(&body).unwrap_or_default();
        let lifetime = Duration::from_secs(answer["expires_in"].as_u64().unwrap_or_default());
        match answer["access_token"].as_str() {
            Some(token) if response.status().is_success() => Ok((Secret::new(token), lifetime)),
            _ => Err(format!("{}, {}", response.status(), answer["error"].as_str().unwrap_or("no token")).into()),
        }
    }
}
