//! A client of a whole cluster: it finds the broker in charge of each question, and asks again when that changes.
//!
//! ```text
//! ask(Controller, CreateTopics) ─> metadata ─> broker 2 at its advertised address ─> NOT_CONTROLLER
//!                                  metadata ─> broker 3 ─> response
//! ```
//! Connections are kept. Each serves one question at a time; questions at the same time open further ones.

mod attempts;
mod coordinator;
mod deadline;
mod metadata;
mod offsets;
mod pool;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use chronik_wire::messages::{MetadataRequest, RequestResponsePair, metadata_request};
use chronik_wire::{ApiKey, ErrorCode, Versions, message};

pub use metadata::{Broker, Metadata, Partition, Topic};
pub use offsets::{ListedOffset, OffsetQuery};

use crate::error::is_transient;
use crate::node::api_of;
use crate::{ClusterError, NodeClient, Settings};
use pool::Pool;

/// Version 4 brought `allow_auto_topic_creation`: a question must not create a topic.
const METADATA: Versions = Versions::new(4, 12);

/// A client of a Kafka-compatible cluster. Clones share connections and metadata.
#[derive(Clone, Debug)]
pub struct Cluster {
    settings: Settings,
    shared: Arc<Shared>,
}

#[derive(Debug, Default)]
struct Shared {
    idle: Pool,
    known: Mutex<Known>,
}

/// Leaders and coordinators from earlier answers; forgotten when a broker contradicts.
#[derive(Debug, Default)]
struct Known {
    metadata: Metadata,
    coordinators: std::collections::HashMap<String, i32>,
    deadline: Option<deadline::Deadline>,
}

/// The broker that a request is meant for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum To<'a> {
    /// Any broker.
    Any,
    /// The broker that decides about topics.
    Controller,
    /// The broker with this id.
    Broker(i32),
    /// The leader of a partition.
    Leader { topic: &'a str, partition: i32 },
    /// The coordinator of a consumer group.
    Coordinator(&'a str),
}

/// The topics that metadata is wanted of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Topics<'a> {
    None,
    All,
    Named(&'a [&'a str]),
}

impl Cluster {
    /// Connects to the first bootstrap server that answers. Fails at once when none does.
    pub async fn connect(settings: Settings) -> Result<Cluster, ClusterError> {
        let first = pool::first_of(&settings.bootstrap_servers, &settings).await?;
        let cluster = Cluster { settings, shared: Arc::default() };
        cluster.shared.idle.put(first);
        Ok(cluster)
    }

    /// The same client with another total timeout for each question.
    pub fn with_total_timeout(&self, total_timeout: Duration) -> Cluster {
        Cluster { settings: Settings { total_timeout, ..self.settings.clone() }, shared: Arc::clone(&self.shared) }
    }

    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Asks the broker in charge, in the highest version within `versions` that it serves.
    ///
    /// `code` reads the error code from the response. If it says that another broker is in charge, or this one not yet,
    /// the question is repeated until the total timeout; any other code is left in the response for the caller. A
    /// request whose answer was lost is sent again, so a broker may carry it out twice.
    pub async fn ask<R: RequestResponsePair>(
        &self,
        to: To<'_>,
        request: &R,
        versions: Versions,
        code: impl Fn(&R::Response) -> i16,
    ) -> Result<R::Response, ClusterError> {
        let mut attempts = self.attempts();
        loop {
            if let Some(result) = attempts.run(self.ask_once(to, request, versions, &code)).await {
                // The next question must not go to a broker that has failed this one.
                return result.inspect_err(|_| self.forget(to));
            }
            self.forget(to);
        }
    }

    /// A connection of its own to the broker in charge: for many requests in flight, or requests that wait long. The
    /// caller handles errors and leader changes; [`forget`](Cluster::forget) makes the next call look anew.
    pub async fn open(&self, to: To<'_>) -> Result<NodeClient, ClusterError> {
        let mut attempts = self.attempts();
        loop {
            if let Some(result) = attempts.run(self.reach(to)).await {
                return result.inspect_err(|_| self.forget(to));
            }
            self.forget(to);
        }
    }

    /// The highest version of an API within `versions` that a broker of the cluster serves.
    pub async fn version(&self, api: ApiKey, versions: Versions) -> Result<i16, ClusterError> {
        let node = self.open(To::Any).await?;
        let version = node.version(api, versions);
        self.shared.idle.put(node);
        version
    }

    /// Drops what is known about the broker in charge, after it said or showed that it is not.
    pub fn forget(&self, to: To<'_>) {
        let mut known = self.known();
        match to {
            To::Any => {}
            To::Controller => known.metadata.controller = None,
            To::Broker(id) => drop(known.metadata.brokers.remove(&id)),
            To::Leader { topic, .. } => drop(known.metadata.topics.remove(topic)),
            To::Coordinator(group) => drop(known.coordinators.remove(group)),
        }
    }

    /// Brokers, controller and these topics, as the cluster has them now. Never creates a topic.
    pub async fn metadata(&self, topics: Topics<'_>) -> Result<Metadata, ClusterError> {
        let mut attempts = self.attempts();
        loop {
            if let Some(result) = attempts.run(self.fetch_metadata(topics)).await {
                return result;
            }
        }
    }

    /// One topic as it is now; an error if it does not exist or may not be seen.
    pub async fn topic(&self, name: &str) -> Result<Topic, ClusterError> {
        let mut metadata = self.metadata(Topics::Named(&[name])).await?;
        metadata.topics.remove(name).ok_or_else(|| refused_topic(name, &metadata))
    }

    async fn ask_once<R: RequestResponsePair>(
        &self,
        to: To<'_>,
        request: &R,
        versions: Versions,
        code: &impl Fn(&R::Response) -> i16,
    ) -> Result<R::Response, ClusterError> {
        let mut node = self.reach(to).await?;
        let response = node.ask(request, versions).await?;
        let address = node.address().to_owned();
        self.shared.idle.put(node);
        match code(&response) {
            code if is_transient(code) => {
                let is_full = matches!(to, To::Controller) && code == ErrorCode::KafkaStorageError.code();
                let message = is_full.then(|| "the controller's disk is full or fails (see `disk_reserve`)".to_owned());
                Err(ClusterError::Refused { api: api_of::<R>(), address, code, message })
            }
            _ => Ok(response),
        }
    }

    /// An idle or new connection to the broker in charge, as far as is known.
    async fn reach(&self, to: To<'_>) -> Result<NodeClient, ClusterError> {
        match to {
            To::Any => self.reach_any().await,
            To::Broker(id) => self.reach_broker(id).await,
            To::Controller => self.reach_broker(self.controller().await?).await,
            To::Leader { topic, partition } => self.reach_broker(self.leader(topic, partition).await?).await,
            To::Coordinator(group) => match self.reach_broker(self.coordinator(group).await?).await {
                // The known coordinator has left the cluster, and the next attempt asks for its successor.
                Err(ClusterError::UnknownBroker(id)) => {
                    let (address, code) = (format!("broker {id}"), ErrorCode::CoordinatorNotAvailable.code());
                    Err(ClusterError::Refused { api: ApiKey::FindCoordinator, address, code, message: None })
                }
                reached => reached,
            },
        }
    }

    async fn reach_any(&self) -> Result<NodeClient, ClusterError> {
        if self.settings.exchange.is_some() {
            // A client inside a node asks that node.
            let own = &self.settings.bootstrap_servers;
            return match own.iter().find_map(|address| self.shared.idle.take(address)) {
                Some(node) => Ok(node),
                None => pool::first_of(own, &self.settings).await,
            };
        }
        if let Some(node) = self.shared.idle.take_any() {
            return Ok(node);
        }
        let mut addresses = self.settings.bootstrap_servers.clone();
        let advertised: Vec<_> = self.known().metadata.brokers.values().map(Broker::address).collect();
        addresses.extend(advertised.into_iter().filter(|address| !self.settings.bootstrap_servers.contains(address)));
        pool::first_of(&addresses, &self.settings).await
    }

    async fn reach_broker(&self, id: i32) -> Result<NodeClient, ClusterError> {
        let address = self.settings.address_of(id, self.broker(id).await?.address());
        if let Some(node) = self.shared.idle.take(&address) {
            return Ok(node);
        }
        let connected = NodeClient::connect(&address, &self.settings).await;
        connected.map_err(|source| {
            // It may have come back elsewhere.
            self.forget(To::Broker(id));
            ClusterError::Advertised { broker_id: id, address, source: source.into() }
        })
    }

    async fn broker(&self, id: i32) -> Result<Broker, ClusterError> {
        let known = self.known().metadata.brokers.get(&id).cloned();
        match known {
            Some(broker) => Ok(broker),
            None => {
                let found = self.fetch_metadata(Topics::None).await?.brokers.remove(&id);
                found.ok_or(ClusterError::UnknownBroker(id))
            }
        }
    }

    async fn controller(&self) -> Result<i32, ClusterError> {
        let known = self.known().metadata.controller;
        match known {
            Some(id) => Ok(id),
            None => self.fetch_metadata(Topics::None).await?.controller.ok_or(ClusterError::NoController),
        }
    }

    async fn leader(&self, topic: &str, partition: i32) -> Result<i32, ClusterError> {
        if let Some(leader) = self.known_leader(topic, partition) {
            return leader;
        }
        let metadata = self.fetch_metadata(Topics::Named(&[topic])).await?;
        metadata.topics.get(topic).ok_or_else(|| refused_topic(topic, &metadata))?.leader_of(partition)
    }

    /// Returns the broker to which [`To::Leader`] goes now; none if no earlier answer has described the topic.
    pub fn known_leader(&self, topic: &str, partition: i32) -> Option<Result<i32, ClusterError>> {
        Some(self.known().metadata.topics.get(topic)?.leader_of(partition))
    }

    /// Asks once, and keeps the answer for later questions.
    async fn fetch_metadata(&self, topics: Topics<'_>) -> Result<Metadata, ClusterError> {
        let topics = match topics {
            Topics::All => None,
            Topics::None => Some(Vec::new()),
            Topics::Named(names) => Some(names.iter().map(|name| by_name(name)).collect()),
        };
        let request = message!(MetadataRequest { topics, allow_auto_topic_creation: false });
        let metadata = Metadata::of(self.ask_any_once(&request, METADATA).await?);
        let mut known = self.known();
        known.metadata.brokers = metadata.brokers.clone();
        known.metadata.controller = metadata.controller;
        known.metadata.topics.extend(metadata.topics.iter().map(|(name, topic)| (name.clone(), topic.clone())));
        Ok(metadata)
    }

    async fn ask_any_once<R: RequestResponsePair>(
        &self,
        request: &R,
        versions: Versions,
    ) -> Result<R::Response, ClusterError> {
        let mut node = self.reach_any().await?;
        let response = node.ask(request, versions).await?;
        self.shared.idle.put(node);
        Ok(response)
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.shared.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn by_name(name: &str) -> metadata_request::MetadataRequestTopic {
    message!(metadata_request::MetadataRequestTopic { name: Some(name.into()) })
}

/// Why metadata that was asked for by name lacks a topic.
fn refused_topic(name: &str, metadata: &Metadata) -> ClusterError {
    match metadata.refused.get(name) {
        Some(&code) if code != ErrorCode::UnknownTopicOrPartition.code() => {
            let api = ApiKey::Metadata;
            ClusterError::Refused { api, address: format!("topic `{name}`"), code, message: None }
        }
        _ => ClusterError::UnknownTopic(name.to_owned()),
    }
}
