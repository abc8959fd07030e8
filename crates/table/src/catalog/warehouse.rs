//! The store at `tables.url`. It converts between the store's keys and the whole URLs in Iceberg's files.

use chronik_tier::{Location, Store};
use chronik_units::text::escaped;

use super::error::CatalogError;

/// The store of all tables.
#[derive(Clone)]
pub struct Warehouse {
    store: Store,
    /// It ends with a slash.
    root: String,
}

impl Warehouse {
    pub fn new(store: Store) -> Warehouse {
        let mut root = match store.url().parse::<Location>() {
            // Readers would fetch an https URL without their credentials.
            Ok(Location::Azure { account: Some(account), container, prefix }) => {
                format!("abfss://{container}@{account}.dfs.core.windows.net/{prefix}")
            }
            _ => store.url().to_owned(),
        };
        if !root.ends_with('/') {
            root.push('/');
        }
        Warehouse { store, root }
    }

    pub fn store(&self) -> &Store {
        &self.store
    }

    /// Returns the URL by which readers find an object.
    pub fn url_of(&self, key: &str) -> String {
        format!("{}{key}", self.root)
    }

    /// Returns the key of a URL in a table's metadata, which another program may have written.
    ///
    /// # Errors
    /// It does not lie below `tables.url`.
    pub fn key_of(&self, url: &str) -> Result<String, CatalogError> {
        let is_name = |part: &str| !["", ".", ".."].contains(&part) && !part.contains(char::is_control);
        match normalized(url).trim_end_matches('/').strip_prefix(self.root.as_str()) {
            Some(key) if key.split('/').all(is_name) => Ok(key.to_owned()),
            _ => Err(CatalogError::Invalid(format!(
                "the table refers to {:.300}, which does not lie below `tables.url` ({})",
                escaped(url),
                self.root
            ))),
        }
    }
}

/// Replaces Hadoop's spellings: `s3a://`, `file:/path` and a bare path.
fn normalized(url: &str) -> String {
    if let Some(rest) = url.strip_prefix("s3a://") {
        return format!("s3://{rest}");
    }
    match url.strip_prefix("file:").unwrap_or(url) {
        path if path.starts_with('/') && !path.starts_with("//") => format!("file://{path}"),
        _ => url.to_owned(),
    }
}
