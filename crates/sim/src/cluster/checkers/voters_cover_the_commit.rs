//! Any voters that are enough for an election include one with all acknowledged records, and a voter's log that is
//! long enough contains them.

use super::{ReplicaView, View};

pub(super) fn check(view: &View) -> Result<(), String> {
    for (place, agreed) in &view.partitions {
        let Some(voters) = agreed.voters() else { continue };
        let acked = || view.history.acked.iter().filter(|(_, spot)| spot.0 == *place).map(|(id, spot)| (spot.1, *id));
        let lacks = |replica: &ReplicaView| {
            let mut kept = acked().filter(|(offset, _)| *offset >= replica.log_start_offset);
            kept.find(|(offset, id)| replica.records.get(offset).is_none_or(|(_, found)| found != id))
        };
        let mut lacking = Vec::new();
        // A crashed voter leads only after the logs were compared.
        let is_short = |node| view.history.short_disk == Some(node) && voters.crashed.contains(&node);
        for node in voters.members.iter().copied().filter(|node| !is_short(*node)) {
            let Some(replica) = view.replicas.get(&(*place, node)) else { continue };
            let Some((offset, id)) = lacks(replica) else { continue };
            if let Some(found) = replica.records.get(&offset) {
                return Err(format!("voter {node} of {place} has {found:?} at {offset} for record {id}"));
            }
            lacking.push(node);
        }
        if lacking.len() >= voters.reports_needed {
            return Err(format!("voters {lacking:?} of {place} can elect, and all lack acknowledged records"));
        }
    }
    Ok(())
}
