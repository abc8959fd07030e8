//! Commits the decisions that may replace running leaders: elections, moves and changes of the members.

use std::collections::BTreeSet;

use chronik_runtime::reactor::Reactor;
use chronik_state::metadata::handover::Handover;
use chronik_state::metadata::record::Record;
use chronik_state::metadata::{Controller, Decision};
use tokio::sync::oneshot;

use super::{Metadata, SubmitError};
use crate::cluster::events::{Call, Event};

impl Metadata {
    /// As [`Metadata::submit`]. A decision that replaces running leaders is dropped, and taken again when they have drained.
    pub async fn submit_planned<R>(
        &self,
        reactor: &Reactor,
        mut decide: impl FnMut(&Controller) -> Decision<R>,
    ) -> Result<R, SubmitError> {
        let mut drains = Drains::default();
        loop {
            let decided = self.submit(reactor, |controller| {
                let Decision { records, reply } = decide(controller);
                match self.cluster.is_none() || drains.allow(controller, &records) {
                    true => Decision { records, reply: Some(reply) },
                    false => Decision { records: Vec::new(), reply: None },
                }
            });
            if let Some(reply) = decided.await? {
                return Ok(reply);
            }
            drains.wait(self).await?;
        }
    }

    /// The same for a step of the reconciler. It gets the voters unless they are about to change.
    pub(crate) async fn submit_step<R>(
        &self,
        reactor: &Reactor,
        decide: impl Fn(&Controller, Option<&[u64]>) -> Decision<R>,
    ) -> Result<R, SubmitError> {
        let mut drains = Drains::default();
        loop {
            let raft = self.raft.lock().await;
            let voters = raft.quorum().map(|quorum| quorum.voters);
            let controller = raft.decider().ok_or(SubmitError::NotController)?;
            let Decision { records, reply } = decide(controller, voters.as_deref());
            if records.is_empty() {
                return Ok(reply);
            }
            if drains.allow(controller, &records) {
                return self.commit(raft, reactor, &records).await.map(|()| reply);
            }
            drop(raft);
            drains.wait(self).await?;
        }
    }
}

/// The leaderships that the attempts at one decision would end.
#[derive(Default)]
struct Drains(BTreeSet<Handover>);

impl Drains {
    /// Returns whether all leaders that `records` replace have been waited for. Otherwise [`Drains::wait`] has to follow.
    fn allow(&mut self, controller: &Controller, records: &[Record]) -> bool {
        let before = self.0.len();
        self.0.extend(controller.image().handovers(records));
        self.0.len() == before
    }

    /// Also asks those of earlier attempts again, which renews their leases.
    async fn wait(&self, metadata: &Metadata) -> Result<(), SubmitError> {
        let Some(cluster) = &metadata.cluster else { return Ok(()) };
        let (answer, answered) = oneshot::channel();
        let call = Call { request: self.0.iter().copied().collect(), answer };
        cluster.events.send(Event::AwaitDrains(call)).map_err(|_| SubmitError::NodeStops)?;
        answered.await.map_err(|_| SubmitError::NodeStops)
    }
}
