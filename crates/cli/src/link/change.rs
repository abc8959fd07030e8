//! The steps that all changes of mirrors share: find the topics, send the command, print the results.

use chronik_client::Cluster;
use chronik_client::links::{Action, LinkCommand, Phase, SourceTopic, TopicCommand};
use chronik_operations::links::{LinksStatus, MirrorStatus, gather, is_mirror, is_opened, without_links};
use serde_json::{Value as Json, json};

use super::arguments::ChangeArguments;
use super::selection::narrow;
use crate::broker_error::refusal;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::listing::{self, Changed};
use crate::text::escaped;

/// The topics of one request. Each may cost a record for every partition in the metadata log.
const TOPICS_MAX: usize = 100;

/// The words for the results of an action.
pub(super) struct Words {
    /// Completes "cannot … topic".
    pub(super) verb: &'static str,
    pub(super) changed: &'static str,
    pub(super) dry_run: &'static str,
    pub(super) unchanged: &'static str,
}

/// Returns the chosen mirrors.
pub(super) async fn mirrors(arguments: &ChangeArguments, cluster: &Cluster) -> Result<LinksStatus, Failure> {
    narrow(gather(cluster).await?, &arguments.topics, arguments.link.as_deref(), is_mirror)
}

/// Returns the chosen mirrors and opened topics, so that a command that opens them can be repeated.
pub(super) fn mirrors_and_opened(arguments: &ChangeArguments, status: &LinksStatus) -> Result<LinksStatus, Failure> {
    let fits = |phase: Phase| is_mirror(phase) || is_opened(phase);
    narrow(status.clone(), &arguments.topics, arguments.link.as_deref(), fits)
}

/// Sends the action for each topic, with the `successor` of its source, and returns the results in the same order.
pub(super) async fn send(
    cluster: &Cluster,
    (action, words): (Action, &Words),
    topics: &[MirrorStatus],
    successor: fn(&MirrorStatus) -> Option<SourceTopic>,
    dry_run: bool,
) -> Vec<Changed> {
    let mut changed = Vec::with_capacity(topics.len());
    let mut broken = None;
    for part in topics.chunks(TOPICS_MAX) {
        let topics = part.iter().map(|mirror| TopicCommand {
            name: mirror.topic.name.clone(),
            topic_id: mirror.topic.topic_id.clone(),
            source: successor(mirror),
            ..TopicCommand::default()
        });
        let command = LinkCommand { action: action.into(), topics: topics.collect(), dry_run, reports: Vec::new() };
        // The results of earlier parts are still reported, and no later part waits for the same error.
        let reply = match &broken {
            Some(error) => Err(Clone::clone(error)),
            None => chronik_operations::links::command(cluster, &command).await.and_then(|reply| {
                reply
                    .filter(|reply| reply.results.len() == part.len())
                    .ok_or_else(|| without_links("change the mirrors"))
            }),
        };
        for (position, mirror) in part.iter().enumerate() {
            let result = match reply.as_ref().map(|reply| &reply.results[position]) {
                Err(error) => Err(error.clone().into()),
                Ok(result) if result.error_code != 0 => {
                    let what = format!("cannot {} topic `{}`", words.verb, escaped(&mirror.topic.name));
                    let message = Some(result.error_message.as_str()).filter(|message| !message.is_empty());
                    Err(refusal(what, i16::try_from(result.error_code).unwrap_or(-1), message))
                }
                Ok(result) if !result.has_changed => Ok(words.unchanged),
                Ok(_) => Ok(if dry_run { words.dry_run } else { words.changed }),
            };
            changed.push((row(mirror), result));
        }
        broken = reply.err();
    }
    changed
}

/// Returns the row of a topic, with its figures from before the change.
pub(super) fn row(mirror: &MirrorStatus) -> Json {
    json!({ "name": mirror.topic.name, "link": mirror.topic.source.link, "lag_records": mirror.lag_records })
}

/// Prints the results, and returns the exit code of the whole.
pub(super) fn finish(arguments: &ChangeArguments, changed: Vec<Changed>) -> Exit {
    listing::finish(&[("TOPIC", "name"), ("LINK", "link")], changed, arguments.output.output)
}
