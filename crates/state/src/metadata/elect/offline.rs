//! The changes of a partition's record for a replica without its disk (see [`offline`](crate::metadata::offline)).

use super::Edit;
use crate::ids::BrokerId;

impl Edit<'_> {
    /// `is_whole`: the disk works, so the log has all that the replica has confirmed.
    pub(in crate::metadata) fn take_offline(
        &mut self,
        broker: BrokerId,
        is_whole: bool,
        may_lead: impl Fn(BrokerId) -> bool,
    ) {
        let before = self.before;
        self.after.offline =
            before.replicas.iter().copied().filter(|id| *id == broker || before.offline.contains(id)).collect();
        // No failure would follow for a sole copy, so the replicas that a move adds are compared with it in any case.
        if before.replicas.len() > 1 && (!is_whole || before.is_only_on(broker)) {
            self.note_crash(broker);
        }
        self.restart(broker, is_whole || before.is_only_on(broker), may_lead);
        // The broker epoch stays, so only a new leader epoch ends the confirmations of the lost log.
        self.anew = true;
    }

    pub(in crate::metadata) fn release(&mut self, broker: BrokerId) {
        self.lost.push(broker);
    }

    pub(in crate::metadata) fn bring_online(&mut self, broker: BrokerId, may_lead: impl Fn(BrokerId) -> bool) {
        self.drop_offline(|id| id == broker);
        self.replace(broker, may_lead);
    }

    pub(super) fn drop_offline(&mut self, is_dropped: impl Fn(BrokerId) -> bool) {
        if !self.after.offline.is_empty() {
            self.after.offline = self.after.offline.iter().copied().filter(|id| !is_dropped(*id)).collect();
        }
    }
}
