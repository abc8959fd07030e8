//! From the `ssl.*` properties of Java and librdkafka to the TLS settings of a client.

use std::path::Path;
use std::sync::Arc;

use chronik_config::{Code, Problem, unusable_file};
use chronik_security::rustls::ClientConfig;
use chronik_security::tls::{ClientTls, ClientTlsError, Passwords, Revocations, Store, Trust};
use chronik_security::{FileError, Secret};

use super::Properties;

/// Names that end with `location` name a file; the others hold the text.
const TRUST: &[&str] = &["ssl.truststore.certificates", "ssl.truststore.location", "ssl.ca.pem", "ssl.ca.location"];
const CHAIN: &[&str] =
    &["ssl.keystore.certificate.chain", "ssl.keystore.location", "ssl.certificate.pem", "ssl.certificate.location"];
const KEY: &[&str] = &["ssl.keystore.key", "ssl.keystore.location", "ssl.key.pem", "ssl.key.location"];
const HOST_CHECK: &str = "ssl.endpoint.identification.algorithm";
const CIPHERS: &str = "ssl.cipher.suites";

pub(crate) fn config(properties: &Properties) -> Result<Arc<ClientConfig>, Problem> {
    let passwords = Passwords {
        store: password(properties, "ssl.keystore.password"),
        key: password(properties, "ssl.key.password"),
        fix: "set ssl.keystore.password for a PKCS12 or JKS store, and ssl.key.password for a key",
    };
    let chain = read(properties, CHAIN, |store| store.chain(&passwords))?;
    let identity = match (chain, read(properties, KEY, |store| store.private_key(&passwords))?) {
        (chain, key) if chain.is_some() == key.is_some() => chain.zip(key),
        _ => {
            return Err(Problem::error(Code::Contradiction, "only one of the client certificate and its key is given")
                .fix(
                    "set ssl.certificate.location and ssl.key.location, or ssl.keystore.location to a file with both",
                ));
        }
    };
    let mut trust = trust(properties, TRUST)?;
    let revoking = |store: &Store| {
        let trust = trust.take().unwrap_or_else(Trust::of_system);
        Ok(trust.revoking(Revocations::read(store, &trust)?))
    };
    let settings = ClientTls {
        trust: read(properties, &["ssl.crl.location"], revoking)?.or(trust),
        identity,
        ignores_host_name: ignores_host_name(properties),
        cipher_suites: properties.list(CIPHERS),
    };
    settings.build().map_err(|error| {
        let fix = match error {
            ClientTlsError::Trust => "set ssl.truststore.location to the certificate of the cluster's authority",
            ClientTlsError::Identity(_) => "name the key and the certificate that were issued together",
            ClientTlsError::CipherSuites => "remove ssl.cipher.suites, or list names such as TLS_AES_256_GCM_SHA384",
        };
        Problem::error(Code::Contradiction, "the ssl.* properties cannot be used").why(error.to_string()).fix(fix)
    })
}

/// Returns Java's properties for the same trust. They name no file and hold no key, so they can be handed on.
pub(crate) fn portable_trust(properties: &Properties) -> Result<Vec<(&'static str, String)>, Problem> {
    let (given, mut trust) = (trust(properties, TRUST)?, Vec::new());
    if let Some(given) = given {
        let text = given.certificates().iter().map(chronik_security::tls::certificate_pem).collect();
        trust.extend([("ssl.truststore.type", "PEM".to_owned()), (TRUST[0], text)]);
    }
    trust.extend(ignores_host_name(properties).then(|| (HOST_CHECK, String::new())));
    Ok(trust)
}

/// Returns the file with the private key of the client.
pub(super) fn key_file(properties: &Properties) -> Option<&Path> {
    properties.first(KEY).filter(|(name, value)| is_file(name, value)).map(|(_, path)| Path::new(path))
}

/// Returns the trust store that the first of these properties names.
pub(super) fn trust(properties: &Properties, names: &[&'static str]) -> Result<Option<Trust>, Problem> {
    let store = password(properties, "ssl.truststore.password");
    let passwords = Passwords { store, key: None, fix: "set ssl.truststore.password" };
    read(properties, names, |store| Trust::of(store, &passwords))
}

fn password(properties: &Properties, name: &str) -> Option<Secret> {
    properties.value(name).map(Secret::new)
}

/// Parses the file or the text of the first of these properties that is set.
fn read<T>(
    properties: &Properties,
    names: &[&'static str],
    parse: impl FnOnce(&Store) -> Result<T, FileError>,
) -> Result<Option<T>, Problem> {
    // `probe` is librdkafka's word for the authorities of the system.
    let Some((name, value)) = properties.first(names).filter(|(_, value)| *value != "probe") else { return Ok(None) };
    let store = if is_file(name, value) { Store::read(Path::new(value)) } else { Ok(Store::of_text(name, value)) };
    store.and_then(|store| parse(&store)).map(Some).map_err(|error| properties.at(name, unusable_file(&error)))
}

/// A key in the place of a path must not appear in an error about a missing file.
fn is_file(name: &str, value: &str) -> bool {
    name.ends_with("location") && !value.contains("-----BEGIN")
}

/// Java turns the check off with an empty value, librdkafka with `none`.
fn ignores_host_name(properties: &Properties) -> bool {
    properties.place(HOST_CHECK).is_some()
        && properties.value(HOST_CHECK).is_none_or(|value| value.eq_ignore_ascii_case("none"))
}
