//! The client properties that follow from the configuration of a node, for the administrator on its machine.

use std::path::Path;

use chronik_config::schema::{Key, security as keys};
use chronik_config::{Code, Place, Problem, Settings, Value, unusable_file};
use chronik_security::sasl::Mechanism;
use chronik_security::{Protocol, Secret};

use super::Properties;
use super::security::{MECHANISM, PROTOCOL};

/// Adds the properties for the node's `kafka` listener.
pub(super) fn complete(properties: &mut Properties, node: &Settings) -> Result<(), Problem> {
    let text = |key: &Key| node.entry(key).value.as_ref().map(Value::to_string);
    let mut set = |name: &str, key: &Key, value: Option<String>| {
        let place = Place::Given(format!("{}: {}", node.entry(key).origin, key.path()));
        properties.set(name, &value.unwrap_or_default(), place);
    };
    set(PROTOCOL, &keys::PROTOCOL, text(&keys::PROTOCOL));
    set("ssl.ca.location", &keys::CA_FILE, text(&keys::CA_FILE));
    if node.text(&keys::CLIENT_CERTIFICATES) != "none" {
        set("ssl.certificate.location", &keys::CERT_FILE, text(&keys::CERT_FILE));
        set("ssl.key.location", &keys::KEY_FILE, text(&keys::KEY_FILE).or(text(&keys::CERT_FILE)));
    }
    // The key of the node, and so its password, may be closed to a user who needs neither.
    let shows_certificate = node.text(&keys::CLIENT_CERTIFICATES) != "none";
    for (name, key, is_needed) in [
        ("ssl.truststore.password", &keys::TRUSTSTORE_PASSWORD_FILE, true),
        ("ssl.keystore.password", &keys::KEYSTORE_PASSWORD_FILE, shows_certificate),
        ("ssl.key.password", &keys::KEY_PASSWORD_FILE, shows_certificate),
    ] {
        if let Some(file) = text(key).filter(|_| is_needed) {
            let password = Secret::read(Path::new(&file)).map_err(|error| unusable_file(&error))?;
            set(name, key, Some(password.expose().to_owned()));
        }
    }
    if !Protocol::from_name(node.text(&keys::PROTOCOL)).is_some_and(Protocol::has_sasl) {
        return Ok(());
    }
    let is_enabled = |name: &str| text(&keys::MECHANISMS).is_none_or(|enabled| enabled.contains(name));
    let mechanism =
        Mechanism::ALL.into_iter().find(|found| *found != Mechanism::OauthBearer && is_enabled(found.name()));
    let (mechanism, file) = mechanism.zip(text(&keys::ADMIN_PASSWORD_FILE)).ok_or_else(|| {
        Problem::error(Code::Missing, "the node requires a login, and its configuration has no password for one")
            .fix("give --client-config FILE, or set `admin_user` and `admin_password_file` in [sasl]")
    })?;
    let password = Secret::read(Path::new(&file)).map_err(|error| unusable_file(&error))?;
    set(MECHANISM, &keys::MECHANISMS, Some(mechanism.name().to_owned()));
    set("sasl.username", &keys::ADMIN_USER, text(&keys::ADMIN_USER));
    set("sasl.password", &keys::ADMIN_PASSWORD_FILE, Some(password.expose().to_owned()));
    Ok(())
}

/// Returns settings without addresses; none if the configuration allows no login.
pub(crate) fn client_settings(node: &Settings) -> Option<chronik_client::Settings> {
    let mut properties = Properties::default();
    complete(&mut properties, node).ok()?;
    super::settings::of(&properties).ok()
}
