//! `/subjects/{subject}` and its versions.

use std::collections::BTreeSet;

use super::call::{Call, Reply};
use crate::decide::Registration;
use crate::error::ApiError;
use crate::state::Entry;

pub(super) fn register(call: &Call) -> Result<Reply, ApiError> {
    registered(call, call.decider.register(&call.subject, &call.body()?, call.flag("normalize"), call.flag("force"))?)
}

pub(super) fn tag(call: &Call) -> Result<Reply, ApiError> {
    let entry = call.state().find(&call.subject, call.version()?, false)?;
    registered(call, call.decider.tag(entry, call.body()?)?)
}

fn registered(call: &Call, done: Registration) -> Result<Reply, ApiError> {
    let (number, version) = (done.number, &done.version);
    let entry = Entry { subject: &call.subject, number, version, is_deleted: version.is_deleted };
    // The version is not committed yet, so its parsed schema must not enter the shared cache.
    let uncached = call.describe_with(&Default::default(), entry)?;
    Ok(Reply::json(&uncached).after(done.changes))
}

pub(super) fn look_up(call: &Call) -> Result<Reply, ApiError> {
    let subject = call.subject_in_any_context();
    let entry = call.decider.look_up(&subject, &call.body()?, call.flag("normalize"), call.flag("deleted"))?;
    Ok(Reply::json(&call.describe(entry)?))
}

pub(super) fn list(call: &Call) -> Result<Reply, ApiError> {
    let (only_deleted, as_negative) = (call.flag("deletedOnly"), call.flag("deletedAsNegative"));
    let with_deleted = call.flag("deleted") || only_deleted || as_negative;
    if !call.state().has_subject(&call.subject, with_deleted) {
        return Err(ApiError::subject_not_found(&call.subject));
    }
    let is_listed = |entry: &Entry| if entry.is_deleted { with_deleted } else { !only_deleted };
    let listed = call.state().versions(&call.subject).filter(is_listed);
    call.page(listed.map(|entry| if entry.is_deleted && as_negative { -entry.number } else { entry.number }))
}

pub(super) fn version(call: &Call) -> Result<Reply, ApiError> {
    Ok(Reply::json(&call.describe(find(call)?)?))
}

pub(super) fn text(call: &Call) -> Result<Reply, ApiError> {
    Ok(Reply::text(call.describe(find(call)?)?.schema.into_owned()))
}

/// Lists the ids of the schemas that refer to a version.
pub(super) fn referrers(call: &Call) -> Result<Reply, ApiError> {
    let target = call.state().find(&call.subject, call.version()?, true)?;
    let is_listed = |entry: &Entry| (call.flag("deleted") || !entry.is_deleted) && call.may_read(entry.subject);
    let ids: BTreeSet<_> =
        call.state().referrers(target.key()).filter(is_listed).map(|entry| entry.version.id).collect();
    call.page(ids.into_iter())
}

/// Returns the newest version whose metadata has each `key` with its `value`.
pub(super) fn by_metadata(call: &Call) -> Result<Reply, ApiError> {
    let with_deleted = call.flag("deleted");
    if !call.state().has_subject(&call.subject, with_deleted) {
        return Err(ApiError::subject_not_found(&call.subject));
    }
    let mut versions = call.state().versions(&call.subject).rev().filter(|entry| with_deleted || !entry.is_deleted);
    let found = versions.find(|entry| {
        let content = &entry.version.content;
        let mut pairs = call.values("key").zip(call.values("value"));
        content.metadata.is_some() && pairs.all(|(key, value)| content.property(key) == Some(value))
    });
    Ok(Reply::json(&call.describe(found.ok_or_else(|| ApiError::schema_not_found(None))?)?))
}

pub(super) fn delete(call: &Call) -> Result<Reply, ApiError> {
    let (number, changes) = call.decider.delete_version(&call.subject, call.version()?, call.flag("permanent"))?;
    Ok(Reply::json(&number).after(changes))
}

pub(super) fn delete_subject(call: &Call) -> Result<Reply, ApiError> {
    let (numbers, changes) = call.decider.delete_subject(&call.subject, call.flag("permanent"))?;
    Ok(Reply::json(&numbers).after(changes))
}

fn find<'a>(call: &Call<'a>) -> Result<Entry<'a>, ApiError> {
    call.state().find(&call.subject_in_any_context(), call.version()?, call.flag("deleted"))
}
