//! The topics that arguments name, and what to say about those that do not exist.

use chronik_client::{Cluster, ErrorCode, Metadata, Topic, Topics, code_text};
use chronik_lines::suggest::closest;
use chronik_state::metadata::configs::TOPIC_CONFIGS;

use crate::config::problem::{Code, Problem};
use crate::connection::Failure;
use crate::exit::Exit;
use crate::patterns::{Patterns, SUGGESTIONS_MAX};
use crate::text::escaped;

/// Topics by name, and an error for each argument that names none.
pub(crate) struct Selected {
    pub(crate) topics: Vec<Topic>,
    pub(crate) missing: Vec<(String, Failure)>,
}

/// Finds the topics with one request, or two where a name is unknown. Patterns leave internal topics out.
pub(crate) async fn select(cluster: &Cluster, given: &[String]) -> Result<Selected, Failure> {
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

/// An error that a broker gave for one topic or group, in its own words.
pub(crate) fn refusal(what: String, code: i16, message: Option<&str>) -> Failure {
    let what = format!("{what}: {}", escaped(&code_text(code, message)));
    let mut problem = Problem::error(Code::Refused, what);
    // Apache Kafka names the unknown config, and suggests none.
    let unknown = message.and_then(|message| message.strip_prefix("Unknown topic config name: "));
    let known = || TOPIC_CONFIGS.iter().filter(|config| !config.internal).map(|config| config.name);
    if let Some(nearest) = unknown.and_then(|name| closest(name, known())) {
        problem = problem.fix(format!("did you mean `{nearest}`?"));
    }
    Failure::refused(problem, ErrorCode::from_code(code))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_misspelled_config_is_answered_with_the_right_name() {
        let invalid = ErrorCode::InvalidConfig.code();
        let fix = |message| refusal("refused".to_owned(), invalid, Some(message)).problem.fix;
        assert_eq!(fix("Unknown topic config name: retentoin.ms"), "did you mean `retention.ms`?");
        assert_eq!(fix("Unknown topic config name: retentoin.ms (did you mean retention.ms?)"), "");
        assert_eq!(fix("Invalid value abc for configuration retention.ms"), "");
    }
}
