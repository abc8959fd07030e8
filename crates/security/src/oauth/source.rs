//! Reads the keys from a file or a URL, and keeps them current.

use std::error::Error;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use reqwest::{Client, Url};
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::KeySet;
use crate::{FileError, file, tls};

/// Tokens with invented key ids cause at most one request in this time.
const INTERVAL_MIN: Duration = Duration::from_secs(1);
/// A key that the provider has withdrawn is accepted for at most this long.
const URL_INTERVAL: Duration = Duration::from_secs(300);
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE_BYTES_MAX: usize = 1 << 20;
const FIX: &str = "set `jwks` in [oauth] to the JSON Web Key Set of the identity provider";

/// The place of a JSON Web Key Set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeySource {
    /// A local file.
    File(PathBuf),
    /// HTTPS, or HTTP on loopback.
    Url(Url),
}

impl KeySource {
    /// Reads a path or a URL.
    ///
    /// # Errors
    /// The URL is malformed or unsafe.
    pub fn parse(text: &str) -> Result<KeySource, &'static str> {
        if !text.contains("://") && !text.starts_with("file:") {
            return Ok(KeySource::File(text.into()));
        }
        let url = Url::parse(text).map_err(|_| "the URL is malformed")?;
        match url.scheme() {
            _ if url.password().is_some() => Err("a password in the URL would appear in logs"),
            "file" => url.to_file_path().map(KeySource::File).map_err(|()| "a file URL needs an absolute path"),
            "https" => Ok(KeySource::Url(url)),
            "http" if is_loopback(&url) => Ok(KeySource::Url(url)),
            _ => Err("without https, any machine on the network could replace the keys"),
        }
    }

    /// Returns the keys of a file, and no keys for a URL.
    ///
    /// # Errors
    /// The file is unreadable or has no usable key.
    pub fn read_local(&self) -> Result<KeySet, FileError> {
        let KeySource::File(path) = self else { return Ok(KeySet::default()) };
        read_file(path)
    }

    /// The receiver sees a change after each attempt to read the keys, also after a failed one.
    pub(super) fn watch(&self, refresh: Arc<Notify>) -> Result<watch::Receiver<KeySet>, FileError> {
        let (sender, receiver) = watch::channel(self.read_local()?);
        let source = self.clone();
        let started = tokio::runtime::Builder::new_current_thread().enable_all().build().and_then(|runtime| {
            let follow = move || runtime.block_on(source.follow(&sender, &refresh));
            std::thread::Builder::new().name("jwks".to_owned()).spawn(follow)
        });
        let fix = "raise the limits of threads and files (ulimit -u, ulimit -n)";
        started.map(|_| receiver).map_err(|error| FileError::new(Path::new("oauth.jwks"), error, fix))
    }

    async fn follow(&self, keys: &watch::Sender<KeySet>, refresh: &Notify) {
        let (mut last_error, mut last_skipped) = (None, Vec::new());
        while !keys.is_closed() {
            let (read, mut interval) = match self {
                KeySource::File(path) => (read_file(path).map_err(|error| error.to_string()), Duration::ZERO),
                KeySource::Url(url) => (fetch(url).await.map_err(|error| describe(url, &*error)), URL_INTERVAL),
            };
            match read {
                Ok(read) => {
                    if read.skipped() != last_skipped {
                        last_skipped = read.skipped().to_vec();
                        last_skipped.iter().for_each(|why| warn!("the node cannot use a key in `oauth.jwks`: {why}"));
                    }
                    keys.send_replace(read);
                    if last_error.take().is_some() {
                        info!("the keys for OAUTHBEARER are readable again");
                    }
                }
                Err(error) => {
                    keys.send_modify(|_| {});
                    if last_error.as_ref() != Some(&error) {
                        warn!("the node keeps its previous keys for OAUTHBEARER: {error}");
                    }
                    (last_error, interval) = (Some(error), interval.min(RETRY_INTERVAL));
                }
            }
            sleep(INTERVAL_MIN).await;
            let _ = timeout(interval, refresh.notified()).await;
        }
    }
}

fn read_file(path: &Path) -> Result<KeySet, FileError> {
    KeySet::parse(file::read_text(path, FIX)?.as_bytes())
        .and_then(KeySet::usable)
        .map_err(|why| FileError::new(path, why, FIX))
}

async fn fetch(url: &Url) -> Result<KeySet, Box<dyn Error>> {
    let config = tls::client_builder().with_root_certificates(tls::system_roots()).with_no_client_auth();
    let builder = Client::builder().tls_backend_preconfigured(config).timeout(REQUEST_TIMEOUT);
    let builder = match is_loopback(url) {
        true => builder.no_proxy().redirect(reqwest::redirect::Policy::none()),
        false => builder.https_only(true),
    };
    let mut response = builder.build()?.get(url.clone()).send().await?.error_for_status()?;
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        body.extend_from_slice(&chunk);
        if body.len() > RESPONSE_BYTES_MAX {
            return Err("the response is larger than 1 MiB".into());
        }
    }
    Ok(KeySet::parse(&body)?.usable()?)
}

fn describe(url: &Url, mut error: &dyn Error) -> String {
    while let Some(cause) = error.source() {
        error = cause;
    }
    format!("cannot use {url}: {error}. Fix: check `jwks` in [oauth], and that this machine reaches the provider")
}

pub(super) fn is_loopback(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}
