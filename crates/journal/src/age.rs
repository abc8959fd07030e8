//! Keeps the age of the backup on every node and on its disk, so that a new writer knows it while the store does not answer.
//! The same requests tell the node which writers belong to its cluster, that the cluster has a journal, and that it runs without.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use chronik_client::Cluster;
use chronik_log::mark::{BACKED_UP, JOURNAL_AT};
use chronik_runtime::clock::now_ms;
use tokio::time::sleep;
use tracing::debug;

use crate::former;
use crate::journal::{Journal, paused, url_hash};

const ASK_EVERY: Duration = Duration::from_secs(2);
/// The writer's own node looks for its first point so often.
const FIRST_POINT_POLL: Duration = Duration::from_millis(50);
/// The file is written when the time has moved so far. An older file only overstates the age.
const WRITE_AFTER_MS: u64 = 5_000;

pub(crate) async fn keep(journal: &Journal, cluster: &Cluster) -> Infallible {
    let mut written_ms = *journal.covered_ms.lock();
    let mut is_place_written = *journal.had_journal.lock() && !*journal.has_paused.lock();
    let (url, mut began) = (journal.config.store.location.to_string(), Instant::now());
    let mut is_remembered = false;
    loop {
        let answer = journal.writers_status(cluster).await;
        // A leader without this journal knows of no pause, so the node that writes next reports it.
        if answer.as_ref().is_some_and(|status| status.url != url) && *journal.had_journal.lock() {
            (began, is_place_written) = (Instant::now(), false);
            let was_paused = std::mem::replace(&mut *journal.has_paused.lock(), true);
            if !was_paused {
                write_place(journal, paused(url_hash(&url))).await;
            }
        }
        let status = answer.unwrap_or_default();
        journal.note_writer(status.writer_id);
        let has_point = status.point_ms.or(status.newest_ms).is_some();
        if has_point && !is_remembered && status.url == url {
            is_remembered = former::remember(journal).await;
        }
        if has_point && !is_place_written && status.url == url {
            *journal.had_journal.lock() = true;
            // The gap of a pause is stored with the first point after it.
            let is_recent = status.lag_ms.is_some_and(|lag_ms| lag_ms < began.elapsed().as_millis() as i64);
            if is_recent || !*journal.has_paused.lock() {
                *journal.has_paused.lock() = false;
                is_place_written = write_place(journal, url_hash(&status.url)).await;
            }
        }
        if let Some(age_ms) = status.lag_ms.or(status.uncovered_ms) {
            let covered_ms = now_ms().saturating_sub(age_ms);
            *journal.covered_ms.lock() = Some(covered_ms);
            if written_ms.is_none_or(|written_ms| written_ms.abs_diff(covered_ms) >= WRITE_AFTER_MS) {
                let (storage, config) = (Arc::clone(&journal.node.storage), Arc::clone(&journal.node.config));
                match tokio::task::spawn_blocking(move || BACKED_UP.leave(storage.disk(), &config.data_dir, covered_ms))
                    .await
                {
                    Ok(Ok(())) => written_ms = Some(covered_ms),
                    failed => debug!("the age of the backup is not on disk: {failed:?}"),
                }
            }
        }
        let is_new = !*journal.had_journal.lock() || *journal.has_paused.lock();
        let awaits_point = is_new && !status.is_stopped && journal.other_leader().is_none();
        sleep(if awaits_point { FIRST_POINT_POLL } else { ASK_EVERY }).await;
    }
}

/// Returns whether the mark is on disk.
async fn write_place(journal: &Journal, hash: i64) -> bool {
    let (storage, config) = (Arc::clone(&journal.node.storage), Arc::clone(&journal.node.config));
    let written = tokio::task::spawn_blocking(move || JOURNAL_AT.leave(storage.disk(), &config.data_dir, hash)).await;
    if !matches!(written, Ok(Ok(()))) {
        debug!("the place of the journal is not on disk: {written:?}");
    }
    matches!(written, Ok(Ok(())))
}
