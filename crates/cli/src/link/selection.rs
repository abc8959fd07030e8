//! The links and topics that the arguments name.

use std::collections::BTreeSet;

use chronik_client::links::Phase;
use chronik_config::{Code, Problem};
use chronik_operations::links::{LinksStatus, is_opened};
use chronik_operations::patterns::{Patterns, is_pattern};
use chronik_units::suggest::closest;

use crate::connection::Failure;
use crate::exit::Exit;
use crate::text::escaped;

/// Keeps the chosen topics whose phase `fits`. Fails if an argument chooses none, so that a wrong name changes nothing.
pub(super) fn narrow(
    mut status: LinksStatus,
    given: &[String],
    link: Option<&str>,
    fits: fn(Phase) -> bool,
) -> Result<LinksStatus, Failure> {
    if let Some(link) = link {
        status.topics.retain(|mirror| mirror.topic.source.link == link);
        if status.topics.is_empty() && status.links.iter().all(|each| each.name != link) {
            let fix = suggestion(closest(link, status.links.iter().map(|each| each.name.as_str())));
            let problem = Problem::error(Code::Argument, format!("this cluster has no link `{}`", escaped(link)));
            return Err(Failure::new(problem.fix(fix), Exit::NotFound));
        }
        status.links.retain(|each| each.name == link);
    }
    let fitting = status.topics.iter().filter(|mirror| fits(mirror.topic.phase()));
    let chosen = Patterns::new(given).choose(fitting.map(|mirror| mirror.topic.name.clone()), |_| false);
    if let Some(argument) = chosen.without_match.first() {
        return Err(without_match(&status, argument, link));
    }
    let names: BTreeSet<String> = chosen.names.into_iter().collect();
    status.topics.retain(|mirror| fits(mirror.topic.phase()) && names.contains(&mirror.topic.name));
    Ok(status)
}

fn without_match(status: &LinksStatus, argument: &str, link: Option<&str>) -> Failure {
    let (shown, of_link) = (escaped(argument), link.map(|link| format!(" of link `{}`", escaped(link))));
    let of_link = of_link.unwrap_or_default();
    if is_pattern(argument) {
        let problem = Problem::error(Code::NoTopic, format!("no mirror{of_link} matches `{shown}`"));
        return Failure::new(problem.fix(suggestion(None)), Exit::NotFound);
    }
    let what = format!("topic `{shown}` is not a mirror{of_link}");
    let Some(found) = status.topics.iter().find(|mirror| mirror.topic.name == argument) else {
        let fix = suggestion(closest(argument, status.topic_names().into_iter()));
        return Failure::new(Problem::error(Code::NoTopic, what).fix(fix), Exit::NotFound);
    };
    let why = if is_opened(found.topic.phase()) { "it is open for producers" } else { "the link does not copy it" };
    let problem = Problem::error(Code::SafetyCheck, what).why(format!("{why} ({})", found.state));
    Failure::new(problem.fix(suggestion(None)), Exit::Refused)
}

fn suggestion(nearest: Option<&str>) -> String {
    match nearest {
        Some(nearest) => format!("did you mean `{}`?", escaped(nearest)),
        None => "list the links and their topics: chronik-server link status".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use chronik_client::links::{LinkReport, SourceTopic, TopicState};
    use chronik_operations::links::{is_mirror, merge};

    use super::*;

    fn chosen(given: &[&str], link: Option<&str>) -> Result<Vec<String>, Exit> {
        let topic = |(name, link, phase): (&str, &str, Phase)| {
            let source = SourceTopic { link: link.into(), ..SourceTopic::default() };
            TopicState { name: name.into(), source, phase: phase.into(), ..TopicState::default() }
        };
        let topics =
            [("__schemas", "east", Phase::Copying), ("a", "north", Phase::Paused), ("b", "east", Phase::Promoted)];
        let status = merge(vec![LinkReport { topics: topics.map(topic).into(), ..LinkReport::default() }], vec![]);
        let given: Vec<String> = given.iter().map(|&name| name.to_owned()).collect();
        let narrowed = narrow(status, &given, link, is_mirror).map_err(|failure| failure.exit)?;
        Ok(narrowed.topics.into_iter().map(|mirror| mirror.topic.name).collect())
    }

    #[test]
    fn a_pattern_includes_the_schemas_and_leaves_opened_topics_out() {
        assert_eq!(chosen(&["*"], None).unwrap(), ["__schemas", "a"]);
        assert_eq!(chosen(&["*"], Some("north")).unwrap(), ["a"]);
    }

    #[test]
    fn one_wrong_name_fails_the_whole_selection() {
        assert_eq!(chosen(&["a", "c"], None), Err(Exit::NotFound));
        assert_eq!(chosen(&["a", "b"], None), Err(Exit::Refused));
        assert_eq!(chosen(&["a"], Some("east")), Err(Exit::NotFound));
        assert_eq!(chosen(&["*"], Some("south")), Err(Exit::NotFound));
    }
}
