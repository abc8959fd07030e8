//! What a load asks and tells a broker before and after: which versions it speaks, topics, offsets.

use std::collections::BTreeMap;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::time::{Duration, Instant};

use chronik_client::{ClientError, Cluster as Client, ClusterError, Login, OffsetQuery, Settings, To, Topic, Topics};
use chronik_wire::messages::{
    ApiVersionsRequest, ApiVersionsResponse, CreateTopicsRequest, CreateTopicsResponse, DeleteTopicsRequest,
    DeleteTopicsResponse, create_topics_request,
};
use chronik_wire::{ApiKey, ErrorCode, Versions, message};
use tokio::runtime::{Builder, Runtime};

use crate::LoadError;
use crate::consume::Offsets;
use crate::target::{CLIENT_ID, FETCH, PRODUCE, Target, refused};

const ANSWER: Duration = Duration::from_secs(30);
/// How long a new topic may take until every partition has a leader that answers.
const READY: Duration = Duration::from_secs(60);
/// Before version 4 there was no way to leave the number of replicas to the broker (KIP-464).
const CREATE: Versions = Versions::new(4, 7);
const CREATE_OLD: Versions = Versions::new(2, 3);
/// From version 6 on topics may also be named by their ids; five versions suffice for a name.
const DELETE: Versions = Versions::new(1, 5);
/// ApiVersions reports features from version 3 on (KIP-584).
const FEATURES: Versions = Versions::new(3, 4);

/// A Kafka-compatible broker or cluster.
pub struct Cluster {
    runtime: Runtime,
    client: Client,
}

impl Cluster {
    /// Connects to `host:port` and asks which versions are spoken there.
    pub fn connect(bootstrap: &str) -> Result<Cluster, LoadError> {
        Cluster::with(Settings { client_id: CLIENT_ID.to_owned(), ..Settings::new([bootstrap]) })
    }

    /// Connects with settings that the user gave. Their `client_id`, `request_timeout` and `security` also apply to the load.
    pub fn with(settings: Settings) -> Result<Cluster, LoadError> {
        let runtime = Builder::new_current_thread().enable_all().build().map_err(LoadError::Machine)?;
        let client = runtime.block_on(Client::connect(settings))?;
        Ok(Cluster { runtime, client })
    }

    /// Creates a topic with the broker's default replication and these settings, and waits until it can be used.
    pub fn create_topic(
        &mut self,
        topic: &str,
        partitions: usize,
        settings: &[(&str, &str)],
    ) -> Result<Target, LoadError> {
        self.ask_for_topic(topic, partitions, settings)?;
        self.wait_for_topic(topic, partitions)
    }

    /// The first half of it: the broker has taken the topic on.
    pub fn ask_for_topic(
        &mut self,
        topic: &str,
        partitions: usize,
        settings: &[(&str, &str)],
    ) -> Result<(), LoadError> {
        let configs = settings.iter().map(|(name, value)| {
            message!(create_topics_request::CreatableTopicConfig { name: (*name).into(), value: Some((*value).into()) })
        });
        let wanted = message!(create_topics_request::CreatableTopic {
            configs: configs.collect(),
            name: topic.into(),
            num_partitions: partitions as i32,
            replication_factor: -1,
        });
        let mut request = message!(CreateTopicsRequest { topics: vec![wanted], timeout_ms: ANSWER.as_millis() as i32 });
        let code = |response: &CreateTopicsResponse| response.topics.first().map_or(0, |topic| topic.error_code);
        let mut response = self.runtime.block_on(self.client.ask(To::Controller, &request, CREATE, code));
        if let Err(ClusterError::Version { .. }) = response {
            request.topics[0].replication_factor = 1;
            response = self.runtime.block_on(self.client.ask(To::Controller, &request, CREATE_OLD, code));
        }
        let response = response?;
        match response.topics.iter().find(|result| result.error_code != 0) {
            Some(result) => Err(refused(ApiKey::CreateTopics, result.error_code, result.error_message.as_deref())),
            None => Ok(()),
        }
    }

    /// The partitions of a topic that is there.
    pub fn describe_topic(&mut self, topic: &str) -> Result<Target, LoadError> {
        match self.metadata(topic)? {
            Found::Topic(target) => Ok(target),
            Found::Nothing => Err(LoadError::NoTopic(topic.to_owned())),
            Found::NoLeader(code) => Err(refused(ApiKey::Metadata, code, None)),
        }
    }

    /// Returns the leaders, replicas and in-sync replicas of a topic.
    pub fn placement(&mut self, topic: &str) -> Result<Topic, LoadError> {
        let mut metadata = self.runtime.block_on(self.client.metadata(Topics::Named(&[topic])))?;
        metadata.topics.remove(topic).ok_or_else(|| LoadError::NoTopic(topic.to_owned()))
    }

    /// Returns the end offset of each partition.
    pub fn end_offsets(&mut self, target: &Target) -> Result<Vec<u64>, LoadError> {
        self.offsets_at(target, OffsetQuery::LATEST)
    }

    pub fn delete_topic(&mut self, topic: &str) -> Result<(), LoadError> {
        let request =
            message!(DeleteTopicsRequest { topic_names: vec![topic.into()], timeout_ms: ANSWER.as_millis() as i32 });
        let code = |response: &DeleteTopicsResponse| response.responses.first().map_or(0, |topic| topic.error_code);
        let response = self.runtime.block_on(self.client.ask(To::Controller, &request, DELETE, code))?;
        match response.responses.iter().find(|result| result.error_code != 0) {
            Some(result) => Err(refused(ApiKey::DeleteTopics, result.error_code, result.error_message.as_deref())),
            None => Ok(()),
        }
    }

    /// Returns the finalized level of a feature, or 0 if the cluster has not finalized it.
    pub fn feature_level(&mut self, name: &str) -> Result<i16, LoadError> {
        let request = message!(ApiVersionsRequest {
            client_software_name: CLIENT_ID.into(),
            client_software_version: env!("CARGO_PKG_VERSION").into(),
        });
        let code = |response: &ApiVersionsResponse| response.error_code;
        let response = self.runtime.block_on(self.client.ask(To::Any, &request, FEATURES, code))?;
        if response.error_code != 0 {
            return Err(refused(ApiKey::ApiVersions, response.error_code, None));
        }
        let feature = response.finalized_features.iter().find(|feature| feature.name.as_str() == name);
        Ok(feature.map_or(0, |feature| feature.max_version_level))
    }

    /// First and last offsets of all partitions.
    pub fn offsets(&mut self, target: &Target) -> Result<Offsets, LoadError> {
        let first = self.offsets_at(target, OffsetQuery::EARLIEST)?;
        let end = self.offsets_at(target, OffsetQuery::LATEST)?;
        Ok(Offsets(first.into_iter().zip(end).map(|(first, end)| first..end).collect()))
    }

    /// The second half: its leaders are known and answer for it.
    pub fn wait_for_topic(&mut self, topic: &str, partitions: usize) -> Result<Target, LoadError> {
        let deadline = Instant::now() + READY;
        loop {
            let last = match self.metadata(topic)? {
                Found::Topic(target) if target.partitions() == partitions => match self.offsets(&target) {
                    Ok(_) => return Ok(target),
                    // Another broker has answered, which does not know the topic yet.
                    Err(LoadError::NoTopic(_)) => ErrorCode::UnknownTopicOrPartition.code(),
                    Err(LoadError::Refused { code, .. }) if code != ErrorCode::TopicAuthorizationFailed.code() => code,
                    Err(error) => return Err(error),
                },
                Found::Topic(_) | Found::Nothing => ErrorCode::UnknownTopicOrPartition.code(),
                Found::NoLeader(code) => code,
            };
            if Instant::now() > deadline {
                return Err(refused(ApiKey::Metadata, last, None));
            }
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    fn metadata(&mut self, topic: &str) -> Result<Found, LoadError> {
        let mut metadata = self.runtime.block_on(self.client.metadata(Topics::Named(&[topic])))?;
        let code = metadata.refused.get(topic).copied().unwrap_or_default();
        let Some(described) = metadata.topics.remove(topic) else {
            return match ErrorCode::from_code(code) {
                Some(ErrorCode::None | ErrorCode::UnknownTopicOrPartition) => Ok(Found::Nothing),
                Some(error) if error.is_retriable() => Ok(Found::NoLeader(code)),
                _ => Err(refused(ApiKey::Metadata, code, None)),
            };
        };
        let mut addresses = BTreeMap::new();
        for broker in metadata.brokers.values() {
            addresses.insert(broker.id, broker.address());
        }
        let Some(leaders) = leaders(&described, &addresses)? else {
            return Ok(Found::NoLeader(ErrorCode::LeaderNotAvailable.code()));
        };
        let produce_version = self.version(ApiKey::Produce, PRODUCE)?;
        let fetch_version = self.version(ApiKey::Fetch, FETCH)?;
        let sasl_version =
            self.version(ApiKey::SaslAuthenticate, (Login::VERSIONS.min, Login::VERSIONS.max)).unwrap_or(0);
        let names = described.partitions.iter().filter_map(|partition| addresses.get(&partition.leader?).cloned());
        let advertised = leaders.iter().copied().zip(names).collect();
        let Settings { client_id, request_timeout, security, .. } = self.client.settings().clone();
        let topic = topic.to_owned();
        Ok(Found::Topic(Target {
            topic,
            leaders,
            produce_version,
            fetch_version,
            client_id,
            request_timeout,
            security,
            advertised,
            sasl_version,
        }))
    }

    fn offsets_at(&mut self, target: &Target, query: OffsetQuery) -> Result<Vec<u64>, LoadError> {
        let partitions = 0..target.partitions() as i32;
        let wanted = partitions.map(|partition| ((target.topic().to_owned(), partition), query));
        let found = self.runtime.block_on(self.client.offsets(wanted.collect()));
        found.into_values().map(|answer| Ok(answer?.offset.unwrap_or_default() as u64)).collect()
    }

    /// The highest version that is spoken here and there.
    fn version(&self, api: ApiKey, (lowest, highest): (i16, i16)) -> Result<i16, LoadError> {
        Ok(self.runtime.block_on(self.client.version(api, Versions::new(lowest, highest)))?)
    }
}

enum Found {
    Topic(Target),
    Nothing,
    /// A partition has no leader yet.
    NoLeader(i16),
}

/// The address of each partition's leader; none while one has no leader.
fn leaders(topic: &Topic, addresses: &BTreeMap<i32, String>) -> Result<Option<Vec<SocketAddr>>, LoadError> {
    let mut resolved: BTreeMap<i32, SocketAddr> = BTreeMap::new();
    let mut leaders = Vec::new();
    for partition in &topic.partitions {
        let Some((id, address)) = partition.leader.and_then(|id| Some((id, addresses.get(&id)?))) else {
            return Ok(None);
        };
        let leader = match resolved.get(&id) {
            Some(leader) => *leader,
            None => *resolved.entry(id).or_insert(resolve(address)?),
        };
        leaders.push(leader);
    }
    Ok(Some(leaders).filter(|leaders| !leaders.is_empty()))
}

fn resolve(address: &str) -> Result<SocketAddr, LoadError> {
    let unknown = |source: std::io::Error| LoadError::Connect {
        address: address.to_owned(),
        source: Arc::new(ClientError::Io(source)),
    };
    let mut found = address.to_socket_addrs().map_err(unknown)?;
    found.next().ok_or_else(|| unknown(std::io::ErrorKind::NotFound.into()))
}

impl From<ClusterError> for LoadError {
    fn from(error: ClusterError) -> LoadError {
        match error {
            ClusterError::TimedOut { last, .. } => (*last).into(),
            ClusterError::Version { address, api, wanted, .. } => {
                LoadError::Unsupported { address, api, versions: format!("{} to {}", wanted.min, wanted.max) }
            }
            ClusterError::Refused { api, code, message, .. } => refused(api, code, message.as_deref()),
            ClusterError::UnknownTopic(topic) => LoadError::NoTopic(topic),
            ClusterError::NoLeader { .. } => refused(ApiKey::Metadata, ErrorCode::LeaderNotAvailable.code(), None),
            error => LoadError::Cluster(error),
        }
    }
}
