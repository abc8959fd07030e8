//! Faults of a whole site. There are three sites, and the nodes are dealt to them by their ids.

use chronik_state::ids::BrokerId;
use chronik_state::metadata::Partition;
use chronik_state::partition::leader::Confirmation;

use super::World;
use crate::disk::Stop;

const SITES: u64 = 3;
/// Several sessions, so that the other sites elect leaders and go on.
const CUT_OFF_MS_MAX: u64 = 6_000;

impl World {
    /// Now and then cuts a site off, cuts its power, or destroys its disks. Returns whether it has.
    pub(super) fn trouble_site(&mut self) -> bool {
        if !self.mixes_commits || !self.random.chance(15) {
            return false;
        }
        let number = self.random.below(SITES) as BrokerId;
        let (site, others): (Vec<_>, Vec<_>) = self.ids().into_iter().partition(|id| id % SITES as BrokerId == number);
        let may_lose_records = self.survives_loss_of(&site);
        if may_lose_records && !self.one_may_do && self.members.is_none() && self.random.chance(70) {
            self.note(|| format!("--- the site of {site:?} is destroyed"));
            self.statistics.sites_destroyed += u64::from(site.len() > 1);
            site.iter().for_each(|id| self.lose_disk(*id));
        } else if (may_lose_records || self.rules.confirmation == Confirmation::Durable) && self.random.chance(50) {
            self.note(|| format!("--- the site of {site:?} loses its power"));
            let running: Vec<_> = site.iter().filter(|id| self.nodes[*id].running.is_some()).collect();
            running.into_iter().for_each(|id| self.crash(*id, Stop::PowerCut));
        } else {
            let for_ms = self.soon(CUT_OFF_MS_MAX);
            self.note(|| format!("--- the site of {site:?} is cut off for {for_ms} ms"));
            for (inside, outside) in site.iter().flat_map(|inside| others.iter().map(move |other| (*inside, *other))) {
                self.block_link(inside, outside, for_ms);
                self.block_link(outside, inside, for_ms);
            }
        }
        self.statistics.site_faults += 1;
        true
    }

    /// Returns whether the other sites can elect leaders with all committed records, without the logs of `site`.
    fn survives_loss_of(&self, site: &[BrokerId]) -> bool {
        let outside = |ids: &[BrokerId]| ids.iter().filter(|id| !site.contains(id)).count();
        let survives = |partition: &Partition| match partition.voters() {
            Some(voters) => outside(&voters.members) >= voters.reports_needed && voters.crashed.is_empty(),
            // Nodes that restart leave the in-sync set down to its minimum, perhaps before the lost ones are fenced.
            None => partition.replicas.len() - outside(&partition.replicas) <= 1,
        };
        // A proposal on its way may change the replicas that count.
        let mut running = self.nodes.values().filter_map(|node| node.running.as_ref());
        running.all(|running| running.proposed.is_empty())
            && site.iter().all(|id| self.every_copy_is_good(*id))
            && self.agreed.image().partitions().all(|(_, partition)| survives(partition))
    }
}
