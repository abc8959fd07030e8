//! The table `[acl]`, and Kafka's names for its keys.

use chronik_state::access::acl::{ALL_PRINCIPALS, AclSettings};

use super::problem::{Code, Place, Problem};
use super::schema::{self, KAFKA, Key, key};
use super::settings::Settings;
use super::value::{Kind, Mismatch, Reason, Value};

pub(super) const ENABLED: Key = Key {
    unset: "`true` if `sasl.admin_user` is set, another key of this table differs from its default, or the cluster has \
            ACLs",
    about: "Whether requests are checked against [ACLs](acls.md). If not, every client may do everything, and ACLs \
            cannot be managed.",
    ..key("acl", "enabled")
};
pub(super) const SUPER_USERS: Key = Key {
    kind: Kind::Principals,
    unset: "only `sasl.admin_user`",
    about: "Principals that may do everything, such as `[\"User:ops\"]`. In a variable, separate them with `;`.",
    ..key("acl", "super_users")
};
pub(super) const ALLOW_EVERYONE: Key = Key {
    default: Some("false"),
    about: "Whether every client may use a resource that has no ACL. The cluster is such a resource too.",
    ..key("acl", "allow_everyone_if_no_acl_found")
};
pub(super) const LOG_ONLY: Key = Key {
    default: Some("false"),
    about: "Whether denied requests are served all the same. They are logged and counted, which shows the ACLs that \
            running clients lack.",
    ..key("acl", "log_only")
};
pub(super) const KAFKA_AUTHORIZER: Key = Key {
    kind: Kind::Choice(&[AclSettings::KAFKA_AUTHORIZER]),
    unset: "`acl.enabled` applies",
    about: "Kafka's way to set `acl.enabled`.",
    ..key(KAFKA, "authorizer.class.name")
};
pub(super) const KAFKA_SUPER_USERS: Key =
    Key { table: KAFKA, name: "super.users", about: "Kafka's name for `acl.super_users`.", ..SUPER_USERS };
pub(super) const KAFKA_ALLOW_EVERYONE: Key = Key {
    table: KAFKA,
    name: "allow.everyone.if.no.acl.found",
    about: "Kafka's name for `acl.allow_everyone_if_no_acl_found`.",
    ..ALLOW_EVERYONE
};

pub(crate) fn config(settings: &Settings, problems: &mut Vec<Problem>) -> AclSettings {
    let is_true = |value: &Value| *value != Value::Boolean(false);
    let mut either = |own, of_kafka| under_one_name(settings, own, of_kafka, problems);
    let enabled = either(&ENABLED, &KAFKA_AUTHORIZER);
    let listed = either(&SUPER_USERS, &KAFKA_SUPER_USERS);
    let allow_everyone = either(&ALLOW_EVERYONE, &KAFKA_ALLOW_EVERYONE);
    let log_only = given(settings, &LOG_ONLY);
    let admin = schema::find("sasl.admin_user").and_then(|key| given(settings, key));
    let names = listed.map(Value::to_string).unwrap_or_default();
    let acl = AclSettings {
        enabled: enabled.map_or(admin.or(listed).or(allow_everyone).or(log_only).is_some(), is_true),
        log_only: log_only.is_some_and(is_true),
        super_users: names
            .split_terminator(';')
            .map(str::to_owned)
            .chain(admin.map(|name| format!("User:{name}")))
            .collect(),
        allow_everyone_if_no_acl_found: allow_everyone.is_some_and(is_true),
    };
    if acl.enabled && acl.super_users.is_empty() && !acl.log_only && !acl.allow_everyone_if_no_acl_found {
        problems.push(
            Problem::warning(Code::Contradiction, "ACLs are enforced, but there is no super user")
                .why("no client can add an ACL unless an existing one allows it")
                .fix("set `admin_user` in [sasl], or `super_users` in [acl]"),
        );
    }
    acl
}

/// Tells whether the configuration says `enabled = false`, which alone leaves stored ACLs without effect.
pub(super) fn is_disabled_explicitly(settings: &Settings) -> bool {
    given(settings, &ENABLED) == Some(&Value::Boolean(false))
}

/// Reads principals with `;` between them. The name from a certificate can contain commas.
pub(super) fn principals(text: &str) -> Result<Value, Mismatch> {
    let listed: Vec<&str> = text.split(';').map(str::trim).filter(|principal| !principal.is_empty()).collect();
    let is_one_user = |principal: &str| {
        principal != ALL_PRINCIPALS
            && principal.strip_prefix("User:").is_some_and(|name| !name.is_empty() && !name.contains("User:"))
    };
    match listed.iter().find(|principal| !is_one_user(principal)) {
        None => Ok(Value::Text(listed.join(";"))),
        Some(invalid) => Err(Mismatch {
            reason: Reason::Syntax,
            what: format!("`{invalid}` is not the principal of one user"),
            fix: "write User:NAME; give several as a list, or with `;` between them".to_owned(),
        }),
    }
}

/// Returns the name of `sasl.admin_user`, unless the list of super users has it too.
pub(crate) fn reserved_user(settings: &Settings) -> Option<String> {
    let admin = given(settings, &schema::security::ADMIN_USER)?.to_string();
    let listed = given(settings, &SUPER_USERS).or(given(settings, &KAFKA_SUPER_USERS)).map(Value::to_string);
    let is_listed = listed.is_some_and(|names| names.split(';').any(|name| name.strip_prefix("User:") == Some(&admin)));
    (!is_listed).then_some(admin)
}

fn under_one_name<'a>(
    settings: &'a Settings,
    own: &Key,
    of_kafka: &Key,
    problems: &mut Vec<Problem>,
) -> Option<&'a Value> {
    if given(settings, own).and(given(settings, of_kafka)).is_some() {
        let place = |key| Place::Given(settings.entry(key).origin.to_string());
        let what = format!("`{}` and `{}` are two names for one setting", own.toml_path(), of_kafka.name);
        problems
            .push(Problem::error(Code::GivenTwice, what).at(place(own)).at(place(of_kafka)).fix("remove one of them"));
    }
    given(settings, own).or(given(settings, of_kafka))
}

/// A default that is written out, as by `config show`, counts as not given: it must not enable ACLs.
fn given<'a>(settings: &'a Settings, key: &Key) -> Option<&'a Value> {
    settings.entry(key).value.as_ref().filter(|value| key.default != Some(value.to_string().as_str()))
}
