//! Raises `chronik.version` when all nodes have run a newer program for the time that `[cluster] finalize_after` gives.

use std::rc::Rc;
use std::time::{Duration, Instant};

use chronik_state::metadata::{CHRONIK_VERSION, Controller, FeatureDirection, FeatureUpdate, UpdateFeatures};
use tracing::info;

use crate::control::Control;

const LOOK_EVERY: Duration = Duration::from_secs(1);

pub(super) async fn run(control: Rc<Control>) {
    let Some(wait) = control.config.finalize_after_ms.map(Duration::from_millis) else { return };
    let controller_id = control.node_config.node_id;
    let mut since: Option<(i16, Instant)> = None;
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        let image = control.cluster.known();
        let understood = control.versions.supported_levels(&image, controller_id);
        // A node that is down may be on its way back to the old program.
        let levels = image.brokers().map(|broker| Some(understood.get(&broker.id).filter(|_| broker.may_lead())?.max));
        let level = levels.min().flatten().filter(|level| *level > image.chronik_version() && control.cluster.leads());
        since = level.map(|level| since.filter(|(known, _)| *known == level).unwrap_or((level, Instant::now())));
        let Some((level, _)) = since.filter(|(_, since)| since.elapsed() >= wait) else { continue };
        let raise = |controller: &Controller| {
            let direction = Some(FeatureDirection::Upgrade);
            let updates = vec![FeatureUpdate { name: CHRONIK_VERSION.to_owned(), level, direction }];
            let understood = control.versions.supported_levels(controller.image(), controller_id);
            controller.update_features(&UpdateFeatures { updates, validate_only: false, controller_id, understood })
        };
        // After a failure the next look tries again.
        if let Ok(Ok(())) = control.metadata.submit(&control.reactor, raise).await {
            info!("{CHRONIK_VERSION} was raised to {level}: all nodes have supported it for finalize_after");
            since = None;
        }
    }
}
