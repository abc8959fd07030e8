//! The settings of a registry.

use std::path::PathBuf;

use reqwest::Url;

/// A registry, and the name of the cluster in it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegistryConfig {
    /// At least one, each accepted by [`check_url`]. The next one is tried when a server does not answer.
    pub urls: Vec<String>,
    /// The authorities for `https`; none for those of the system.
    pub ca_file: Option<PathBuf>,
    /// The files of the client certificate and of its key, for `https`.
    pub identity: Option<(PathBuf, PathBuf)>,
    pub product: Product,
}

/// The settings that depend on the kind of registry. Files with secrets are read at each use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Product {
    /// Nodes are instances of `service`.
    Consul { service: String, token_file: Option<PathBuf> },
    /// Nodes are keys below `prefix`, which does not end with a slash. `login` is a user and its password file.
    Etcd { prefix: String, login: Option<(String, PathBuf)> },
}

/// Checks the URL of a registry.
///
/// # Errors
/// The cause, which does not quote the URL: that may hold a password.
pub fn check_url(text: &str) -> Result<(), &'static str> {
    let url = Url::parse(text).ok().filter(|url| ["http", "https"].contains(&url.scheme()) && url.has_host());
    match url {
        None => Err("it is not a URL that begins with http:// or https://"),
        Some(url) if !url.username().is_empty() || url.password().is_some() => Err("it has a user or a password"),
        Some(url) if url.query().is_some() || url.fragment().is_some() => Err("it has a query or a fragment"),
        Some(_) => Ok(()),
    }
}

/// Returns the host of a URL, an IPv6 address without brackets.
pub fn host_of(url: &str) -> Option<String> {
    Some(Url::parse(url).ok()?.host_str()?.trim_matches(['[', ']']).to_owned())
}
