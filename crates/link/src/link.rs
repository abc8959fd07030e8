//! The parts that the tasks of one link share.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use chronik_client::{Cluster, ClusterError, Metadata as SourceMetadata, Topics};
use chronik_controller::cluster::Cluster as Membership;
use chronik_operations::OperationError;
use chronik_replica::partition::appender::Appender;
use chronik_runtime::config::links::LinkConfig;
use chronik_runtime::live::LiveConfig;
use chronik_runtime::shutdown::Shutdown;
use chronik_runtime::task::catch_panic;
use chronik_state::ids::{LogId, TopicId};
use chronik_state::link::Report;
use chronik_state::metadata::Image;
use chronik_wire::links::{Cause, Trouble};
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::clients::Client;
use crate::commands;
use crate::observation::trouble;
use crate::status::{Links, Progress};

const REPORTS_PER_REQUEST: usize = 1000;

/// One link on this node.
pub(crate) struct Link {
    pub(crate) links: Arc<Links>,
    /// Its place in the configuration.
    pub(crate) index: usize,
    pub(crate) source: Client,
    pub(crate) local: Rc<Client>,
    pub(crate) appender: Rc<Appender>,
    pub(crate) live: Arc<LiveConfig>,
    pub(crate) shutdown: Arc<Shutdown>,
    /// `None` on a single node.
    pub(crate) membership: Option<Arc<Membership>>,
    /// A fetch has shown that the source's leaders may have changed.
    pub(crate) leaders_changed: Notify,
    /// The time until which the throttle is used up.
    pub(crate) throttled_until: Cell<Instant>,
    /// Held while group offsets are read and written, so that older ones never replace those of a promotion.
    pub(crate) written: tokio::sync::Mutex<Written>,
    /// Held during a round for topics, ACLs and quotas, for the same reason.
    pub(crate) syncing: tokio::sync::Mutex<()>,
    /// The failures of the last round for groups.
    pub(crate) group_notes: RefCell<Vec<String>>,
    /// The latest changes of ACLs by which the source has taken a right away here, each with its time.
    pub(crate) withdrawals: RefCell<Vec<(Instant, String)>>,
}

/// The offset of a group, with its metadata, for each partition.
pub(crate) type GroupOffsets = BTreeMap<LogId, (i64, String)>;

/// The offsets that this node has committed for the link, by group.
#[derive(Default)]
pub(crate) struct Written {
    pub(crate) offsets: BTreeMap<String, GroupOffsets>,
    /// The offsets that it has found when it first read a mirror, and that an earlier metadata leader may have copied.
    pub(crate) inherited: BTreeMap<String, GroupOffsets>,
    /// The mirrors whose offsets it has read since it became the metadata leader.
    pub(crate) mirrors: BTreeSet<TopicId>,
    /// The last time at which it committed all of them.
    pub(crate) renewed: Option<Instant>,
}

impl Link {
    pub(crate) fn config(&self) -> &LinkConfig {
        &self.links.config.links[self.index]
    }

    pub(crate) fn progress(&self) -> &Progress {
        &self.links.progress[self.index]
    }

    pub(crate) fn image(&self) -> Arc<Image> {
        self.links.metadata.image()
    }

    pub(crate) fn is_metadata_leader(&self) -> bool {
        self.membership.as_ref().is_none_or(|membership| membership.leads())
    }

    /// Returns the trouble of a mirror whose team has reached `max.stored.bytes` on this node, and counts it as a refusal.
    pub(crate) fn team_refusal(&self, image: &Image, mirror: TopicId) -> Option<Trouble> {
        let text = self.links.quotas.check_stored_bytes(image, image.topic_by_id(mirror)?).err()?;
        Some(trouble(Cause::Refused, text.trim_end_matches('.')))
    }

    /// Returns the client of the source, and its metadata at present.
    pub(crate) async fn source_metadata(&self, topics: Topics<'_>) -> Result<(Cluster, SourceMetadata), ClusterError> {
        let cluster = self.source.cluster().await?;
        let metadata = cluster.metadata(topics).await.inspect_err(|_| self.source.disconnect())?;
        Ok((cluster, metadata))
    }

    /// Sends reports to the metadata leader. The metadata shows which of them it has committed.
    pub(crate) async fn report(&self, reports: &[Report]) -> Result<(), OperationError> {
        for reports in reports.chunks(REPORTS_PER_REQUEST) {
            chronik_operations::links::command(&self.local.cluster().await?, &commands::of_reports(reports)).await?;
        }
        Ok(())
    }

    /// Counts a fetch of `bytes` that was sent at `began`, and returns the time until the throttle allows another.
    pub(crate) fn throttle(&self, bytes: usize, began: Instant) -> Option<Duration> {
        let rate = self.config().throttle_bytes_per_second.filter(|_| bytes > 0)?;
        let until = self.throttled_until.get().max(began) + Duration::from_secs_f64(bytes as f64 / rate.max(1) as f64);
        self.throttled_until.set(until);
        until.checked_duration_since(Instant::now())
    }
}

/// Runs a task of a link. Its panic stops the node, where it would otherwise end the copy without a word.
pub(crate) async fn or_stop(shutdown: Arc<Shutdown>, task: impl Future<Output = ()>) {
    if let Err(reason) = catch_panic(std::pin::pin!(task)).await {
        shutdown.fail(&format_args!("a task of a link panicked; this is a bug: {reason}"));
    }
}

/// Returns the trouble that a failed request to the source is shown as.
pub(crate) fn source_trouble(error: impl Into<OperationError>) -> Trouble {
    match error.into() {
        OperationError::Cluster(error) if matches!(error.cause(), ClusterError::Version { .. }) => {
            trouble(Cause::Unsupported, format_args!("{error}; a source has to be Kafka 2.4 or later"))
        }
        error if error.is_denied() => trouble(Cause::Denied, error),
        OperationError::Cluster(error) => trouble(Cause::Unreachable, error.cause()),
        error => trouble(Cause::Unreachable, error),
    }
}
