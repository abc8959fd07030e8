//! Counts the requests and bytes of this process, which are what a provider bills.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// A kind of request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    Put,
    Get,
    Head,
    List,
    Delete,
}

/// The totals of one kind since the process started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    pub requests: u64,
    /// Contents of objects in successful requests.
    pub bytes: u64,
    /// Calls that failed in spite of retries. A missing or existing object is no failure.
    pub failures: u64,
}

type Counters = [AtomicU64; Operation::ALL.len()];

static REQUESTS: Counters = [const { AtomicU64::new(0) }; _];
static BYTES: Counters = [const { AtomicU64::new(0) }; _];
static FAILURES: Counters = [const { AtomicU64::new(0) }; _];

impl Operation {
    pub const ALL: [Operation; 5] =
        [Operation::Put, Operation::Get, Operation::Head, Operation::List, Operation::Delete];

    pub fn name(self) -> &'static str {
        match self {
            Operation::Put => "put",
            Operation::Get => "get",
            Operation::Head => "head",
            Operation::List => "list",
            Operation::Delete => "delete",
        }
    }

    pub fn usage(self) -> Usage {
        let [requests, bytes, failures] =
            [&REQUESTS, &BYTES, &FAILURES].map(|counters| counters[self as usize].load(Relaxed));
        Usage { requests, bytes, failures }
    }

    pub(super) fn count_request(self) {
        REQUESTS[self as usize].fetch_add(1, Relaxed);
    }

    pub(super) fn count_bytes(self, bytes: usize) {
        BYTES[self as usize].fetch_add(bytes as u64, Relaxed);
    }

    pub(super) fn count_failure(self) {
        FAILURES[self as usize].fetch_add(1, Relaxed);
    }
}
