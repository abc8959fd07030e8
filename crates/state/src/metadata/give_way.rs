//! A leader that cannot commit gives way to a replica that can (`docs/adr/0058-unfit-leaders.md`).
//!
//! The reports of links and disks choose only among replicas that have all committed records. So a wrong report costs
//! an election, and no committed record.

use alloc::vec::Vec;
use core::cmp::Reverse;

use crate::ids::{BrokerId, LogId};
use crate::metadata::elect::Edit;
use crate::metadata::fitness::{Conditions, Fitness};
use crate::metadata::record::NO_LEADER;
use crate::metadata::{Controller, Decision, Partition};
use crate::rule::{Rule, upheld};

impl Controller {
    /// Replaces each leader for which there is a fitter replica. The reply is the number of changed partitions.
    pub fn replace_unfit_leaders(&self, conditions: &Conditions) -> Decision<usize> {
        let led = self.image.partitions().filter(|(_, partition)| partition.leader != NO_LEADER);
        let records: Vec<_> =
            led.filter_map(|(log, partition)| self.give_way(log, partition, conditions)?.into_record(log)).collect();
        Decision { reply: records.len(), records }
    }

    fn give_way<'a>(&self, log: LogId, partition: &'a Partition, conditions: &Conditions) -> Option<Edit<'a>> {
        let present =
            Some(conditions.of_leader(&self.image, log, partition)).filter(|fitness| *fitness < Fitness::Fit)?;
        let fitness = |id: BrokerId| conditions.of_candidate(&self.image, log, partition, id);
        let mut fitter = Vec::from_iter(partition.replicas.iter().copied().filter(|id| fitness(*id) > present));
        fitter.sort_by_key(|id| Reverse(fitness(*id)));
        let in_sync = fitter.iter().copied().find(|id| partition.in_sync.contains(id));

        let mut edit = Edit::of(partition);
        match (in_sync, partition.voters()) {
            (Some(next), _) if conditions.allow_handover(log, partition) => edit.hand_over(|id| id == next),
            (Some(next), None) => edit.depose(|id| id == next),
            (_, Some(voters)) => {
                // With fewer fit voters than an election hears, all of them may lack committed records. The next leader
                // is then unfit too, and cannot agree on voters of its own. Only a partition that commits nothing takes that risk.
                let is_certain =
                    partition.has_enough_voters(|id| fitter.contains(&id) && !voters.crashed.contains(&id));
                let is_first_try = voters.leader_epoch == partition.leader_epoch;
                let may_succeed = present == Fitness::CannotCommit && fitter.iter().any(|id| voters.includes(*id));
                if is_certain || (may_succeed && (is_first_try || conditions.have_changed())) {
                    edit.depose(|id| self.image.is_active(id));
                }
            }
            (None, None) if present == Fitness::CannotCommit && upheld(Rule::EligibleLeadersTakeOver) => {
                edit.elect_eligible(|id| fitter.contains(&id));
            }
            (None, None) => {}
        }
        Some(edit)
    }
}
