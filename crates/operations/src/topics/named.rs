//! The topics that arguments name, and what to say about those that do not exist.

use chronik_client::{Cluster, ErrorCode, Metadata, Topic, Topics};
use chronik_config::{Code, Problem};
use chronik_lines::suggest::closest;

use crate::broker_error::refusal;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::patterns::{Patterns, SUGGESTIONS_MAX};
use crate::text::escaped;

/// Topics by name, and an error for each argument that names none.
pub struct Selected {
    pub topics: Vec<Topic>,
    pub missing: Vec<(String, Failure)>,
}

/// Finds the topics with one request, or two where a name is unknown. Patterns leave internal topics out.
pub async fn select(cluster: &Cluster, given: &[String]) -> Result<Selected, Failure> {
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
                || unknown(name, &metadata, position < SUGGESTIONS_MAX),
                |code| refused_topic(name, *code),
            ),
        )
    });
    let missing = missing.collect();
    Ok(Selected { topics: chosen.names.iter().filter_map(|name| metadata.topics.remove(name)).collect(), missing })
}

fn unknown(name: &str, metadata: &Metadata, suggests: bool) -> Failure {
    if crate::patterns::is_pattern(name) {
        let problem = Problem::error(Code::NoTopic, format!("no topic matches `{}`", escaped(name)));
        return Failure::new(problem.fix("list the topics: chronik-server topic list"), Exit::NotFound);
    }
    let fix = match suggests.then(|| closest(name, metadata.topics.keys().map(String::as_str))).flatten() {
        Some(nearest) => format!("did you mean `{}`?", escaped(nearest)),
        None => "list the topics: chronik-server topic list".to_owned(),
    };
    let problem = Problem::error(Code::NoTopic, format!("topic `{}` does not exist", escaped(name))).fix(fix);
    Failure::new(problem, Exit::NotFound)
}

fn refused_topic(name: &str, code: i16) -> Failure {
    refusal(format!("topic `{}` cannot be described", escaped(name)), code, None)
}
