//! Finds out whether the other replicas lack all damaged offsets of a segment. Only then does `chronik-server repair` give them up.

use std::ops::Range;

use chronik_log::{PartitionLog, Place};
use chronik_runtime::clock::now_ms;
use chronik_state::ids::{BrokerId, Offset};
use tracing::{debug, error};

use super::peer::Answer;
use super::{RepairHandles, others, source};
use crate::partition::display_name;

/// The node samples a longer run of damaged offsets, because a missing file may have had millions.
const PROBES_MAX: usize = 256;

/// This node's findings about a segment whose first damaged batch no replica has.
#[derive(Default)]
pub(super) struct Loss {
    /// The damaged offsets. The node reads the segment to find them, so it keeps them.
    offsets: Option<Vec<Range<Offset>>>,
    logged: Option<Finding>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Finding {
    Nowhere,
    /// That node has some of the later damaged records.
    PartlyOn(BrokerId),
    /// That node's log ends before committed records. The node may have rebuilt it, and have them on a disk that is away.
    EndsEarlier(BrokerId),
}

impl Loss {
    /// Asks the other replicas for the rest of the damage, stores the result, and logs it if it is new.
    pub(super) async fn examine(&mut self, handles: &RepairHandles, log: &PartitionLog, at: Place) {
        if self.logged == Some(Finding::Nowhere) {
            return;
        }
        let Some(finding) = self.find(handles, log, at).await else { return };
        let lost = self.offsets.clone().filter(|_| finding == Finding::Nowhere);
        handles.storage.set_lost_offsets(log.id(), at.base, lost.unwrap_or_default());
        // An operator may stop the node as soon as the log says so.
        if let Err(error) = handles.storage.save_damaged_segments() {
            debug!("the list of damaged segments could not be written: {error}");
        }
        if self.logged.replace(finding) == Some(finding) {
            return;
        }
        let (partition, offset) = (display_name(&handles.metadata.image(), log.id()), log.needed_offset(at));
        let (cause, _) = log.describe_damage(at, now_ms()).unwrap_or_default();
        match finding {
            Finding::Nowhere => error!(
                partition,
                offset,
                "records are damaged on the disk of this node, and no other replica has them: they cannot be read. All other \
                 records can. {cause}. Fix: stop the node, and check the disk (dmesg). Then put the file back from a backup, or \
                 give these records up: chronik-server repair -d {} --accept-data-loss",
                handles.config.data_dir.display()
            ),
            Finding::EndsEarlier(node) => error!(
                partition,
                offset,
                "records are damaged on the disk of this node, and cannot be read. The replica of node {node} ends before them. \
                 {cause}. Fix: stop this node, and put the file back from a backup, or from an offline disk or an old copy of node \
                 {node}. If there is none, give these records up: chronik-server repair -d {} --accept-data-loss --force",
                handles.config.data_dir.display()
            ),
            Finding::PartlyOn(node) => error!(
                partition,
                offset,
                "records are damaged on all replicas, and cannot be read. Node {node} has later ones that are damaged here. \
                 {cause}. Fix: put the file back from a backup, or run `chronik-server repair --accept-data-loss` on node {node}: \
                 this node then copies the rest from there. If that node says the same of this one, add --force there"
            ),
        }
    }

    /// Returns `None` while a replica does not answer.
    async fn find(&mut self, handles: &RepairHandles, log: &PartitionLog, at: Place) -> Option<Finding> {
        let image = handles.metadata.image();
        let (partition, mut finding) = (image.partition(log.id().topic, log.id().partition)?, Finding::Nowhere);
        if self.offsets.is_none() {
            self.offsets = Some(log.damaged_offsets(at, now_ms()).ok()?);
        }
        let probes = Vec::from_iter(self.offsets.iter().flatten().flat_map(probed_offsets));
        for id in others(partition, handles.config.node_id) {
            for offset in &probes {
                match source::ask_replica(handles, id, log, *offset).await?.0 {
                    Answer::Records(_) => return Some(Finding::PartlyOn(id)),
                    Answer::None => {}
                    Answer::Behind => {
                        if *offset < log.high_watermark() && !partition.adding().contains(&id) {
                            finding = Finding::EndsEarlier(id);
                        }
                        break;
                    }
                    Answer::Later => return None,
                }
            }
        }
        Some(finding)
    }
}

fn probed_offsets(damaged: &Range<Offset>) -> impl Iterator<Item = Offset> + use<> {
    let step = (damaged.end.abs_diff(damaged.start) as usize).div_ceil(PROBES_MAX).max(1);
    (damaged.start..damaged.end - 1).step_by(step).chain([damaged.end - 1])
}
