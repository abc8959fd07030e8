//! The metadata leader keeps the leaderships of partitions even.

use std::rc::Rc;
use std::time::Duration;

use chronik_runtime::clock::steady_ms;
use chronik_state::metadata::Controller;
use chronik_state::metadata::members::Returns;
use tracing::{info, warn};

use crate::control::Control;

const LOOK_EVERY: Duration = Duration::from_secs(30);
/// Preferred replicas are elected at every tenth look: Kafka's `leader.imbalance.check.interval.seconds`.
const LOOKS_PER_PREFERRED_ELECTION: u64 = 10;
const LOOK_FOR_STARTS_EVERY: Duration = Duration::from_secs(1);

pub(super) async fn balance(control: Rc<Control>) {
    let mut overloaded = Vec::new();
    for look in 1..=u64::MAX {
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

/// Elects the preferred replicas on a node `return_leaders_after` its start, each as soon as it is in sync.
pub(super) async fn return_to_started_nodes(control: Rc<Control>) {
    let Some(delay_ms) = control.config.return_leaders_after_ms else { return };
    let mut returns = Returns::new(i64::try_from(delay_ms).unwrap_or(i64::MAX));
    loop {
        tokio::time::sleep(LOOK_FOR_STARTS_EVERY).await;
        let image = control.cluster.known();
        let nodes = returns.due(&image, steady_ms());
        if nodes.is_empty() || !control.cluster.leads() {
            continue;
        }
        let avoided = control.cluster.sessions.lock().survey.conditions.avoided(&image);
        let nodes: Vec<_> = nodes.into_iter().filter(|id| !avoided.contains(id)).collect();
        if nodes.is_empty() {
            continue;
        }
        let elect = |controller: &Controller| controller.return_leaders(&nodes, &avoided);
        // After an error, the nodes are still due at the next look.
        let Ok(partitions) = control.metadata.submit_planned(&control.reactor, elect).await else { continue };
        returns.elected(&image, &nodes);
        if partitions > 0 {
            info!(?nodes, partitions, "leadership returned to nodes that have started");
        }
    }
}
