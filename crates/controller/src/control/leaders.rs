//! The metadata leader keeps the leaderships of partitions even.

use std::rc::Rc;
use std::time::Duration;

use chronik_state::metadata::Controller;
use tracing::{info, warn};

use crate::control::Control;

const LOOK_EVERY: Duration = Duration::from_secs(30);
/// Preferred replicas are elected at every tenth look: Kafka's `leader.imbalance.check.interval.seconds`.
const LOOKS_PER_PREFERRED_ELECTION: u64 = 10;

pub(super) async fn balance(control: Rc<Control>) {
    let mut overloaded = Vec::new();
    for look in 1u64.. {
        tokio::time::sleep(LOOK_EVERY).await;
        let before = std::mem::take(&mut overloaded);
        if !control.cluster.leads() {
            continue;
        }
        let image = control.cluster.known();
        overloaded = image.overloaded_leaders();
        // At two looks in a row, so that a rolling restart moves no leadership more than it has to.
        let sheds = overloaded.iter().any(|id| before.contains(id));
        if !sheds && look % LOOKS_PER_PREFERRED_ELECTION != 0 {
            continue;
        }
        let avoided = control.cluster.sessions.lock().survey.conditions.avoided(&image);
        let elect = if sheds { Controller::shed_leaders } else { Controller::rebalance_leaders };
        match control.metadata.submit_planned(&control.reactor, |controller| elect(controller, &avoided)).await {
            Ok(0) => {}
            Ok(partitions) if sheds => {
                info!(nodes = ?overloaded, partitions, "nodes led more than twice the average: leaderships have moved");
            }
            Ok(partitions) => info!(partitions, "leadership returned to the preferred replicas"),
            // Tried again at a later look.
            Err(error) => warn!("preferred replicas could not be elected: {error}"),
        }
    }
}
