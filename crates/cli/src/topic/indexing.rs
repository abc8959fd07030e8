//! The progress of the search index, after `topic set` has enabled it.

use std::io::{IsTerminal, Write};
use std::time::{Duration, Instant};

use super::words::TopicConfig;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::follow::until_done;
use crate::http_client::{HttpClient, Method, segment};
use crate::print;
use crate::text::listed;

/// The pause between two lines without a terminal.
const LINE_PAUSE: Duration = Duration::from_secs(5);
const ERASE_LINE: &str = "\r\u{1b}[K";

/// The sums over some topics.
#[derive(Default)]
struct Progress {
    records: u64,
    indexed_records: u64,
    size_bytes: u64,
    /// Whether a leader has not answered, or a node does not know of the change yet.
    is_uncertain: bool,
}

pub(super) fn is_enabled_by(configs: &[TopicConfig]) -> bool {
    configs.iter().any(|config| config.name == "chronik.search.enable" && config.value.eq_ignore_ascii_case("true"))
}

pub(super) fn has_terminal() -> bool {
    std::io::stderr().is_terminal()
}

/// Shows the progress until the index has as many records as the topics have now.
pub(super) async fn watch(client: &HttpClient, topics: &[&str], timeout: Option<Duration>) -> Result<Exit, Failure> {
    let name = listed("topic", topics);
    let (mut progress, mut goal, mut next_line_at) = (Progress::default(), u64::MAX, Instant::now());
    let is_done = async || {
        progress = read(client, topics).await?;
        // Producers add records meanwhile, and retention removes some.
        if !progress.is_uncertain {
            goal = goal.min(progress.records);
            if progress.indexed_records >= goal {
                return Ok(true);
            }
        }
        let (done, all) = (progress.indexed_records, goal.min(progress.records));
        let line = format!(
            "indexing: {} %, {done} of {all} records",
            u128::from(done.min(all)) * 100 / u128::from(all.max(1))
        );
        if has_terminal() {
            let _ = write!(std::io::stderr(), "{ERASE_LINE}{line} (Ctrl-C stops only this display)");
        } else if Instant::now() >= next_line_at {
            print::remark(&format!("{line} of {name}"));
            next_line_at = Instant::now() + LINE_PAUSE;
        }
        Ok(false)
    };
    let ended = until_done(timeout, is_done).await;
    if has_terminal() {
        let _ = write!(std::io::stderr(), "{ERASE_LINE}");
    }
    let Progress { indexed_records, size_bytes, .. } = progress;
    ended.inspect(|exit| match exit {
        Exit::Done => {
            print::remark(&format!("indexed {name}: {indexed_records} records, in {}", print::bytes(size_bytes)))
        }
        _ => print::remark("the nodes go on indexing; until they have finished, a search scans the rest"),
    })
}

async fn read(client: &HttpClient, topics: &[&str]) -> Result<Progress, Failure> {
    let mut sum = Progress::default();
    for topic in topics {
        let index = client.call(Method::GET, &format!("/api/v1/topics/{}/index", segment(topic)), None).await?;
        let number = |key: &str| index[key].as_u64().unwrap_or_default();
        sum.records += number("records");
        sum.indexed_records += number("indexed_records");
        sum.size_bytes += number("size_bytes");
        sum.is_uncertain |= index["complete"] != true || index["is_enabled"] != true;
    }
    Ok(sum)
}
