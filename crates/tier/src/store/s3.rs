//! Builds the client of an S3-compatible store.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Key};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService, ReqwestConnector,
};
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{BackoffConfig, ClientOptions, ObjectStore, RetryConfig};

use super::credentials::Profile;
use super::{ErrorKind, Operation, StoreConfig, StoreError};

/// Enough for a closed connection or a moment of throttling. Callers deal with longer outages.
const RETRIES_MAX: usize = 3;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) fn open(config: &StoreConfig, bucket: &str, prefix: &str) -> Result<Arc<dyn ObjectStore>, StoreError> {
    let invalid = |why: &dyn std::fmt::Display| {
        StoreError::new(ErrorKind::Invalid, format!("cannot use {}: {why}", config.location))
    };
    let (variables, profile) = (&config.variables, Profile::of(config));
    let mut of_profile = profile.settings();
    let variable = |names: [&str; 2]| names.iter().find_map(|name| variables.value(name)).map(str::to_owned);
    let region =
        config.region.clone().or(variable(["AWS_REGION", "AWS_DEFAULT_REGION"])).or(of_profile.remove("region"));
    let endpoint = config.endpoint.clone().or(variable(["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"]));
    let endpoint =
        endpoint.or(variables.value("AWS_ENDPOINT").map(str::to_owned)).or(of_profile.remove("endpoint_url"));

    let timeout = Duration::from_millis(config.timeout_ms);
    let is_plain = endpoint.as_ref().is_some_and(|endpoint| endpoint.starts_with("http://"));
    let mut options = ClientOptions::new().with_timeout(timeout).with_connect_timeout(CONNECT_TIMEOUT.min(timeout));
    if let Some(file) = variables.value("AWS_CA_BUNDLE") {
        let pem = std::fs::read(file).map_err(|error| invalid(&format!("AWS_CA_BUNDLE: {file}: {error}")))?;
        let certificates = object_store::Certificate::from_pem_bundle(&pem).map_err(|error| invalid(&error))?;
        options = certificates
            .into_iter()
            .fold(options, ClientOptions::with_root_certificate)
            .with_no_system_certificates(true);
    } else if is_plain && variables.value("AWS_WEB_IDENTITY_TOKEN_FILE").is_none() {
        // A small container image has none.
        options = options.with_no_system_certificates(true);
    }
    let mut builder = AmazonS3Builder::new().with_client_options(options.with_allow_http(is_plain));
    for (name, value) in &variables.0 {
        if let Ok(key) = name.to_ascii_lowercase().parse() {
            // A secret that was stored with `echo` ends with a line break.
            builder = builder.with_config(key, value.trim());
        }
    }
    if let Some(endpoint) = endpoint {
        StoreConfig::check_endpoint(&endpoint).map_err(|why| invalid(&why))?;
        builder = builder.with_config(Key::S3Endpoint, endpoint);
    }
    if let Some(region) = region {
        if !region.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte)) {
            return Err(invalid(&"a region has only letters, digits, `-` and `_`"));
        }
        builder = builder.with_region(region);
    }
    if let Some(endpoint) = variables.value("AWS_EC2_METADATA_SERVICE_ENDPOINT") {
        builder = builder.with_metadata_endpoint(endpoint.trim_end_matches('/'));
    }
    if profile.applies(config) {
        builder = builder.with_credentials(Arc::new(profile));
    }
    let retry = RetryConfig { backoff: BackoffConfig::default(), max_retries: RETRIES_MAX, retry_timeout: timeout };
    let builder = builder.with_bucket_name(bucket).with_retry(retry).with_http_connector(CountingConnector);
    let store = builder.build().map_err(|error| invalid(&error))?;
    Ok(Arc::new(PrefixStore::new(store, Path::parse(prefix).map_err(|error| invalid(&error))?)))
}

impl StoreConfig {
    /// Checks the URL of a service. The HTTP client panics on a malformed one.
    pub fn check_endpoint(endpoint: &str) -> Result<(), &'static str> {
        let has_scheme = endpoint.starts_with("https://") || endpoint.starts_with("http://");
        let is_plain = endpoint.bytes().all(|byte| byte.is_ascii_alphanumeric() || b":/.-_[]".contains(&byte));
        match has_scheme && is_plain && !endpoint.contains("///") && reqwest::Url::parse(endpoint).is_ok() {
            true => Ok(()),
            false => Err("an endpoint has the form https://HOST[:PORT] or http://HOST[:PORT]"),
        }
    }
}

/// Counts requests as the provider bills them: each retry and page.
#[derive(Debug)]
struct CountingConnector;

#[derive(Debug)]
struct CountingClient(HttpClient);

impl HttpConnector for CountingConnector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(CountingClient(ReqwestConnector::default().connect(options)?)))
    }
}

impl HttpService for CountingClient {
    fn call<'a: 'b, 'b>(&'a self, request: HttpRequest) -> BoxFuture<'b, Result<HttpResponse, HttpError>> {
        let query = request.uri().query().unwrap_or_default();
        let operation = match request.method().as_str() {
            "GET" if query.contains("list-type=") => Operation::List,
            "GET" => Operation::Get,
            "HEAD" => Operation::Head,
            "DELETE" => Operation::Delete,
            "POST" if query.starts_with("delete") => Operation::Delete,
            _ => Operation::Put,
        };
        // Requests for credentials are not signed.
        if request.headers().contains_key("x-amz-content-sha256") {
            operation.count_request();
        }
        Box::pin(self.0.execute(request))
    }
}
