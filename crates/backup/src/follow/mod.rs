//! Writes the journal of a continuous backup: an entry for each change or heartbeat, and a base now and then (ADR 0077, 0082).
//!
//! The store has all progress. After any failure the writer reads the last entry again, and goes on from there.

mod ahead;
mod bases;
mod checks;
mod context;
mod definitions;
mod deletions;
mod drain;
mod fetch;
mod left_behind;
mod log_copy;
mod notes;
mod origin;
mod parts;
mod pinned_points;
mod round;

use std::convert::Infallible;
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use chronik_client::{ApiKey, Cluster, Topics};
use chronik_operations::old_kafka::{FETCH_BY_ID, serves};
use chronik_state::backup::writer::Writer;
use chronik_tier::backup::Repository;
use tokio::time::{Instant, sleep};

use crate::chain::Chain;
use crate::error::Error;
use crate::options::FollowOptions;
use crate::progress::Observer;
use bases::Bases;
use checks::Checks;
use context::Context;
pub use context::{GAP_SHOWN_MS, Monitor, State};
pub use notes::{Notebook, Notes};
use round::Rounds;

/// A point goes on without the answer to a request after this time.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// The longest pause after failures, and the time after which a stopped writer looks for a takeover.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(4);

/// Runs until it is dropped, and reports to `monitor`. Fails only at its start, if it cannot follow the cluster.
pub async fn run(
    options: &FollowOptions,
    cluster: &Cluster,
    repository: &Repository,
    monitor: &Monitor,
    observer: &dyn Observer,
) -> Result<Infallible, Error> {
    if crate::create::is_read_only_follower(cluster, observer).await? {
        return Err(Error::ReadOnlyFollower);
    }
    if !serves(cluster, ApiKey::Fetch, FETCH_BY_ID).await? {
        let what = "a journal needs topic IDs in fetches, which Kafka has from 3.1 on".to_owned();
        return Err(Error::Journal { what, fix: "use `chronik-server backup create`" });
    }
    let cluster_id = cluster.metadata(Topics::None).await?.cluster_id.unwrap_or_default();
    let mut writer = Writer::new(&cluster_id, options.term, RandomState::new().hash_one(0))
        .after_writers(options.known_writers.clone())
        .after_refusal(monitor.notebook().map_or(0, Notebook::refused_id));
    monitor.state.send_modify(|state| state.writer_id = Some(writer.id()));
    let quick = cluster.with_total_timeout(REQUEST_TIMEOUT);
    let context = Context {
        options,
        cluster,
        quick,
        cluster_id,
        repository,
        chain: Chain::new(repository),
        monitor,
        observer,
        began: Instant::now(),
    };
    loop {
        // A base ends with the right to write.
        let (bases, checks) = (Bases::default(), Checks::default());
        tokio::select! {
            () = Box::pin(write_until_refused(&context, Rounds::new(&context, &mut writer, &bases, &checks))) => {}
            never = Box::pin(bases.run(&context)) => match never {},
            never = Box::pin(checks.run(&context)) => match never {},
        }
        sleep(RETRY_PAUSE_MAX).await;
    }
}

async fn write_until_refused(context: &Context<'_>, mut rounds: Rounds<'_>) {
    let (interval, mut pause) = (Duration::from_millis(context.options.interval_ms as u64), RETRY_PAUSE);
    let mut due = Instant::now();
    loop {
        let ahead = Box::pin(rounds.read_ahead(due)).await;
        let began = Instant::now();
        due = match Box::pin(rounds.next(ahead)).await {
            Ok(has_backlog) => {
                pause = RETRY_PAUSE;
                if has_backlog { began } else { began + interval }
            }
            Err(error @ (Error::Journal { .. } | Error::BrokenJournal { .. })) => {
                return context.report_failure(&error, true);
            }
            Err(error) => {
                context.report_failure(&error, false);
                let due = Instant::now() + pause;
                pause = (2 * pause).min(RETRY_PAUSE_MAX);
                due
            }
        };
    }
}
