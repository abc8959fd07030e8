//! The client of a cluster, against brokers that answer just enough.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicI32, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use chronik_client::messages::{
    CreateTopicsRequest, CreateTopicsResponse, FindCoordinatorResponse, HeartbeatRequest, HeartbeatResponse,
    ListOffsetsRequest, ListOffsetsResponse, MetadataResponse, create_topics_response, list_offsets_response,
    metadata_response,
};
use chronik_client::{ApiKey, Cluster, ClusterError, ErrorCode, OffsetQuery, Settings, To, Topics, Versions, message};
use chronik_wire::{BytesMut, Request, advertise, api_versions_response, api_versions_unsupported, encode_response};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

const CREATE: Versions = Versions::new(2, 7);

/// Two brokers with the ids 1 and 2. Broker 1 leads the partitions of topic `t`.
#[derive(Default)]
struct World {
    addresses: OnceLock<Vec<SocketAddr>>,
    /// The controller in the metadata, and the one that carries out requests.
    told: AtomicI32,
    real: AtomicI32,
    questions: AtomicUsize,
    metadata_requests: AtomicUsize,
    /// Partitions of `t` beyond the first two.
    more_partitions: AtomicI32,
}

async fn world(controller: i32) -> Arc<World> {
    let world = Arc::new(World::default());
    world.told.store(controller, Ordering::Relaxed);
    world.real.store(controller, Ordering::Relaxed);
    let mut addresses = Vec::new();
    for id in [1, 2] {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("binds");
        addresses.push(listener.local_addr().expect("bound"));
        let world = Arc::clone(&world);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(stream, id, Arc::clone(&world)));
            }
        });
    }
    world.addresses.set(addresses).expect("only here");
    world
}

async fn serve(mut stream: TcpStream, id: i32, world: Arc<World>) {
    while let Ok(length) = stream.read_i32().await {
        let mut frame = BytesMut::zeroed(length as usize);
        stream.read_exact(&mut frame).await.expect("a whole frame");
        let request = Request::parse(frame.freeze()).expect("sound");
        let mut buffer = BytesMut::new();
        world.answer(id, &request, &mut buffer);
        if stream.write_all(&buffer).await.is_err() {
            return;
        }
    }
}

impl World {
    fn settings(&self) -> Settings {
        let first = self.addresses.get().expect("they listen")[0].to_string();
        Settings { total_timeout: Duration::from_secs(10), ..Settings::new([first]) }
    }

    fn answer(&self, id: i32, request: &Request, buffer: &mut BytesMut) {
        let header = &request.header;
        let result = match header.api_key {
            // As brokers of Kafka 3 answer, which do not know version 4.
            ApiKey::ApiVersions if header.api_version > 3 => api_versions_unsupported_up_to_3(buffer, request),
            ApiKey::ApiVersions => {
                let apis = [ApiKey::ApiVersions, ApiKey::Metadata, ApiKey::CreateTopics, ApiKey::ListOffsets];
                let apis = apis.into_iter().chain([ApiKey::FindCoordinator, ApiKey::Heartbeat]);
                encode_response(buffer, header, &api_versions_response(&advertise(apis)))
            }
            ApiKey::Metadata => encode_response(buffer, header, &self.metadata()),
            ApiKey::CreateTopics => {
                self.questions.fetch_add(1, Ordering::Relaxed);
                let is_controller = id == self.real.load(Ordering::Relaxed);
                // The next metadata tells the truth.
                self.told.store(self.real.load(Ordering::Relaxed), Ordering::Relaxed);
                let error = if is_controller { ErrorCode::None } else { ErrorCode::NotController };
                let topic = message!(create_topics_response::CreatableTopicResult { error_code: error.code() });
                encode_response(buffer, header, &message!(CreateTopicsResponse { topics: vec![topic] }))
            }
            ApiKey::FindCoordinator => {
                encode_response(buffer, header, &message!(FindCoordinatorResponse { node_id: 2 }))
            }
            ApiKey::Heartbeat => {
                let error_code = ErrorCode::CoordinatorLoadInProgress.code();
                encode_response(buffer, header, &message!(HeartbeatResponse { error_code }))
            }
            ApiKey::ListOffsets => encode_response(buffer, header, &offsets(request)),
            other => panic!("{other} is not asked here"),
        };
        result.expect("encodes");
    }

    fn metadata(&self) -> MetadataResponse {
        self.metadata_requests.fetch_add(1, Ordering::Relaxed);
        let brokers = self.addresses.get().expect("they listen").iter().zip(1..).map(|(address, node_id)| {
            message!(metadata_response::MetadataResponseBroker {
                node_id,
                host: "127.0.0.1".into(),
                port: address.port().into(),
            })
        });
        let partition = |partition_index, leader_id| {
            message!(metadata_response::MetadataResponsePartition { partition_index, leader_id })
        };
        let more = (0..self.more_partitions.load(Ordering::Relaxed)).map(|index| partition(2 + index, 1));
        let topic = message!(metadata_response::MetadataResponseTopic {
            name: Some("t".into()),
            partitions: [partition(1, 2), partition(0, 1)].into_iter().chain(more).collect(),
        });
        message!(MetadataResponse {
            brokers: brokers.collect(),
            controller_id: self.told.load(Ordering::Relaxed),
            topics: vec![topic],
        })
    }
}

fn api_versions_unsupported_up_to_3(buffer: &mut BytesMut, request: &Request) -> Result<(), chronik_wire::EncodeError> {
    api_versions_unsupported(buffer, &request.header)?;
    // The last two bytes are the highest version.
    let end = buffer.len();
    buffer[end - 2..].copy_from_slice(&3_i16.to_be_bytes());
    Ok(())
}

/// Each partition ends at ten times its index.
fn offsets(request: &Request) -> ListOffsetsResponse {
    let asked: ListOffsetsRequest = request.decode().expect("sound");
    let topics = asked.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.into_iter().map(|partition| {
            message!(list_offsets_response::ListOffsetsPartitionResponse {
                partition_index: partition.partition_index,
                offset: 10 * i64::from(partition.partition_index),
            })
        });
        message!(list_offsets_response::ListOffsetsTopicResponse { name: topic.name, partitions: partitions.collect() })
    });
    message!(ListOffsetsResponse { topics: topics.collect() })
}

fn code(response: &CreateTopicsResponse) -> i16 {
    response.topics[0].error_code
}

#[tokio::test]
async fn the_controller_is_asked_also_after_it_has_moved() {
    let world = world(1).await;
    let cluster = Cluster::connect(world.settings()).await.expect("answers");
    let request = CreateTopicsRequest::default();
    cluster.ask(To::Controller, &request, CREATE, code).await.expect("created");
    assert_eq!(world.questions.load(Ordering::Relaxed), 1);
    world.real.store(2, Ordering::Relaxed);
    cluster.ask(To::Controller, &request, CREATE, code).await.expect("created by the new controller");
    assert_eq!(world.questions.load(Ordering::Relaxed), 3);
}

#[tokio::test]
async fn a_bootstrap_server_that_is_down_is_passed_over() {
    let world = world(1).await;
    let down = TcpListener::bind("127.0.0.1:0").await.expect("binds").local_addr().expect("bound").to_string();
    let mut settings = world.settings();
    settings.bootstrap_servers.insert(0, down.clone());
    Cluster::connect(settings).await.expect("the second answers");

    let start = Instant::now();
    let error = Cluster::connect(Settings::new([&down, "no.such.host.invalid:9092"])).await.expect_err("none answers");
    assert!(start.elapsed() < Duration::from_secs(10), "no retries before the first answer");
    let text = error.to_string().to_lowercase();
    assert!(text.contains(&format!("{down}: connection refused")), "{text}");
    assert!(text.contains("no.such.host.invalid:9092: the host name cannot be resolved"), "{text}");
}

#[tokio::test]
async fn offsets_come_from_each_leader() {
    let world = world(1).await;
    let cluster = Cluster::connect(world.settings()).await.expect("answers");
    let wanted =
        [("t", 0), ("t", 1), ("t", 7), ("u", 0)].map(|(topic, index)| ((topic.to_owned(), index), OffsetQuery::LATEST));
    let found = cluster.offsets(wanted.into_iter().collect()).await;
    let offset = |topic: &str, index| found[&(topic.to_owned(), index)].as_ref().map(|found| found.offset);
    assert_eq!((offset("t", 0).expect("told"), offset("t", 1).expect("told")), (Some(0), Some(10)));
    assert!(matches!(offset("t", 7), Err(ClusterError::UnknownPartition { partition: 7, .. })));
    assert!(matches!(offset("u", 0), Err(ClusterError::UnknownTopic(_))));
}

/// Work that grows with the square of these partitions would take many minutes.
#[tokio::test]
async fn the_offsets_of_wide_topics_need_one_metadata_request() {
    const PARTITIONS: i32 = 50_000;
    let world = world(1).await;
    world.more_partitions.store(PARTITIONS - 2, Ordering::Relaxed);
    let settings = Settings { total_timeout: Duration::from_secs(300), ..world.settings() };
    let cluster = Cluster::connect(settings).await.expect("answers");
    let wanted = (0..PARTITIONS).map(|index| ("t", index)).chain((0..10).map(|index| ("deleted", index)));
    let found =
        cluster.offsets(wanted.map(|(topic, index)| ((topic.to_owned(), index), OffsetQuery::LATEST)).collect()).await;
    assert_eq!(found.values().filter(|found| found.is_ok()).count(), PARTITIONS as usize);
    assert_eq!(world.metadata_requests.load(Ordering::Relaxed), 1);
}

#[tokio::test]
async fn a_deadline_is_shared_by_all_questions() {
    let (world, hour) = (world(1).await, Duration::from_secs(3600));
    let cluster = Cluster::connect(world.settings()).await.expect("answers");
    cluster.with_total_timeout(Duration::from_millis(200)).set_deadline(tokio::time::Instant::now());
    let (patient, request) = (cluster.with_total_timeout(hour), HeartbeatRequest::default());
    for _ in 0..2 {
        let answer =
            patient.ask(To::Coordinator("g"), &request, Versions::new(0, 4), |response| response.error_code).await;
        assert!(matches!(answer, Err(ClusterError::TimedOut { .. })), "{answer:?}");
    }
    cluster.lift_deadline();
    assert_eq!(patient.time_left(), hour);
}

#[test]
fn a_time_before_1970_is_no_special_query() {
    assert_eq!([-1, -2, -3].map(OffsetQuery::at), [OffsetQuery::at(0); 3]);
}

#[tokio::test]
async fn a_coordinator_that_is_never_ready_costs_the_total_timeout() {
    let world = world(1).await;
    let cluster = Cluster::connect(world.settings()).await.expect("answers");
    let cluster = cluster.with_total_timeout(Duration::from_millis(300));
    let request = HeartbeatRequest::default();
    let answer = cluster.ask(To::Coordinator("g"), &request, Versions::new(0, 4), |response| response.error_code).await;
    let error = answer.expect_err("loading");
    assert!(matches!(error, ClusterError::TimedOut { .. }), "{error}");
    assert_eq!(error.code(), Some(ErrorCode::CoordinatorLoadInProgress));
    let address = world.addresses.get().expect("they listen")[1];
    assert!(error.to_string().contains(&format!("Heartbeat was refused by {address}: COORDINATOR_LOAD")), "{error}");
}

#[tokio::test]
async fn a_version_that_no_side_shares_is_named() {
    let world = world(1).await;
    let cluster = Cluster::connect(world.settings()).await.expect("answers");
    let request = CreateTopicsRequest::default();
    let error = cluster.ask(To::Controller, &request, Versions::new(8, 9), code).await.expect_err("too new");
    let text = error.to_string();
    assert!(text.contains("serves versions 2 to 7, and this client needs CreateTopics in versions 8 to 9"), "{text}");
}

#[tokio::test]
async fn partitions_of_metadata_are_in_order() {
    let world = world(2).await;
    let cluster = Cluster::connect(world.settings()).await.expect("answers");
    let metadata = cluster.metadata(Topics::All).await.expect("answers");
    assert_eq!(metadata.controller, Some(2));
    let leaders: Vec<_> = metadata.topics["t"].partitions.iter().map(|partition| partition.leader).collect();
    assert_eq!(leaders, [Some(1), Some(2)]);
}
