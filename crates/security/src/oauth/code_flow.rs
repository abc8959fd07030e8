//! The login of a browser at an OpenID Connect provider: the authorization code flow with PKCE (RFC 7636).

use std::error::Error;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD, Engine};
use reqwest::redirect::Policy;
use reqwest::{Client, RequestBuilder, Url};
use serde_json::Value;
use tokio::sync::Mutex;

use super::source::is_loopback;
use crate::seal::sha256;
use crate::{Secret, random_bytes, tls};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE_BYTES_MAX: usize = 1 << 20;
/// How long the endpoints of the provider are used before they are read again.
const ENDPOINTS_LIFE: Duration = Duration::from_secs(300);
/// Logins that start while the provider is unreachable cause at most one request in this time.
const FAILURE_LIFE: Duration = Duration::from_secs(1);

/// The registration of the console at the provider.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OidcClient {
    /// The provider, whose description is at `/.well-known/openid-configuration`.
    pub issuer: String,
    /// The client id.
    pub id: String,
    /// The file of the client secret, which is read for each login. A public client has none.
    pub secret_file: Option<PathBuf>,
    /// The scopes besides `openid`, separated by spaces.
    pub scope: String,
}

/// Starts and completes logins. It contacts the provider at the first login.
pub struct CodeFlow {
    client: OidcClient,
    /// The last result of the discovery, and the time until which it is used.
    endpoints: Mutex<Option<(Instant, Result<Endpoints, String>)>>,
}

#[derive(Clone)]
struct Endpoints {
    authorization: Url,
    token: Url,
    /// The provider accepts the client secret only in the body.
    wants_secret_in_body: bool,
    /// For the token endpoint.
    http: Client,
}

/// The random values of one login. The browser keeps them, sealed, until it returns from the provider.
pub struct Attempt {
    /// Ties the provider's redirect to the browser that started the login.
    pub state: String,
    /// Ties the ID token to it.
    pub nonce: String,
    /// Ties the code to it.
    pub verifier: String,
}

/// The tokens for a code. Neither is checked yet.
pub struct Tokens {
    /// Names the principal, as for OAUTHBEARER.
    pub access: Secret,
    /// Has the nonce.
    pub id: Secret,
}

impl Attempt {
    /// Returns new values of 256 bits each.
    pub fn random() -> Attempt {
        let [state, nonce, verifier] = [(); 3].map(|()| BASE64_URL_SAFE_NO_PAD.encode(random_bytes::<32>()));
        Attempt { state, nonce, verifier }
    }
}

impl OidcClient {
    /// Returns the URL of the provider's description.
    ///
    /// # Errors
    /// The issuer is not a safe URL.
    pub fn discovery_url(&self) -> Result<Url, &'static str> {
        safe_url(&format!("{}/.well-known/openid-configuration", self.issuer.trim_end_matches('/')))
    }
}

impl CodeFlow {
    /// Creates the flow without a request to the provider.
    pub fn new(client: OidcClient) -> CodeFlow {
        CodeFlow { client, endpoints: Mutex::default() }
    }

    /// Returns the client id, which is the audience of ID tokens.
    pub fn client_id(&self) -> &str {
        &self.client.id
    }

    /// Returns the URL at which the browser logs in.
    ///
    /// # Errors
    /// The provider's description cannot be read or used.
    pub async fn authorization_url(&self, attempt: &Attempt, redirect_uri: &str) -> Result<String, String> {
        let mut url = self.endpoints().await?.authorization;
        let others = self.client.scope.split_whitespace().filter(|scope| *scope != "openid");
        let scope: Vec<_> = ["openid"].into_iter().chain(others).collect();
        url.query_pairs_mut().extend_pairs([
            ("response_type", "code"),
            ("client_id", &self.client.id),
            ("redirect_uri", redirect_uri),
            ("scope", &scope.join(" ")),
            ("state", &attempt.state),
            ("nonce", &attempt.nonce),
            ("code_challenge", &BASE64_URL_SAFE_NO_PAD.encode(sha256(attempt.verifier.as_bytes()))),
            ("code_challenge_method", "S256"),
        ]);
        Ok(url.into())
    }

    /// Exchanges the code of a returning browser for its tokens.
    ///
    /// # Errors
    /// The cause, without any secret.
    pub async fn redeem(&self, attempt: &Attempt, redirect_uri: &str, code: &str) -> Result<Tokens, String> {
        let Endpoints { token: url, wants_secret_in_body, http, .. } = self.endpoints().await?;
        let secret = self.client.secret_file.as_deref().map(Secret::read).transpose();
        let mut fields = vec![
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", redirect_uri),
            ("code_verifier", &attempt.verifier),
        ];
        let mut request = http.post(url.clone()).header("Content-Type", "application/x-www-form-urlencoded");
        let (id, secret) = (self.client.id.as_str(), secret.map_err(|error| error.to_string())?);
        match secret.as_ref().map(Secret::expose) {
            None => fields.push(("client_id", id)),
            Some(secret) if wants_secret_in_body => fields.extend([("client_id", id), ("client_secret", secret)]),
            Some(secret) => {
                // RFC 6749, section 2.3.1: both parts are form-encoded first.
                let pair = form(&url, &[(id, secret)]).replacen('=', ":", 1);
                request = request.header("Authorization", format!("Basic {}", BASE64_STANDARD.encode(pair)));
            }
        }
        let answer = json(request.body(form(&url, &fields))).await.map_err(|error| describe(&url, &*error))?;
        match (answer["access_token"].as_str(), answer["id_token"].as_str()) {
            (Some(access), Some(id)) => Ok(Tokens { access: Secret::new(access), id: Secret::new(id) }),
            _ => Err(format!("{url}: the response lacks the access token or the ID token")),
        }
    }

    async fn endpoints(&self) -> Result<Endpoints, String> {
        let mut known = self.endpoints.lock().await;
        if let Some((_, endpoints)) = known.as_ref().filter(|(until, _)| Instant::now() < *until) {
            return endpoints.clone();
        }
        let url = self.client.discovery_url()?;
        let found = self.discover(&url).await.map_err(|error| describe(&url, &*error));
        let life = if found.is_ok() { ENDPOINTS_LIFE } else { FAILURE_LIFE };
        *known = Some((Instant::now() + life, found.clone()));
        found
    }

    async fn discover(&self, url: &Url) -> Result<Endpoints, Box<dyn Error>> {
        let description = json(http_client(url)?.get(url.clone())).await?;
        if description["issuer"] != self.client.issuer.as_str() {
            return Err("its `issuer` differs from `oauth.issuer`".into());
        }
        let endpoint = |name: &str| {
            safe_url(description[name].as_str().unwrap_or_default()).map_err(|why| format!("`{name}`: {why}"))
        };
        let methods = description["token_endpoint_auth_methods_supported"].as_array();
        let offers = |wanted: &str| methods.is_some_and(|methods| methods.iter().any(|method| method == wanted));
        let token = endpoint("token_endpoint")?;
        Ok(Endpoints {
            authorization: endpoint("authorization_endpoint")?,
            wants_secret_in_body: offers("client_secret_post") && !offers("client_secret_basic"),
            http: http_client(&token)?,
            token,
        })
    }
}

fn safe_url(text: &str) -> Result<Url, &'static str> {
    let url = Url::parse(text).map_err(|_| "it is not a URL")?;
    match url.scheme() {
        "https" => Ok(url),
        "http" if is_loopback(&url) => Ok(url),
        _ => Err("without https, any machine on the network could read the tokens"),
    }
}

fn http_client(url: &Url) -> reqwest::Result<Client> {
    let config = tls::client_builder().with_root_certificates(tls::system_roots()).with_no_client_auth();
    let builder = Client::builder().tls_backend_preconfigured(config).timeout(REQUEST_TIMEOUT).redirect(Policy::none());
    if is_loopback(url) { builder.no_proxy() } else { builder }.pool_max_idle_per_host(0).build()
}

/// A form has the encoding of the query of any URL.
fn form(any: &Url, fields: &[(&str, &str)]) -> String {
    let mut url = any.clone();
    url.query_pairs_mut().clear().extend_pairs(fields);
    url.query().unwrap_or_default().to_owned()
}

async fn json(request: RequestBuilder) -> Result<Value, Box<dyn Error>> {
    let (mut response, mut body) = (request.header("Accept", "application/json").send().await?, Vec::new());
    while let Some(chunk) = response.chunk().await? {
        body.extend_from_slice(&chunk);
        if body.len() > RESPONSE_BYTES_MAX {
            return Err("the response is larger than 1 MiB".into());
        }
    }
    let document: Value = serde_json::from_slice(&body).unwrap_or_default();
    match response.status() {
        status if status.is_success() && document.is_object() => Ok(document),
        status => Err(format!("{status}, {:.80}", document["error"].as_str().unwrap_or("no JSON object")).into()),
    }
}

fn describe(url: &Url, error: &dyn Error) -> String {
    let mut cause = error;
    while let Some(earlier) = cause.source() {
        cause = earlier;
    }
    format!("{url}: {cause}")
}
