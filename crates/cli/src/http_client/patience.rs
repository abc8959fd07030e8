//! Decides how long a client waits for a server that limits its rate of requests, or is briefly unavailable.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant, SystemTime};

/// The pause if the server names none, and the shortest one.
const PAUSE_MIN: Duration = Duration::from_millis(250);
const BACKOFF_MAX: Duration = Duration::from_secs(8);

/// All requests of a client share it, so that one of them does not give up while the others use the server's allowance.
pub(super) struct Patience {
    limit: Duration,
    served_at: Mutex<Instant>,
}

impl Patience {
    /// `limit` is the longest time in which the server serves no request.
    pub(super) fn new(limit: Duration, now: Instant) -> Patience {
        Patience { limit, served_at: Mutex::new(now) }
    }

    /// Returns the pause before a request is repeated, or none if this response is final.
    pub(super) fn pause(&self, status: u16, retry_after: Option<Duration>, now: Instant) -> Option<Duration> {
        let mut served_at = self.served_at.lock().unwrap_or_else(PoisonError::into_inner);
        if !matches!(status, 429 | 502..=504) {
            *served_at = now;
            return None;
        }
        let waited = now.saturating_duration_since(*served_at);
        let pause = retry_after.unwrap_or(waited.min(BACKOFF_MAX)).max(PAUSE_MIN);
        (waited.saturating_add(pause) <= self.limit).then_some(pause)
    }
}

/// Parses `Retry-After`: seconds or a date (RFC 9110, section 10.2.3).
pub(super) fn parse_retry_after(text: &str, now: SystemTime) -> Option<Duration> {
    match text.parse() {
        Ok(seconds) => Duration::try_from_secs_f64(seconds).ok(),
        Err(_) => httpdate::parse_http_date(text).ok()?.duration_since(now).ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_waits_as_long_as_any_request_is_served() {
        let (start, seconds) = (Instant::now(), Duration::from_secs);
        let patience = Patience::new(seconds(60), start);
        let pause = |status, asked: Option<u64>, at| patience.pause(status, asked.map(seconds), start + seconds(at));
        assert_eq!([0, 2, 30].map(|at| pause(429, None, at)), [PAUSE_MIN, seconds(2), BACKOFF_MAX].map(Some));
        assert_eq!(pause(503, Some(20), 40), Some(seconds(20)));
        assert_eq!([pause(429, Some(20), 41), pause(429, Some(u64::MAX), 41)], [None, None]);
        assert_eq!([pause(404, None, 41), pause(429, Some(20), 41)], [None, Some(seconds(20))]);
    }

    #[test]
    fn retry_after_is_seconds_or_a_date() {
        let ms = |text| parse_retry_after(text, SystemTime::UNIX_EPOCH).map(|pause| pause.as_millis());
        assert_eq!(["3", "0.5", "Thu, 01 Jan 1970 00:00:07 GMT"].map(ms), [3000, 500, 7000].map(Some));
        assert_eq!(["-1", "soon", "inf"].map(ms), [None; 3]);
    }
}
