//! The one place where what went wrong becomes a Kafka error code.
//!
//! Each mapping is a `match` without a default arm: a new error does not compile before someone has
//! decided what a client is told.

use chronik_controller::client::CreateTopicError;
use chronik_controller::metadata::{ProducerIdError, SubmitError};
use chronik_coordinator::error::CoordinatorError;
use chronik_coordinator::internal_topic::InternalTopicError;
use chronik_log::{AppendError, ReadError};
use chronik_replica::partition::append::ProduceError;
use chronik_replica::partition::lead::NotCommitted;
use chronik_replica::partition::read::FetchError;
use chronik_replica::partition::registry::LookupError;
use chronik_replica::partition::validate;
use chronik_state::access::users::UserError;
use chronik_state::fetch_session::FetchSessionError;
use chronik_state::group::GroupError;
use chronik_state::metadata::MetadataError;
use chronik_state::partition::producers::ProducerError;
use chronik_state::share;
use chronik_wire::{DecodeError, EncodeError, ErrorCode, FrameError};

/// A code, and the words that go with it where the response has room for them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Failure {
    pub code: ErrorCode,
    pub message: Option<String>,
}

impl std::fmt::Display for Failure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.message {
            Some(message) => write!(f, "{}: {message}", self.code.name()),
            None => f.write_str(self.code.name()),
        }
    }
}

impl From<ErrorCode> for Failure {
    fn from(code: ErrorCode) -> Self {
        Failure { code, message: denial(code).map(str::to_owned) }
    }
}

/// Returns the message of an authorization error. It names no resource: the client may have sent only an id.
pub(crate) fn denial(code: ErrorCode) -> Option<&'static str> {
    match code {
        ErrorCode::ClusterAuthorizationFailed => Some("Cluster authorization failed."),
        ErrorCode::TopicAuthorizationFailed => Some("Topic authorization failed."),
        ErrorCode::GroupAuthorizationFailed => Some("Group authorization failed."),
        ErrorCode::TransactionalIdAuthorizationFailed => Some("Transactional Id authorization failed."),
        _ => None,
    }
}

impl From<ProduceError> for Failure {
    fn from(refused: ProduceError) -> Self {
        let code = match &refused {
            ProduceError::Records { faults, .. } if validate::has_timestamp_fault(faults) => ErrorCode::InvalidTimestamp,
            ProduceError::Invalid(_) | ProduceError::Records { .. } => ErrorCode::InvalidRecord,
            ProduceError::Corrupt(_) => ErrorCode::CorruptMessage,
            ProduceError::TooLarge { .. } | ProduceError::UnpacksTooLarge { .. } => ErrorCode::MessageTooLarge,
            ProduceError::LargerThanSegment { .. } => ErrorCode::RecordListTooLarge,
            ProduceError::CompressionNotAllowed => ErrorCode::UnsupportedCompressionType,
            ProduceError::NotLeader => ErrorCode::NotLeaderOrFollower,
            ProduceError::Restoring => ErrorCode::LeaderNotAvailable,
            ProduceError::Mirror(_) | ProduceError::ReadOnly => ErrorCode::PolicyViolation,
            ProduceError::Closed => ErrorCode::UnknownTopicOrPartition,
            ProduceError::StoresSchemas => ErrorCode::InvalidTopicException,
            ProduceError::NotEnoughReplicas(_) | ProduceError::NeedsSchemaIds => ErrorCode::NotEnoughReplicas,
            ProduceError::NoTransactionalId => ErrorCode::TransactionalIdAuthorizationFailed,
            ProduceError::SharedProducerId(_) => ErrorCode::InvalidRecord,
            ProduceError::OriginalUnreadable => ErrorCode::KafkaStorageError,
            ProduceError::Producer(error) => producer(error),
            ProduceError::Log(error) => append(error),
        };
        Failure { code, message: Some(refused.to_string()) }
    }
}

impl From<CoordinatorError> for Failure {
    fn from(error: CoordinatorError) -> Self {
        match error {
            CoordinatorError::Code(code) => code.into(),
            CoordinatorError::Group(error) => group(error).into(),
            CoordinatorError::Append(error) => error.into(),
            CoordinatorError::ProducerId(error) => error.into(),
            CoordinatorError::Acknowledge(error) => error.into(),
            CoordinatorError::Read(error) => fetch(&error).into(),
            // Share consumers hide the retriable codes from the application, which would then miss records without knowing.
            CoordinatorError::StartOffsetRefused => {
                let why = "The share group gets no start offset in this partition, and perhaps in others: the node's \
                           memory for groups is full, and this application holds much of it. \
                           Fix: delete unused groups, or raise `memory` in [limits].";
                Failure { code: ErrorCode::PolicyViolation, message: Some(why.into()) }
            }
            CoordinatorError::ReadOnlyFollower => {
                let why = "This node is a read-only follower. Connect share consumers to its leader.";
                Failure { code: ErrorCode::PolicyViolation, message: Some(why.into()) }
            }
        }
    }
}

impl From<InternalTopicError> for Failure {
    fn from(error: InternalTopicError) -> Self {
        match error {
            InternalTopicError::Unsupported => ErrorCode::UnsupportedVersion.into(),
            InternalTopicError::Create(error) => error.into(),
        }
    }
}

impl From<UserError> for Failure {
    fn from(error: UserError) -> Self {
        let code = match error {
            UserError::Unacceptable(_) => ErrorCode::UnacceptableCredential,
            UserError::UnknownMechanism => ErrorCode::UnsupportedSaslMechanism,
            UserError::Duplicate => ErrorCode::DuplicateResource,
            UserError::NotFound => ErrorCode::ResourceNotFound,
            UserError::Level => ErrorCode::UnsupportedVersion,
        };
        Failure { code, message: Some(error.to_string()) }
    }
}

impl From<share::SessionError> for Failure {
    fn from(error: share::SessionError) -> Self {
        let code = match error {
            share::SessionError::NotFound => ErrorCode::ShareSessionNotFound,
            share::SessionError::InvalidEpoch => ErrorCode::InvalidShareSessionEpoch,
            share::SessionError::LimitReached => ErrorCode::ShareSessionLimitReached,
        };
        Failure { code, message: Some(error.to_string()) }
    }
}

impl From<share::AcknowledgeError> for Failure {
    fn from(error: share::AcknowledgeError) -> Self {
        use share::AcknowledgeError::{Malformed, NotLocked, RenewalDisabled};
        let code = match error {
            Malformed => ErrorCode::InvalidRequest,
            NotLocked(_) | RenewalDisabled => ErrorCode::InvalidRecordState,
        };
        Failure { code, message: Some(error.to_string()) }
    }
}

impl From<NotCommitted> for Failure {
    fn from(error: NotCommitted) -> Self {
        let code = match &error {
            NotCommitted::NotLeader => ErrorCode::NotLeaderOrFollower,
            NotCommitted::NotEnoughReplicas(_) => ErrorCode::NotEnoughReplicasAfterAppend,
            NotCommitted::TimedOut => ErrorCode::RequestTimedOut,
        };
        Failure { code, message: Some(error.to_string()) }
    }
}

impl From<MetadataError> for Failure {
    fn from(error: MetadataError) -> Self {
        let code = match &error {
            MetadataError::InvalidTopic(_) => ErrorCode::InvalidTopicException,
            MetadataError::ThrottlingQuotaExceeded => ErrorCode::ThrottlingQuotaExceeded,
            MetadataError::TopicAlreadyExists(_) => ErrorCode::TopicAlreadyExists,
            MetadataError::UnknownTopicOrPartition(_) => ErrorCode::UnknownTopicOrPartition,
            MetadataError::UnknownTopicId(_) => ErrorCode::UnknownTopicId,
            MetadataError::InvalidPartitions(_) => ErrorCode::InvalidPartitions,
            MetadataError::InvalidReplicationFactor(_) => ErrorCode::InvalidReplicationFactor,
            MetadataError::InvalidReplicaAssignment(_) => ErrorCode::InvalidReplicaAssignment,
            MetadataError::InvalidConfig(_) => ErrorCode::InvalidConfig,
            MetadataError::InvalidRequest(_) => ErrorCode::InvalidRequest,
            MetadataError::PolicyViolation(_) => ErrorCode::PolicyViolation,
            MetadataError::InvalidUpdateVersion(_) => ErrorCode::InvalidUpdateVersion,
            MetadataError::UnsupportedVersion(_) => ErrorCode::UnsupportedVersion,
            MetadataError::BrokerIdNotRegistered(_) => ErrorCode::BrokerIdNotRegistered,
            MetadataError::StaleBrokerEpoch(_) => ErrorCode::StaleBrokerEpoch,
            MetadataError::InconsistentClusterId(_) | MetadataError::StaleDirectory(_) => ErrorCode::InconsistentClusterId,
            MetadataError::ElectionNotNeeded => ErrorCode::ElectionNotNeeded,
            MetadataError::PreferredLeaderNotAvailable => ErrorCode::PreferredLeaderNotAvailable,
            MetadataError::EligibleLeadersNotAvailable => ErrorCode::EligibleLeadersNotAvailable,
            // Said without a word, as Kafka does.
            MetadataError::NoReassignmentInProgress => return ErrorCode::NoReassignmentInProgress.into(),
        };
        Failure { code, message: Some(error.to_string()) }
    }
}

impl From<CreateTopicError> for Failure {
    fn from(error: CreateTopicError) -> Self {
        match error {
            CreateTopicError::Submit(error) => error.into(),
            CreateTopicError::Rejected(error) => error.into(),
            CreateTopicError::Response { code, message } => Failure { code, message },
        }
    }
}

impl From<ProducerIdError> for Failure {
    fn from(error: ProducerIdError) -> Self {
        match error {
            ProducerIdError::Submit(error) => error.into(),
            ProducerIdError::Refused(error) => error.into(),
        }
    }
}

impl From<SubmitError> for Failure {
    fn from(error: SubmitError) -> Self {
        let code = match &error {
            SubmitError::NotController => ErrorCode::NotController,
            // Retriable.
            SubmitError::Busy(_) => ErrorCode::RequestTimedOut,
            SubmitError::Full => ErrorCode::KafkaStorageError,
            // The client finds out by asking again.
            SubmitError::Lost => ErrorCode::NotController,
            SubmitError::TimedOut => ErrorCode::RequestTimedOut,
            // Whether it happened will be seen after the restart; a client finds out by asking again.
            SubmitError::NodeStops => ErrorCode::RequestTimedOut,
            // Clients show it, and do not ask again.
            SubmitError::ReadOnly => ErrorCode::PolicyViolation,
        };
        Failure { code, message: Some(error.to_string()) }
    }
}

/// What a producer is told about its sequence or epoch.
fn producer(error: &ProducerError) -> ErrorCode {
    match error {
        ProducerError::InvalidProducerEpoch { .. } => ErrorCode::InvalidProducerEpoch,
        ProducerError::OutOfOrderSequence { .. } | ProducerError::NewEpochNotAtZero { .. } => {
            ErrorCode::OutOfOrderSequenceNumber
        }
        // What every client sends again, in its order, and without looking for another leader.
        ProducerError::BeginsLate { .. } | ProducerError::NoMemory { .. } | ProducerError::LacksMarker { .. } => ErrorCode::NotEnoughReplicas,
        ProducerError::Malformed { .. } => ErrorCode::InvalidRecord,
        ProducerError::TransactionOpen { .. } | ProducerError::NotInTransaction { .. } => ErrorCode::InvalidTxnState,
        ProducerError::CoordinatorFenced { .. } => ErrorCode::TransactionCoordinatorFenced,
    }
}

/// What a producer is told when the log takes nothing.
pub(crate) fn append(error: &AppendError) -> ErrorCode {
    match error {
        AppendError::Producer(error) => producer(error),
        // Retriable, and not of the kind that makes clients look for another leader.
        AppendError::Full | AppendError::NoDescriptor => ErrorCode::KafkaStorageError,
        AppendError::Deleted => ErrorCode::UnknownTopicOrPartition,
        // The node is going down; another attempt finds it restarted.
        AppendError::Fatal(_) => ErrorCode::KafkaStorageError,
    }
}

/// What a consumer is told when the log gives nothing.
pub(crate) fn read(error: &ReadError) -> ErrorCode {
    match error {
        ReadError::OffsetOutOfRange { .. } => ErrorCode::OffsetOutOfRange,
        ReadError::Corrupt { .. } => ErrorCode::CorruptMessage,
        ReadError::Deleted => ErrorCode::UnknownTopicOrPartition,
        ReadError::Io { .. } => ErrorCode::KafkaStorageError,
    }
}

/// Returns the code for a partition that this node does not serve.
pub(crate) fn lookup(error: LookupError) -> ErrorCode {
    match error {
        LookupError::UnknownPartition => ErrorCode::UnknownTopicOrPartition,
        LookupError::NotLeaderOrFollower => ErrorCode::NotLeaderOrFollower,
        LookupError::ReadOnlyFollower => ErrorCode::PolicyViolation,
    }
}

/// What a reader is told.
pub(crate) fn fetch(error: &FetchError) -> ErrorCode {
    match error {
        FetchError::FencedLeaderEpoch => ErrorCode::FencedLeaderEpoch,
        FetchError::UnknownLeaderEpoch => ErrorCode::UnknownLeaderEpoch,
        FetchError::NotLeaderOrFollower => ErrorCode::NotLeaderOrFollower,
        FetchError::OffsetNotAvailable => ErrorCode::OffsetNotAvailable,
        FetchError::StoreUnavailable => ErrorCode::KafkaStorageError,
        FetchError::Log(error) => read(error),
    }
}

/// What a member, or whoever asks about groups, is told.
pub(crate) fn group(error: GroupError) -> ErrorCode {
    match error {
        GroupError::CoordinatorNotAvailable => ErrorCode::CoordinatorNotAvailable,
        GroupError::NotCoordinator => ErrorCode::NotCoordinator,
        GroupError::InvalidGroupId => ErrorCode::InvalidGroupId,
        GroupError::InvalidSessionTimeout => ErrorCode::InvalidSessionTimeout,
        GroupError::InvalidCommitOffsetSize => ErrorCode::InvalidCommitOffsetSize,
        GroupError::UnknownMemberId => ErrorCode::UnknownMemberId,
        GroupError::IllegalGeneration => ErrorCode::IllegalGeneration,
        GroupError::InconsistentGroupProtocol => ErrorCode::InconsistentGroupProtocol,
        GroupError::RebalanceInProgress => ErrorCode::RebalanceInProgress,
        GroupError::MemberIdRequired => ErrorCode::MemberIdRequired,
        GroupError::FencedInstanceId => ErrorCode::FencedInstanceId,
        GroupError::GroupMaxSizeReached => ErrorCode::GroupMaxSizeReached,
        GroupError::GroupIdNotFound => ErrorCode::GroupIdNotFound,
        GroupError::NonEmptyGroup => ErrorCode::NonEmptyGroup,
        GroupError::GroupSubscribedToTopic => ErrorCode::GroupSubscribedToTopic,
        GroupError::OffsetMetadataTooLarge => ErrorCode::OffsetMetadataTooLarge,
        GroupError::UnknownServerError => ErrorCode::UnknownServerError,
        GroupError::InvalidRequest => ErrorCode::InvalidRequest,
        GroupError::UnsupportedVersion => ErrorCode::UnsupportedVersion,
        GroupError::FencedMemberEpoch => ErrorCode::FencedMemberEpoch,
        GroupError::StaleMemberEpoch => ErrorCode::StaleMemberEpoch,
        GroupError::UnreleasedInstanceId => ErrorCode::UnreleasedInstanceId,
        GroupError::UnsupportedAssignor => ErrorCode::UnsupportedAssignor,
        GroupError::InvalidRegularExpression => ErrorCode::InvalidRegularExpression,
        GroupError::StreamsInvalidTopology => ErrorCode::StreamsInvalidTopology,
        GroupError::StreamsInvalidTopologyEpoch => ErrorCode::StreamsInvalidTopologyEpoch,
        GroupError::StreamsTopologyFenced => ErrorCode::StreamsTopologyFenced,
    }
}

impl From<chronik_state::group::Refusal> for Failure {
    fn from(refusal: chronik_state::group::Refusal) -> Self {
        Failure { code: group(refusal.error), message: Some(refusal.message) }
    }
}

/// What a client is told about its fetch session.
pub(crate) fn fetch_session(error: &FetchSessionError) -> ErrorCode {
    match error {
        FetchSessionError::IdNotFound { .. } => ErrorCode::FetchSessionIdNotFound,
        FetchSessionError::InvalidEpoch { .. } => ErrorCode::InvalidFetchSessionEpoch,
        FetchSessionError::TopicId { .. } => ErrorCode::FetchSessionTopicIdError,
    }
}

/// A request that has no answer: the connection is closed, as Kafka does.
#[derive(Debug, thiserror::Error)]
pub enum BadRequest {
    #[error("{0}")]
    Frame(#[from] FrameError),
    #[error("{0}")]
    Body(#[from] DecodeError),
    #[error("this follower has not copied the ACLs of its leader since it started, and serves only super users")]
    StaleAcls,
    #[error("a produce request with acks=0 failed, which the client can learn only from a closed connection: {0}")]
    ProduceWithoutAcks(String),
    #[error("another node coordinates the group, and librdkafka repeats an OffsetFetch only after a closed connection")]
    OffsetFetchElsewhere,
    /// A bug of ours: the client did nothing wrong.
    #[error("the response could not be encoded: {0}")]
    Encode(#[from] EncodeError),
}

#[cfg(test)]
mod tests {
    use chronik_log::records::{Fault, FaultKind, Faults};

    use super::*;

    #[test]
    fn a_refused_batch_gets_the_code_that_kafka_gives() {
        let records = |kind| ProduceError::Records { faults: Faults { count: 1, named: vec![Fault { index: 0, kind }] }, timestamps: 0..=1 };
        for (refused, code) in [
            (ProduceError::LargerThanSegment { bytes: 11, limit: 10 }, ErrorCode::RecordListTooLarge),
            (ProduceError::TooLarge { bytes: 11, limit: 10 }, ErrorCode::MessageTooLarge),
            (ProduceError::UnpacksTooLarge { limit: 10 }, ErrorCode::MessageTooLarge),
            (records(FaultKind::Timestamp(2)), ErrorCode::InvalidTimestamp),
            (records(FaultKind::WithoutKey), ErrorCode::InvalidRecord),
        ] {
            assert_eq!(Failure::from(refused).code, code);
        }
    }

    #[test]
    fn an_uncommitted_batch_gets_the_code_that_kafka_gives() {
        assert_eq!(Failure::from(NotCommitted::NotLeader).code, ErrorCode::NotLeaderOrFollower);
        assert_eq!(Failure::from(NotCommitted::TimedOut).code, ErrorCode::RequestTimedOut);
    }
}
