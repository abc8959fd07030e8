//! The producers that have changed since the partition's last row in the checkpoint (ADR 0072).
//!
//! A change that is missing here is lost by a restart: the node would then append a retry again, or refuse the next batch.

use alloc::collections::BTreeSet;

use crate::ids::ProducerId;

/// The ids that were added, changed or forgotten. None, the default, stands for all.
#[derive(Debug, Clone, Default)]
pub(super) struct Changed(pub(super) Option<BTreeSet<ProducerId>>);

impl Changed {
    /// Notes a change of one among `known` producers.
    pub(super) fn add(&mut self, producer_id: ProducerId, known: usize) {
        if let Some(ids) = &mut self.0
            && ids.insert(producer_id)
            && ids.len() >= known
        {
            self.0 = None;
        }
    }
}

/// Producers are equal by what they know, whatever of it has been stored.
impl PartialEq for Changed {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Changed {}
