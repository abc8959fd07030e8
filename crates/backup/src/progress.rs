//! Shows bytes, rate and time left on standard error: one changing line on a terminal, a line every ten seconds elsewhere.

use std::cell::Cell;
use std::io::{IsTerminal, Write, stderr};
use std::time::{Duration, Instant};

use chronik_command::print;
use futures_util::future::LocalBoxFuture;

const CLEAR_LINE: &str = "\r\x1b[K";

#[derive(Default)]
pub(super) struct Progress {
    total_bytes: Cell<u64>,
    done_bytes: Cell<u64>,
}

impl Progress {
    /// Replaces a part of the expected total.
    pub(super) fn revise(&self, old_bytes: u64, new_bytes: u64) {
        self.total_bytes.update(|total| (total + new_bytes).saturating_sub(old_bytes));
    }

    pub(super) fn advance(&self, bytes: u64) {
        self.done_bytes.update(|done| done + bytes);
    }

    /// Shows the progress until `work` ends.
    pub(super) async fn during<T>(&self, mut work: LocalBoxFuture<'_, T>) -> T {
        let (began, is_terminal) = (Instant::now(), stderr().is_terminal());
        let (before, after, interval_ms) = if is_terminal { (CLEAR_LINE, "", 250) } else { ("", "\n", 10_000) };
        loop {
            let result = tokio::time::timeout(Duration::from_millis(interval_ms), &mut work).await;
            let _ =
                write!(stderr(), "{before}{}{}", self.line(began.elapsed()), if result.is_ok() { "\n" } else { after });
            if let Ok(result) = result {
                return result;
            }
        }
    }

    fn line(&self, elapsed: Duration) -> String {
        let done = self.done_bytes.get();
        let total = self.total_bytes.get().max(done);
        let rate = (done as f64 / elapsed.as_secs_f64().max(1e-3)) as u64;
        let left = match (total - done).checked_div(rate).filter(|_| done < total) {
            Some(seconds) => format!(", {}:{:02}:{:02} left", seconds / 3600, seconds / 60 % 60, seconds % 60),
            None => String::new(),
        };
        format!("{} of {}, {}/s{left}", print::bytes(done), print::bytes(total), print::bytes(rate))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_line_has_bytes_rate_and_time_left() {
        let progress = Progress::default();
        progress.revise(0, 900);
        assert_eq!(progress.line(Duration::ZERO), "0 B of 900 B, 0 B/s");
        progress.advance(100);
        assert_eq!(progress.line(Duration::from_secs(10)), "100 B of 900 B, 10 B/s, 0:01:20 left");
    }
}
