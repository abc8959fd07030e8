//! `topic delete`: finds all topics first, so that a wrong name deletes nothing.

use std::collections::BTreeMap;

use chronik_client::messages::{DeleteTopicsRequest, DeleteTopicsResponse};
use chronik_client::{Cluster, To, Topic, Versions, message};

use super::arguments::DeleteArguments;
use crate::broker_error::refusal;
use crate::confirm::confirm;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::named_topics::select;
use crate::outcome::{self, Outcome};
use crate::text::{escaped, listed};

/// Version 6 names topics also by their ids, in another field (KIP-516).
const DELETE: Versions = Versions::new(1, 5);

pub(super) async fn run(arguments: &DeleteArguments, cluster: &Cluster) -> Result<Exit, Failure> {
    let selected = select(cluster, &arguments.topics).await?;
    let (absent, refused): (Vec<_>, Vec<_>) =
        selected.missing.into_iter().partition(|(_, failure)| failure.exit == Exit::NotFound && arguments.if_exists);
    if !refused.is_empty() {
        let outcomes = refused.into_iter().map(|(name, failure)| Outcome::new(name, Err(failure)));
        return Ok(outcome::finish("TOPIC", outcomes.collect(), arguments.output.output));
    }
    let mut outcomes: Vec<Outcome> =
        absent.into_iter().map(|(name, _)| Outcome::new(name, Ok("does not exist"))).collect();
    if arguments.dry_run {
        outcomes.extend(selected.topics.iter().map(|topic| Outcome::new(&topic.name, Ok("would be deleted"))));
    } else if !selected.topics.is_empty() {
        let names: Vec<&str> = selected.topics.iter().map(|topic| topic.name.as_str()).collect();
        confirm(cluster, &format!("delete {}", listed("topic", &names)), arguments.yes).await?;
        outcomes.extend(delete(cluster, &selected.topics).await?);
    }
    Ok(outcome::finish("TOPIC", outcomes, arguments.output.output))
}

async fn delete(cluster: &Cluster, topics: &[Topic]) -> Result<Vec<Outcome>, Failure> {
    let request = message!(DeleteTopicsRequest {
        topic_names: topics.iter().map(|topic| topic.name.as_str().into()).collect(),
        timeout_ms: super::timeout_ms(cluster),
    });
    let code = |response: &DeleteTopicsResponse| response.responses.first().map_or(0, |topic| topic.error_code);
    let response = cluster.ask(To::Controller, &request, DELETE, code).await?;
    let results: BTreeMap<String, _> =
        response.responses.iter().filter_map(|result| Some((result.name.as_ref()?.to_string(), result))).collect();
    let outcome = |topic: &Topic| {
        let result = match results.get(&topic.name) {
            Some(result) if result.error_code == 0 => Ok("deleted"),
            Some(result) => Err(refusal(
                format!("topic `{}` was not deleted", escaped(&topic.name)),
                result.error_code,
                result.error_message.as_deref(),
            )),
            None => Err(refusal(format!("topic `{}` was not deleted", escaped(&topic.name)), -1, None)),
        };
        Outcome::new(&topic.name, result)
    };
    Ok(topics.iter().map(outcome).collect())
}
