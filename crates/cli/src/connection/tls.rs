//! From the `ssl.*` properties of Java and librdkafka to the TLS settings of a client.

use std::io::Read;
use std::path::Path;
use std::sync::Arc;

use chronik_security::FileError;
use chronik_security::rustls::ClientConfig;
use chronik_security::tls::pem::Pem;
use chronik_security::tls::{ClientTls, ClientTlsError};

use super::Properties;
use crate::config::problem::{Code, Problem};
use crate::config::security::unusable;

/// Names that end with `location` name a file; the others hold the text.
const TRUST: &[&str] = &["ssl.truststore.certificates", "ssl.truststore.location", "ssl.ca.pem", "ssl.ca.location"];
const CHAIN: &[&str] =
    &["ssl.keystore.certificate.chain", "ssl.keystore.location", "ssl.certificate.pem", "ssl.certificate.location"];
const KEY: &[&str] = &["ssl.keystore.key", "ssl.keystore.location", "ssl.key.pem", "ssl.key.location"];
const HOST_CHECK: &str = "ssl.endpoint.identification.algorithm";
const CIPHERS: &str = "ssl.cipher.suites";

pub(super) fn config(properties: &Properties) -> Result<Arc<ClientConfig>, Problem> {
    let identity = match (read(properties, CHAIN, Pem::certificates)?, read(properties, KEY, Pem::private_key)?) {
        (chain, key) if chain.is_some() == key.is_some() => chain.zip(key),
        _ => {
            return Err(Problem::error(Code::Contradiction, "only one of the client certificate and its key is given")
                .fix(
                    "set ssl.certificate.location and ssl.key.location, or ssl.keystore.location to a file with both",
                ));
        }
    };
    let settings = ClientTls {
        roots: read(properties, TRUST, Pem::roots)?,
        revoked: read(properties, &["ssl.crl.location"], Pem::revocation_lists)?.unwrap_or_default(),
        identity,
        ignores_host_name: ignores_host_name(properties),
        cipher_suites: properties.list(CIPHERS),
    };
    settings.build().map_err(|error| {
        let fix = match error {
            ClientTlsError::Trust(_) => "set ssl.truststore.location to the certificate of the cluster's authority",
            ClientTlsError::Identity(_) => "name the key and the certificate that were issued together",
            ClientTlsError::CipherSuites => "remove ssl.cipher.suites, or list names such as TLS_AES_256_GCM_SHA384",
        };
        Problem::error(Code::Contradiction, "the ssl.* properties cannot be used").why(error.to_string()).fix(fix)
    })
}

/// Returns Java's properties for the same trust. They name no file and hold no key, so they can be handed on.
pub(crate) fn portable_trust(properties: &Properties) -> Result<Vec<(&'static str, String)>, Problem> {
    let mut trust = Vec::new();
    if let Some(certificates) = read(properties, TRUST, Pem::certificates)? {
        let text = certificates.iter().map(chronik_security::tls::certificate_pem).collect();
        trust.extend([("ssl.truststore.type", "PEM".to_owned()), (TRUST[0], text)]);
    }
    trust.extend(ignores_host_name(properties).then(|| (HOST_CHECK, String::new())));
    Ok(trust)
}

/// Returns the file with the private key of the client.
pub(super) fn key_file(properties: &Properties) -> Option<&Path> {
    properties.first(KEY).filter(|(name, value)| is_file(name, value)).map(|(_, path)| Path::new(path))
}

/// Parses the PEM of the first of these properties that is set.
pub(super) fn read<T>(
    properties: &Properties,
    names: &[&'static str],
    parse: fn(&Pem) -> Result<T, FileError>,
) -> Result<Option<T>, Problem> {
    // `probe` is librdkafka's word for the authorities of the system.
    let Some((name, value)) = properties.first(names).filter(|(_, value)| *value != "probe") else { return Ok(None) };
    let pem = if is_file(name, value) { read_file(Path::new(value)) } else { Ok(Pem::new(Path::new(name), value)) };
    pem.and_then(|pem| parse(&pem)).map(Some).map_err(|error| properties.at(name, unusable(&error)))
}

/// A key in the place of a path must not appear in an error about a missing file.
fn is_file(name: &str, value: &str) -> bool {
    name.ends_with("location") && !value.contains("-----BEGIN")
}

fn read_file(path: &Path) -> Result<Pem, FileError> {
    Pem::read(path).map_err(|error| {
        let mut start = [0; 2];
        if path.is_file() {
            let _ = std::fs::File::open(path).and_then(|mut file| file.read_exact(&mut start));
        }
        match start {
            [0xfe, 0xed] | [0xce, 0xce] => FileError {
                why: "it is a Java key store (JKS), and this program reads only PEM".to_owned(),
                fix: "convert it: keytool -importkeystore -srckeystore FILE -destkeystore store.p12 -deststoretype PKCS12\n\
                      then: openssl pkcs12 -in store.p12 -nodes -out store.pem",
                ..error
            },
            [0x30, 0x80..=0x84] => {
                FileError { why: "it is a PKCS12 or DER file, and this program reads only PEM".to_owned(), ..error }
            }
            _ => error,
        }
    })
}

/// Java turns the check off with an empty value, librdkafka with `none`.
fn ignores_host_name(properties: &Properties) -> bool {
    properties.place(HOST_CHECK).is_some()
        && properties.value(HOST_CHECK).is_none_or(|value| value.eq_ignore_ascii_case("none"))
}
