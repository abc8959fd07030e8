//! Gives consumer groups (KIP-848) their view of the cluster, and logs their changes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use chronik_runtime::blocking::on_another_thread;
use chronik_state::group::consumer::{ConsumerRecord, Context, Matched};
use chronik_state::group::{GroupError, Groups, Refusal};
use chronik_state::metadata::{GROUP_VERSION, Image};
use tokio::sync::Semaphore;

use super::GroupCoordinator;
use crate::pattern::Pattern;
use crate::runtime::Shard;
use crate::thread::ThreadContext;

/// The time that one pattern may take for all topic names.
const EVALUATION_MAX: Duration = Duration::from_secs(10);

/// The time that a heartbeat waits for the patterns of other members.
const QUEUED_MAX: Duration = Duration::from_secs(1);

/// Expensive patterns occupy at most this many threads.
static EVALUATIONS: Semaphore = Semaphore::const_new(2);

impl GroupCoordinator {
    /// Fails unless the cluster has switched on the consumer protocol.
    pub fn check_consumer_protocol(&self) -> Result<(), Refusal> {
        match self.metadata.image().feature_level(GROUP_VERSION) {
            0 => Err(GroupError::UnsupportedVersion
                .because("The feature group.version is 0. Raise it, or set group.protocol=classic.")),
            _ => Ok(()),
        }
    }

    /// Returns the current metadata and settings for a consumer group. Call it while the shard is locked, so that a group never sees an older image.
    pub fn consumer_context(&self, group_id: &str) -> Context {
        let image = self.metadata.image();
        Context {
            acl_fingerprint: self.configs.acl_fingerprint(&image),
            image,
            settings: self.configs.consumer_group_settings(group_id),
        }
    }

    /// Returns the context for a classic request if it goes to a consumer group.
    pub fn mixed_context(&self, groups: &Groups, group_id: &str) -> Option<Context> {
        groups.is_live_consumer_group(group_id).then(|| self.consumer_context(group_id))
    }

    /// Finds the topics that match a subscription pattern, on a thread that serves no connections.
    pub async fn match_pattern(&self, pattern: String) -> Result<Matched, Refusal> {
        let Ok(permit) = tokio::time::timeout(QUEUED_MAX, EVALUATIONS.acquire()).await else {
            return Ok(Matched::postponed(pattern));
        };
        let image = self.metadata.image();
        let topic_set_hash = image.topic_set_hash() ^ self.configs.acl_fingerprint(&image);
        on_another_thread(move || {
            let _permit = permit;
            match matching_topics(&pattern, &image) {
                Ok(topics) => Ok(Matched { pattern, topics, hidden: BTreeSet::new(), topic_set_hash }),
                Err(why) => {
                    let message =
                        format!("SubscribedTopicRegex `{pattern:.500}` is not a valid regular expression: {why}.");
                    Err(GroupError::InvalidRegularExpression.because(message))
                }
            }
        })
        .await
    }
}

fn matching_topics(pattern: &str, image: &Image) -> Result<BTreeSet<String>, String> {
    let (started, pattern) = (Instant::now(), Pattern::compile(pattern)?);
    let mut topics = BTreeSet::new();
    for topic in image.topics() {
        if started.elapsed() > EVALUATION_MAX {
            return Err(format!("matching all topic names takes more than {EVALUATION_MAX:?}"));
        }
        topics.extend(pattern.matches(&topic.name).then(|| topic.name.to_string()));
    }
    Ok(topics)
}

/// Starts the sessions of the members that a shard has loaded.
pub(super) fn resume(thread: &ThreadContext, shard: &Arc<Shard<Groups>>) {
    let (configs, now) = (&shard.context().configs, shard.now_ms());
    let session_timeout_ms = |group_id: &str| configs.consumer_group_settings(group_id).session_timeout_ms;
    // A shard that has resigned meanwhile needs no sessions.
    let _ = shard.change(thread, now, |groups, _| groups.resume_consumer_groups(&session_timeout_ms, now));
}

pub(super) fn log(group: &str, record: &ConsumerRecord) {
    match record {
        ConsumerRecord::TargetEpoch(Some(target)) => {
            tracing::info!(%group, epoch = target.epoch, "consumer group has a new assignment")
        }
        ConsumerRecord::Member(member, None) => {
            tracing::info!(%group, %member, "member removed from the consumer group")
        }
        ConsumerRecord::Epoch(None) => tracing::info!(%group, "consumer group deleted or converted to a classic group"),
        _ => {}
    }
}
