//! Follows a change that the cluster carries out whether or not a command waits for it.

use std::time::Duration;

use tokio::time::sleep;

use crate::connection::Failure;
use crate::exit::Exit;
use crate::interrupt::interrupted;

/// A reading may ask all nodes, so the pause grows with long work.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// Repeats `is_done`, which reads and shows the progress, until it returns true, the timeout passes, or a signal arrives.
pub(crate) async fn until_done(
    timeout: Option<Duration>,
    mut is_done: impl AsyncFnMut() -> Result<bool, Failure>,
) -> Result<Exit, Failure> {
    let polling = async {
        let mut pause = PAUSE_MIN;
        while !is_done().await? {
            sleep(pause).await;
            pause = PAUSE_MAX.min(pause + pause / 8);
        }
        Ok(Exit::Done)
    };
    tokio::select! {
        // The signal handlers are installed before the first line of progress. A reading that fails by the same timeout
        // must not hide that the work goes on.
        biased;
        Ok(()) = interrupted() => Ok(Exit::Interrupted),
        () = sleep(timeout.unwrap_or_default()), if timeout.is_some() => Ok(Exit::StillRunning),
        outcome = polling => outcome,
    }
}
