//! The client properties that follow from the configuration of a node, for the administrator on its machine.

use std::path::Path;

use chronik_config::schema::{Key, security as keys};
use chronik_config::{Code, Place, Problem, Settings, Value, acl_settings, configured_users, unusable_file};
use chronik_security::sasl::Mechanism;
use chronik_security::{Protocol, Secret};

use super::Properties;
use super::security::{MECHANISM, PROTOCOL};

/// Adds the properties for the node's `kafka` listener.
pub(super) fn complete(properties: &mut Properties, node: &Settings) -> Result<(), Problem> {
    let text = |key: &Key| node.entry(key).value.as_ref().map(Value::to_string);
    let mut set = |name: &str, key: &Key, value: Option<String>| {
        let place = Place::Given(format!("{}: {}", node.entry(key).origin, key.path()));
        let value = value.unwrap_or_default();
        match name.strip_suffix(".location").zip(node.inline_secret(Path::new(&value))) {
            Some((stem, pem)) => properties.set(&format!("{stem}.pem"), pem.expose(), place),
            None => properties.set(name, &value, place),
        }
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
            let password = node.read_secret(Path::new(&file)).map_err(|error| unusable_file(&error))?;
            set(name, key, Some(password.expose().to_owned()));
        }
    }
    if !Protocol::from_name(node.text(&keys::PROTOCOL)).is_some_and(Protocol::has_sasl) {
        return Ok(());
    }
    let is_enabled = |name: &str| text(&keys::MECHANISMS).is_none_or(|enabled| enabled.contains(name));
    let mechanism =
        Mechanism::ALL.into_iter().find(|found| *found != Mechanism::OauthBearer && is_enabled(found.name()));
    let (mechanism, (user, password)) = mechanism.zip(login(node)?).ok_or_else(|| {
        Problem::error(Code::Missing, "the node requires a login, and its configuration has no password for one")
            .fix("give --client-config FILE, or set `admin_user` and `admin_password_file` in [sasl]")
    })?;
    set(MECHANISM, &keys::MECHANISMS, Some(mechanism.name().to_owned()));
    set("sasl.username", &keys::ADMIN_USER, Some(user));
    set("sasl.password", &keys::ADMIN_PASSWORD_FILE, Some(password.expose().to_owned()));
    Ok(())
}

/// Returns the administrator with its password; else one of `sasl.users_file`, a super user if there is one.
fn login(node: &Settings) -> Result<Option<(String, Secret)>, Problem> {
    let text = |key: &Key| node.entry(key).value.as_ref().map(Value::to_string);
    if let Some(file) = text(&keys::ADMIN_PASSWORD_FILE) {
        let password = Secret::read(Path::new(&file)).map_err(|error| unusable_file(&error))?;
        return Ok(Some((text(&keys::ADMIN_USER).unwrap_or_default(), password)));
    }
    let super_users = acl_settings(node, &mut Vec::new()).super_users;
    let mut users = configured_users(node)?;
    if let Some(Value::Names(allowed)) = &node.entry(&keys::ALLOWED_USERS).value {
        users.retain(|name, _| allowed.contains(name));
    }
    Ok(users.into_iter().min_by_key(|(name, _)| !super_users.contains(&format!("User:{name}"))))
}

/// Returns settings without addresses; none if the configuration allows no login.
pub(crate) fn client_settings(node: &Settings) -> Option<chronik_client::Settings> {
    let mut properties = Properties::default();
    complete(&mut properties, node).ok()?;
    super::settings::of(&properties).ok()
}
