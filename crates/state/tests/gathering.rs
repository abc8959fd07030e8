//! Streaming producers and the commits that wait for their requests.

use chronik_state::disk::commits::STREAMING_BYTES_MIN;
use chronik_state::disk::gathering::{Gathering, Request, WAIT_US_MAX};

const BATCH_BYTES: u64 = 100 << 10;

/// A write-ahead log whose commits take a millisecond.
#[derive(Default)]
struct Log {
    gathering: Gathering,
    appended_bytes: u64,
    written_bytes: u64,
    committed_bytes: u64,
    now_us: u64,
}

impl Log {
    fn append(&mut self, bytes: u64) -> Request {
        self.appended_bytes += bytes;
        self.gathering.request(self.unwritten_bytes(), (1..STREAMING_BYTES_MIN).contains(&bytes))
    }

    fn unwritten_bytes(&self) -> u64 {
        self.appended_bytes - self.written_bytes
    }

    fn begin_commit(&mut self) -> bool {
        self.committed_bytes = self.unwritten_bytes();
        self.gathering.begin(self.now_us)
    }

    fn write(&mut self) {
        self.now_us += 1_000;
        self.written_bytes += self.committed_bytes;
    }

    fn report_commit(&mut self) {
        self.gathering.end_commit(self.committed_bytes, self.unwritten_bytes(), self.now_us);
    }

    /// Commits two batches, after which the producer sends two more in time, or late. Returns whether the commit has gathered.
    fn cycle(&mut self, is_in_time: bool) -> bool {
        self.append(2 * BATCH_BYTES - self.unwritten_bytes());
        let gathers = self.begin_commit();
        self.write();
        if gathers {
            self.report_commit();
            if is_in_time {
                self.append(BATCH_BYTES);
                self.append(BATCH_BYTES);
            } else {
                self.now_us += WAIT_US_MAX;
            }
            self.gathering.end(self.now_us);
        }
        gathers
    }
}

fn committing(bytes: u64) -> Log {
    let mut log = Log::default();
    assert_eq!(log.append(bytes), Request::Refused);
    assert!(log.begin_commit());
    log
}

#[test]
fn a_straggler_joins_the_next_requests_of_its_producer() {
    let mut log = committing(3 * BATCH_BYTES);
    assert_eq!(log.append(BATCH_BYTES), Request::Deferred);
    assert!(!log.gathering.begin(log.now_us), "one thread gathers");
    log.write();
    log.report_commit();
    assert_eq!([0, 1, 1].map(|batches| log.append(batches * BATCH_BYTES)), [Request::Deferred; 3]);
    assert!(log.gathering.waits());
    assert_eq!(log.append(BATCH_BYTES), Request::Completes);
    assert!(!log.gathering.waits() && log.gathering.end(log.now_us));
}

#[test]
fn requests_that_overtake_the_report_of_a_commit_are_not_expected_twice() {
    let mut log = committing(3 * BATCH_BYTES);
    log.write();
    log.append(BATCH_BYTES);
    log.report_commit();
    assert_eq!(log.append(2 * BATCH_BYTES), Request::Completes);
}

#[test]
fn a_deferred_request_is_committed_although_no_other_comes() {
    let mut log = committing(3 * BATCH_BYTES);
    log.append(BATCH_BYTES);
    log.write();
    log.report_commit();
    assert!(log.gathering.end(log.now_us + WAIT_US_MAX));
    assert!(log.begin_commit());
    log.write();
    log.report_commit();
    assert!(!log.gathering.end(log.now_us + WAIT_US_MAX), "no request is left");
    assert_eq!(log.append(BATCH_BYTES), Request::Refused);
}

#[test]
fn a_small_record_does_not_wait() {
    let mut log = committing(3 * BATCH_BYTES);
    log.write();
    log.report_commit();
    assert_eq!([log.append(BATCH_BYTES), log.append(1_000)], [Request::Deferred, Request::Completes]);

    let mut log = committing(3 * BATCH_BYTES);
    assert_eq!([log.append(BATCH_BYTES), log.append(1_000)], [Request::Deferred, Request::Refused]);
}

#[test]
fn entries_in_the_page_cache_do_not_wait_for_their_sync() {
    let mut log = committing(3 * BATCH_BYTES);
    log.write();
    log.report_commit();
    assert_eq!(log.gathering.request(0, false), Request::Completes);
}

#[test]
fn a_producer_with_much_in_flight_keeps_its_overlap() {
    let mut log = committing(4 * BATCH_BYTES);
    assert_eq!(log.append(2 * BATCH_BYTES), Request::Refused);
    log.write();
    log.report_commit();
    assert!(!log.gathering.waits());
}

#[test]
fn commits_hardly_wait_for_a_producer_that_has_its_own_pace() {
    let mut log = Log::default();
    let waits = (0..100_000).filter(|_| log.cycle(false)).count();
    assert!(waits < 200, "{waits} of 100,000 commits have waited");
}

#[test]
fn a_few_late_producers_end_the_waits_for_a_moment_at_most() {
    let mut log = Log::default();
    assert!((0..10_000).all(|cycle| log.cycle(cycle % 10 != 0)));
    for _ in 0..10 {
        let late = (0..100).take_while(|_| log.cycle(false)).count();
        let paused = (0..1_000).filter(|_| !log.cycle(true)).count();
        assert!(late <= 8 && paused <= 100, "{late} late cycles have paused {paused}");
    }
}

#[test]
fn commits_hardly_wait_for_a_producer_with_one_request_in_flight() {
    let (mut log, mut delayed) = (committing(2 * BATCH_BYTES), 0);
    let mut gathers = true;
    for request in 0..100_000 {
        log.write();
        if gathers {
            log.report_commit();
        }
        if log.append(if request % 10 == 0 { BATCH_BYTES } else { 2 * BATCH_BYTES }) == Request::Deferred {
            (delayed, log.now_us) = (delayed + 1, log.now_us + WAIT_US_MAX);
        }
        log.gathering.end(log.now_us);
        gathers = log.begin_commit();
    }
    assert!(delayed < 200, "{delayed} of the 10,000 smaller requests have waited");
}
