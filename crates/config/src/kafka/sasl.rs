//! Translates SASL mechanisms, the users of JAAS entries and of Bitnami's variables, and the settings for tokens.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use chronik_security::Secret;
use chronik_security::sasl::Mechanism;

use super::listeners::Listener;
use super::names;
use super::translation::{Property, Translation};
use crate::jaas::{self, LoginModule};
use crate::properties;
use crate::schema::{Key, security as keys};
use crate::secret_file::unusable_file;

const JAAS_OPTION: &str = "-Djava.security.auth.login.config=";
const BITNAMI_JAAS: [&str; 2] = ["/opt/bitnami/kafka/config/kafka_jaas.conf", "/bitnami/kafka/config/kafka_jaas.conf"];
const OAUTH: [(&str, &Key); 4] = [
    ("sasl.oauthbearer.jwks.endpoint.url", &keys::JWKS),
    ("sasl.oauthbearer.expected.issuer", &keys::ISSUER),
    ("sasl.oauthbearer.expected.audience", &keys::AUDIENCE),
    ("sasl.oauthbearer.sub.claim.name", &keys::SUBJECT_CLAIM),
];

/// Names and passwords.
type Users = BTreeSet<(String, String)>;
/// The sections of a JAAS file, and the variable that names it.
type JaasFile = (Property, BTreeMap<String, Vec<LoginModule>>);

/// Sets the keys of `[sasl]` and `[oauth]`, which hold for all listeners with SASL.
pub(super) fn translate(translation: &mut Translation<'_>, all: &[Listener]) {
    let listeners: Vec<&Listener> = all.iter().filter(|listener| listener.protocol.has_sasl()).collect();
    let Some(source) = listeners.first().map(|first| &first.bound.source) else {
        let is_unused = |name: &str, _: &Property| {
            !all.is_empty() && names::matches("sasl.* client.users* client.passwords*", name)
        };
        for (_, unused) in translation.take_all(is_unused) {
            translation.ignore(&unused, "no listener for clients uses SASL");
        }
        return;
    };
    let (file, mut users) = (jaas_file(translation), bitnami_users(translation));
    let mut enabled: BTreeSet<&str> = BTreeSet::new();
    let (mut offers, mut has_open_plain) = (BTreeSet::new(), false);
    for listener in &listeners {
        let mechanisms = mechanisms(translation, listener);
        let own_users = jaas_users(translation, listener, &mechanisms, file.as_ref());
        has_open_plain |= mechanisms.contains("PLAIN") && !listener.protocol.has_tls();
        enabled.extend(mechanisms.iter().copied());
        users.extend(own_users.iter().cloned());
        offers.insert((mechanisms, own_users));
    }
    if offers.len() > 1 {
        let what = "the listeners have different users or mechanisms; here each SASL listener accepts those of all";
        translation.warn(source, what, "limit the users with ACLs (docs/operate/acls.md)");
    }
    if has_open_plain {
        translation.set(&keys::PLAIN_WITHOUT_TLS, &source.with("true"));
    }
    if enabled.contains("OAUTHBEARER") {
        oauth(translation, &listeners, source);
    } else if users.is_empty() && !translation.is_own(&keys::ADMIN_USER) && !translation.is_own(&keys::USERS_FILE) {
        let fix =
            "list users in the listener's `sasl.jaas.config`, or in KAFKA_CLIENT_USERS and KAFKA_CLIENT_PASSWORDS";
        translation.warn(source, "no user is configured, so only users that the cluster stores can log in", fix);
    }
    if !enabled.is_empty() {
        translation.set(&keys::MECHANISMS, &source.with(Vec::from_iter(enabled).join(",")));
    }
    set_users(translation, &users, source);
}

fn mechanisms(translation: &mut Translation<'_>, listener: &Listener) -> BTreeSet<&'static str> {
    let Some(list) = listener.take(translation, "sasl.enabled.mechanisms") else {
        // Bitnami's default. Kafka's own is Kerberos, whose login module is refused.
        return BTreeSet::from(["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]);
    };
    let mut found = BTreeSet::new();
    for name in list.items() {
        match Mechanism::from_name(&name.to_ascii_uppercase()) {
            Some(mechanism) => found.extend([mechanism.name()]),
            None => {
                let fix = format!("use {}", Mechanism::NAMES.join(", "));
                translation.refuse(&list, &format!("the node has no mechanism {name}"), &fix);
            }
        }
    }
    found
}

fn jaas_file(translation: &mut Translation<'_>) -> Option<JaasFile> {
    let named = translation.peek("opts").and_then(|options| {
        let path = options.value.rsplit_once(JAAS_OPTION)?.1.split_whitespace().next()?;
        translation.take("opts");
        Some(options.with(path.trim_matches(['=', '"', '\'']).trim_start_matches("file:")))
    });
    let mounted = || Some(translation.bitnami()?.with(BITNAMI_JAAS.into_iter().find(|path| Path::new(path).exists())?));
    let file = named.or_else(mounted)?;
    let syntax =
        || ("it is not in the syntax of JAAS".to_owned(), "write KafkaServer { MODULE required name=\"value\"; };");
    match properties::read(Path::new(&file.value)).and_then(|text| jaas::sections(&text).ok_or_else(syntax)) {
        Ok(sections) => Some((file, sections)),
        Err((why, fix)) => {
            translation.refuse(&file, &format!("cannot use the JAAS file {}: {why}", file.value), fix);
            None
        }
    }
}

/// As in Kafka, a property for the listener and mechanism replaces the listener's section, and that the general one.
fn jaas_users(
    translation: &mut Translation<'_>,
    listener: &Listener,
    mechanisms: &BTreeSet<&'static str>,
    file: Option<&JaasFile>,
) -> Users {
    let mut users = Users::new();
    for mechanism in Mechanism::NAMES {
        let property =
            translation.take(&listener.own_name(&format!("{}.{}", names::dotted(mechanism), jaas::PROPERTY)));
        match (property, file) {
            (Some(property), _) if !mechanisms.contains(mechanism) => {
                translation.ignore(&property, "the listener does not enable this mechanism");
            }
            (Some(property), _) => match jaas::login_module(&property.value) {
                Some(module) => users.extend(users_of(translation, &module, mechanism, &property)),
                None => {
                    let fix = "write MODULE required user_NAME=\"PASSWORD\"; with straight quotes";
                    translation.malformed(&property, "the value is not one JAAS entry", fix);
                }
            },
            (None, Some((source, sections))) if mechanisms.contains(mechanism) => {
                let own = format!("{}.KafkaServer", listener.bound.name.to_ascii_lowercase());
                for module in sections.get(&own).or(sections.get("KafkaServer")).into_iter().flatten() {
                    users.extend(users_of(translation, module, mechanism, source));
                }
            }
            (None, _) => {}
        }
    }
    for name in [jaas::PROPERTY.to_owned(), listener.own_name(jaas::PROPERTY)] {
        if let Some(general) = translation.take(&name) {
            translation.ignore(&general, "a broker reads only `listener.name.NAME.MECHANISM.sasl.jaas.config`");
        }
    }
    users
}

fn users_of(translation: &mut Translation<'_>, module: &LoginModule, mechanism: &str, source: &Property) -> Users {
    let LoginModule { class, options } = module;
    match class.strip_prefix("org.apache.kafka.common.security.") {
        Some("plain.PlainLoginModule") if mechanism == "PLAIN" => options
            .iter()
            .filter_map(|(name, password)| Some((name.strip_prefix("user_")?.to_owned(), password.clone())))
            .collect(),
        // The broker's own user, which a Kafka cluster gets when its storage is formatted.
        Some("scram.ScramLoginModule") if mechanism.starts_with("SCRAM") => {
            options.get("username").cloned().zip(options.get("password").cloned()).into_iter().collect()
        }
        Some("plain.PlainLoginModule" | "scram.ScramLoginModule" | "oauthbearer.OAuthBearerLoginModule") => {
            Users::new()
        }
        _ => {
            let fix = "use Kafka's PlainLoginModule, ScramLoginModule or OAuthBearerLoginModule";
            translation.refuse(source, &format!("the node has no login module {class}"), fix);
            Users::new()
        }
    }
}

/// Bitnami's image has a well-known default password. The node has none.
fn bitnami_users(translation: &mut Translation<'_>) -> Users {
    let mut users = Users::new();
    for (names, passwords) in [("client.users", "client.passwords"), ("inter.broker.user", "inter.broker.password")] {
        let is_list = names == "client.users";
        let split = |it: &Property| -> Vec<String> {
            it.value.split(|letter| is_list && matches!(letter, ',' | ';')).map(|it| it.trim().to_owned()).collect()
        };
        let (names, passwords) = (value_or_file(translation, names), value_or_file(translation, passwords));
        let Some(source) = names.as_ref().or(passwords.as_ref()) else { continue };
        let listed = names.as_ref().map_or(vec!["user".to_owned()], split);
        match passwords.as_ref().map(split).filter(|passwords| passwords.len() == listed.len()) {
            Some(passwords) => users.extend(listed.into_iter().zip(passwords)),
            None => {
                translation.refuse(source, "the numbers of users and passwords differ", "give each user a password")
            }
        }
    }
    users
}

fn value_or_file(translation: &mut Translation<'_>, name: &str) -> Option<Property> {
    let value = translation.take(name);
    let Some(file) = translation.take(&format!("{name}.file")) else { return value };
    let read =
        Secret::read(Path::new(&file.value)).map_err(|error| translation.layer.problems.push(unusable_file(&error)));
    Some(file.with(read.ok()?.expose()))
}

fn set_users(translation: &mut Translation<'_>, users: &Users, source: &Property) {
    let (mut lines, mut seen) = (String::new(), BTreeSet::new());
    for (name, password) in users {
        if !seen.insert(name) {
            let fix = "give the user one password for all listeners and mechanisms";
            return translation.refuse(source, &format!("user {name} has two passwords"), fix);
        }
        let Some(line) = crate::users::line(name, password) else {
            let fix =
                "use a name without = and #, and a password of one line that neither begins nor ends with a space";
            return translation.refuse(
                source,
                &format!("user {name:?} has an empty or unusable name or password"),
                fix,
            );
        };
        lines += &line;
    }
    if !lines.is_empty() {
        let path = translation.inline(&Property { written: "users".to_owned(), ..source.with(lines) }).value;
        translation.set(&keys::USERS_FILE, &source.with(path));
    }
}

fn oauth(translation: &mut Translation<'_>, listeners: &[&Listener], source: &Property) {
    for (name, key) in OAUTH {
        let mut values: Vec<Property> = Vec::new();
        for listener in listeners {
            let general = listener.take(translation, name);
            values.extend(translation.take(&listener.own_name(&format!("oauthbearer.{name}"))).or(general));
        }
        match values.first() {
            Some(first) if values.iter().any(|other| other.value != first.value) => {
                translation.refuse(first, "the listeners have different values", "give all of them the same value");
            }
            Some(first) => {
                translation.set(key, &first.with(first.value.trim_start_matches("file://").trim_start_matches("file:")))
            }
            None if key.name == keys::JWKS.name && !translation.is_own(key) => {
                translation.refuse(source, "OAUTHBEARER accepts only signed tokens here", &format!("set `{name}`"));
            }
            None => {}
        }
    }
    // The node checks tokens as this class does.
    translation.take_all(|name, property| {
        name.ends_with("sasl.server.callback.handler.class")
            && property.value.starts_with("org.apache.kafka.")
            && property.value.ends_with(".OAuthBearerValidatorCallbackHandler")
    });
}
