//! The settings of a store's client.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use super::directory::device;
use super::{ErrorKind, Location, StoreError};

/// The settings of a store. Those that are set override the variables.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreConfig {
    pub location: Location,
    /// The URL of the service, if it is not the provider's own.
    pub endpoint: Option<String>,
    /// Only for S3.
    pub region: Option<String>,
    /// A section of the credentials file. Only for S3.
    pub profile: Option<String>,
    /// In the format of `~/.aws/credentials`, Google's JSON, or an Azure connection string.
    pub credentials_file: Option<PathBuf>,
    /// Of one attempt of a request.
    pub timeout_ms: u64,
    /// The most requests in flight; at least 1.
    pub concurrency: usize,
    pub variables: Variables,
    /// The node's own directories. A store in a directory may share a disk with one of them.
    pub node_directories: Vec<PathBuf>,
    /// Writes leave so much free on such a disk; 0 for no limit.
    pub reserve_bytes: u64,
}

/// `HOME` and the variables of the three providers. `Debug` shows only their names.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Variables(BTreeMap<String, String>);

impl StoreConfig {
    pub fn new(location: Location) -> StoreConfig {
        StoreConfig {
            location,
            endpoint: None,
            region: None,
            profile: None,
            credentials_file: None,
            timeout_ms: 30_000,
            concurrency: 32,
            variables: Variables::default(),
            node_directories: Vec::new(),
            reserve_bytes: 0,
        }
    }

    /// Returns the directory that is the store, if the removal of `directory` or of its disk would take it along. The disk of
    /// `staying` is not removed. It blocks.
    pub fn depends_on(&self, directory: &Path, staying: &Path) -> Option<&Path> {
        let Location::Directory(root) = &self.location else { return None };
        let is_on_disk = || device(directory).is_some_and(|id| device(staying) != Some(id) && device(root) == Some(id));
        (root.starts_with(directory) || is_on_disk()).then_some(root.as_path())
    }

    /// Returns the endpoint that the settings or a variable name.
    pub fn service_endpoint(&self) -> Option<&str> {
        let names: &[&str] = match self.location {
            Location::S3 { .. } => &["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"],
            Location::Azure { .. } => &["AZURE_STORAGE_ENDPOINT", "AZURE_ENDPOINT"],
            Location::Google { .. } | Location::Directory(_) => &[],
        };
        self.endpoint.as_deref().or_else(|| names.iter().find_map(|name| self.variables.value(name)))
    }

    /// Checks the URL of a service. The HTTP client panics on a malformed one.
    pub fn check_endpoint(endpoint: &str) -> Result<(), &'static str> {
        let has_scheme = endpoint.starts_with("https://") || endpoint.starts_with("http://");
        let is_plain = endpoint.bytes().all(|byte| byte.is_ascii_alphanumeric() || b":/.-_[]".contains(&byte));
        match has_scheme && is_plain && !endpoint.contains("///") && reqwest::Url::parse(endpoint).is_ok() {
            true => Ok(()),
            false => Err("an endpoint has the form https://HOST[:PORT] or http://HOST[:PORT]"),
        }
    }

    pub(super) fn invalid(&self, why: impl fmt::Display) -> StoreError {
        StoreError::new(ErrorKind::Invalid, format!("cannot use {}: {why}", self.location))
    }

    /// Refuses the keys that another provider would ignore.
    pub(super) fn refuse_keys_of_s3(&self) -> Result<(), StoreError> {
        match self.region.is_some() || self.profile.is_some() {
            true => Err(self.invalid("`tier.region` and `tier.profile` apply only to s3:// URLs; remove them")),
            false => Ok(()),
        }
    }
}

impl Variables {
    /// Keeps the variables that concern a store and are not empty.
    pub fn select(all: impl Iterator<Item = (String, String)>) -> Variables {
        let is_wanted =
            |name: &str| name == "HOME" || ["AWS_", "GOOGLE_", "AZURE_"].iter().any(|start| name.starts_with(start));
        // A secret that was stored with `echo` ends with a line break.
        let trimmed = all.filter(|(name, _)| is_wanted(name)).map(|(name, value)| (name, value.trim().to_owned()));
        Variables(trimmed.filter(|(_, value)| !value.is_empty()).collect())
    }

    pub(super) fn value(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    pub(super) fn is_true(&self, name: &str) -> bool {
        self.value(name).is_some_and(|value| ["true", "1", "on", "yes", "y"].contains(&&*value.to_ascii_lowercase()))
    }

    /// Returns the variables of one provider that `object_store` knows. `tier.request_timeout` replaces its timeouts.
    pub(super) fn parsed<Key: std::str::FromStr>(&self, start: &str) -> impl Iterator<Item = (Key, &str)> {
        let own = self.0.iter().filter(move |(name, _)| name.starts_with(start) && !name.ends_with("_TIMEOUT"));
        own.filter_map(|(name, value)| Some((name.to_ascii_lowercase().parse().ok()?, value.as_str())))
    }
}

impl fmt::Debug for Variables {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}
