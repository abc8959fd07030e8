//! ConsumerGroupHeartbeat without its bytes and versions.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;

use crate::group::topics::Assignment;
use crate::group::{GroupError, Refusal};
use crate::metadata::Image;
use crate::metadata::configs::ConsumerGroupSettings;

/// The member epoch of a member that joins.
pub const JOIN_EPOCH: i32 = 0;
/// The member epoch of a member that leaves.
pub const LEAVE_EPOCH: i32 = -1;
/// The member epoch of a static member that leaves and keeps its partitions until its session ends.
pub const STATIC_LEAVE_EPOCH: i32 = -2;

/// The cluster metadata at the time of a request. The image must not be older than that of the previous request.
#[derive(Clone, Debug)]
pub struct Context {
    pub image: Arc<Image>,
    pub settings: ConsumerGroupSettings,
    /// Changes with the ACLs, and so with the topics that a pattern may match.
    pub acl_fingerprint: i64,
}

/// ConsumerGroupHeartbeat. An optional field is `None` if it has not changed since the last heartbeat.
#[derive(Clone, Default, Debug)]
pub struct Heartbeat {
    pub group_id: String,
    pub member_id: String,
    pub member_epoch: i32,
    pub instance_id: Option<String>,
    pub rack_id: Option<String>,
    pub client_id: String,
    pub client_host: String,
    pub rebalance_timeout_ms: Option<i32>,
    pub topics: Option<BTreeSet<String>>,
    /// An empty pattern ends the subscription by pattern.
    pub pattern: Option<String>,
    pub assignor: Option<String>,
    /// The partitions that the member reads now.
    pub owned: Option<Assignment>,
    /// The driver's answer to [`Outcome::Evaluate`].
    pub matched: Option<Matched>,
}

/// The topics whose names match a pattern.
#[derive(Clone, Debug)]
pub struct Matched {
    pub pattern: String,
    pub topics: BTreeSet<String>,
    /// Matching topics that the member may not describe.
    pub hidden: BTreeSet<String>,
    /// [`Image::topic_set_hash`] of the image that was searched, XOR [`Context::acl_fingerprint`].
    pub topic_set_hash: i64,
}

impl Matched {
    /// Returns the result of searching no topics. The group keeps the topics that it knows, and asks again next time.
    pub fn postponed(pattern: String) -> Self {
        Matched {
            pattern,
            topics: BTreeSet::new(),
            hidden: BTreeSet::new(),
            topic_set_hash: Image::default().topic_set_hash(),
        }
    }
}

/// The result of a valid heartbeat.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Outcome {
    /// The response. It has an assignment only if the member may not know the current one.
    Accepted { member_epoch: i32, heartbeat_interval_ms: i32, assignment: Option<Assignment> },
    /// Nothing has changed yet. The driver evaluates this pattern, which may take long, and repeats the heartbeat.
    Evaluate(String),
}

impl Heartbeat {
    pub(super) fn validate(&self, settings: &ConsumerGroupSettings) -> Result<(), Refusal> {
        let is_blank = |text: &str| text.trim().is_empty();
        let joins = self.member_epoch == JOIN_EPOCH;
        let faults = [
            (is_blank(&self.member_id), "MemberId can't be empty."),
            (is_blank(&self.group_id), "GroupId can't be empty."),
            (self.instance_id.as_deref().is_some_and(is_blank), "InstanceId can't be empty."),
            (self.rack_id.as_deref().is_some_and(is_blank), "RackId can't be empty."),
            (self.member_epoch < STATIC_LEAVE_EPOCH, "MemberEpoch is invalid."),
            (self.member_epoch == STATIC_LEAVE_EPOCH && self.instance_id.is_none(), "InstanceId can't be null."),
            (joins && self.rebalance_timeout_ms.is_none(), "RebalanceTimeoutMs must be provided in first request."),
            (
                joins && self.owned.as_ref().is_none_or(|owned| !owned.is_empty()),
                "TopicPartitions must be empty when (re-)joining.",
            ),
            (
                joins && !self.has_subscription(),
                "Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.",
            ),
        ];
        if let Some((_, message)) = faults.into_iter().find(|(applies, _)| *applies) {
            return Err(GroupError::InvalidRequest.because(message));
        }
        match &self.assignor {
            Some(name) if !settings.assignors.contains(name) => {
                // Kafka's client tests compare this text.
                let supported = settings.assignors.join(", ");
                let message = format!("ServerAssignor {name:.255} is not supported. Supported assignors: {supported}.");
                Err(GroupError::UnsupportedAssignor.because(message))
            }
            _ => Ok(()),
        }
    }

    /// A client sends all fields when it joins and after a failed request.
    pub(super) fn is_full(&self) -> bool {
        self.rebalance_timeout_ms.is_some() && self.has_subscription() && self.owned.is_some()
    }

    fn has_subscription(&self) -> bool {
        self.topics.is_some() || self.pattern.is_some()
    }
}
