//! The errors of a connection, a login and a cluster: what happened, at which broker, and why.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use chronik_security::rustls;
use chronik_wire::{ApiKey, DecodeError, EncodeError, ErrorCode, Versions};

use crate::local::{Declined, node_of_address};

/// An error of a [`Cluster`](crate::Cluster) client. Its text names the broker and the reason.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ClusterError {
    /// None of the bootstrap servers answers.
    #[error("no broker answers: {}", listed(tried))]
    NoBroker { tried: Vec<(String, Arc<ClientError>)> },
    /// A broker of the cluster does not answer at the address that it advertises.
    #[error("{}: {source}", unreached(*broker_id, address))]
    Advertised { broker_id: i32, address: String, source: Arc<ClientError> },
    /// A connection failed, or the answer on it made no sense.
    #[error("{api} at {address}: {source}")]
    Request { api: ApiKey, address: String, source: Arc<ClientError> },
    /// The broker and this client have no version of the API in common.
    #[error("{address} {}, and this client needs {api} in {}", served_text(*served), range(*wanted))]
    Version { address: String, api: ApiKey, wanted: Versions, served: Option<Versions> },
    /// The broker refused the request as a whole.
    #[error("{api} was refused by {address}: {}", code_text(*code, message.as_deref()))]
    Refused { api: ApiKey, address: String, code: i16, message: Option<String> },
    #[error("topic `{0}` does not exist")]
    UnknownTopic(String),
    #[error("topic `{topic}` has no partition {partition}")]
    UnknownPartition { topic: String, partition: i32 },
    #[error("partition {partition} of topic `{topic}` has no leader")]
    NoLeader { topic: String, partition: i32 },
    #[error("the cluster has no controller at the moment")]
    NoController,
    #[error("broker {0} is not running, or does not belong to the cluster")]
    UnknownBroker(i32),
    /// No attempt came to an end within the total timeout.
    #[error("no answer")]
    Silent,
    /// Retries went on until the total timeout; the last of their errors.
    #[error("gave up after {} s: {last}", waited.as_secs())]
    TimedOut { waited: Duration, last: Box<ClusterError> },
}

impl ClusterError {
    /// The error below any [`TimedOut`](ClusterError::TimedOut).
    pub fn cause(&self) -> &ClusterError {
        match self {
            ClusterError::TimedOut { last, .. } => last.cause(),
            error => error,
        }
    }

    /// The error code of the broker, where it gave one.
    pub fn code(&self) -> Option<ErrorCode> {
        match self.cause() {
            ClusterError::Refused { code, .. } => ErrorCode::from_code(*code),
            ClusterError::UnknownTopic(_) | ClusterError::UnknownPartition { .. } => {
                Some(ErrorCode::UnknownTopicOrPartition)
            }
            _ => None,
        }
    }

    /// Returns the address and the cause of a failed TLS handshake or login.
    pub fn access(&self) -> Option<(&str, &AccessError)> {
        fn of<'a>(address: &'a str, error: &'a ClientError) -> Option<(&'a str, &'a AccessError)> {
            if let ClientError::Access(error) = error { Some((address, error)) } else { None }
        }
        match self.cause() {
            ClusterError::NoBroker { tried } => {
                let failed = tried.iter().filter_map(|(address, error)| of(address, error));
                failed.min_by_key(|(_, error)| !error.is_final())
            }
            ClusterError::Advertised { address, source, .. } | ClusterError::Request { address, source, .. } => {
                of(address, source)
            }
            _ => None,
        }
    }

    /// Whether a TLS handshake or login has failed, and would fail again.
    pub fn is_locked_out(&self) -> bool {
        self.access().is_some_and(|(_, error)| error.is_final())
    }

    /// Whether the same question may succeed a moment later, or at another broker.
    pub(crate) fn is_transient(&self) -> bool {
        match self {
            ClusterError::TimedOut { .. } => false,
            _ if self.access().is_some() => !self.is_locked_out(),
            ClusterError::NoBroker { .. } | ClusterError::NoLeader { .. } | ClusterError::NoController => true,
            // A name that means nothing here will mean nothing in a second.
            ClusterError::Advertised { source, .. } => !matches!(**source, ClientError::UnknownHost { .. }),
            ClusterError::Request { source, .. } => {
                matches!(**source, ClientError::Io(_) | ClientError::Timeout(_) | ClientError::Unanswered { .. })
            }
            // The metadata names this leader, which has not heard of its partition yet.
            ClusterError::Refused { api: ApiKey::ListOffsets, code, .. }
                if *code == ErrorCode::UnknownTopicOrPartition.code() =>
            {
                true
            }
            ClusterError::Refused { code, .. } => is_transient(*code),
            _ => false,
        }
    }
}

/// Whether a code says that another broker is in charge, or that this one will be in a moment.
pub(crate) fn is_transient(code: i16) -> bool {
    matches!(
        ErrorCode::from_code(code),
        Some(
            ErrorCode::LeaderNotAvailable
                | ErrorCode::NotLeaderOrFollower
                | ErrorCode::ReplicaNotAvailable
                | ErrorCode::CoordinatorLoadInProgress
                | ErrorCode::CoordinatorNotAvailable
                | ErrorCode::NotCoordinator
                | ErrorCode::NotController
                | ErrorCode::KafkaStorageError
                | ErrorCode::FencedLeaderEpoch
                | ErrorCode::UnknownLeaderEpoch
                | ErrorCode::OffsetNotAvailable
        )
    )
}

/// Kafka's name of an error code, and the broker's own words about it.
pub fn code_text(code: i16, message: Option<&str>) -> String {
    let name = ErrorCode::from_code(code).map_or_else(|| format!("error {code}"), |code| code.name().to_owned());
    match message.filter(|message| !message.is_empty()) {
        Some(message) => format!("{name}: {message}"),
        None => name,
    }
}

fn listed(tried: &[(String, Arc<ClientError>)]) -> String {
    match tried {
        [] => "no address is given".to_owned(),
        tried => tried.iter().map(|(address, error)| format!("{address}: {error}")).collect::<Vec<_>>().join("; "),
    }
}

fn unreached(broker_id: i32, address: &str) -> String {
    match node_of_address(address) {
        Some(_) => format!("{address} cannot be asked"),
        None => format!("broker {broker_id} cannot be reached at {address}, the address that it advertises"),
    }
}

fn served_text(served: Option<Versions>) -> String {
    served.map_or_else(|| "does not serve this API".to_owned(), |served| format!("serves {}", range(served)))
}

fn range(versions: Versions) -> String {
    match versions {
        Versions { min, max } if min == max => format!("version {min}"),
        Versions { min, max } => format!("versions {min} to {max}"),
    }
}

/// A failed TLS handshake or login.
#[derive(Debug, thiserror::Error)]
pub enum AccessError {
    #[error("the listener requires TLS")]
    TlsRequired,
    #[error("the broker closed the connection during the TLS handshake")]
    HandshakeClosed,
    #[error("TLS failed: {0}")]
    Tls(rustls::Error),
    #[error("the listener requires a SASL login with one of {offered}")]
    SaslRequired { offered: String },
    #[error("the listener does not use SASL")]
    SaslUnexpected,
    #[error("the listener does not offer {wanted}, only {offered}")]
    Mechanism { wanted: &'static str, offered: String },
    #[error("the login {attempt} failed: {reason}")]
    Login { attempt: String, reason: String },
    #[error("the broker did not prove that it knows the password")]
    BrokerProof,
    #[error("cannot get a token from {0}")]
    Token(String),
    #[error("{0}")]
    Declined(Declined),
}

impl AccessError {
    /// Whether a retry is useless. A broker or an identity provider that restarts causes the other errors too.
    pub(crate) fn is_final(&self) -> bool {
        !matches!(self, AccessError::HandshakeClosed | AccessError::Token(_))
    }
}

impl From<io::Error> for ClientError {
    fn from(error: io::Error) -> ClientError {
        let access = match error.downcast::<Declined>() {
            Ok(declined) => Ok(AccessError::Declined(declined)),
            Err(error) => error.downcast::<rustls::Error>().map(AccessError::Tls),
        };
        access.map_or_else(ClientError::Io, ClientError::Access)
    }
}

impl ClientError {
    /// Whether the peer has sent an answer that no broker gives.
    pub fn is_foreign(&self) -> bool {
        !matches!(self, ClientError::Io(_) | ClientError::UnknownHost { .. } | ClientError::Timeout(_))
    }

    /// Whether the peer has closed the connection.
    pub(crate) fn is_closed(&self) -> bool {
        let kinds = [ErrorKind::UnexpectedEof, ErrorKind::ConnectionReset, ErrorKind::BrokenPipe];
        matches!(self, ClientError::Io(error) if kinds.contains(&error.kind()))
    }
}

/// A failure that ends the connection.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    #[error("{}", without_number(.0))]
    Io(#[source] io::Error),
    #[error(transparent)]
    Access(#[from] AccessError),
    #[error("the host name cannot be resolved ({})", without_number(source))]
    UnknownHost { source: io::Error },
    /// The node accepted the connection and did not name its versions.
    #[error("accepts connections and does not answer ({source}): it waits for other nodes, hangs, or is no broker")]
    Unanswered { source: Box<ClientError> },
    #[error("no answer within {0:?}")]
    Timeout(Duration),
    #[error(transparent)]
    Encode(#[from] EncodeError),
    #[error(transparent)]
    Decode(#[from] DecodeError),
    #[error("{}", length_text(*.0))]
    ResponseLength(i32),
    #[error("received the response to request {found} instead of {expected}")]
    Correlation { expected: i32, found: i32 },
    #[error("ApiVersions failed with {0}")]
    ApiVersions(i16),
}

/// The protocol whose first bytes stand where the length of a response should be.
fn length_text(length: i32) -> String {
    match length.to_be_bytes() {
        [b'H', b'T', b'T', b'P'] => "it answers in HTTP, not in Kafka's protocol".to_owned(),
        _ => format!("a response of {length} bytes"),
    }
}

/// The words of the system's error, without its number.
fn without_number(error: &io::Error) -> String {
    let text = error.to_string();
    text.split(" (os error").next().unwrap_or(&text).to_owned()
}
