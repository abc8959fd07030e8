//! Profiles in the files of the AWS tools, which `object_store` does not read.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures_util::future::{BoxFuture, ready};
use object_store::CredentialProvider;
use object_store::aws::AwsCredential;

use super::error::{ErrorKind, own};
use super::{StoreConfig, Variables, instance};

const WEB_IDENTITY: [&str; 2] = ["AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN"];
const RELATIVE_URI: &str = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI";
const FULL_URI: [&str; 2] = ["AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"];

/// Returns what the variables lack, if `object_store` would find no source in them and ask the instance.
pub(super) fn lack(variables: &Variables) -> Option<&'static str> {
    let has = |name: &str| variables.value(name).is_some();
    let has_key = has("AWS_ACCESS_KEY_ID") || has("AWS_SECRET_ACCESS_KEY");
    if has_key || WEB_IDENTITY.into_iter().all(has) || has(RELATIVE_URI) || FULL_URI.into_iter().all(has) {
        return None;
    }
    Some(match has(WEB_IDENTITY[0]) {
        true => "AWS_WEB_IDENTITY_TOKEN_FILE also needs AWS_ROLE_ARN",
        false => "AWS_CONTAINER_CREDENTIALS_FULL_URI also needs AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
    })
}

/// A profile. Its files are read for each request, so that keys can be rotated without a restart.
#[derive(Debug)]
pub(super) struct Profile {
    name: String,
    credentials_file: Option<PathBuf>,
    config_file: Option<PathBuf>,
}

impl Profile {
    pub(super) fn of(config: &StoreConfig) -> Profile {
        let variables = &config.variables;
        let file = |variable, name| {
            let in_home = || Some(Path::new(variables.value("HOME")?).join(".aws").join(name));
            variables.value(variable).map(PathBuf::from).or_else(in_home)
        };
        Profile {
            name: config.profile.as_deref().or(variables.value("AWS_PROFILE")).unwrap_or("default").to_owned(),
            credentials_file: config.credentials_file.clone().or(file("AWS_SHARED_CREDENTIALS_FILE", "credentials")),
            config_file: file("AWS_CONFIG_FILE", "config"),
        }
    }

    /// Returns whether the credentials come from this profile. A profile that was asked for never falls back to a role.
    pub(super) fn applies(&self, config: &StoreConfig) -> bool {
        let has = |name| config.variables.value(name).is_some();
        if config.profile.is_some() || config.credentials_file.is_some() {
            return true;
        }
        if has("AWS_ACCESS_KEY_ID") || has("AWS_SECRET_ACCESS_KEY") || has(WEB_IDENTITY[0]) {
            return false;
        }
        let has_role = has(RELATIVE_URI) || has(FULL_URI[0]) || !instance::is_disabled(&config.variables);
        has("AWS_PROFILE") || !has_role || self.credential().is_ok()
    }

    /// Returns the settings of the profile. Those in the credentials file take precedence.
    pub(super) fn settings(&self) -> BTreeMap<String, String> {
        let mut settings = BTreeMap::new();
        for file in [&self.config_file, &self.credentials_file].into_iter().flatten() {
            let mut is_inside = false;
            for line in std::fs::read_to_string(file).unwrap_or_default().lines().map(str::trim) {
                if let Some((section, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
                    is_inside = section.strip_prefix("profile ").unwrap_or(section).trim() == self.name;
                } else if let Some((name, value)) = line.split_once('=').filter(|_| is_inside) {
                    settings.insert(name.trim().to_ascii_lowercase(), value.trim().to_owned());
                }
            }
        }
        settings
    }

    fn credential(&self) -> Result<AwsCredential, String> {
        let mut settings = self.settings();
        // The signer panics on a value that cannot stand in an HTTP header.
        settings.retain(|_, value| value.chars().all(|letter| letter.is_ascii_graphic()));
        if let Some((key_id, secret_key)) =
            settings.remove("aws_access_key_id").zip(settings.remove("aws_secret_access_key"))
        {
            return Ok(AwsCredential { key_id, secret_key, token: settings.remove("aws_session_token") });
        }
        let Some(file) = &self.credentials_file else { return Err("no credentials file is set".to_owned()) };
        Err(match std::fs::File::open(file) {
            Ok(_) => format!(
                "{} has no profile `{}` with aws_access_key_id and aws_secret_access_key",
                file.display(),
                self.name
            ),
            Err(error) => format!("{}: {error}", file.display()),
        })
    }
}

impl CredentialProvider for Profile {
    type Credential = AwsCredential;

    fn get_credential<'a: 'b, 'b>(&'a self) -> BoxFuture<'b, object_store::Result<Arc<AwsCredential>>> {
        let missing = |why| own(ErrorKind::Forbidden, format!("no credentials: {why}"));
        Box::pin(ready(self.credential().map(Arc::new).map_err(missing)))
    }
}
