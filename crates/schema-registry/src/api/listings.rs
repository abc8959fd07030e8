//! The routes that list subjects, schemas and contexts, and those that describe the registry.

use std::collections::{BTreeMap, BTreeSet};

use chronik_schema::Format;
use serde::Serialize;
use serde_json::json;

use super::call::{Call, Reply};
use crate::error::ApiError;
use crate::record::VersionJson;
use crate::resolve::alias_target;
use crate::state::Entry;
use crate::subject::{DEFAULT_CONTEXT, Subject, split};

/// The beginning of a `subjectPrefix` that matches in all contexts.
const ALL_CONTEXTS: &str = ":*:";

#[derive(Serialize)]
struct Listed<'a> {
    #[serde(flatten)]
    version: VersionJson<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    aliases: Option<&'a Vec<&'a Subject>>,
}

pub(super) fn root(_: &Call) -> Result<Reply, ApiError> {
    Ok(Reply::json(&json!({})))
}

pub(super) fn cluster(call: &Call) -> Result<Reply, ApiError> {
    let clusters = json!({ "kafka-cluster": call.options.cluster_id, "schema-registry-cluster": "schema-registry" });
    Ok(Reply::json(&json!({ "id": "", "scope": { "path": [], "clusters": clusters } })))
}

pub(super) fn server_version(call: &Call) -> Result<Reply, ApiError> {
    Ok(Reply::json(&json!({ "version": call.options.server_version, "commitId": "" })))
}

pub(super) fn deployment(_: &Call) -> Result<Reply, ApiError> {
    Ok(Reply::json(&json!({ "attributes": [] })))
}

pub(super) fn formats(_: &Call) -> Result<Reply, ApiError> {
    Ok(Reply::json(&Format::ALL.map(Format::name)))
}

pub(super) fn subjects(call: &Call) -> Result<Reply, ApiError> {
    let (with_deleted, only_deleted) = (call.flag("deleted"), call.flag("deletedOnly"));
    call.page(matching(call, ALL_CONTEXTS).filter(|subject| match call.state().has_subject(subject, false) {
        true => !only_deleted,
        false => with_deleted || only_deleted,
    }))
}

pub(super) fn schemas(call: &Call) -> Result<Reply, ApiError> {
    let (with_deleted, count) = (call.flag("deleted"), if call.flag("latestOnly") { 1 } else { usize::MAX });
    let rule_type = call.value("ruleType").filter(|name| !name.is_empty());
    let has_rule = |entry: &Entry| {
        let mut rules = entry.version.content.rule_set.iter().flat_map(|rule_set| rule_set.rules());
        rule_type.is_none() || rules.any(|rule| rule.executor.as_deref() == rule_type)
    };
    let aliases = aliases(call);
    let subjects: Box<dyn Iterator<Item = &Subject>> = if aliases.is_empty() {
        Box::new(matching(call, ""))
    } else {
        let mut all: BTreeSet<&Subject> = matching(call, "").collect();
        all.extend(aliases.keys().filter(|target| call.may_read(target)));
        Box::new(all.into_iter())
    };
    let versions = subjects.flat_map(|subject| {
        let listed = call.state().versions(subject).filter(|entry| with_deleted || !entry.is_deleted);
        listed.rev().take(count).collect::<Vec<_>>().into_iter().rev()
    });
    call.page(versions.filter(has_rule).map(|entry| Listed {
        version: VersionJson {
            deleted: entry.is_deleted,
            ..VersionJson::of(entry.subject, entry.number, entry.version)
        },
        aliases: aliases.get(entry.subject),
    }))
}

/// A context is left out if it has subjects, and the caller may read none of them.
pub(super) fn contexts(call: &Call) -> Result<Reply, ApiError> {
    let prefix = call.value("contextPrefix").unwrap_or_default();
    let is_visible = |context: &&str| {
        let mut subjects = call.state().subjects(Subject::new(context, "")).peekable();
        *context == DEFAULT_CONTEXT || subjects.peek().is_none() || subjects.any(|subject| call.may_read(subject))
    };
    call.page(call.state().all_contexts().filter(|context| context.starts_with(prefix)).filter(is_visible))
}

/// Returns the readable subjects that begin with `subjectPrefix`.
fn matching<'a>(call: &Call<'a>, default: &'static str) -> impl Iterator<Item = &'a Subject> {
    let state = call.state();
    prefixes(call, default)
        .into_iter()
        .flat_map(move |prefix| state.subjects(prefix))
        .filter(|subject| call.may_read(subject))
}

/// Returns `subjectPrefix` in each context that it covers.
fn prefixes(call: &Call, default: &'static str) -> Vec<Subject> {
    let (state, prefix) = (call.state(), call.value("subjectPrefix").unwrap_or(default));
    match (prefix.strip_prefix(ALL_CONTEXTS), &call.context) {
        (Some(name), None) => state.all_contexts().map(|context| Subject::new(context, name)).collect(),
        (Some(name), Some(context)) => vec![Subject::new(context, name)],
        (None, _) => {
            let (context, name) = split(prefix).unwrap_or((&call.subject.context, prefix));
            vec![Subject::new(context, name)]
        }
    }
}

/// Returns the readable aliases that begin with `subjectPrefix`, by their subjects, if the request asks for them.
fn aliases<'a>(call: &Call<'a>) -> BTreeMap<Subject, Vec<&'a Subject>> {
    let mut aliases = BTreeMap::<_, Vec<_>>::new();
    let prefixes = prefixes(call, "");
    let has_prefix = |alias: &Subject| {
        prefixes.iter().any(|prefix| alias.context == prefix.context && alias.name.starts_with(&*prefix.name))
    };
    for alias in call.state().configs.keys().take_while(|_| call.flag("aliases")).filter(|alias| call.may_read(alias)) {
        if let Some(target) = alias_target(call.state(), alias).filter(|_| has_prefix(alias)) {
            aliases.entry(target).or_default().push(alias);
        }
    }
    aliases
}
