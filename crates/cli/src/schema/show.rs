//! `schema list` and `schema get`.

use std::collections::BTreeSet;

use chronik_config::{Code, Problem};
use chronik_operations::patterns::{Patterns, is_pattern};
use chronik_schema::SchemaId;
use serde_json::{Value as Json, json};

use super::arguments::{GetArguments, ListArguments};
use crate::arguments::Output;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::http_client::Method;
use crate::schema_client::{Registry, format_name, path_of};
use crate::text::escaped;
use crate::{listing, print};

const COLUMNS: [(&str, &str); 5] =
    [("SUBJECT", "subject"), ("VERSION", "version"), ("ID", "id"), ("TYPE", "type"), ("DELETED", "is_deleted")];

pub(super) async fn list(arguments: &ListArguments, registry: &Registry) -> Result<Exit, Failure> {
    let (deleted, latest_only) = (arguments.deleted, !arguments.versions);
    let versions =
        registry.list(&format!("/schemas?subjectPrefix=:*:&deleted={deleted}&latestOnly={latest_only}")).await?;
    let subject = |version: &Json| version["subject"].as_str().unwrap_or_default().to_owned();
    let chosen = Patterns::new(&arguments.subject).choose(versions.iter().map(subject), |_| false);
    if let Some(missing) = chosen.without_match.iter().find(|name| !is_pattern(name)) {
        let problem = Problem::error(Code::NoTopic, format!("there is no subject `{}`", escaped(missing)));
        return Err(Failure::new(problem.fix("list the subjects: chronik-server schema list"), Exit::NotFound));
    }
    let names: BTreeSet<String> = chosen.names.into_iter().collect();
    let rows = versions.iter().filter(|version| names.contains(&subject(version))).map(row);
    listing::print(&COLUMNS[..COLUMNS.len() - usize::from(!deleted)], rows.collect(), arguments.common.output.output);
    Ok(Exit::Done)
}

pub(super) async fn get(arguments: &GetArguments, registry: &Registry) -> Result<Exit, Failure> {
    let subject = arguments.subject.as_deref();
    let version = match arguments.id {
        Some(id) => registry.call(Method::GET, &path_of(id, subject), None).await?,
        None => registry.version(subject.unwrap_or_default(), arguments.version, arguments.deleted).await?,
    };
    let text = registry.text(&version)?;
    match arguments.common.output.output {
        Output::Table => print::out(&format!("{}\n", text.trim_end())),
        output => {
            let mut document = row(&version);
            if let Some(SchemaId::Id(id)) = arguments.id {
                document["id"] = id.into();
            }
            document["schema"] = text.into();
            print::document(&document, output);
        }
    }
    Ok(Exit::Done)
}

fn row(version: &Json) -> Json {
    json!({
        "subject": version["subject"],
        "version": version["version"],
        "id": version["id"],
        "guid": version["guid"],
        "type": format_name(version),
        "references": version["references"].as_array().cloned().unwrap_or_default(),
        "is_deleted": version["deleted"] == true,
    })
}
