//! The URL of a store.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

const AZURE_HOSTS: [&str; 2] = [".blob.core.windows.net", ".dfs.core.windows.net"];

/// A parsed URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Location {
    S3 {
        bucket: String,
        prefix: String,
    },
    Google {
        bucket: String,
        prefix: String,
    },
    /// Without an account in the URL, the credentials name it.
    Azure {
        account: Option<String>,
        container: String,
        prefix: String,
    },
    Directory(PathBuf),
}

impl Location {
    /// Returns the location of a directory below this one.
    #[must_use]
    pub fn join(&self, name: &str) -> Location {
        let mut joined = self.clone();
        match &mut joined {
            Location::Directory(path) => path.push(name),
            Location::S3 { prefix, .. } | Location::Google { prefix, .. } | Location::Azure { prefix, .. } => {
                *prefix = if prefix.is_empty() { name.to_owned() } else { format!("{prefix}/{name}") };
            }
        }
        joined
    }
}

impl FromStr for Location {
    /// It does not repeat the URL, which may contain a password by mistake.
    type Err = &'static str;

    fn from_str(url: &str) -> Result<Location, Self::Err> {
        const SCHEMES: &str = "the URL of a store begins with s3://, gs://, az:// or file://";
        let (scheme, path) = url.split_once("://").ok_or(SCHEMES)?;
        let (host, rest) = path.split_once('/').unwrap_or((path, ""));
        let azure = |account, container, rest| {
            Ok(Location::Azure { account, container: bucket(container)?, prefix: prefix(rest)? })
        };
        match scheme {
            "file" if path.starts_with('/') => Ok(Location::Directory(PathBuf::from(path).components().collect())),
            "file" => Err("a file URL has an absolute path, and so three slashes"),
            "s3" => Ok(Location::S3 { bucket: bucket(host)?, prefix: prefix(rest)? }),
            "gs" => Ok(Location::Google { bucket: bucket(host)?, prefix: prefix(rest)? }),
            "az" | "azure" | "abfs" | "abfss" | "wasbs" => match host.split_once('@') {
                Some((container, host)) => {
                    let form = "the host after `@` has the form ACCOUNT.blob.core.windows.net";
                    azure(Some(azure_account(host).ok_or(form)?), container, rest)
                }
                None => azure(None, host, rest),
            },
            "https" => {
                let form = "an https URL has the form https://ACCOUNT.blob.core.windows.net/CONTAINER/PREFIX; \
                            the URL of another service belongs in `tier.endpoint`";
                let (container, rest) = rest.split_once('/').unwrap_or((rest, ""));
                azure(Some(azure_account(host).ok_or(form)?), container, rest)
            }
            _ => Err(SCHEMES),
        }
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (root, prefix) = match self {
            Location::S3 { bucket, prefix } => (format!("s3://{bucket}"), prefix),
            Location::Google { bucket, prefix } => (format!("gs://{bucket}"), prefix),
            Location::Azure { account: None, container, prefix } => (format!("az://{container}"), prefix),
            Location::Azure { account: Some(account), container, prefix } => {
                (format!("https://{account}{}/{container}", AZURE_HOSTS[0]), prefix)
            }
            Location::Directory(path) => return write!(f, "file://{}", path.display()),
        };
        if prefix.is_empty() { f.write_str(&root) } else { write!(f, "{root}/{prefix}") }
    }
}

fn bucket(name: &str) -> Result<String, &'static str> {
    match !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte)) {
        true => Ok(name.to_owned()),
        false => Err("the name of a bucket or container has only letters, digits, `.`, `-` and `_`"),
    }
}

fn prefix(text: &str) -> Result<String, &'static str> {
    match object_store::path::Path::parse(text) {
        Ok(path) if !text.contains(['?', '#']) => Ok(path.into()),
        _ => Err("the prefix is not a plain path"),
    }
}

fn azure_account(host: &str) -> Option<String> {
    let account = AZURE_HOSTS.iter().find_map(|end| host.strip_suffix(end))?;
    (!account.is_empty() && account.bytes().all(|byte| byte.is_ascii_alphanumeric())).then(|| account.to_owned())
}
