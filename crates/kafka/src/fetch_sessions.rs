//! The cache of incremental fetch sessions (KIP-227). The rules are in [`chronik_state::fetch_session`].

use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicU32, Ordering};

use chronik_runtime::ids::random_id;
use chronik_state::fetch_session as state;
use parking_lot::{Mutex, MutexGuard};

/// The incremental fetch sessions of all clients.
pub struct FetchSessions {
    sessions: Mutex<state::FetchSessions>,
    /// Where the next session id is looked for.
    seed: AtomicU32,
    /// Turns a principal into the owner of a session.
    owners: RandomState,
}

/// An odd number near 2³² divided by the golden ratio: its multiples visit every value before one comes again.
const SEED_STEP: u32 = 0x9e37_79b9;

impl FetchSessions {
    /// Creates a cache for at most `slots` sessions.
    pub fn new(slots: usize) -> Self {
        let seed = u32::from_be_bytes(*random_id().first_chunk().expect("an id has 16 bytes"));
        let sessions = Mutex::new(state::FetchSessions::new(slots));
        FetchSessions { sessions, seed: AtomicU32::new(seed), owners: RandomState::new() }
    }

    /// Locks the cache of fetch sessions.
    pub fn lock(&self) -> MutexGuard<'_, state::FetchSessions> {
        self.sessions.lock()
    }

    /// Returns the owner that the sessions of a principal have.
    pub(crate) fn owner(&self, principal: &str) -> u64 {
        self.owners.hash_one(principal)
    }

    /// Returns the number at which the search for a free session id starts.
    pub(crate) fn next_seed(&self) -> u32 {
        self.seed.fetch_add(SEED_STEP, Ordering::Relaxed)
    }
}
