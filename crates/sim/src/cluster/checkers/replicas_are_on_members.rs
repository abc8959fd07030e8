//! No partition has a replica on a node that was unregistered.

use super::View;

pub(super) fn check(view: &View) -> Result<(), String> {
    for (place, agreed) in &view.partitions {
        if let Some(id) = agreed.replicas.iter().find(|id| view.agreed.broker(**id).is_none()) {
            return Err(format!("{place} has a replica on node {id}"));
        }
    }
    Ok(())
}
