//! Nodes join and leave. `chronik_state::metadata::members` decides; this module has the clock and the network for it.

mod addresses;
pub(super) mod admission;
pub(crate) mod commands;
mod enrolment;
pub(super) mod reconcile;
pub(super) mod removal;
pub mod report;
pub(super) mod scaling;
pub(super) mod sizes;
mod superseded;
mod verifications;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Instant;

use chronik_runtime::config::ClusterConfig;
use chronik_state::ids::BrokerId;
use chronik_state::metadata::members::{Reconciler, Refusal, Timeouts};

/// An observer takes the vote of a node that has been fenced for so many session timeouts. A restart is shorter.
const VOTER_GONE_SESSIONS: u64 = 10;

/// The state of the control thread for changes of the members.
pub(super) struct Members {
    reconciler: RefCell<Reconciler>,
    /// The last refusal of a directory for each reserved number, for the operator who waits for that node.
    refused: RefCell<BTreeMap<BrokerId, (Instant, Refusal)>>,
    /// The time at which the last command has cancelled a rebalance, for the operator who waits for that.
    cancelled_at: Cell<Option<Instant>>,
    /// Tells that operator also if another rebalance has begun since.
    cancellations: Cell<u64>,
    pub(super) verifications: verifications::Verifications,
    /// Locked while a command is served, so that many clients cannot make the node plan many times at once.
    serving: tokio::sync::Mutex<()>,
}

impl Members {
    pub(super) fn new(config: &ClusterConfig) -> Self {
        let signed = |ms: u64| i64::try_from(ms).unwrap_or(i64::MAX);
        let timeouts = Timeouts {
            replace_voter_ms: signed(config.session_timeout_ms.saturating_mul(VOTER_GONE_SESSIONS)),
            restore_copies_ms: config.restore_copies_after_ms.map(signed),
        };
        Members {
            reconciler: Reconciler::new(timeouts).into(),
            refused: RefCell::default(),
            cancelled_at: Cell::default(),
            cancellations: Cell::default(),
            verifications: Default::default(),
            serving: Default::default(),
        }
    }
}
