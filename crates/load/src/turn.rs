//! Waiting for sockets and times: what every loop of this crate turns around.

use std::io;
use std::os::fd::{AsFd, AsRawFd};
use std::time::{Duration, Instant};

use chronik_platform::{is_portable, platform};
use mio::unix::SourceFd;
use mio::{Events, Interest, Poll, Token};
use rustix::event::{PollFd, PollFlags, Timespec, poll};

/// The time of a run, in nanoseconds since its beginning.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock(Instant);

impl Clock {
    pub(crate) fn start() -> Clock {
        Clock(Instant::now())
    }

    pub(crate) fn now_ns(&self) -> u64 {
        self.0.elapsed().as_nanos() as u64
    }
}

pub(crate) fn ns(duration: Duration) -> u64 {
    duration.as_nanos().try_into().unwrap_or(u64::MAX / 4)
}

/// Sockets that are waited for, each under a number.
pub(crate) struct Waiting {
    queue: Poll,
    events: Events,
}

impl Waiting {
    pub(crate) fn new() -> io::Result<Waiting> {
        platform().use_precise_timers()?;
        Ok(Waiting { queue: Poll::new()?, events: Events::with_capacity(256) })
    }

    /// From now on tells when this socket has news: each once, so that all of them must be taken.
    pub(crate) fn add(&self, socket: impl AsFd, number: usize) -> io::Result<()> {
        let descriptor = socket.as_fd().as_raw_fd();
        self.queue.registry().register(
            &mut SourceFd(&descriptor),
            Token(number),
            Interest::READABLE | Interest::WRITABLE,
        )
    }

    /// Waits at most so many nanoseconds. The numbers of the sockets that have news.
    pub(crate) fn wait(&mut self, at_most_ns: u64) -> io::Result<impl Iterator<Item = usize> + '_> {
        const MILLISECOND: u64 = 1_000_000;
        self.events.clear();
        let mut left_ns = at_most_ns;
        if !is_portable() && !left_ns.is_multiple_of(MILLISECOND) {
            // epoll counts in milliseconds everywhere; poll counts in nanoseconds, as the kqueue of macOS does.
            let timeout =
                Timespec { tv_sec: (left_ns / 1_000_000_000) as i64, tv_nsec: (left_ns % 1_000_000_000) as i64 };
            let polled = poll(&mut [PollFd::new(self.queue.registry(), PollFlags::IN)], Some(&timeout));
            interruptible(polled.map(drop).map_err(io::Error::from))?;
            left_ns = 0;
        }
        interruptible(self.queue.poll(&mut self.events, Some(Duration::from_nanos(left_ns))))?;
        Ok(self.events.iter().map(|event| event.token().0))
    }
}

fn interruptible(outcome: io::Result<()>) -> io::Result<()> {
    match outcome {
        Err(error) if error.kind() == io::ErrorKind::Interrupted => Ok(()),
        other => other,
    }
}
