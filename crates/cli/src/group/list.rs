//! `group list`: one request to each broker.

use chronik_client::Cluster;
use serde_json::{Value as Json, json};

use super::arguments::ListArguments;
use super::catalogue::{Catalogue, Listed};
use crate::arguments::StatusOutput;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::print::{self, Column};
use crate::text::escaped;

pub(super) async fn run(arguments: &ListArguments, cluster: &Cluster) -> Result<Exit, Failure> {
    let catalogue = Catalogue::load(cluster).await?;
    let admits = |wanted: &[String], name: &str| {
        wanted.is_empty() || wanted.iter().any(|wanted| wanted.eq_ignore_ascii_case(name))
    };
    let is_wanted = |group: &Listed| {
        // A broker that tells no types has only classic groups.
        let kind = if group.kind.is_empty() { "classic" } else { &group.kind };
        admits(&arguments.state, &group.state) && admits(&arguments.types, kind)
    };
    let groups: Vec<Listed> = catalogue.select(&arguments.groups).groups.into_iter().filter(is_wanted).collect();
    match arguments.output.output.document() {
        Some(output) => print::document(&groups.iter().map(json_of).collect(), output),
        None => print::out(&table(&groups, arguments.output.output == StatusOutput::Wide)),
    }
    Ok(super::completeness(&catalogue))
}

fn table(groups: &[Listed], is_wide: bool) -> String {
    let mut columns = vec![Column::left("GROUP"), Column::left("STATE")];
    if is_wide {
        columns.extend([Column::left("TYPE"), Column::left("PROTOCOL"), Column::right("COORDINATOR")]);
    }
    let rows = groups.iter().map(|group| {
        let mut row = vec![escaped(&group.name), told(&group.state)];
        if is_wide {
            row.extend([told(&group.kind), told(&group.protocol_type), group.coordinator.to_string()]);
        }
        row
    });
    print::aligned(&columns, &rows.collect::<Vec<_>>())
}

fn told(text: &str) -> String {
    if text.is_empty() { "-".to_owned() } else { escaped(text) }
}

fn json_of(group: &Listed) -> Json {
    json!({
        "group": group.name,
        "state": group.state,
        "type": group.kind,
        "protocol_type": group.protocol_type,
        "coordinator": group.coordinator,
    })
}
