//! Builds the client of an S3-compatible store.

use std::sync::Arc;

use object_store::ClientOptions;
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey as Key, Checksum};

use super::credentials::{self, Profile};
use super::http::{self, Connector, Protocol};
use super::unsettled::Unsettled;
use super::{StoreConfig, StoreError, Variables, instance};

const ENCRYPTION: &str = "AWS_SERVER_SIDE_ENCRYPTION";

pub(super) fn open(config: &StoreConfig, bucket: &str, unsettled: &Unsettled) -> Result<AmazonS3, StoreError> {
    let (variables, profile) = (&config.variables, Profile::of(config));
    let mut of_profile = profile.settings();
    let variable = |names: &[&str]| names.iter().find_map(|name| variables.value(name)).map(str::to_owned);
    let region =
        config.region.clone().or(variable(&["AWS_REGION", "AWS_DEFAULT_REGION"])).or(of_profile.remove("region"));
    let endpoint = config.service_endpoint().map(str::to_owned);
    let endpoint = endpoint.or(of_profile.remove("endpoint_url"));

    let mut builder = AmazonS3Builder::new().with_client_options(options(config, endpoint.as_deref())?);
    let calculation = variables.value("AWS_REQUEST_CHECKSUM_CALCULATION");
    if !calculation.is_some_and(|when| when.eq_ignore_ascii_case("when_required")) {
        // The signature needs the same digest, so this costs nothing.
        builder = builder.with_checksum_algorithm(Checksum::SHA256);
    }
    builder = variables.parsed("AWS_").fold(builder, |builder, (key, value)| builder.with_config(key, value));
    if let Some(encryption) = encryption(variables).map_err(|why| config.invalid(why))? {
        let key = ENCRYPTION.to_ascii_lowercase().parse::<Key>().map_err(|error| config.invalid(error))?;
        builder = builder.with_config(key, encryption);
    }
    if let Some(endpoint) = endpoint {
        StoreConfig::check_endpoint(&endpoint).map_err(|why| config.invalid(why))?;
        builder = builder.with_config(Key::S3Endpoint, endpoint);
    }
    if let Some(region) = region {
        if !region.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte)) {
            return Err(config.invalid("a region has only letters, digits, `-` and `_`"));
        }
        builder = builder.with_region(region);
    }
    if let Some(endpoint) = variables.value("AWS_EC2_METADATA_SERVICE_ENDPOINT") {
        builder = builder.with_metadata_endpoint(endpoint.trim_end_matches('/'));
    }
    if profile.applies(config) {
        builder = builder.with_credentials(Arc::new(profile));
    } else if instance::is_disabled(variables)
        && let Some(advice) = credentials::lack(variables)
    {
        builder = builder.with_credentials(instance::refusal(advice));
    }
    let builder = builder
        .with_bucket_name(bucket)
        .with_retry(http::retry())
        .with_http_connector(Connector(Protocol::S3, unsettled.clone()));
    builder.build().map_err(|error| config.invalid(error))
}

fn options(config: &StoreConfig, endpoint: Option<&str>) -> Result<ClientOptions, StoreError> {
    let options = http::options(config, endpoint);
    let Some(file) = config.variables.value("AWS_CA_BUNDLE") else {
        // A small container image has no certificates.
        let is_plain = endpoint.is_some_and(|endpoint| endpoint.starts_with("http://"));
        return Ok(options
            .with_no_system_certificates(is_plain && config.variables.value("AWS_WEB_IDENTITY_TOKEN_FILE").is_none()));
    };
    let pem = std::fs::read(file).map_err(|error| config.invalid(format!("AWS_CA_BUNDLE: {file}: {error}")))?;
    let certificates = object_store::Certificate::from_pem_bundle(&pem).map_err(|error| config.invalid(error))?;
    Ok(certificates.into_iter().fold(options, ClientOptions::with_root_certificate).with_no_system_certificates(true))
}

/// Returns the kind of encryption that a given key needs. `object_store` would ignore a key without it.
fn encryption(variables: &Variables) -> Result<Option<&str>, String> {
    let mut kind = variables.value(ENCRYPTION);
    for (key, needed) in [("AWS_SSE_KMS_KEY_ID", "aws:kms"), ("AWS_SSE_CUSTOMER_KEY_BASE64", "sse-c")] {
        if variables.value(key).is_some() && !kind.get_or_insert(needed).starts_with(needed) {
            return Err(format!(
                "{key} needs {ENCRYPTION}={needed}, but other variables ask for {}",
                kind.unwrap_or_default()
            ));
        }
    }
    Ok(kind)
}
