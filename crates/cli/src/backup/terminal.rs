//! Shows bytes, rate and time left on standard error: one changing line on a terminal, a line every ten seconds elsewhere.

use std::io::{IsTerminal, Write, stderr};
use std::time::Duration;

use chronik_backup::{Observer, Reading};
use futures_util::future::LocalBoxFuture;

use crate::interrupt::interrupted;
use crate::print;

const CLEAR_LINE: &str = "\r\x1b[K";

pub(super) struct Terminal;

impl Observer for Terminal {
    fn remark(&self, text: &str) {
        print::remark(text);
    }

    fn progress_interval(&self) -> Duration {
        Duration::from_millis(if stderr().is_terminal() { 250 } else { 10_000 })
    }

    fn progress(&self, reading: Reading, is_last: bool) {
        let (before, after) = if stderr().is_terminal() { (CLEAR_LINE, "") } else { ("", "\n") };
        let _ = write!(stderr(), "{before}{}{}", line(reading), if is_last { "\n" } else { after });
    }

    fn interrupted(&self) -> LocalBoxFuture<'_, ()> {
        Box::pin(async {
            if interrupted().await.is_err() {
                std::future::pending().await
            }
        })
    }
}

fn line(Reading { done_bytes: done, total_bytes, elapsed }: Reading) -> String {
    let total = total_bytes.max(done);
    let rate = (done as f64 / elapsed.as_secs_f64().max(1e-3)) as u64;
    let left = match (total - done).checked_div(rate).filter(|_| done < total) {
        Some(seconds) => format!(", {}:{:02}:{:02} left", seconds / 3600, seconds / 60 % 60, seconds % 60),
        None => String::new(),
    };
    format!("{} of {}, {}/s{left}", print::bytes(done), print::bytes(total), print::bytes(rate))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_line_has_bytes_rate_and_time_left() {
        let after = |done_bytes, elapsed| line(Reading { done_bytes, total_bytes: 900, elapsed });
        assert_eq!(after(0, Duration::ZERO), "0 B of 900 B, 0 B/s");
        assert_eq!(after(100, Duration::from_secs(10)), "100 B of 900 B, 10 B/s, 0:01:20 left");
    }
}
