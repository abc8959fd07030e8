//! The audit lines of changes to the schema registry. They never have a schema, metadata or rules, which may hold secrets.

use chronik_node::{Caller, Gateway, HttpChange};
use chronik_schema_registry::{Access, Target};
use chronik_schema_store::{Effect, OwnedRequest, Served};
use serde_json::Value;

/// The settings whose values a line shows.
const SHOWN: [&str; 4] = ["alias", "compatibility", "mode", "normalize"];

/// Writes the line of a request that has changed the registry, may have, or has tried to.
pub(super) fn record(gateway: &Gateway, caller: &Caller, target: &Target, request: &OwnedRequest, served: &Served) {
    let Some(action) = action_of(target) else { return };
    if served.effect == Effect::None && served.response.status < 400 {
        return;
    }
    let response: Value = serde_json::from_str(&served.response.body).unwrap_or_default();
    let error = response["error_code"].to_string();
    let result = match served.effect {
        Effect::Changed => Some(Ok(())),
        Effect::Unknown => None,
        Effect::None => Some(Err(error.as_str())),
    };
    let mut details = match target.route.access {
        Access::AlterSettings => settings(&request.body),
        _ if served.effect != Effect::Changed => Vec::new(),
        Access::Write => vec![format!("id={}", response["id"]), format!("version={}", response["version"])],
        _ if response.is_array() => vec![format!("versions={response}")],
        _ => vec![format!("version={response}")],
    };
    for (name, value) in form_urlencoded::parse(request.query.as_bytes()) {
        if ["permanent", "force", "recursive"].contains(&&*name) && value.eq_ignore_ascii_case("true") {
            details.push(name.into_owned());
        }
    }
    let resource = match target.context_in_path() {
        Some(context) => context.to_owned(),
        None => target.subject.to_string(),
    };
    gateway.audit(&HttpChange {
        principal: caller.principal.as_str(),
        peer: caller.address,
        action,
        target: match target.subject.is_context() {
            true => ("Context", if resource.is_empty() { ":.:" } else { &resource }),
            false => ("Subject", &resource),
        },
        details: &details.join("; "),
        result,
    });
}

fn action_of(target: &Target) -> Option<&'static str> {
    let route = target.route;
    Some(match (route.access, route.method, route.path.split('/').nth(1)?) {
        (Access::Write, ..) => "RegisterSchema",
        (Access::Delete, ..) if route.path.ends_with("{version}") => "DeleteSchemaVersion",
        (Access::Delete, ..) => "DeleteSubject",
        (Access::AlterSettings, "PUT", "config") => "AlterSchemaConfig",
        (Access::AlterSettings, _, "config") => "DeleteSchemaConfig",
        (Access::AlterSettings, "PUT", "mode") => "SetSchemaMode",
        (Access::AlterSettings, _, "mode") => "DeleteSchemaMode",
        (Access::AlterSettings, ..) => "DeleteContext",
        _ => return None,
    })
}

fn settings(body: &[u8]) -> Vec<String> {
    // A large body has metadata or rules. It is not parsed again on the thread of all requests.
    let parsed = (body.len() <= 16 << 10).then(|| serde_json::from_slice(body).ok()).flatten();
    let Some(Value::Object(members)) = parsed else { return Vec::new() };
    let describe = |(name, value): (String, Value)| match value {
        Value::Null => None,
        Value::String(text) if SHOWN.contains(&&*name) => Some(format!("{name}={text}")),
        Value::Bool(flag) => Some(format!("{name}={flag}")),
        _ => Some(name),
    };
    members.into_iter().filter_map(describe).collect()
}
