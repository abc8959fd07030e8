//! `topic delete`: finds all topics first, so that a wrong name deletes nothing.

use chronik_client::{Cluster, Topic};
use chronik_operations::ErrorKind;
use chronik_operations::topics::named::select;
use chronik_operations::topics::tables::lacking_records;

use super::arguments::DeleteArguments;
use crate::broker_error::refusal;
use crate::confirm::confirm;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::held;
use crate::outcome::{self, Outcome};
use crate::text::{escaped, listed};

pub(super) async fn run(arguments: &DeleteArguments, cluster: &Cluster) -> Result<Exit, Failure> {
    let selected = select(cluster, &arguments.topics).await?;
    let (absent, refused): (Vec<_>, Vec<_>) = selected
        .missing
        .into_iter()
        .partition(|(_, failure)| failure.kind() == ErrorKind::NotFound && arguments.if_exists);
    if !refused.is_empty() {
        let outcomes = refused.into_iter().map(|(name, failure)| Outcome::new(name, Err(Failure::from(failure))));
        return Ok(outcome::finish("TOPIC", outcomes.collect(), arguments.output.output));
    }
    let mut outcomes: Vec<Outcome> =
        absent.into_iter().map(|(name, _)| Outcome::new(name, Ok("does not exist"))).collect();
    let names: Vec<&str> = selected.topics.iter().map(|topic| topic.name.as_str()).collect();
    let loss = if names.is_empty() { None } else { held::loss_in_topics(cluster, &names).await };
    if arguments.dry_run {
        held::warn(loss.as_deref(), true);
        outcomes.extend(selected.topics.iter().map(|topic| Outcome::new(&topic.name, Ok("would be deleted"))));
    } else if !selected.topics.is_empty() {
        let change = held::with_loss(format!("delete {}", listed("topic", &names)), loss.as_deref());
        confirm(cluster, &change, arguments.yes).await?;
        held::warn(loss.as_deref(), false);
        outcomes.extend(delete(arguments, cluster, &selected.topics).await?);
    }
    Ok(outcome::finish("TOPIC", outcomes, arguments.output.output))
}

async fn delete(arguments: &DeleteArguments, cluster: &Cluster, topics: &[Topic]) -> Result<Vec<Outcome>, Failure> {
    let names: Vec<&str> = topics.iter().map(|topic| topic.name.as_str()).collect();
    let backup = super::undo::wait_for_point(cluster, topics).await;
    let mut answers = super::changes::delete(cluster, &names).await?;
    let deleted: Vec<_> =
        names.iter().copied().filter(|name| answers.get(*name).is_some_and(|(code, _)| *code == 0)).collect();
    if let Some(undo) = backup {
        let gone = Vec::from_iter(topics.iter().filter(|topic| deleted.contains(&topic.name.as_str())));
        undo.print(cluster, &gone, &arguments.connection).await;
    }
    for name in lacking_records(cluster, &deleted).await {
        crate::print::remark(&format!(
            "warning: the table of `{name}` lacks records of the topic, or had stopped; see `chronik-server table describe {name}`"
        ));
    }
    let outcome = |name: &str| {
        let result = match answers.remove(name).unwrap_or((-1, None)) {
            (0, _) => Ok("deleted"),
            (code, message) => {
                Err(refusal(format!("topic `{}` was not deleted", escaped(name)), code, message.as_deref()))
            }
        };
        Outcome::new(name, result)
    };
    Ok(names.into_iter().map(outcome).collect())
}
