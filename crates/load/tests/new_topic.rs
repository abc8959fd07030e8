//! The wait for a new topic, which the brokers of a cluster learn of at different times.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

use chronik_client::messages::list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
use chronik_client::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use chronik_client::messages::{ListOffsetsResponse, MetadataResponse};
use chronik_client::{ApiKey, ErrorCode, message};
use chronik_load::Cluster;
use chronik_wire::{BytesMut, Request, advertise, api_versions_response, encode_response};

/// The first request for offsets is refused, and then the next one for metadata.
static REFUSALS: AtomicUsize = AtomicUsize::new(0);

#[test]
fn a_broker_that_does_not_know_the_topic_yet_ends_no_wait() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            std::thread::spawn(move || serve(stream.unwrap(), address.port()));
        }
    });
    let target = Cluster::connect(&address.to_string()).unwrap().wait_for_topic("t", 1).unwrap();
    assert_eq!((target.partitions(), REFUSALS.load(SeqCst)), (1, 2));
}

fn serve(mut stream: TcpStream, port: u16) {
    let mut length = [0; 4];
    while stream.read_exact(&mut length).is_ok() {
        let (mut frame, mut response) = (BytesMut::zeroed(u32::from_be_bytes(length) as usize), BytesMut::new());
        stream.read_exact(&mut frame).unwrap();
        let header = Request::parse(frame.freeze()).unwrap().header;
        let apis = [ApiKey::ApiVersions, ApiKey::Metadata, ApiKey::ListOffsets, ApiKey::Produce, ApiKey::Fetch];
        let encoded = match header.api_key {
            ApiKey::Metadata => encode_response(&mut response, &header, &metadata(port)),
            ApiKey::ListOffsets => encode_response(&mut response, &header, &offsets()),
            _ => encode_response(&mut response, &header, &api_versions_response(&advertise(apis))),
        };
        encoded.unwrap();
        stream.write_all(&response).unwrap();
    }
}

fn refusal(number: usize, error: ErrorCode) -> i16 {
    REFUSALS.compare_exchange(number, number + 1, SeqCst, SeqCst).map_or(0, |_| error.code())
}

fn offsets() -> ListOffsetsResponse {
    let error_code = refusal(0, ErrorCode::NotLeaderOrFollower);
    let partitions = vec![message!(ListOffsetsPartitionResponse { error_code, offset: 0 })];
    message!(ListOffsetsResponse { topics: vec![message!(ListOffsetsTopicResponse { name: "t".into(), partitions })] })
}

fn metadata(port: u16) -> MetadataResponse {
    let error_code = refusal(1, ErrorCode::UnknownTopicOrPartition);
    let brokers = vec![message!(MetadataResponseBroker { node_id: 1, host: "127.0.0.1".into(), port: port.into() })];
    let partitions = Vec::from_iter((error_code == 0).then(|| message!(MetadataResponsePartition { leader_id: 1 })));
    let topics = vec![message!(MetadataResponseTopic { name: Some("t".into()), error_code, partitions })];
    message!(MetadataResponse { brokers, topics })
}
