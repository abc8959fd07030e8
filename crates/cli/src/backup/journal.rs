//! `backup follow` and `take-over`, and the journal in `verify` and `list`.

use std::convert::Infallible;
use std::time::{Duration, Instant};

use chronik_backup::chain::{Chain, key_of};
use chronik_backup::follow::{self, Monitor, State};
use chronik_backup::verify::journal::Verdict;
use chronik_backup::{Error, FollowOptions, Observer, dispute, takeover};
use chronik_client::{Cluster, Topics};
use chronik_operations::backup_query::journal_status;
use chronik_state::backup::hold::HOLD_MS_MAX;
use chronik_tier::Operation;
use chronik_tier::backup::Repository;
use chronik_units::time::rfc3339;

use super::arguments::{FollowArguments, TakeOverArguments, VerifyArguments};
use super::report::Report;
use super::terminal::Terminal;
use crate::confirm::confirm;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::print;
use crate::text::escaped;

const MEMORY_BYTES: usize = 200 << 20;
const CHECK_INTERVAL_MS: i64 = 86_400_000;
/// Beyond one interval. A shorter time without an exact point, as in an election, is not reported.
const SHORTFALL_PATIENCE: Duration = Duration::from_secs(10);
const SHORTFALL_POLL: Duration = Duration::from_millis(250);
/// `verify` names so many damaged objects.
const SHOWN_MAX: usize = 100;
const REMOVE_CAUSE: &str = "remove that cause, then repeat the command. If the cluster has refused the user, grant the right, or leave \
                            that part out with --skip";

/// Follows until a signal, and then stores a last point.
pub(super) async fn follow(
    arguments: &FollowArguments,
    cluster: &Cluster,
    repository: &Repository,
) -> Result<Exit, Failure> {
    let failed = |what, fix| Err(Error::Journal { what, fix }.into());
    if journal_status(cluster).await.is_some_and(|status| status.url == repository.store.url()) {
        return failed("the cluster writes this journal itself".to_owned(), "choose another --store");
    }
    let options = FollowOptions {
        interval_ms: arguments.interval,
        base_interval_ms: arguments.base_interval,
        keep_ms: arguments.keep,
        hold_ms: arguments.hold.min(HOLD_MS_MAX),
        check_interval_ms: CHECK_INTERVAL_MS,
        memory_bytes: MEMORY_BYTES,
        skip: arguments.skip.clone(),
        term: 0,
        known_writers: Vec::new(),
        near: Vec::new(),
        has_restored: false,
        continues_restored: false,
        had_journal: false,
        has_paused: false,
    };
    let monitor = Monitor::default();
    let last_point = async {
        print::remark(&format!(
            "writing the journal to {}; Ctrl-C stores a last point and ends",
            escaped(repository.store.url())
        ));
        Terminal.interrupted().await;
        let flushed = tokio::time::timeout(cluster.settings().total_timeout, monitor.flush()).await;
        match flushed {
            Ok(flushed) => flushed.map_err(|failure| (failure, REMOVE_CAUSE)),
            Err(_) => Err(explain_delay(monitor.state())),
        }
    };
    tokio::select! {
        Err(error) = Box::pin(follow::run(&options, cluster, repository, &monitor, &Terminal)) => Err(error.into()),
        never = report_shortfalls(&monitor, Duration::from_millis(arguments.interval.unsigned_abs())) => match never {},
        reason = monitor.stopped() => failed(reason, "choose another --store, or run: chronik-server backup take-over"),
        flushed = last_point => match flushed {
            Ok(()) => {
                let State { shortfall, inexact_mirrors, lacks, damage, .. } = monitor.state();
                if let Some(damage) = damage {
                    return failed(format!("the last point cannot be restored: {damage}"), "repeat the command, which makes a new base");
                }
                Ok(Report::new("stopped").with_exactness(shortfall.or(inexact_mirrors)).with_lacks(lacks).conclude(arguments.common.output.output))
            }
            Err((reason, fix)) => failed(format!("the last point is not stored: {reason}"), fix),
        },
    }
}

/// Says when the points stay incomplete, and when that ends. No status of a cluster shows the journal of this command.
async fn report_shortfalls(monitor: &Monitor, interval: Duration) -> Infallible {
    let (mut settled, mut has_warned) = (Instant::now(), false);
    loop {
        tokio::time::sleep(SHORTFALL_POLL).await;
        let State { is_settled, shortfall, .. } = monitor.state();
        if is_settled {
            settled = Instant::now();
            if std::mem::take(&mut has_warned) {
                print::remark("the journal has caught up");
            }
        } else if let Some(reason) =
            shortfall.filter(|_| !has_warned && settled.elapsed() > SHORTFALL_PATIENCE + interval)
        {
            has_warned = true;
            print::remark(&format!("warning: the journal is behind: {}", escaped(&reason)));
        }
    }
}

/// Returns the reason why the last point has not come in time, and the remedy.
fn explain_delay(state: State) -> (String, &'static str) {
    // A failed base keeps no point from being stored while an earlier base serves.
    match state.failure.or(state.base_failure.filter(|_| state.newest_ms.is_none())) {
        Some(failure) => (failure, REMOVE_CAUSE),
        None => (
            state.shortfall.unwrap_or_else(|| "the store or a node has not answered in time".to_owned()),
            "repeat the command. If the cluster has refused the user, first grant the right",
        ),
    }
}

pub(super) async fn take_over(
    arguments: &TakeOverArguments,
    cluster: &Cluster,
    repository: &Repository,
) -> Result<Exit, Failure> {
    let owner = takeover::owner(repository, cluster).await?;
    let own = cluster.metadata(Topics::None).await?.cluster_id.unwrap_or_default();
    if !arguments.force {
        Box::pin(takeover::guard(repository, cluster, &Terminal)).await?;
    }
    let change = match &owner {
        Some(owner) => format!(
            "continue the journal of cluster {} with the present topics, and let its points expire",
            escaped(owner)
        ),
        None => "begin a new journal in place of the one that has disappeared".to_owned(),
    };
    confirm(cluster, &change, arguments.yes).await?;
    let seal = takeover::force(repository, &own).await?;
    takeover::until_noticed(repository, cluster).await;
    Ok(Report::new("taken over")
        .with("from", owner)
        .with("by", own)
        .with("seal", seal)
        .conclude(arguments.common.output.output))
}

pub(super) fn report_verdict(arguments: &VerifyArguments, verdict: Verdict) -> Exit {
    let Verdict { entries, backups, last_good, damage, gaps, earlier_gaps, unread_bytes } = verdict;
    let last_good_ms = last_good.as_ref().map(|point| point.point_ms);
    let result = match last_good_ms {
        _ if !damage.is_empty() => "damaged",
        _ if arguments.dry_run => "would be verified",
        Some(_) => "intact",
        None => "without a point",
    };
    let more = (earlier_gaps > 0).then(|| format!("and {earlier_gaps} more"));
    let gaps = gaps.iter().rev().map(|(time_ms, gap)| format!("{} {gap}", rfc3339(*time_ms)));
    let mut report = Report::new(result).with("point", last_good_ms.map(rfc3339));
    if let Some(point) = last_good {
        report = report.with_scope(&point).with_exactness(point.inexact);
    }
    let exit = report
        .with("entries", entries)
        .with("backups", backups)
        .with("gaps", Vec::from_iter(gaps.chain(more)))
        .with("damaged", Vec::from_iter(damage.iter().filter_map(key_of).take(SHOWN_MAX)))
        .planning(Operation::Get, unread_bytes.len() as u64, unread_bytes.iter().sum())
        .conclude(arguments.offline.common.output.output);
    match damage.into_iter().next() {
        Some(cause) => Failure::from(Error::BrokenJournal { cause, last_good_ms, is_expired: false }).print(),
        None if last_good_ms.is_none() => Exit::Incomplete,
        None => exit,
    }
}

/// Names the times between which the journal has points, if the store has one.
pub(super) async fn remark_on_points(repository: &Repository) -> Result<(), Error> {
    let chain = Chain::new(repository);
    let (last, first_ms) = chain.last_with_first_time().await?;
    if last.head.newest_number.is_some() {
        dispute::warn(repository, &Terminal).await?;
        let (owner, first, newest) = (escaped(&last.head.cluster_id), rfc3339(first_ms), rfc3339(last.head.newest_ms));
        print::remark(&format!("the journal of cluster {owner} has points from {first} to {newest}"));
    }
    Ok(())
}
