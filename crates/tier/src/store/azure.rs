//! Builds the client of Azure Blob Storage.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use object_store::azure::{AzureConfigKey as Key, MicrosoftAzure, MicrosoftAzureBuilder};

use super::http::{self, Connector, Protocol};
use super::unsettled::Unsettled;
use super::{StoreConfig, StoreError, instance};

const CONNECTION_STRING: &str = "AZURE_STORAGE_CONNECTION_STRING";
/// Each of these sets of keys is a source of credentials.
const SOURCES: [&[Key]; 5] = [
    &[Key::Token],
    &[Key::AccessKey],
    &[Key::SasKey],
    &[Key::ClientId, Key::AuthorityId, Key::FederatedTokenFile],
    &[Key::ClientId, Key::AuthorityId, Key::ClientSecret],
];
/// The names that Azure's own command line uses.
const ALIASES: [(&str, Key); 2] = [("AZURE_STORAGE_ACCOUNT", Key::AccountName), ("AZURE_STORAGE_KEY", Key::AccessKey)];

/// Later entries override earlier ones.
type Settings = Vec<(Key, String)>;

/// The facts of an account that its URL may lack.
pub(super) struct Account {
    /// See [`Store::azure_urls`](super::Store::azure_urls).
    pub(super) urls: [String; 2],
    /// A listing has shown a hierarchical namespace.
    pub(super) has_folders: Arc<AtomicBool>,
}

pub(super) fn open(
    config: &StoreConfig,
    account: Option<&str>,
    container: &str,
    prefix: &str,
    unsettled: &Unsettled,
) -> Result<(MicrosoftAzure, Account), StoreError> {
    let is_in_url = account.is_some();
    config.refuse_keys_of_s3()?;
    let mut settings = settings(config).map_err(|why| config.invalid(why))?;
    settings.extend(account.map(|account| (Key::AccountName, account.to_owned())));
    settings.extend(config.endpoint.clone().map(|endpoint| (Key::Endpoint, endpoint)));
    let value = |wanted: &Key| settings.iter().rfind(|(key, _)| key == wanted).map(|(_, value)| value.as_str());
    let account = value(&Key::AccountName).filter(|name| name.bytes().all(|byte| byte.is_ascii_alphanumeric()));
    let account = account.ok_or_else(|| {
        config.invalid(format!(
            "the storage account is missing or malformed: set AZURE_STORAGE_ACCOUNT, or use the URL \
             https://ACCOUNT.blob.core.windows.net/{container}"
        ))
    })?;
    let endpoint = value(&Key::Endpoint);
    endpoint.map(StoreConfig::check_endpoint).transpose().map_err(|why| config.invalid(why))?;
    if value(&Key::Token).is_some_and(|token| !token.bytes().all(|byte| byte.is_ascii_graphic())) {
        return Err(config.invalid("AZURE_STORAGE_TOKEN has characters that no token has"));
    }

    let builder = MicrosoftAzureBuilder::new().with_client_options(http::options(config, endpoint));
    let mut builder = settings.iter().fold(builder, |builder, (key, value)| builder.with_config(*key, value));
    if let Some(endpoint) = endpoint {
        builder = builder.with_endpoint(endpoint.trim_end_matches('/').to_owned());
    }
    let has_source = SOURCES.iter().any(|keys| keys.iter().all(|key| value(key).is_some()));
    let wants_instance = value(&Key::CredentialType)
        .filter(|kind| *kind != "auto")
        .map_or(!has_source, |kind| kind == "managed_identity");
    if wants_instance && instance::is_disabled(&config.variables) {
        let advice = format!("set `tier.credentials_file`, {CONNECTION_STRING} or AZURE_STORAGE_KEY");
        builder = builder.with_credentials(instance::refusal(&advice));
    }
    let (signer, has_folders) = (Arc::new(OnceLock::new()), Arc::<AtomicBool>::default());
    let builder = builder.with_container_name(container).with_retry(http::retry());
    let protocol = Protocol::Azure(Arc::clone(&signer), Arc::clone(&has_folders));
    let store = builder.with_http_connector(Connector(protocol, unsettled.clone())).build();
    let store = store.map_err(|error| config.invalid(error))?;
    signer.get_or_init(|| (account.to_owned(), Arc::clone(store.credentials())));
    let domain = endpoint.filter(|_| !is_in_url).and_then(|it| domain(it, account)).unwrap_or("core.windows.net");
    let urls = [format!("abfss://{container}@{account}.dfs.{domain}/{prefix}"), format!("az://{container}/{prefix}")];
    Ok((store, Account { urls, has_folders }))
}

/// Returns the domain of the cloud in `https://ACCOUNT.blob.DOMAIN`, which differs in China and for governments.
fn domain<'a>(endpoint: &'a str, account: &str) -> Option<&'a str> {
    let domain = endpoint.strip_prefix("https://")?.strip_prefix(account)?.strip_prefix(".blob.")?;
    Some(domain.trim_end_matches('/')).filter(|domain| !domain.contains(['/', ':']))
}

/// A connection string replaces the credentials of the variables.
fn settings(config: &StoreConfig) -> Result<Settings, String> {
    let variables = &config.variables;
    let aliased = ALIASES.iter().filter_map(|(name, key)| Some((*key, variables.value(name)?)));
    let mut settings: Settings =
        aliased.chain(variables.parsed("AZURE_")).map(|(key, value)| (key, value.to_owned())).collect();
    let (origin, text) = match (&config.credentials_file, variables.value(CONNECTION_STRING)) {
        (Some(file), _) => {
            let text = std::fs::read_to_string(file).map_err(|error| format!("{}: {error}", file.display()))?;
            (file.display().to_string(), text)
        }
        (None, Some(text)) => (CONNECTION_STRING.to_owned(), text.to_owned()),
        (None, None) => return Ok(settings),
    };
    settings.retain(|(key, _)| !SOURCES.iter().any(|keys| keys.contains(key)));
    let form = || format!("{origin} is not a connection string with AccountKey or SharedAccessSignature");
    settings.extend(parse_connection_string(&text).ok_or_else(form)?);
    Ok(settings)
}

fn parse_connection_string(text: &str) -> Option<Settings> {
    let pairs = text.split(';').filter_map(|pair| pair.trim().split_once('='));
    let fields: BTreeMap<_, _> = pairs.map(|(name, value)| (name.to_ascii_lowercase(), value.to_owned())).collect();
    let field = |name: &str| fields.get(name).cloned();
    field("accountkey").or(field("sharedaccesssignature"))?;
    let of_host = || Some(field("blobendpoint")?.split_once("://")?.1.split_once(".blob.")?.0.to_owned());
    let account = field("accountname").or_else(of_host);
    let protocol = field("defaultendpointsprotocol").unwrap_or("https".to_owned());
    let of_suffix = || Some(format!("{protocol}://{}.blob.{}", account.as_ref()?, field("endpointsuffix")?));
    let settings = [
        (Key::Endpoint, field("blobendpoint").or_else(of_suffix)),
        (Key::AccountName, account.clone()),
        (Key::AccessKey, field("accountkey")),
        (Key::SasKey, field("sharedaccesssignature")),
    ];
    Some(settings.into_iter().filter_map(|(key, value)| Some((key, value?))).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connection_strings_are_read_as_the_portal_writes_them() {
        let parsed = |text| Vec::from_iter(parse_connection_string(text).into_iter().flatten().map(|(_, value)| value));
        let with_key =
            "DefaultEndpointsProtocol=https;AccountName=a;AccountKey=a2V5==;EndpointSuffix=core.windows.net\n";
        assert_eq!(parsed(with_key), ["https://a.blob.core.windows.net", "a", "a2V5=="]);
        let with_token = "BlobEndpoint=https://b.blob.core.windows.net/;SharedAccessSignature=sv=1&sig=x";
        assert_eq!(parsed(with_token), ["https://b.blob.core.windows.net/", "b", "sv=1&sig=x"]);
        assert!(parsed("AccountName=a").is_empty());
    }
}
