//! Builds the client of Google Cloud Storage.

use std::path::Path;

use object_store::gcp::{GoogleCloudStorage, GoogleCloudStorageBuilder, GoogleConfigKey as Key};

use super::http::{self, Connector, Protocol};
use super::unsettled::Unsettled;
use super::{StoreConfig, StoreError, instance};

/// Written by `gcloud auth application-default login`, below the home directory.
const DEFAULT_CREDENTIALS: &str = ".config/gcloud/application_default_credentials.json";
const SOURCES: [Key; 4] = [Key::BearerToken, Key::ServiceAccount, Key::ServiceAccountKey, Key::ApplicationCredentials];

pub(super) fn open(
    config: &StoreConfig,
    bucket: &str,
    unsettled: &Unsettled,
) -> Result<GoogleCloudStorage, StoreError> {
    config.refuse_keys_of_s3()?;
    let variables = &config.variables;
    let endpoint = config.endpoint.as_deref().or(variables.value("GOOGLE_BASE_URL"));
    let mut builder = GoogleCloudStorageBuilder::new().with_client_options(http::options(config, endpoint));
    for (key, value) in variables.parsed("GOOGLE_") {
        if key == Key::BearerToken && !value.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(config.invalid("GOOGLE_BEARER_TOKEN has characters that no token has"));
        }
        if config.credentials_file.is_none() || !SOURCES.contains(&key) {
            builder = builder.with_config(key, value);
        }
    }
    if let Some(endpoint) = endpoint {
        StoreConfig::check_endpoint(endpoint).map_err(|why| config.invalid(why))?;
        builder = builder.with_base_url(endpoint.trim_end_matches('/'));
    }
    let has_source = SOURCES.iter().any(|key| builder.get_config_value(key).is_some());
    let in_home = variables.value("HOME").map(|home| Path::new(home).join(DEFAULT_CREDENTIALS));
    if let Some(file) = config.credentials_file.clone().or(in_home.filter(|file| !has_source && file.exists())) {
        builder = builder.with_application_credentials(file.to_string_lossy());
    } else if !has_source && instance::is_disabled(variables) {
        builder = builder
            .with_credentials(instance::refusal("set `tier.credentials_file` or GOOGLE_APPLICATION_CREDENTIALS"));
    }
    let builder = builder
        .with_bucket_name(bucket)
        // A batch belongs to another API than all other requests, and hides the status of each deletion from the HTTP client.
        .with_disable_bulk_delete(true)
        .with_retry(http::retry())
        .with_http_connector(Connector(Protocol::Google, unsettled.clone()));
    builder.build().map_err(|error| {
        config.invalid(format!(
            "{error}. Google's credentials are a JSON file of the type service_account or authorized_user"
        ))
    })
}
