//! `--timeout` of `cluster status`, which limits all of its rounds of questions together.

use std::time::Duration;

use chronik_client::Settings;
use chronik_config::{Code, Problem};
use chronik_operations::status::Target;

use super::gather::Found;
use super::speaker::Silence;
use crate::connection::Failure;
use crate::exit::Exit;

/// A node that hangs and a missing metadata leader each use up the wait for one answer. The status still has to be printed.
const WAITS: u32 = 4;

/// Asks the nodes, and fails if that takes longer than `limit`.
pub(super) async fn gather(
    targets: &[Target],
    mut settings: Settings,
    limit: Option<Duration>,
) -> Result<Result<Found, Vec<(Target, Silence)>>, Failure> {
    if let Some(limit) = limit {
        settings.total_timeout = limit / WAITS;
    }
    let gathering = Box::pin(super::gather::gather(targets, &settings));
    let Some(limit) = limit else { return Ok(gathering.await) };
    tokio::time::timeout(limit, gathering).await.map_err(|_| {
        let problem = Problem::error(Code::Unreachable, format!("the status was not complete after {limit:?}"))
            .why("the nodes answer too slowly for this --timeout")
            .fix("repeat the command with a longer --timeout, or without one");
        Failure::new(problem, Exit::Unreachable)
    })
}
