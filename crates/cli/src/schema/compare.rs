//! Parses the versions of an import as a node does, and compares them with those that the target has.

use std::collections::{BTreeMap, HashSet};

use chronik_schema::{Dependency, MessageIndexes, Schema};
use serde_json::{Value as Json, json};

use super::source::Scope;
use crate::schema_client::{self, format_name, message_indexes, references};

/// Parses `version` of `subject` with the references that the source has. An error says why a node cannot use it.
pub(super) fn parse(scopes: &BTreeMap<String, Scope>, subject: &str, version: &Json) -> Result<Schema, String> {
    let (mut reached, mut names) = (Vec::new(), HashSet::new());
    let mut stack = vec![(None, references(version, subject).into_iter())];
    while let Some((_, remaining)) = stack.last_mut() {
        let Some(reference) = remaining.next() else {
            reached.extend(stack.pop().and_then(|(finished, _)| finished));
            continue;
        };
        let found = scopes.get(&reference.subject).and_then(|scope| match reference.version {
            -1 => scope.versions.values().next_back(),
            number => scope.versions.get(&number),
        });
        let found = found.ok_or_else(|| format!("the source lacks its reference {}", reference.name))?;
        if names.insert(reference.name.clone()) {
            let text = found["schema"].as_str().unwrap_or_default();
            stack.push((Some((reference.name, text)), references(found, &reference.subject).into_iter()));
        }
    }
    let dependencies: Vec<_> = reached.iter().map(|(name, text)| Dependency { name, text }).collect();
    schema_client::parse_with(version, &dependencies)
}

/// Returns how a version of the target differs from the source's `wanted`; `None` if clients can use either.
pub(super) fn difference(
    scopes: &BTreeMap<String, Scope>,
    subject: &str,
    present: &Json,
    wanted: &Json,
) -> Option<&'static str> {
    let (own, theirs) = (references(present, subject), references(wanted, subject));
    let has_references = own.len() == theirs.len()
        && own
            .iter()
            .zip(&theirs)
            .all(|(a, b)| a.name == b.name && a.subject == b.subject && [a.version, -1].contains(&b.version));
    if present["id"] != wanted["id"] || format_name(present) != format_name(wanted) || !has_references {
        return Some("another schema");
    }
    if ["metadata", "ruleSet"].into_iter().any(|key| essence(&present[key]) != essence(&wanted[key])) {
        return Some("other metadata or rules");
    }
    let has_text = present["schema"] == wanted["schema"];
    let (Ok(own), Ok(theirs)) = (parse(scopes, subject, present), parse(scopes, subject, wanted)) else {
        return (!has_text).then_some("another schema");
    };
    if !has_text && own.key() != theirs.key() {
        return Some("another schema");
    }
    // Below level 10, an import has stored its own print. Nodes count as the version says, and clients in the text.
    let own = own.with_message_indexes(message_indexes(present).unwrap_or(MessageIndexes::Descriptor));
    let [own, theirs] = [own, theirs].map(|schema| {
        (schema.message_positions(false), schema.with_message_indexes(MessageIndexes::Text).message_positions(false))
    });
    (own != theirs).then_some("the schema with other indexes of its nested messages")
}

/// Registries differ in whether they write empty values.
fn essence(json: &Json) -> Json {
    let kept = match json {
        Json::Object(members) => {
            members.iter().map(|(key, value)| (key, essence(value))).filter(|(_, value)| !value.is_null()).collect()
        }
        Json::Array(items) => {
            let mut items: Vec<_> = items.iter().map(essence).collect();
            // Lists of texts are sets. Rules keep their order.
            items.sort_by(|a, b| a.as_str().cmp(&b.as_str()));
            items.into()
        }
        other => other.clone(),
    };
    if [json!({}), json!([]), json!(false)].contains(&kept) { Json::Null } else { kept }
}
