//! The order in which nodes append after a conflict. It only prevents starvation: the leader's own requests decide again
//! soonest, and would otherwise win every time.

use std::collections::VecDeque;

use chronik_state::ids::BrokerId;

/// A node that does not ask again for this long loses its place. Its request may need no append any more.
const PLACE_KEPT_MS: i64 = 100;

/// The nodes whose last append was refused, each with the time of that.
#[derive(Default)]
pub(crate) struct Turns(VecDeque<(BrokerId, i64)>);

impl Turns {
    /// Returns whether no other node has waited longer.
    pub(crate) fn is_next(&mut self, node: BrokerId, now_ms: i64) -> bool {
        self.0.retain(|(waiting, refused_ms)| *waiting == node || now_ms - refused_ms < PLACE_KEPT_MS);
        self.0.front().is_none_or(|(first, _)| *first == node)
    }

    pub(crate) fn on_refusal(&mut self, node: BrokerId, now_ms: i64) {
        match self.0.iter_mut().find(|(waiting, _)| *waiting == node) {
            Some((_, refused_ms)) => *refused_ms = now_ms,
            None => self.0.push_back((node, now_ms)),
        }
    }

    pub(crate) fn on_append(&mut self, node: BrokerId) {
        self.0.retain(|(waiting, _)| *waiting != node);
    }
}
