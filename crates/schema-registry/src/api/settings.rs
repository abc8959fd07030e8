//! `/config`, `/mode` and the deletion of a context. Without a subject, the first two are about the context.

use chronik_schema::Level;
use serde_json::{Map, Value, json};

use super::call::{Call, Reply};
use crate::error::{ApiError, Code};
use crate::record::Change;
use crate::settings::{Config, Mode};
use crate::subject::{DEFAULT_CONTEXT, GLOBAL_CONTEXT, Subject};

pub(super) fn config(call: &Call) -> Result<Reply, ApiError> {
    let subject = &call.subject;
    let config = if call.flag("defaultToGlobal") { Some(call.decider.config(subject)) } else { own_config(call) };
    let message = || format!("Subject '{subject}' does not have subject-level compatibility configured");
    Ok(Reply::json(&config.ok_or_else(|| Code::ConfigNotSet.because(message()))?))
}

/// Answers with the values of the request.
pub(super) fn update_config(call: &Call) -> Result<Reply, ApiError> {
    let mut update: Map<String, Value> = call.body()?;
    // The level has one name in this request, and another in the answer to `GET`.
    if let Some(level) = update.remove("compatibility") {
        update.insert("compatibilityLevel".to_owned(), level);
    }
    let level = update.get("compatibilityLevel").filter(|level| !level.is_null());
    if let Some(Err(_)) = level.map(|level| level.as_str().unwrap_or_default().parse::<Level>()) {
        // Confluent's wording: the tests of clients compare it.
        return Err(Code::InvalidLevel.because(
            "Invalid compatibility level. Valid values are none, backward, forward, full, backward_transitive, \
             forward_transitive, and full_transitive",
        ));
    }
    let changes = call.decider.update_config(&call.subject, update.clone())?;
    let mut accepted = json!(serde_json::from_value::<Config>(Value::Object(update)).unwrap_or_default());
    if let Some(level) = accepted.as_object_mut().and_then(|values| values.remove("compatibilityLevel")) {
        accepted["compatibility"] = level;
    }
    Ok(Reply::json(&accepted).after(changes))
}

/// Answers with the configuration that is deleted.
pub(super) fn delete_config(call: &Call) -> Result<Reply, ApiError> {
    let config = own_config(call).ok_or_else(|| ApiError::subject_not_found(&call.subject))?;
    Ok(Reply::json(&config).after(call.decider.delete_config(&call.subject)?))
}

pub(super) fn mode(call: &Call) -> Result<Reply, ApiError> {
    let subject = &call.subject;
    let mode = if call.flag("defaultToGlobal") { Some(call.state().mode_in_effect(subject)) } else { own_mode(call) };
    let message = || format!("Subject '{subject}' does not have subject-level mode configured");
    Ok(Reply::json(&json!({ "mode": mode.ok_or_else(|| Code::ModeNotSet.because(message()))? })))
}

/// The mode `null` deletes the mode.
pub(super) fn set_mode(call: &Call) -> Result<Reply, ApiError> {
    let body: Map<String, Value> = call.body()?;
    if body.get("mode") == Some(&Value::Null) {
        return Ok(Reply::json(&json!({})).after(call.decider.delete_mode(&call.subject, false)));
    }
    let name = body.get("mode").and_then(Value::as_str).unwrap_or_default().to_ascii_uppercase();
    let mode: Mode = serde_json::from_value(name.into()).map_err(|_| {
        Code::InvalidMode.because("Invalid mode: the modes are READWRITE, READONLY, READONLY_OVERRIDE, IMPORT.")
    })?;
    let mut changes = call.decider.set_mode(&call.subject, mode, call.flag("force"))?;
    changes.extend(reserve_ids(call, mode)?);
    Ok(Reply::json(&json!({ "mode": mode })).after(changes))
}

/// After `reserveIdsUpTo`, only an import gives the ids of the context up to that one.
fn reserve_ids(call: &Call, mode: Mode) -> Result<Option<Change>, ApiError> {
    let Some(text) = call.value("reserveIdsUpTo") else { return Ok(None) };
    call.decider.rights.check_cluster("Choosing the id of a schema")?;
    let id = text.parse::<i32>().ok().filter(|_| mode == Mode::Import);
    let id = id.ok_or_else(|| Code::InvalidMode.because("reserveIdsUpTo needs a schema id and the mode IMPORT."))?;
    let context = &call.subject.context;
    Ok((id > call.state().highest_id(context)).then(|| Change::HighestId(context.clone(), Some(id))))
}

/// Answers with the mode that is deleted.
pub(super) fn delete_mode(call: &Call) -> Result<Reply, ApiError> {
    let (mode, is_recursive) = (own_mode(call), call.flag("recursive"));
    if mode.is_none() && !is_recursive {
        return Err(ApiError::subject_not_found(&call.subject));
    }
    Ok(Reply::json(&json!({ "mode": mode })).after(call.decider.delete_mode(&call.subject, is_recursive)))
}

pub(super) fn delete_context(call: &Call) -> Result<Reply, ApiError> {
    let context = Subject::parse_context(call.parameter("{context}").unwrap_or_default())?;
    Ok(Reply::text(String::new()).after(call.decider.delete_context(&context)?))
}

/// Returns the values that are set for the subject, with the level that is in effect.
fn own_config(call: &Call) -> Option<Config> {
    let own = call.state().configs.get(&call.subject).cloned().or_else(|| is_top_level(call).then(Config::default))?;
    Some(Config { compatibility_level: call.decider.config(&call.subject).compatibility_level, ..own })
}

fn own_mode(call: &Call) -> Option<Mode> {
    let own = call.state().modes.get(&call.subject).copied();
    own.or_else(|| is_top_level(call).then(|| call.state().mode_in_effect(&call.subject)))
}

/// The registry as a whole always has a configuration and a mode.
fn is_top_level(call: &Call) -> bool {
    call.subject.is_context() && matches!(&*call.subject.context, DEFAULT_CONTEXT | GLOBAL_CONTEXT)
}
