//! The connection options of the running command, for the commands that it prints.

use std::path::Path;

use super::ConnectionArguments;

/// Stands for a value that must not be printed.
const HIDDEN: &str = "SECRET";

/// Returns them as the shell reads them, each after a space.
pub(crate) fn options_of(connection: &ConnectionArguments) -> String {
    let brokers = &connection.brokers;
    let path = |path: &Path| path.to_string_lossy().into_owned();
    let addresses = Some(brokers.bootstrap_server.join(",")).filter(|addresses| !addresses.is_empty());
    let given = [
        ("-b", addresses),
        ("--config", connection.config.as_deref().map(path)),
        ("--client-config", brokers.client_config.as_deref().map(path)),
    ];
    let properties = brokers.property.iter().map(|property| ("-X", Some(without_secret(property))));
    let options =
        given.into_iter().chain(properties).filter_map(|(flag, value)| Some(format!(" {flag} {}", quoted(&value?))));
    options.collect()
}

/// The output of a command ends up in tickets and logs.
fn without_secret(property: &str) -> String {
    let (name, value) = property.split_once('=').unwrap_or((property, ""));
    let lower = name.to_lowercase();
    let is_secret = ["password", "secret", "jaas", "key.pem", "keystore.key", "oauthbearer.config"]
        .iter()
        .any(|part| lower.contains(part));
    format!("{name}={}", if is_secret || value.contains("PRIVATE KEY") { HIDDEN } else { value })
}

pub(crate) fn quoted(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./:,=@+".contains(c);
    if word.chars().all(is_plain) { word.to_owned() } else { format!("'{}'", word.replace('\'', r"'\''")) }
}
