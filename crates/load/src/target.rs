//! A topic on a broker, as a load sees it.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use chronik_client::Security;

use crate::LoadError;

/// The client id of a load, unless the user gives another.
pub const CLIENT_ID: &str = "chronik-bench";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Versions of Produce that are written and read here. From 7 on zstd may be used.
pub(crate) const PRODUCE: (i16, i16) = (3, 7);
/// Versions of Fetch that are written and read here. From 10 on zstd may be read.
pub(crate) const FETCH: (i16, i16) = (4, 10);

/// A topic, who leads its partitions, and the versions in which they are asked.
#[derive(Clone, Debug)]
pub struct Target {
    pub(crate) topic: String,
    /// The address of each partition's leader.
    pub(crate) leaders: Vec<SocketAddr>,
    pub(crate) produce_version: i16,
    pub(crate) fetch_version: i16,
    pub(crate) client_id: String,
    /// A run fails if a broker leaves a request unanswered for so long.
    pub(crate) request_timeout: Duration,
    pub(crate) security: Security,
    /// `host:port` of each leader, for the check of its certificate.
    pub(crate) advertised: BTreeMap<SocketAddr, String>,
    /// The version of SaslAuthenticate.
    pub(crate) sasl_version: i16,
}

impl Target {
    /// A topic at an address that is asked nothing before: the oldest versions, Produce 3 and Fetch 4. For brokers that
    /// know nothing else.
    pub fn plain(address: SocketAddr, topic: &str, partitions: usize) -> Target {
        Target {
            topic: topic.to_owned(),
            leaders: vec![address; partitions],
            produce_version: PRODUCE.0,
            fetch_version: FETCH.0,
            client_id: CLIENT_ID.to_owned(),
            request_timeout: REQUEST_TIMEOUT,
            security: Security::default(),
            advertised: BTreeMap::new(),
            sasl_version: 0,
        }
    }

    pub fn topic(&self) -> &str {
        &self.topic
    }

    pub fn partitions(&self) -> usize {
        self.leaders.len()
    }

    /// The distinct leaders of those partitions that `wanted` names, each with its partitions.
    pub(crate) fn by_leader(&self, wanted: impl Fn(usize) -> bool) -> Vec<(SocketAddr, Vec<usize>)> {
        let mut grouped: Vec<(SocketAddr, Vec<usize>)> = Vec::new();
        for (partition, leader) in self.leaders.iter().enumerate().filter(|(partition, _)| wanted(*partition)) {
            match grouped.iter_mut().find(|(address, _)| address == leader) {
                Some((_, partitions)) => partitions.push(partition),
                None => grouped.push((*leader, vec![partition])),
            }
        }
        grouped
    }
}

/// When a run is over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Until {
    /// So many records were sent or read (whole batches: it may be a few more).
    Records(u64),
    /// So much time went by.
    Time(Duration),
}

/// The error of a request that the broker answered with `code`, and perhaps with a message.
pub(crate) fn refused(api: chronik_wire::ApiKey, code: i16, message: Option<&str>) -> LoadError {
    LoadError::Refused { api, reason: chronik_client::code_text(code, message), code }
}
