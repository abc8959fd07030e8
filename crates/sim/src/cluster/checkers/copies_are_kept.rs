//! After recovery, each partition has a number of copies that an operator has asked for.

use super::View;

pub(super) fn check(view: &View) -> Result<(), String> {
    for (place, agreed) in view.partitions.iter().filter(|_| view.at_the_end) {
        let is_requested = |scope| view.history.requested_copies.contains(&(scope, agreed.replicas.len()));
        if !is_requested(Some(*place)) && !is_requested(None) {
            return Err(format!("{place} is on nodes {:?}", agreed.replicas));
        }
    }
    Ok(())
}
