//! `/schemas/ids` and `/schemas/guids`. An id resolves until the last version that has it is deleted permanently.

use std::collections::BTreeSet;

use chronik_schema::SchemaId;
use serde::Serialize;
use serde_json::json;

use super::call::{Call, Reply};
use crate::error::{ApiError, Code};
use crate::record::VersionJson;
use crate::resolve::{Holders, alias_target};
use crate::state::Entry;
use crate::subject::Subject;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct SchemaJson<'a> {
    #[serde(flatten)]
    version: VersionJson<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    max_id: Option<i32>,
}

pub(super) fn schema(call: &Call) -> Result<Reply, ApiError> {
    let (holders, entry) = find(call)?;
    let max_id = call.flag("fetchMaxId").then(|| call.state().highest_id(&entry.subject.context));
    let reply = Reply::json(&SchemaJson { version: call.describe(entry)?, max_id });
    Ok(Reply { is_final: holders.is_final && max_id.is_none(), ..reply })
}

pub(super) fn text(call: &Call) -> Result<Reply, ApiError> {
    let (holders, entry) = find(call)?;
    Ok(Reply { is_final: holders.is_final, ..Reply::text(call.describe(entry)?.schema.into_owned()) })
}

pub(super) fn subjects(call: &Call) -> Result<Reply, ApiError> {
    call.page(listed(call)?.map(|entry| entry.subject).collect::<BTreeSet<_>>().into_iter())
}

pub(super) fn versions(call: &Call) -> Result<Reply, ApiError> {
    call.page(listed(call)?.map(|entry| json!({ "subject": entry.subject, "version": entry.number })))
}

pub(super) fn ids(call: &Call) -> Result<Reply, ApiError> {
    let readable = find(call)?.0.all().filter(|entry| call.may_read(entry.subject));
    let ids: BTreeSet<_> = readable.map(|entry| (&*entry.subject.context, entry.version.id)).collect();
    call.page(ids.into_iter().map(|(context, id)| json!({ "context": context, "id": id })))
}

fn listed<'a>(call: &Call<'a>) -> Result<impl Iterator<Item = Entry<'a>>, ApiError> {
    let with_deleted = call.flag("deleted");
    Ok(find(call)?.0.all().filter(move |entry| (with_deleted || !entry.is_deleted) && call.may_read(entry.subject)))
}

/// Returns the versions that have the id, and one of them that the caller may read.
fn find<'a>(call: &Call<'a>) -> Result<(Holders<'a>, Entry<'a>), ApiError> {
    let (text, id) = match (call.parameter("{id}"), call.parameter("{guid}").unwrap_or_default()) {
        (Some(text), _) => {
            let number = text.parse().map_err(|_| Code::UnknownPath.because("HTTP 404 Not Found"))?;
            (text, Some(SchemaId::Id(number)))
        }
        (None, text) => (text, text.parse().ok().map(SchemaId::Guid)),
    };
    let hint = Subject::parse_in(&call.subject.context, call.value("subject").unwrap_or_default())?;
    let hint = alias_target(call.state(), &hint).unwrap_or(hint);
    let holders = id.and_then(|id| Holders::find(call.state(), id, &hint));
    // A base URL with the default context does not reach into other contexts.
    let is_reachable = |holders: &Holders| {
        call.context.is_none() || holders.is_final || holders.all().any(|entry| entry.subject.context == hint.context)
    };
    let holders = holders.filter(is_reachable).ok_or_else(|| ApiError::schema_not_found(Some(&text)))?;
    let entry = holders.named.into_iter().chain(holders.all()).find(|entry| call.may_read(entry.subject));
    let message = || format!("The schema {text} needs the right Read or Write on the topic of one of its subjects.");
    Ok((holders, entry.ok_or_else(|| Code::Forbidden.because(message()))?))
}
