//! Keeps the writer's notes on the disk, by which a later writer tells this disk from an older copy of it (ADR 0082).

use std::convert::Infallible;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use chronik_backup::follow::Notes;
use chronik_log::Storage;
use chronik_log::mark::{JOURNAL_NOTE, JOURNAL_REFUSED};
use tokio::time::sleep;
use tracing::debug;

use crate::journal::Journal;

const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// One write at a time, so that a slow one cannot replace a later note.
pub(crate) async fn keep(journal: &Journal) -> Infallible {
    let Some(notebook) = journal.monitor.notebook() else { match std::future::pending::<Infallible>().await {} };
    loop {
        let (kept, wanted) = notebook.until_changed().await;
        let (storage, config) = (Arc::clone(&journal.node.storage), Arc::clone(&journal.node.config));
        match tokio::task::spawn_blocking(move || write(&storage, &config.data_dir, kept, wanted)).await {
            Ok(Ok(())) => notebook.on_durable(wanted),
            failed => {
                debug!("the note of the journal's writer is not on disk: {failed:?}");
                sleep(RETRY_PAUSE).await;
            }
        }
    }
}

fn write(storage: &Storage, data_dir: &Path, kept: Notes, wanted: Notes) -> io::Result<()> {
    if wanted.refused_id != kept.refused_id {
        JOURNAL_REFUSED.leave(storage.disk(), data_dir, wanted.refused_id as i64)?;
    }
    match wanted.note {
        Some(note) if wanted.note != kept.note => JOURNAL_NOTE.leave(storage.disk(), data_dir, note.0 as i64),
        _ => Ok(()),
    }
}
