//! The topics that arguments name, and what to say about those that do not exist.

use chronik_client::{Cluster, ErrorCode, Topic, Topics};
use chronik_units::text::escaped;

use crate::patterns::{Patterns, SUGGESTIONS_MAX, is_pattern};
use crate::{OperationError, Subject, refusal};

/// Topics by name, and an error for each argument that names none.
pub struct Selected {
    pub topics: Vec<Topic>,
    pub missing: Vec<(String, OperationError)>,
}

/// Finds the topics with one request, or two where a name is unknown. Patterns leave internal topics out.
pub async fn select(cluster: &Cluster, given: &[String]) -> Result<Selected, OperationError> {
    let names: Vec<&str> = given.iter().map(String::as_str).collect();
    let are_names = Patterns::new(given).are_names();
    let mut metadata = cluster.metadata(if are_names { Topics::Named(&names) } else { Topics::All }).await?;
    let refused = std::mem::take(&mut metadata.refused);
    let is_unknown = |code: &i16| *code == ErrorCode::UnknownTopicOrPartition.code();
    if are_names && refused.values().any(is_unknown) {
        let found = std::mem::take(&mut metadata.topics);
        metadata = cluster.metadata(Topics::All).await?;
        metadata.topics.extend(found);
    }
    let is_internal = |name: &str| metadata.topics.get(name).is_some_and(|topic| topic.is_internal);
    let chosen = Patterns::new(given).choose(metadata.topics.keys().cloned(), is_internal);
    let missing = chosen.without_match.iter().enumerate().map(|(position, name)| {
        let refused = refused.get(*name).filter(|code| !is_unknown(code));
        (
            (*name).to_owned(),
            refused.map_or_else(
                || {
                    Subject::Topic.unknown(
                        name,
                        (position < SUGGESTIONS_MAX && !is_pattern(name)).then(|| metadata.topics.keys()),
                    )
                },
                |code| refused_topic(name, *code),
            ),
        )
    });
    let missing = missing.collect();
    Ok(Selected { topics: chosen.names.iter().filter_map(|name| metadata.topics.remove(name)).collect(), missing })
}

fn refused_topic(name: &str, code: i16) -> OperationError {
    refusal(format!("topic `{}` cannot be described", escaped(name)), code, None)
}
