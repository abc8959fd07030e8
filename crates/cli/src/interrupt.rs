//! The signals that ask a command to end: Ctrl-C, SIGTERM, and the SIGHUP of a closed terminal.

use std::future::pending;
use std::io;

use tokio::signal::unix::{SignalKind, signal};

use crate::hangup;

/// Waits for one of these signals. SIGHUP stays without effect under `nohup`. After the first call these signals no longer end the
/// process by themselves.
pub(crate) async fn interrupted() -> io::Result<()> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut hangup = if hangup::is_ignored() { None } else { Some(signal(SignalKind::hangup())?) };
    let hung_up = async {
        match &mut hangup {
            Some(hangup) => hangup.recv().await,
            None => pending().await,
        }
    };
    tokio::select! {
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
        _ = hung_up => {}
    }
    Ok(())
}
