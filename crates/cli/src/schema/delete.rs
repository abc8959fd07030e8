//! `schema delete`.

use serde_json::{Value as Json, json};

use super::arguments::DeleteArguments;
use crate::confirm::confirm_in;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::http_client::{Method, segment};
use crate::listing;
use crate::schema_client::Registry;
use crate::text::escaped;

/// The subject, or the version, is soft-deleted already.
const SOFT_DELETED: [u64; 2] = [40404, 40406];

pub(super) async fn delete(arguments: &DeleteArguments, registry: &Registry) -> Result<Exit, Failure> {
    let DeleteArguments { subject, version, permanent, .. } = arguments;
    if *permanent && !arguments.yes {
        let version = version.map(|number| format!("version {number} of ")).unwrap_or_default();
        let change = format!("permanently delete {version}subject `{}`", escaped(subject));
        confirm_in(&format!("the registry at {}", registry.url()), &change)?;
    }
    let below = version.map(|number| format!("/versions/{number}")).unwrap_or_default();
    let path = format!("/subjects/{}{below}", segment(subject));
    // The registry removes only what is soft-deleted.
    let mut answer = registry.ask(Method::DELETE, &path, None).await?;
    let is_soft_deleted = match &answer {
        Ok(_) => true,
        Err(refusal) => refusal.code.is_some_and(|code| SOFT_DELETED.contains(&code)),
    };
    if *permanent && is_soft_deleted {
        answer = registry.ask(Method::DELETE, &format!("{path}?permanent=true"), None).await?;
    }
    let (versions, result) = match answer {
        Ok(Json::Array(numbers)) => (numbers, if *permanent { "deleted permanently" } else { "deleted" }),
        Ok(number) => (vec![number], if *permanent { "deleted permanently" } else { "deleted" }),
        Err(refusal) if refusal.is_absence() && arguments.if_exists => (Vec::new(), "did not exist"),
        Err(refusal) => return Err(refusal.failure),
    };
    let row = json!({ "subject": subject, "versions": versions });
    let columns = [("SUBJECT", "subject"), ("VERSIONS", "versions")];
    Ok(listing::finish(&columns, vec![(row, Ok(result))], arguments.common.output.output))
}
