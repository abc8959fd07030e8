//! `group delete`: finds all groups first, so that a wrong name deletes nothing.

use std::collections::BTreeMap;

use chronik_client::messages::{DeleteGroupsRequest, DeleteGroupsResponse};
use chronik_client::{Cluster, ErrorCode, To, Versions, message};

use super::arguments::DeleteArguments;
use super::catalogue::{Catalogue, Listed};
use crate::broker_error::refusal;
use crate::confirm::confirm;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::outcome::{self, Outcome};
use crate::text::{escaped, listed};

const DELETE: Versions = Versions::new(0, 2);

pub(super) async fn run(arguments: &DeleteArguments, cluster: &Cluster) -> Result<Exit, Failure> {
    let catalogue = Catalogue::load(cluster).await?;
    let selected = catalogue.find(cluster, &arguments.groups).await?;
    let (absent, refused): (Vec<_>, Vec<_>) =
        selected.missing.into_iter().partition(|(_, failure)| arguments.if_exists && failure.exit == Exit::NotFound);
    if !refused.is_empty() {
        catalogue.completeness();
        let outcomes = refused.into_iter().map(|(name, failure)| Outcome::new(name, Err(failure)));
        return Ok(outcome::finish("GROUP", outcomes.collect(), arguments.output.output));
    }
    if !arguments.topic.is_empty() {
        return super::delete_offsets::run(arguments, cluster, &selected.groups).await;
    }
    let mut outcomes: Vec<Outcome> =
        absent.into_iter().map(|(name, _)| Outcome::new(name, Ok("does not exist"))).collect();
    if arguments.dry_run {
        outcomes.extend(selected.groups.iter().map(|group| Outcome::new(&group.name, Ok("would be deleted"))));
    } else if !selected.groups.is_empty() {
        let names: Vec<&str> = selected.groups.iter().map(|group| group.name.as_str()).collect();
        confirm(cluster, &format!("delete {}", listed("group", &names)), arguments.yes).await?;
        outcomes.extend(delete(cluster, &selected.groups).await?);
    }
    Ok(outcome::finish("GROUP", outcomes, arguments.output.output))
}

/// One request to each coordinator.
async fn delete(cluster: &Cluster, groups: &[Listed]) -> Result<Vec<Outcome>, Failure> {
    let mut by_coordinator: BTreeMap<i32, Vec<&Listed>> = BTreeMap::new();
    for group in groups {
        by_coordinator.entry(group.coordinator).or_default().push(group);
    }
    let mut outcomes = Vec::new();
    for (coordinator, groups) in by_coordinator {
        let groups_names = groups.iter().map(|group| group.name.as_str().into()).collect();
        let request = message!(DeleteGroupsRequest { groups_names });
        let code = |response: &DeleteGroupsResponse| response.results.first().map_or(0, |group| group.error_code);
        let response = cluster.ask(To::Broker(coordinator), &request, DELETE, code).await?;
        outcomes.extend(response.results.iter().map(|result| {
            let outcome = match result.error_code {
                0 => Ok("deleted"),
                code => Err(explain(&result.group_id, code, result.error_message.as_deref())),
            };
            Outcome::new(result.group_id.as_str(), outcome)
        }));
    }
    Ok(outcomes)
}

fn explain(group: &str, code: i16, message: Option<&str>) -> Failure {
    let mut failure = refusal(format!("group `{}` was not deleted", escaped(group)), code, message);
    if code == ErrorCode::NonEmptyGroup.code() {
        failure.problem.why = "it has members, which go on committing offsets".to_owned();
        failure.problem.fix = format!("stop them first; to see them: chronik-server group describe {}", escaped(group));
    }
    failure
}
