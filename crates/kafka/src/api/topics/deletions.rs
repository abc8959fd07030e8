//! Removes closed topics when their readers have the last records (ADR 0089).

use std::sync::Arc;
use std::time::Duration;

use chronik_controller::metadata::SubmitError;
use chronik_runtime::clock::now_ms;
use chronik_runtime::reactor::Reactor;
use chronik_state::backup::deletion::Drained;
use chronik_state::ids::TopicId;
use chronik_state::metadata::{Decision, Topic};
use tokio::time::sleep;
use tracing::{debug, warn};

use super::TopicApis;

/// The wait without a request. A new writer of the journal first watches its predecessor.
const ABANDONED_WAIT: Duration = Duration::from_secs(30);
const ABANDONED_POLL: Duration = Duration::from_secs(1);

impl TopicApis {
    /// Finishes the deletions that a request has left, or that a restart or a failover has interrupted. Returns when the node stops.
    pub async fn finish_abandoned_deletions(&self, reactor: &Reactor) {
        let mut images = self.metadata.subscribe();
        while !self.config.follows() && self.unless_stopping(sleep(ABANDONED_POLL)).await.is_some() {
            images.mark_unchanged();
            let closed = Vec::from_iter(self.metadata.image().topics().filter(|topic| topic.is_closed()).cloned());
            if closed.is_empty() {
                self.unless_stopping(images.changed()).await;
                continue;
            }
            let decides = self.metadata.lock_raft().await.decider().is_some();
            if decides && let Err(error) = self.remove_closed(reactor, closed, ABANDONED_WAIT).await {
                debug!("the deletion of topics is not finished yet: {error}");
            }
        }
    }

    pub(super) fn has_journal(&self) -> bool {
        self.readers.get().is_some_and(|readers| readers.has_journal())
    }

    /// Returns none if the node stops.
    pub(super) async fn drain(&self, topics: Vec<Arc<Topic>>, wait: Duration) -> Option<Drained> {
        match self.readers.get() {
            Some(readers) if !topics.is_empty() => self.unless_stopping(readers.drain(topics, wait)).await,
            _ => Some(Drained::default()),
        }
    }

    /// After an error the topics stay closed, and the next metadata leader removes them. A topic whose table needs more time than
    /// a request has is left to [`TopicApis::finish_abandoned_deletions`].
    pub(super) async fn remove_closed(
        &self,
        reactor: &Reactor,
        topics: Vec<Arc<Topic>>,
        wait: Duration,
    ) -> Result<(), SubmitError> {
        let mut ids = Vec::from_iter(topics.iter().map(|topic| topic.id));
        let mut images = self.metadata.subscribe();
        let before = (wait >= ABANDONED_WAIT).then(|| self.metadata.image().tables().clone());
        let is_gone = |id: &TopicId| self.metadata.borrow_image().topic_by_id(*id).is_none();
        let mut drained = tokio::select! {
            drained = self.drain(topics, wait) => drained.ok_or(SubmitError::NodeStops)?,
            // Another deletion of the same topics has finished.
            _ = images.wait_for(|()| ids.iter().all(is_gone)) => return Ok(()),
        };
        let removal = self.metadata.submit(reactor, |controller| {
            let image = controller.image();
            let waiting = image.topics_awaiting_tables(&ids, &drained.ends, before.as_ref());
            ids.retain(|id| !waiting.contains(id));
            drained.unsaved.retain(|id| ids.contains(id));
            let unsaved = drained.unsaved.iter().filter_map(|id| image.topic_by_id(*id));
            let reply = Vec::from_iter(unsaved.map(|topic| Arc::clone(&topic.name)));
            Decision { records: image.remove_closed(&ids, &drained, now_ms()), reply }
        });
        for name in removal.await? {
            warn!(
                %name,
                "the topic was deleted before the continuous backup had confirmed its last records; \
                 `chronik-server cluster status` counts the missing ones"
            );
        }
        Ok(())
    }

    async fn unless_stopping<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let mut stopping = self.shutdown.stopping();
        tokio::select! {
            biased;
            _ = stopping.wait_for(|stopping| *stopping) => None,
            result = work => Some(result),
        }
    }
}
