//! The error of every operation. The command line translates it to an exit code, and the HTTP API to a status.

use chronik_client::{AccessError, ClusterError, ErrorCode, code_text};
use chronik_state::metadata::configs::TOPIC_CONFIGS;
use chronik_units::suggest::closest;
use chronik_units::text::{escaped, harmless};

use crate::patterns::is_pattern;

/// The reason why a cluster has not answered, or has not made a change.
#[derive(Clone, Debug, thiserror::Error)]
pub enum OperationError {
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// A response has an error code.
    #[error("{what}: {}", code_text(*code, message.as_deref()))]
    Refused { what: String, code: i16, message: Option<String> },
    /// The error code of a response says that a leader, a coordinator or replicas are missing at the moment.
    #[error("{what}: {}", code_text(*code, message.as_deref()))]
    Unavailable { what: String, code: i16, message: Option<String> },
    /// The cluster is changing, and may answer in a moment.
    #[error("{0}")]
    NotYet(String),
    /// The coordinators of this internal topic have changed during a listing.
    #[error("a partition of {0} has no stable leader")]
    NoCoordinator(&'static str),
    /// New partitions have no leader that answers.
    #[error("the topics exist, and cannot be used yet")]
    NotReady { why: String },
    /// A name or a pattern selects nothing. `nearest` is an existing name that may have been meant.
    #[error("{}", subject.absence(name))]
    Unknown { subject: Subject, name: String, nearest: Option<String> },
    /// The group may exist at a coordinator that has not answered.
    #[error("group `{0}` was not found")]
    GroupNotListed(String),
    /// The offsets of this group cannot be written.
    #[error("group `{0}` has members")]
    HasMembers(String),
    /// A requested offset lies behind `end`, and has the digits of a time.
    #[error("{offset} looks like a time; nothing was changed")]
    OffsetLikeTime { offset: i64, topic: String, partition: i32, end: i64 },
    #[error("the file has no offset for partition {partition} of topic `{topic}`")]
    NoGivenOffset { topic: String, partition: i32 },
    #[error("partition {partition} of topic `{topic}` has no committed offset to start from")]
    NoCommittedOffset { topic: String, partition: i32 },
}

/// The things that an operator selects by name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    Topic,
    Group,
    TransactionalId,
}

/// The class of an error, which tells a caller what it can do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorKind {
    /// The user lacks a right.
    Denied,
    NotFound,
    /// The members of a group prevent the change.
    Conflict,
    /// The request fails again unless it is changed.
    Rejected,
    /// The cluster answers, but lacks a leader, a coordinator or replicas.
    Unavailable,
    /// A connection, its login or a response has failed.
    Unreachable,
}

/// Returns the error for the error code of a response. `what` names the thing that was not done.
pub fn refusal(what: String, code: i16, message: Option<&str>) -> OperationError {
    OperationError::Refused { what, code, message: message.map(str::to_owned) }
}

/// Fails for an error code, and tells an outage from a refusal. `action` completes "cannot …".
pub fn check(action: &str, code: i16, message: Option<&str>) -> Result<(), OperationError> {
    if code == 0 {
        return Ok(());
    }
    let (what, message) = (format!("cannot {action}"), message.map(str::to_owned));
    match ErrorCode::from_code(code).is_some_and(is_outage) {
        true => Err(OperationError::Unavailable { what, code, message }),
        false => Err(OperationError::Refused { what, code, message }),
    }
}

pub(crate) fn not_yet(what: &str) -> OperationError {
    OperationError::NotYet(what.to_owned())
}

impl OperationError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Cluster(error) => match error.cause() {
                ClusterError::NoBroker { .. }
                | ClusterError::Advertised { .. }
                | ClusterError::Request { .. }
                | ClusterError::Silent => ErrorKind::Unreachable,
                ClusterError::NoLeader { .. } | ClusterError::NoController | ClusterError::UnknownBroker(_) => {
                    ErrorKind::Unavailable
                }
                _ => ErrorKind::of(error.code()),
            },
            Self::Refused { .. } => ErrorKind::of(self.code()),
            Self::Unavailable { .. }
            | Self::NotYet(_)
            | Self::NoCoordinator(_)
            | Self::NotReady { .. }
            | Self::GroupNotListed(_) => ErrorKind::Unavailable,
            Self::Unknown { .. } | Self::NoGivenOffset { .. } | Self::NoCommittedOffset { .. } => ErrorKind::NotFound,
            Self::HasMembers(_) => ErrorKind::Conflict,
            Self::OffsetLikeTime { .. } => ErrorKind::Rejected,
        }
    }

    /// Returns the error code of the broker, if it gave one.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Cluster(error) => error.code(),
            Self::Refused { code, .. } | Self::Unavailable { code, .. } => ErrorCode::from_code(*code),
            _ => None,
        }
    }

    /// Returns whether the cluster lacks a leader, a coordinator or replicas at the moment.
    pub fn is_unavailable(&self) -> bool {
        matches!(self, Self::NotYet(_)) || self.code().is_some_and(is_outage)
    }

    /// Returns whether the cluster refuses the login, or a right.
    pub fn is_denied(&self) -> bool {
        matches!(self, Self::Cluster(error) if error.is_locked_out()) || self.kind() == ErrorKind::Denied
    }

    /// Returns the error in one line without control characters.
    pub fn summary(&self) -> String {
        let Self::Cluster(error) = self else { return escaped(&self.to_string()) };
        harmless(&error.access().map_or_else(|| error.to_string(), |(address, error)| format!("{address}: {error}")))
    }

    /// Returns the remedy, unless it depends on the options of the caller.
    pub fn fix(&self) -> Option<String> {
        let meant = |name: &str| format!("did you mean `{}`?", escaped(name));
        let fix = match self {
            Self::Cluster(error) => cluster_fix(error)?,
            Self::Refused { message, .. } => return nearest_config(message.as_deref()?).map(meant),
            Self::Unknown { nearest: Some(nearest), .. } => return Some(meant(nearest)),
            Self::Unknown { subject, .. } => subject.listing(),
            Self::NotYet(_) | Self::NoCoordinator(_) => "look at chronik-server cluster status, and repeat the command",
            Self::GroupNotListed(_) => "look at the cluster: chronik-server cluster status",
            _ => return None,
        };
        Some(fix.to_owned())
    }
}

impl ErrorKind {
    /// Returns the class of a broker's error code.
    pub fn of(code: Option<ErrorCode>) -> ErrorKind {
        use ErrorCode as Code;
        match code {
            Some(
                Code::TopicAuthorizationFailed
                | Code::GroupAuthorizationFailed
                | Code::ClusterAuthorizationFailed
                | Code::TransactionalIdAuthorizationFailed
                | Code::SaslAuthenticationFailed,
            ) => ErrorKind::Denied,
            Some(Code::UnknownTopicOrPartition | Code::UnknownTopicId | Code::GroupIdNotFound) => ErrorKind::NotFound,
            Some(Code::NonEmptyGroup | Code::GroupSubscribedToTopic) => ErrorKind::Conflict,
            _ => ErrorKind::Rejected,
        }
    }
}

impl Subject {
    /// Returns the error for a name that is not among `known`.
    pub(crate) fn unknown<'a>(self, name: &str, known: Option<impl Iterator<Item = &'a String>>) -> OperationError {
        let nearest = known.and_then(|known| closest(name, known.map(String::as_str)));
        OperationError::Unknown { subject: self, name: name.to_owned(), nearest: nearest.map(str::to_owned) }
    }

    fn absence(self, name: &str) -> String {
        match (self, is_pattern(name)) {
            (Subject::Topic, true) => format!("no topic matches `{name}`"),
            (Subject::Topic, false) => format!("topic `{name}` does not exist"),
            (Subject::Group, true) => format!("no group matches `{name}`"),
            (Subject::Group, false) => format!("group `{name}` does not exist"),
            (Subject::TransactionalId, _) => format!("no transactional id matches `{name}`"),
        }
    }

    fn listing(self) -> &'static str {
        match self {
            Subject::Topic => "list the topics: chronik-server topic list",
            Subject::Group => "list the groups: chronik-server group list",
            Subject::TransactionalId => "list the ids that this user may describe: chronik-server transaction list",
        }
    }
}

fn cluster_fix(error: &ClusterError) -> Option<&'static str> {
    if let Some((_, AccessError::Declined(declined))) = error.access() {
        return Some(declined.fix);
    }
    Some(match error.cause() {
        ClusterError::Request { source, .. } if !source.is_foreign() => "look at the broker's log",
        ClusterError::Version { .. } => "ask a broker of another version, or use a build for this one",
        ClusterError::UnknownTopic(_) | ClusterError::UnknownPartition { .. } => Subject::Topic.listing(),
        ClusterError::NoLeader { .. } | ClusterError::NoController | ClusterError::UnknownBroker(_) => {
            "look at the state of the cluster: chronik-server cluster status"
        }
        _ => return None,
    })
}

/// Apache Kafka names an unknown config, and suggests none.
fn nearest_config(message: &str) -> Option<&'static str> {
    let known = TOPIC_CONFIGS.iter().filter(|config| !config.internal).map(|config| config.name);
    closest(message.strip_prefix("Unknown topic config name: ")?, known)
}

fn is_outage(code: ErrorCode) -> bool {
    use ErrorCode::*;
    let codes = [
        NotEnoughReplicas,
        NotEnoughReplicasAfterAppend,
        RequestTimedOut,
        ThrottlingQuotaExceeded,
        NotController,
        NotCoordinator,
        CoordinatorNotAvailable,
        CoordinatorLoadInProgress,
        UnstableOffsetCommit,
    ];
    codes.contains(&code)
}
