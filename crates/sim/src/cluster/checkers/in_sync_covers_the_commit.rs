//! Whoever may be elected holds everything that was acknowledged with acks=all.

use super::View;

pub(super) fn check(view: &View) -> Result<(), String> {
    for (place, agreed) in &view.partitions {
        // Of voters, only the leader is certain to have them.
        let in_sync = agreed.in_sync.iter().filter(|node| agreed.voters().is_none() || **node == agreed.leader);
        for node in in_sync.chain(agreed.eligible_leaders.iter()) {
            // A crashed replica leads only after the logs were compared.
            if view.history.short_disk == Some(*node) && agreed.crashed.contains(node) {
                continue;
            }
            let Some(replica) = view.replicas.get(&(*place, *node)) else { continue };
            let acked = view.history.acked.iter().filter(|(_, spot)| spot.0 == *place && spot.1 >= replica.log_start_offset);
            for (id, (_, offset)) in acked {
                if replica.records.get(offset).is_none_or(|(_, found)| found != id) {
                    let found = replica.records.get(offset);
                    return Err(format!("node {node} may lead {place} and has {found:?} at {offset} for record {id}"));
                }
            }
        }
    }
    Ok(())
}
