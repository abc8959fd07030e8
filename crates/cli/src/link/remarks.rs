//! The parts of a source that `link promote` and `link failover` leave behind.

use std::collections::{BTreeMap, BTreeSet};

use chronik_client::links::{Phase, Remarks};
use chronik_config::{Code, Problem};
use chronik_operations::links::{LinksStatus, MirrorStatus, is_mirror};
use chronik_operations::patterns::Patterns;

use super::arguments::ChangeArguments;
use super::change;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::listing::Changed;
use crate::print;
use crate::text::{escaped, listed};

/// Prints one kind of remarks, each sentence once with its topics. Returns whether there is one.
pub(super) fn print_all(topics: &[&MirrorStatus], level: &str, kind: fn(&Remarks) -> &Vec<String>) -> bool {
    let mut sentences = BTreeMap::<&str, Vec<&str>>::new();
    for mirror in topics {
        for text in mirror.topic.remarks.iter().flat_map(kind) {
            sentences.entry(text).or_default().push(&mirror.topic.name);
        }
    }
    for (text, names) in &sentences {
        print::remark(&format!("{level}: {}: {}", listed("topic", names), escaped(text)));
    }
    !sentences.is_empty()
}

/// Returns a failure for each topic of the source that the arguments choose, and that is not among the `handled` ones.
pub(super) fn left_behind(arguments: &ChangeArguments, status: &LinksStatus, handled: &[MirrorStatus]) -> Vec<Changed> {
    let handled: BTreeSet<&str> = handled.iter().map(|mirror| mirror.topic.name.as_str()).collect();
    let patterns = Patterns::new(&arguments.topics);
    let chosen = status.topics.iter().filter(|mirror| {
        let topic = &mirror.topic;
        patterns.covers(&topic.name) && arguments.link.as_ref().is_none_or(|link| *link == topic.source.link)
    });
    let failure = |mirror: &MirrorStatus| {
        let why = match (mirror.topic.phase(), &mirror.trouble) {
            (Phase::NotCopied, Some(trouble)) if mirror.is_problem() => {
                format!("it has no mirror ({}: {})", mirror.state, escaped(&trouble.detail))
            }
            (phase, _) if is_mirror(phase) && !handled.contains(mirror.topic.name.as_str()) => {
                "its mirror was created during the command".to_owned()
            }
            _ => return None,
        };
        let what = format!("topic `{}` has not moved: {why}", escaped(&mirror.topic.name));
        let problem = Problem::error(Code::Refused, what)
            .fix("repeat the command when chronik-server link status shows it as COPYING");
        Some((change::row(mirror), Err(Failure::new(problem, Exit::Refused))))
    };
    chosen.filter_map(failure).collect()
}
