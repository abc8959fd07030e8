//! Scripted starts of a run, for the coincidences that random events seldom produce.

use chronik_state::ids::LogId;
use chronik_state::link::Command;

use super::Checked;
use super::site::NODES;
use super::world::World;

impl World {
    /// Runs one of the scripts in a tenth of the seeds, without delays.
    pub(super) fn open_by_script(&mut self) -> Checked {
        let (script, (mirror, source)) = (self.random.below(30), self.copies(1)[0]);
        if script >= 3 {
            return Ok(());
        }
        self.note("scripted starts", &script);
        self.is_healed = true;
        for site in &mut self.sites {
            (0..NODES).for_each(|node| site.apply(node, site.images.len() - 1));
        }
        self.elect(0, source, 0, false);
        // Node 2 of the source lacks the copied records.
        (0..6).try_for_each(|_| self.write_to(source, 1))?;
        for (log, _) in self.copies(1) {
            let node = self.some_leader(1, log);
            (0..8).try_for_each(|_| self.copy(1, log, node))?;
            (0..NODES).try_for_each(|node| self.replicate(1, log, node, 50))?;
        }
        if script < 2 {
            // The source loses them, and acknowledges others. The mirror does not fetch again.
            self.elect(0, source, 2, true);
            (0..1 + 11 * script).try_for_each(|_| self.write_to(source, 1))?;
        }
        self.command(1, mirror.topic, if script == 0 { Command::Promote } else { Command::Failover })?;
        match script {
            0 => (0..6).try_for_each(|_| self.advance_promotion(1, mirror.topic))?,
            1 => (0..2).try_for_each(|_| self.reverse(0, source.topic))?,
            _ => {
                // The compared leader lacks a tail that the next one commits.
                self.produce(0, source, false);
                self.elect(0, source, 1, false);
                self.reverse(0, source.topic)?;
                self.elect(0, source, 0, false);
                self.replicate(0, source, 1, 50)?;
                self.reverse(0, source.topic)?;
            }
        }
        self.is_healed = false;
        Ok(())
    }

    fn write_to(&mut self, source: LogId, follower: usize) -> Checked {
        self.produce(0, source, false);
        self.replicate(0, source, follower, 50)
    }
}
