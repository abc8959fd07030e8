//! The address of a store, and the settings of its client.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

/// The settings of a store. Those that are set override the variables.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreConfig {
    pub location: Location,
    /// The URL of a service other than Amazon's.
    pub endpoint: Option<String>,
    pub region: Option<String>,
    /// A section of the credentials file.
    pub profile: Option<String>,
    /// A file in the format of `~/.aws/credentials`.
    pub credentials_file: Option<PathBuf>,
    /// Of one request.
    pub timeout_ms: u64,
    pub variables: Variables,
}

/// A parsed `s3://` or `file://` URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Location {
    S3 { bucket: String, prefix: String },
    Directory(PathBuf),
}

/// `HOME` and the `AWS_*` variables of the process. `Debug` shows only their names.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Variables(pub(super) BTreeMap<String, String>);

impl StoreConfig {
    pub fn new(location: Location) -> StoreConfig {
        StoreConfig {
            location,
            endpoint: None,
            region: None,
            profile: None,
            credentials_file: None,
            timeout_ms: 30_000,
            variables: Variables::default(),
        }
    }
}

impl FromStr for Location {
    /// It does not repeat the URL, which may contain a password by mistake.
    type Err = &'static str;

    fn from_str(url: &str) -> Result<Location, Self::Err> {
        match url.split_once("://") {
            Some(("file", path)) if path.starts_with('/') => {
                Ok(Location::Directory(PathBuf::from(path).components().collect()))
            }
            Some(("file", _)) => Err("a file URL has an absolute path, and so three slashes"),
            Some(("s3", path)) => {
                let (bucket, prefix) = path.split_once('/').unwrap_or((path, ""));
                if bucket.is_empty()
                    || !bucket.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
                {
                    return Err("the name of a bucket has only letters, digits, `.`, `-` and `_`");
                }
                match object_store::path::Path::parse(prefix) {
                    Ok(path) if !prefix.contains(['?', '#']) => {
                        Ok(Location::S3 { bucket: bucket.to_owned(), prefix: path.into() })
                    }
                    _ => Err("the prefix is not a plain path"),
                }
            }
            _ => Err("the URL of a store begins with s3:// or file://"),
        }
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Location::S3 { bucket, prefix } if prefix.is_empty() => write!(f, "s3://{bucket}"),
            Location::S3 { bucket, prefix } => write!(f, "s3://{bucket}/{prefix}"),
            Location::Directory(path) => write!(f, "file://{}", path.display()),
        }
    }
}

impl Variables {
    /// Keeps the variables that concern a store and are not empty.
    pub fn select(all: impl Iterator<Item = (String, String)>) -> Variables {
        Variables(
            all.filter(|(name, value)| (name == "HOME" || name.starts_with("AWS_")) && !value.is_empty()).collect(),
        )
    }

    pub(super) fn value(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }
}

impl fmt::Debug for Variables {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}
