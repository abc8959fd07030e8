//! One node that answers: a connection, and the versions that are spoken on both sides.

use std::time::Duration;

use chronik_client::local::Declined;
use chronik_client::messages::RequestResponsePair;
use chronik_client::{AccessError, ApiKey, ClientError, ClusterError, ErrorCode, NodeClient, Settings, Versions};

/// How long a connection, and the first answer, may take: it comes from the node itself. A node that hangs costs a command so long, once.
pub const GREET_WITHIN: Duration = Duration::from_secs(3);
/// How long an answer may take.
const ANSWER_WITHIN: Duration = Duration::from_secs(8);

pub struct Speaker(NodeClient, Settings);

/// Why a node was not heard.
#[derive(Clone, Debug)]
pub enum Silence {
    /// Nobody listens there.
    NotReached(String),
    /// Somebody listens, and does not answer.
    NoAnswer,
    /// The TLS handshake or the login failed, or an ACL is missing.
    Denied(Box<ClusterError>),
    /// The node runs, and serves no HTTP caller of the asking node.
    Declined(Declined),
    /// A node of the cluster with this id answers there.
    OtherCluster(String),
}

impl Speaker {
    /// Connects to `host:port`, and asks which versions are spoken there.
    pub async fn greet(address: &str, settings: &Settings) -> Result<Speaker, Silence> {
        let settings = Settings {
            connect_timeout: GREET_WITHIN.min(settings.total_timeout),
            request_timeout: ANSWER_WITHIN.min(settings.total_timeout),
            ..settings.clone()
        };
        match NodeClient::connect(address, &settings).await {
            Ok(node) => Ok(Speaker(node, settings)),
            Err(ClientError::Unanswered { .. }) => Err(Silence::NoAnswer),
            Err(ClientError::Access(AccessError::Declined(declined))) => Err(Silence::Declined(declined)),
            Err(error @ ClientError::Access(_)) => {
                Err(Silence::Denied(ClusterError::NoBroker { tried: vec![(address.to_owned(), error.into())] }.into()))
            }
            Err(error) => Err(Silence::NotReached(reason(&error))),
        }
    }

    /// Returns the error for a client that may not describe the cluster.
    pub fn denial(&self) -> Silence {
        let (address, code) = (self.0.address().to_owned(), ErrorCode::ClusterAuthorizationFailed.code());
        let message = Some("the status needs the operation Describe on the cluster".to_owned());
        Silence::Denied(ClusterError::Refused { api: ApiKey::DescribeCluster, address, code, message }.into())
    }

    /// Asks in the highest version up to `highest` that is spoken there. A node without a metadata leader closes its
    /// connections now and then, so a closed connection is opened again.
    pub async fn ask<R: RequestResponsePair>(
        &mut self,
        highest: i16,
        request: &R,
    ) -> Result<R::Response, ClusterError> {
        let mut is_repeated = false;
        loop {
            let answer = self.0.ask(request, Versions::new(0, highest)).await;
            let Err(ClusterError::Request { source, .. }) = &answer else { return answer };
            let is_closed = matches!(**source, ClientError::Io(_));
            // After a timeout, the late answer would be taken for that of the next request.
            let is_unusable = is_closed || matches!(**source, ClientError::Timeout(_));
            if !is_unusable || !self.reconnect().await || !is_closed || std::mem::replace(&mut is_repeated, true) {
                return answer;
            }
        }
    }

    async fn reconnect(&mut self) -> bool {
        let connected = Box::pin(NodeClient::connect(self.0.address(), &self.1)).await;
        connected.map(|node| self.0 = node).is_ok()
    }
}

/// Without the system's number.
fn reason(error: &ClientError) -> String {
    let text = match error {
        ClientError::UnknownHost { source } => source.to_string(),
        error => error.to_string(),
    };
    text.split(" (os error").next().unwrap_or(&text).to_lowercase()
}

impl std::fmt::Display for Silence {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Silence::NotReached(why) => write!(f, "cannot be reached: {why}"),
            Silence::Denied(error) => {
                let why = error.access().map_or_else(|| error.to_string(), |(_, error)| error.to_string());
                write!(f, "cannot be asked: {}", chronik_units::text::harmless(&why))
            }
            Silence::Declined(Declined { reason, fix }) => write!(f, "cannot be asked: {reason}. Fix: {fix}"),
            Silence::OtherCluster(id) => write!(f, "belongs to another cluster, {}", chronik_units::text::harmless(id)),
            Silence::NoAnswer => {
                write!(f, "accepts connections but does not answer: the node waits for other nodes, or hangs")
            }
        }
    }
}
