//! `link resync`: replaces mirrors by empty ones. A copy may be the only one, so it stays unless its source can be read.

use chronik_client::Cluster;
use chronik_client::links::{Action, Cause, SourceTopic, Trouble};
use chronik_config::{Code, Problem};
use chronik_operations::links::{LinksStatus, MirrorStatus};

use super::arguments::ChangeArguments;
use super::change::{self, Words};
use crate::confirm::confirm;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::listing::Changed;
use crate::print;
use crate::text::{escaped, listed};

const WORDS: Words =
    Words { verb: "resync", changed: "copying again", dry_run: "would be copied again", unchanged: "copying again" };

pub(super) async fn run(arguments: &ChangeArguments, cluster: &Cluster) -> Result<Exit, Failure> {
    let status = change::mirrors(arguments, cluster).await?;
    let refuse = |mirror| Some((change::row(mirror), Err(refusal(mirror, objection(&status, mirror)?))));
    let refused: Vec<Changed> = status.topics.iter().filter_map(refuse).collect();
    if !refused.is_empty() {
        return Ok(change::finish(arguments, refused));
    }
    status.topics.iter().for_each(|mirror| print::remark(&loss(mirror)));
    let names: Vec<&str> = status.topics.iter().map(|mirror| mirror.topic.name.as_str()).collect();
    super::tables::warn_of_new_copies(cluster, &names).await;
    if !arguments.dry_run {
        confirm(cluster, &format!("delete the records of {}", listed("topic", &names)), arguments.yes).await?;
    }
    let changed = change::send(cluster, (Action::Resync, &WORDS), &status.topics, successor, arguments.dry_run).await;
    Ok(change::finish(arguments, changed))
}

fn successor(mirror: &MirrorStatus) -> Option<SourceTopic> {
    mirror.topic.successor.clone()
}

/// Returns the reason why the topic might not be copied again.
fn objection(status: &LinksStatus, mirror: &MirrorStatus) -> Option<String> {
    let topic = &mirror.topic;
    let link = status.links.iter().find(|link| link.name == topic.source.link);
    if link.is_none_or(|link| link.state == "STARTING") {
        return Some("the link has not read its source yet".to_owned());
    }
    let has_successor = topic.successor.is_some();
    // The findings of the partitions concern the old source, which a successor replaces.
    let of_partitions = topic.partitions.iter().filter(|_| !has_successor).filter_map(|each| each.trouble.as_ref());
    // Other mirrors may come from a cluster that this one's source continues only in part.
    let is_reached = link.is_some_and(|link| link.source_cluster_id == topic.source.cluster_id);
    let of_link =
        link.and_then(|link| link.trouble.as_ref()).filter(|it| !is_reached || it.cause() != Cause::OtherCluster);
    let troubles = of_link.into_iter().chain(&topic.trouble).chain(of_partitions);
    let objects = |trouble: &&Trouble| match trouble.cause() {
        Cause::SourceGone | Cause::OtherCluster => !has_successor,
        Cause::Unknown
        | Cause::Unreadable
        | Cause::Unsupported
        | Cause::Denied
        | Cause::NotConfigured
        | Cause::Unreachable => true,
        _ => false,
    };
    let trouble = troubles.filter(objects).min_by_key(|trouble| trouble.cause())?;
    Some(format!("{}: {}", trouble.cause().name(), escaped(&trouble.detail)))
}

fn refusal(mirror: &MirrorStatus, objection: String) -> Failure {
    let name = escaped(&mirror.topic.name);
    let problem = Problem::error(Code::SafetyCheck, format!("cannot resync topic `{name}`; nothing was changed"))
        .why(format!("there is no source to copy from, so this copy may be the only one ({objection})"))
        .fix(format!(
            "repeat the command when the link can read the topic at the source, or keep and open the copy: chronik-server \
             link failover {name}"
        ));
    Failure::new(problem, Exit::Refused)
}

fn loss(mirror: &MirrorStatus) -> String {
    let name = escaped(&mirror.topic.name);
    match &mirror.topic.successor {
        Some(successor) => format!(
            "topic `{name}` loses all of its records for good, and copies the new topic `{}` of cluster {}",
            escaped(&successor.name),
            escaped(&successor.cluster_id)
        ),
        None => format!(
            "topic `{name}` loses all of its records, and copies those that the source has now; the others are lost for good"
        ),
    }
}

#[cfg(test)]
mod tests {
    use chronik_client::links::{LinkReport, LinkState, Phase, TopicState};
    use chronik_operations::links::merge;

    use super::*;

    fn is_refused(has_round: bool, of_link: Option<Cause>, of_topic: Cause, has_successor: bool) -> bool {
        let trouble = |cause: Cause| Trouble { cause: cause.into(), detail: String::new() };
        let link = LinkState { has_round, trouble: of_link.map(trouble), ..LinkState::default() };
        let topic = TopicState {
            phase: Phase::Paused.into(),
            trouble: Some(trouble(of_topic)),
            successor: has_successor.then(SourceTopic::default),
            ..TopicState::default()
        };
        let status =
            merge(vec![LinkReport { links: vec![link], topics: vec![topic], ..LinkReport::default() }], vec![]);
        objection(&status, &status.topics[0]).is_some()
    }

    #[test]
    fn a_copy_is_replaced_only_while_a_source_is_there() {
        assert!(!is_refused(true, None, Cause::Diverged, false));
        assert!(is_refused(false, None, Cause::Diverged, false));
        assert!(is_refused(true, Some(Cause::Unreachable), Cause::Diverged, false));
        assert!(is_refused(true, None, Cause::Unreadable, false));
        assert!(is_refused(true, None, Cause::SourceGone, false));
        assert!(!is_refused(true, None, Cause::SourceGone, true));
        assert!(is_refused(true, Some(Cause::Unreachable), Cause::SourceGone, true));
        assert!(is_refused(true, Some(Cause::OtherCluster), Cause::OtherCluster, false));
        assert!(!is_refused(true, Some(Cause::OtherCluster), Cause::OtherCluster, true));
    }
}
