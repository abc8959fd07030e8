//! Keeps empty nodes from creating a second cluster at the addresses of an existing one (ADR 0042).
//!
//! `[[peers]]` may list only nodes that have all lost their disks, while nodes that were added later keep the cluster running.
//! These call their absent members several times a second. So an empty node listens for such calls before it creates a cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use chronik_runtime::config::HostPort;
use chronik_state::ids::BrokerId;
use parking_lot::Mutex;

use crate::messages::Address;

/// The pause between two calls of a member to an absent one.
pub(crate) const CALL_EVERY: Duration = Duration::from_millis(200);
/// Covers three calls, and the longest pause between two connections of the Raft group.
const LISTEN_FOR: Duration = Duration::from_millis(750);
const CALLERS_MAX: usize = 8;

/// The members of a cluster that have called this empty node, and are not in its `[[peers]]`.
pub(crate) struct Callers {
    listening_since: Instant,
    state: Mutex<State>,
}

struct State {
    addresses: BTreeMap<BrokerId, HostPort>,
    ignored: BTreeSet<BrokerId>,
}

impl Callers {
    /// Starts to listen. The `listed` nodes are asked in any case.
    pub(crate) fn listen(listed: impl IntoIterator<Item = BrokerId>) -> Self {
        let state = State { addresses: BTreeMap::new(), ignored: listed.into_iter().collect() };
        Callers { listening_since: Instant::now(), state: Mutex::new(state) }
    }

    pub(crate) fn note(&self, id: BrokerId, raft: &Address) {
        let mut state = self.state.lock();
        let is_wanted = !state.ignored.contains(&id) && state.addresses.len() < CALLERS_MAX;
        if let Some(port) = u16::try_from(raft.port).ok().filter(|_| is_wanted) {
            state.addresses.insert(id, HostPort { host: raft.host.clone(), port });
        }
    }

    /// The cluster of this caller has no node with this node's number: the address has changed hands.
    pub(crate) fn ignore(&self, id: BrokerId) {
        let mut state = self.state.lock();
        state.addresses.remove(&id);
        state.ignored.insert(id);
    }

    /// Returns the callers with their `raft` addresses. One that falls silent stays, because its cluster still exists.
    pub(crate) fn addresses(&self) -> BTreeMap<BrokerId, HostPort> {
        self.state.lock().addresses.clone()
    }

    /// Returns the time for which this node still has to listen, if any.
    pub(crate) fn listening_left(&self) -> Option<Duration> {
        LISTEN_FOR.checked_sub(self.listening_since.elapsed())
    }

    /// Returns whether this node may take part in creating a cluster.
    pub(crate) fn permit_new_cluster(&self) -> bool {
        self.listening_left().is_none() && self.state.lock().addresses.is_empty()
    }
}
