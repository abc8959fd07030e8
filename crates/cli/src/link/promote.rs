//! `link promote`: begins promotions and waits for them. The cluster does the work whether or not a command follows it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use chronik_client::links::{Action, Cause, Phase};
use chronik_client::{Cluster, Topics};
use chronik_config::{Code, Problem};
use chronik_operations::links::{LinksStatus, MirrorStatus, gather, is_mirror, way_out};
use chronik_state::metadata::topic_name::CONSUMER_OFFSETS;
use tokio::time::Instant;

use super::arguments::PromoteArguments;
use super::change::{self, Words};
use super::{expiry, full_teams, remarks, unwritable};
use crate::connection::Failure;
use crate::exit::Exit;
use crate::follow::until_done;
use crate::listing::Changed;
use crate::print;
use crate::text::{counted, escaped, listed};

const WORDS: Words =
    Words { verb: "promote", changed: "promoting", dry_run: "would be promoted", unchanged: "promoting" };
/// The least time between two reports of obstacles.
const REPORT_EVERY: Duration = Duration::from_secs(2);
/// The topics of one report.
const REPORTED_MAX: usize = 10;
/// The failed readings of the status in a row that end the wait.
const FAILURES_MAX: u32 = 3;

/// A promotion that has not ended.
struct Pending<'a> {
    /// The topic before the command.
    before: &'a MirrorStatus,
    row: &'a mut Changed,
    obstacle: Option<String>,
}

pub(super) async fn run(arguments: &PromoteArguments, cluster: &Cluster) -> Result<Exit, Failure> {
    let (change, began) = (&arguments.change, Instant::now());
    let mut status = gather(cluster).await?;
    let topics = change::mirrors_and_opened(change, &status)?.topics;
    if !arguments.despite_problems {
        refuse_stuck_mirrors(&topics)?;
        refuse_unwritable(cluster, &status, &topics).await?;
        refuse_uncopied_groups(&topics)?;
        refuse_full_teams(cluster, &topics).await?;
    }
    if !arguments.keep_group_offsets {
        refuse_group_conflicts(&topics)?;
    }
    expiry::warn(cluster, &Vec::from_iter(topics.iter().filter(|mirror| is_mirror(mirror.topic.phase())))).await;
    let mut changed = change::send(cluster, (Action::Promote, &WORDS), &topics, |_| None, change.dry_run).await;
    let mut pending = Vec::new();
    for (before, row) in topics.iter().zip(&mut changed).filter(|(_, (_, result))| result.is_ok()) {
        match before.topic.phase() {
            phase if is_mirror(phase) => pending.push(Pending { before, row, obstacle: obstacle(before) }),
            Phase::FailedOver => row.1 = Ok("already open by a failover"),
            _ => row.1 = Ok("already promoted"),
        }
    }
    if change.dry_run || arguments.no_wait {
        report(&pending).iter().for_each(|line| print::remark(line));
        changed.extend(remarks::left_behind(change, &status, &topics));
        return Ok(change::finish(change, changed));
    }
    cluster.lift_deadline();
    let timeout = change.connection.brokers.timeout.map(|timeout| timeout.saturating_sub(began.elapsed()));
    let ended = follow(cluster, &mut pending, &mut status, timeout).await;
    if !pending.is_empty() {
        report(&pending).iter().for_each(|line| print::remark(line));
        print::remark(&format!(
            "the cluster continues the promotion of {}. `chronik-server link status` shows it, and `chronik-server link \
             resume` cancels it",
            counted(pending.len(), "topic")
        ));
    }
    for promotion in pending {
        promotion.row.0["obstacle"] = promotion.obstacle.into();
    }
    changed.extend(remarks::left_behind(change, &status, &topics));
    let exits = [change::finish(change, changed), judge(&topics, &status, arguments)];
    Ok([ended?].into_iter().chain(exits).find(|exit| *exit != Exit::Done).unwrap_or(Exit::Done))
}

/// Fails before the source is closed, if a promotion could not end without an operator.
fn refuse_stuck_mirrors(topics: &[MirrorStatus]) -> Result<(), Failure> {
    let lines: Vec<String> = topics.iter().filter_map(lasting_trouble).collect();
    let what = format!("{} cannot catch up", counted(lines.len(), "mirror"));
    refuse_if_any(
        &lines,
        &what,
        "solve the problems that chronik-server link status shows, or name only the other topics",
    )
}

/// Fails before the source is closed, if a mirror could not take records, or this cluster the offsets of groups.
async fn refuse_unwritable(cluster: &Cluster, status: &LinksStatus, topics: &[MirrorStatus]) -> Result<(), Failure> {
    let waiting = topics
        .iter()
        .map(|mirror| &mirror.topic)
        .filter(|topic| matches!(topic.phase(), Phase::Copying | Phase::Paused));
    let mut names = Vec::from_iter(waiting.map(|topic| topic.name.as_str()));
    let copies_groups = status.links.iter().any(|link| link.scope.as_ref().is_none_or(|scope| scope.has_groups));
    names.extend((copies_groups && !names.is_empty()).then_some(CONSUMER_OFFSETS));
    let known = cluster.metadata(Topics::All).await?.topics;
    let lacks_leader =
        |name: &&str| known.get(*name).is_some_and(|topic| topic.partitions.iter().any(|it| it.leader.is_none()));
    let (leaderless, others): (Vec<_>, Vec<_>) = names.into_iter().partition(lacks_leader);
    let describe = |name| format!("topic `{}` has a partition without a leader", escaped(name));
    let mut lines = Vec::from_iter(leaderless.into_iter().map(describe));
    lines.extend(unwritable::find(cluster, &others, Duration::MAX).await);
    refuse_if_any(
        &lines,
        "this cluster cannot take all records and offsets",
        "solve the problems that chronik-server cluster status shows",
    )
}

/// Fails before the source is closed, if this cluster has refused the offsets of a group in the link's last round.
fn refuse_uncopied_groups(topics: &[MirrorStatus]) -> Result<(), Failure> {
    let copying: Vec<&MirrorStatus> = topics.iter().filter(|mirror| mirror.topic.phase() == Phase::Copying).collect();
    if !remarks::print_all(&copying, "problem", |remarks| &remarks.omissions) {
        return Ok(());
    }
    Err(refusal(
        "this cluster refuses the offsets of groups",
        "remove the reason, such as max.groups in chronik-server team list, or delete the groups at the source. Then wait \
         for the link's sync_interval",
    ))
}

/// Fails before the source is closed, if a topic would open and accept no records.
async fn refuse_full_teams(cluster: &Cluster, topics: &[MirrorStatus]) -> Result<(), Failure> {
    let waiting: Vec<&MirrorStatus> =
        topics.iter().filter(|mirror| matches!(mirror.topic.phase(), Phase::Copying | Phase::Paused)).collect();
    let lines = full_teams::find(cluster, &waiting).await;
    let what = format!("{} would accept no records", counted(lines.len(), "topic"));
    refuse_if_any(&lines, &what, "make room in the teams (chronik-server team list), or name only the other topics")
}

/// Prints the obstacles in `lines`, and fails if there is one.
fn refuse_if_any(lines: &[String], what: &str, fix: &str) -> Result<(), Failure> {
    lines.iter().take(REPORTED_MAX).for_each(|line| print::remark(line));
    if lines.is_empty() { Ok(()) } else { Err(refusal(what, fix)) }
}

fn refusal(what: &str, fix: &str) -> Failure {
    let problem = Problem::error(Code::SafetyCheck, format!("{what}; nothing was promoted"))
        .why("the promotion would close the source, so neither cluster would accept records")
        .fix(fix);
    Failure::new(problem, Exit::Refused)
}

/// Describes a trouble that does not end by itself, unless the promotion has begun already.
fn lasting_trouble(mirror: &MirrorStatus) -> Option<String> {
    let topic = &mirror.topic;
    if !matches!(topic.phase(), Phase::Copying | Phase::Paused) {
        return None;
    }
    // The worst trouble may be a passing one, and hide another.
    let of_partitions = topic.partitions.iter().filter_map(|partition| partition.trouble.as_ref());
    let mut troubles = mirror.trouble.iter().chain(&topic.trouble).chain(of_partitions);
    let trouble = troubles.find(|trouble| {
        !matches!(
            trouble.cause(),
            Cause::Unreachable | Cause::OpenTransaction | Cause::Reversible | Cause::SourceClosed
        )
    })?;
    let (state, fix) = (trouble.cause().name(), way_out(trouble.cause(), &topic.name));
    Some(format!("topic `{}` is {state}: {}; fix: {fix}", escaped(&topic.name), escaped(&trouble.detail)))
}

/// Fails before the source is closed, if the link's last round has found such a group.
fn refuse_group_conflicts(topics: &[MirrorStatus]) -> Result<(), Failure> {
    let copying: Vec<&MirrorStatus> = topics.iter().filter(|mirror| mirror.topic.phase() == Phase::Copying).collect();
    if !remarks::print_all(&copying, "conflict", |remarks| &remarks.group_conflicts) {
        return Ok(());
    }
    let problem = Problem::error(Code::SafetyCheck, "groups may skip or repeat records; nothing was promoted")
        .why("the link does not replace an offset that a client has committed here, and deletes none")
        .fix(
            "to take a group's offsets from the source, stop its members here, run chronik-server group delete GROUP --topic \
             TOPIC, and wait for the link's sync_interval. To keep the offsets of this cluster, add --keep-group-offsets",
        );
    Err(Failure::new(problem, Exit::Refused))
}

/// Prints the remarks on the topics that have opened since `before`, and returns their verdict. A topic that the command names counts
/// also if it had opened before, as after a timeout of the first command.
fn judge(before: &[MirrorStatus], now: &LinksStatus, arguments: &PromoteArguments) -> Exit {
    let mirrors = before.iter().map(|mirror| &mirror.topic).filter(|topic| {
        is_mirror(topic.phase()) || (topic.remarks.is_some() && arguments.change.topics.contains(&topic.name))
    });
    let ids: BTreeSet<&Vec<u8>> = mirrors.map(|topic| &topic.topic_id).collect();
    let is_promoted = |now: &&MirrorStatus| now.topic.phase() == Phase::Promoted && ids.contains(&now.topic.topic_id);
    let promoted: Vec<&MirrorStatus> = now.topics.iter().filter(is_promoted).collect();
    remarks::print_all(&promoted, "note", |remarks| &remarks.notes);
    let has_omissions = remarks::print_all(&promoted, "warning", |remarks| &remarks.omissions);
    let has_conflicts = remarks::print_all(&promoted, "conflict", |remarks| &remarks.group_conflicts);
    let unknown = promoted.iter().map(|now| &now.topic).filter(|topic| topic.remarks.is_none());
    let unknown: Vec<&str> = unknown.map(|topic| topic.name.as_str()).collect();
    let problem = if has_conflicts && !arguments.keep_group_offsets {
        Problem::error(Code::SafetyCheck, "the topics are open, but groups may skip or repeat records")
            .fix("set their offsets before you start their consumers: chronik-server group reset")
    } else if has_omissions {
        Problem::error(Code::SafetyCheck, "the topics are open, but their clients may lack ACLs or quotas")
            .fix("check chronik-server acl list and quota list before you start the clients")
    } else if !unknown.is_empty() {
        let what = format!("the topics are open, but no node reports on the groups of {}", listed("topic", &unknown));
        Problem::error(Code::SafetyCheck, what)
            .why("the metadata leader has changed, or runs version 0.11")
            .fix("compare them before you start the consumers: chronik-server link verify")
    } else {
        return Exit::Done;
    };
    Failure::new(problem, Exit::Incomplete).print()
}

/// Waits until `pending` is empty. Each promotion leaves it with its result in its row. `status` is the last reading.
async fn follow(
    cluster: &Cluster,
    pending: &mut Vec<Pending<'_>>,
    status: &mut LinksStatus,
    timeout: Option<Duration>,
) -> Result<Exit, Failure> {
    if pending.is_empty() {
        return Ok(Exit::Done);
    }
    let (mut failures, mut reported, mut reported_at) = (0, Vec::new(), Instant::now());
    let is_done = async || {
        *status = match gather(cluster).await {
            Ok(status) => status,
            Err(error) if error.is_denied() || failures + 1 == FAILURES_MAX => return Err(error.into()),
            Err(_) => {
                failures += 1;
                return Ok(false);
            }
        };
        failures = 0;
        let by_id: BTreeMap<&[u8], _> = status.topics.iter().map(|now| (&now.topic.topic_id[..], now)).collect();
        pending.retain_mut(|promotion| {
            let now = by_id.get(&promotion.before.topic.topic_id[..]).copied();
            promotion.obstacle = now.and_then(obstacle);
            end(promotion.before, now).map(|result| promotion.row.1 = result).is_none()
        });
        let lines = report(pending);
        if lines != reported && reported_at.elapsed() >= REPORT_EVERY {
            lines.iter().for_each(|line| print::remark(line));
            (reported, reported_at) = (lines, Instant::now());
        }
        Ok(pending.is_empty())
    };
    until_done(timeout, is_done).await
}

/// Returns the result of a promotion, if it has ended.
fn end(before: &MirrorStatus, now: Option<&MirrorStatus>) -> Option<Result<&'static str, Failure>> {
    let why = match now.map(|now| (now.topic.phase(), now.topic.since_ms)) {
        Some((Phase::Promoted, _)) => return Some(Ok("promoted")),
        Some((Phase::Promoting, _)) => return None,
        // The nodes that have answered do not know of the command yet.
        Some(stage) if stage == (before.topic.phase(), before.topic.since_ms) => return None,
        Some((Phase::FailedOver, _)) => "a failover has opened it, so it may lack records",
        Some(_) => "another command has cancelled the promotion",
        None => "another command has deleted or replaced the topic",
    };
    let what = format!("topic `{}` was not promoted: {why}", escaped(&before.topic.name));
    let problem = Problem::error(Code::Refused, what).fix("look at its state: chronik-server link status");
    Some(Err(Failure::new(problem, Exit::Failed)))
}

fn obstacle(mirror: &MirrorStatus) -> Option<String> {
    let trouble = mirror.trouble.as_ref().filter(|_| mirror.is_problem()).map(|trouble| {
        format!("{}: {}; fix: {}", mirror.state, escaped(&trouble.detail), way_out(trouble.cause(), &mirror.topic.name))
    });
    let obstacle = Some(escaped(&mirror.topic.obstacle)).filter(|text| !text.is_empty());
    obstacle.into_iter().chain(trouble).reduce(|obstacle, trouble| format!("{obstacle}. {trouble}"))
}

fn report(pending: &[Pending<'_>]) -> Vec<String> {
    let line = |promotion: &Pending<'_>| {
        Some(format!("topic `{}` waits: {}", escaped(&promotion.before.topic.name), promotion.obstacle.as_ref()?))
    };
    let mut lines: Vec<String> = pending.iter().filter_map(line).collect();
    if lines.len() > REPORTED_MAX {
        let more = lines.split_off(REPORTED_MAX).len();
        lines.push(format!("and {}", counted(more, "more topic")));
    }
    lines
}

#[cfg(test)]
mod tests {
    use chronik_client::links::{LinkReport, TopicState};
    use chronik_operations::links::merge;

    use super::*;

    fn mirror(phase: Phase, since_ms: i64) -> MirrorStatus {
        let topics = vec![TopicState { phase: phase.into(), since_ms, ..TopicState::default() }];
        merge(vec![LinkReport { topics, ..LinkReport::default() }], vec![]).topics.remove(0)
    }

    #[test]
    fn only_a_promotion_is_a_success_and_an_old_view_is_no_cancellation() {
        let before = mirror(Phase::Copying, 1);
        let succeeds = |phase, since_ms| end(&before, Some(&mirror(phase, since_ms))).map(|result| result.is_ok());
        assert_eq!(succeeds(Phase::Copying, 1), None);
        assert_eq!(succeeds(Phase::Promoting, 2), None);
        assert_eq!(succeeds(Phase::Promoted, 3), Some(true));
        assert_eq!(succeeds(Phase::Copying, 3), Some(false));
        assert_eq!(succeeds(Phase::FailedOver, 3), Some(false));
        assert!(end(&before, None).is_some_and(|result| result.is_err()));
    }
}
