//! Shows the progress on standard error: one updating line on a terminal, sparse lines elsewhere.

use std::collections::VecDeque;
use std::io::{IsTerminal, Write};
use std::time::{Duration, Instant};

use chronik_client::members::MemberReport;

use crate::print;
use crate::text::{counted, escaped};

/// The rate is the average over this time.
const RATE_WINDOW: Duration = Duration::from_secs(20);
const RATE_WINDOW_MIN: Duration = Duration::from_secs(1);
/// Without a terminal, the pause between two lines doubles from the first value to the second.
const LINE_PAUSE_MIN: Duration = Duration::from_secs(2);
const LINE_PAUSE_MAX: Duration = Duration::from_secs(60);
const ERASE_LINE: &str = "\r\u{1b}[K";
/// A wrapped line could not be erased.
const WRAP_OFF: &str = "\u{1b}[?7l";
const WRAP_ON: &str = "\u{1b}[?7h";

pub(crate) struct Progress {
    is_terminal: bool,
    /// The bytes that were left at each report, oldest first.
    samples: VecDeque<(Instant, u64)>,
    obstacles: Vec<String>,
    line: String,
    next_line_at: Instant,
    line_pause: Duration,
}

impl Progress {
    pub(crate) fn new() -> Progress {
        Progress {
            is_terminal: std::io::stderr().is_terminal() && std::env::var_os("TERM").is_none_or(|name| name != "dumb"),
            samples: VecDeque::new(),
            obstacles: Vec::new(),
            line: String::new(),
            next_line_at: Instant::now(),
            line_pause: LINE_PAUSE_MIN,
        }
    }

    pub(crate) fn show(&mut self, phase: &str, report: &MemberReport) {
        let now = Instant::now();
        self.erase();
        for obstacle in report.obstacles.iter().filter(|obstacle| !self.obstacles.contains(obstacle)) {
            print::remark(&format!("waiting: {}", escaped(obstacle)));
        }
        self.obstacles.clone_from(&report.obstacles);
        let mut line =
            if report.partitions_left == 0 { phase.to_owned() } else { format!("{phase}: {}", left(report)) };
        if let Some(rate) = self.measure(now, report.bytes_left) {
            line += &format!(", {}/s, about {}", print::bytes(rate), time_text(report.bytes_left.div_ceil(rate)));
        }
        if self.is_terminal {
            let _ = write!(std::io::stderr(), "{WRAP_OFF}{line}{WRAP_ON}");
        } else if now >= self.next_line_at && line != self.line {
            print::remark(&line);
            (self.line, self.next_line_at) = (line, now + self.line_pause);
            self.line_pause = LINE_PAUSE_MAX.min(2 * self.line_pause);
        }
    }

    /// Returns the bytes per second by which the remaining work shrinks, if it does.
    fn measure(&mut self, now: Instant, bytes_left: u64) -> Option<u64> {
        // A new plan adds work, and the samples from before it say nothing about the rate.
        let is_stale = |&(at, bytes): &(Instant, u64)| now - at > RATE_WINDOW || bytes < bytes_left;
        while self.samples.front().is_some_and(is_stale) {
            self.samples.pop_front();
        }
        self.samples.push_back((now, bytes_left));
        let (since, bytes) = self.samples.front().filter(|(at, _)| now - *at >= RATE_WINDOW_MIN)?;
        let rate = ((bytes - bytes_left) as f64 / (now - *since).as_secs_f64()) as u64;
        (rate > 0 && bytes_left > 0).then_some(rate)
    }

    fn erase(&self) {
        if self.is_terminal {
            let _ = write!(std::io::stderr(), "{ERASE_LINE}");
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.erase();
    }
}

/// Returns the remaining work, such as `3 of 8 partitions and 1.5 GiB left`.
pub(super) fn left(report: &MemberReport) -> String {
    let all = counted(report.partitions_done.saturating_add(report.partitions_left) as usize, "partition");
    format!("{} of {all} and {} left", report.partitions_left, print::bytes(report.bytes_left))
}

pub(super) fn time_text(seconds: u64) -> String {
    match seconds {
        0..120 => format!("{} s", seconds.max(1)),
        120..7200 => format!("{} min", seconds / 60),
        _ => format!("{} h {} min", seconds / 3600, seconds % 3600 / 60),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_starts_again_when_work_is_added() {
        let (mut progress, start) = (Progress::new(), Instant::now());
        let samples = [(0, 1000), (2, 800), (3, 5000), (4, 4000), (60, 4000), (62, 4000)];
        let rates = samples.map(|(second, bytes)| progress.measure(start + Duration::from_secs(second), bytes));
        assert_eq!(rates, [None, Some(100), None, Some(1000), None, None]);
    }
}
