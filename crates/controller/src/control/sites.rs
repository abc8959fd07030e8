//! The metadata leader stores the sites of the nodes, and keeps leaders in the sites that their topics name.

use std::rc::Rc;
use std::sync::{Arc, Weak};
use std::time::Duration;

use chronik_state::metadata::{Image, sites};
use tracing::{debug, info, warn};

use crate::control::Control;
use crate::messages::{HeartbeatRequest, SiteSettings};
use crate::metadata::SubmitError;

const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Stores the site in a heartbeat, if it is new. A registration cannot do that alone: the level may be raised after it.
pub(super) async fn store(control: &Control, image: &Image, request: &HeartbeatRequest) -> Result<(), SubmitError> {
    let Some(site) = request.sites.as_ref().map(SiteSettings::parse) else { return Ok(()) };
    let (id, epoch) = (request.node_id, request.broker_epoch);
    if image.chronik_version() < sites::LEVEL || image.broker(id).is_none_or(|broker| broker.site == site) {
        return Ok(());
    }
    control.metadata.submit(&control.reactor, |controller| controller.set_site(id, epoch, site.as_ref())).await?;
    info!(node = id, site = site.map(|site| site.local), "the site of the node has changed");
    Ok(())
}

pub(super) async fn keep_leaders(control: Rc<Control>) {
    let (mut settled, mut has_warned) = ((Weak::new(), Vec::new()), false);
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        let image = control.cluster.known();
        let waits = control.config.site.is_some() && image.chronik_version() < sites::LEVEL;
        if waits && *control.cluster.joined().borrow() && !std::mem::replace(&mut has_warned, true) {
            warn!(
                "[cluster.datacenters] has no effect until chronik.version is {}. Upgrade all nodes, then run: \
                 chronik-server cluster upgrade",
                sites::LEVEL
            );
        }
        if !control.cluster.leads() || image.brokers().all(|broker| broker.site.is_none()) {
            continue;
        }
        // After a handover, commits wait for every in-sync follower: one stalled connection of the new leader stops them.
        let avoided = control.cluster.sessions.lock().survey.conditions.avoided(&image);
        if settled.0.as_ptr() == Arc::as_ptr(&image) && settled.1 == avoided {
            continue;
        }
        match control.metadata.submit_planned(&control.reactor, |controller| controller.lead_in_sites(&avoided)).await {
            Ok(0) => settled = (Arc::downgrade(&image), avoided),
            Ok(partitions) => info!(partitions, "leaders move to the sites that their topics name"),
            Err(error) => debug!("leaders could not be moved to their sites: {error}"),
        }
    }
}
