//! The note that a cluster has left its journal for another URL, so that no restore takes its end for the cluster's (ADR 0124).
//!
//! The note belongs to the last entry. Any further entry ends it, as after a return to this URL.

use chronik_state::backup::journal::Head;
use chronik_state::backup::liveness::takeover_watch_ms;
use chronik_tier::backup::Repository;
use chronik_units::text::harmless;
use chronik_units::time::rfc3339;

use crate::chain::Chain;
use crate::error::Error;

/// The note of a cluster that has gone on without a backup.
const NO_URL: &str = "none";
/// A node notes the time of the last point every few seconds.
const UNKNOWN_MS_MAX: i64 = 60_000;
const WATCHES_MAX: usize = 3;

/// The state of the journal at a cluster's former URL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Former {
    Noted,
    /// Another node writes it, or the original of which this cluster is a copy.
    Growing,
    /// Another cluster has taken it over, or has written it long after this one was copied.
    Taken,
    Missing,
}

/// Notes in `former` that the cluster goes on at `url`, if that journal is its own and has no writer.
///
/// An empty `url` stands for no backup. `known_ms` is the last time at which the node has known its cluster to write there.
pub async fn name(former: &Repository, cluster_id: &str, known_ms: Option<i64>, url: &str) -> Result<Former, Error> {
    let chain = Chain::new(former);
    // A request of a deposed metadata leader may arrive late.
    for _ in 0..WATCHES_MAX {
        match name_if_silent(&chain, cluster_id, known_ms, url).await? {
            Former::Growing => {}
            found => return Ok(found),
        }
    }
    Ok(Former::Growing)
}

async fn name_if_silent(
    chain: &Chain<'_>,
    cluster_id: &str,
    known_ms: Option<i64>,
    url: &str,
) -> Result<Former, Error> {
    let (number, last) = chain.last_readable().await?;
    let head = &last.entry.head;
    if number == 0 {
        return Ok(Former::Missing);
    }
    let unknown_ms = known_ms.map_or(0, |known_ms| head.exact_ms.saturating_sub(known_ms));
    if head.cluster_id != cluster_id || unknown_ms > UNKNOWN_MS_MAX.saturating_add(last.entry.interval_ms) {
        return Ok(Former::Taken);
    }
    if !head.is_last && !chain.stays_silent(number + 1, takeover_watch_ms(head, last.entry.interval_ms)).await? {
        return Ok(Former::Growing);
    }
    chain.journal.write_successor(head, if url.is_empty() { NO_URL } else { url }).await?;
    Ok(Former::Noted)
}

/// Returns the words for the move, if the cluster has left the journal after `last`.
pub(crate) async fn read(chain: &Chain<'_>, last: &Head) -> Result<Option<String>, Error> {
    let notes = chain.journal.read_successors(last).await?;
    let urls = Vec::from_iter(notes.iter().map(String::as_str).filter(|url| *url != NO_URL));
    let what = match urls[..] {
        _ if notes.is_empty() => return Ok(None),
        [] => "went on under a metadata leader without a backup".to_owned(),
        [url] => format!("moved its backup to {url}"),
        _ => format!("or copies of it moved the backup to {}", urls.join(" and ")),
    };
    Ok(Some(harmless(&format!("after {}, when the cluster {what}", rfc3339(last.time_ms)))))
}

/// Returns the last entry of a cluster that has left the journal, and a line for `Summary::lacks`.
pub(crate) async fn of_cluster(chain: &Chain<'_>, cluster_id: &str) -> Result<Option<(Head, String)>, Error> {
    let mut last = chain.last_readable().await?.1.entry.head;
    // A takeover brings no records: the note is at the last entry of the cluster itself.
    while last.cluster_id != cluster_id {
        let Some(seal) = last.seals.last().filter(|seal| (2..=last.number).contains(*seal)) else { return Ok(None) };
        let Some(before) = chain.try_read(seal - 1).await? else { return Ok(None) };
        last = before.entry.head;
    }
    let moved = if last.number > 0 { read(chain, &last).await? } else { None };
    Ok(moved.map(|moved| (last, format!("all changes {moved}"))))
}
