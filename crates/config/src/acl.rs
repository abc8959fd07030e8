//! Turns the keys of `[acl]` into the authorizer's settings.

use chronik_state::access::acl::AclSettings;

use crate::problem::{Code, Place, Problem};
use crate::schema::acl::{
    ALLOW_EVERYONE, ENABLED, KAFKA_ALLOW_EVERYONE, KAFKA_AUTHORIZER, KAFKA_SUPER_USERS, LOG_ONLY, SUPER_USERS,
};
use crate::schema::{self, Key};
use crate::settings::Settings;
use crate::value::Value;

/// Returns the authorizer's settings from `[acl]` and from Kafka's names for its keys. Adds conflicts to `problems`.
pub fn acl_settings(settings: &Settings, problems: &mut Vec<Problem>) -> AclSettings {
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
pub(crate) fn is_disabled_explicitly(settings: &Settings) -> bool {
    given(settings, &ENABLED) == Some(&Value::Boolean(false))
}

/// Returns the name of `sasl.admin_user`, unless the list of super users has it too.
pub fn reserved_user(settings: &Settings) -> Option<String> {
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
