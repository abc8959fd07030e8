//! The bytes of one connection to a real node that demands a SASL login.

use std::sync::Arc;

use chronik_node::harness::converse;
use chronik_node::{Advertise, Config, SecurityConfig};
use chronik_security::sasl::Mechanism;
use chronik_security::{Protocol, Secret};
use chronik_sim::disk::SimDisk;
use chronik_sim::random::Random;
use chronik_wire::messages::{
    ApiVersionsRequest, CreateTopicsRequest, MetadataRequest, MetadataResponse, SaslAuthenticateRequest,
    SaslHandshakeRequest, create_topics_request,
};
use chronik_wire::{Bytes, decode_response, message};

use crate::memory::Limits;
use crate::requests::{self, frame, frames};

/// After a login, an input can do as much as one of the target `requests`.
pub const LIMITS: Limits = requests::LIMITS;
const PASSWORD: &str = "correct horse";
/// Only a client that has logged in may learn this name.
const HOST: &str = "advertised.example";

/// Sends `bytes` and a request for metadata. Then the administrator logs in on a second connection.
///
/// # Panics
/// If an input without the password learns or changes something, or keeps the administrator out.
pub fn run(bytes: &[u8]) {
    let input = [bytes, &metadata()].concat();
    let administrator = [handshake("PLAIN", 1), authenticate(&plain(PASSWORD)), metadata()].concat();
    let disk = Arc::new(SimDisk::new(Random::new(1)));
    let answers =
        converse(disk, 0, config(), &[&input, &administrator]).unwrap_or_else(|why| panic!("the node stopped: {why}"));
    if contains(bytes, PASSWORD) {
        return;
    }
    assert!(!contains(&answers[0], HOST), "a client got metadata without a login");
    let response = frames(&answers[1]).get(2).map(|frame| Bytes::copy_from_slice(frame)).expect("a third response");
    let (_, metadata) = decode_response::<MetadataResponse>(response, 12).expect("a valid response");
    assert!(contains(&answers[1], HOST), "the administrator got no metadata");
    assert!(metadata.topics.is_empty(), "a client created a topic without a login");
}

/// Returns each mechanism with and without Kafka's framing, second logins, and requests before a login.
pub fn seeds() -> Vec<(String, Vec<u8>)> {
    let topic =
        message!(create_topics_request::CreatableTopic { name: "t".into(), num_partitions: 1, replication_factor: 1 });
    let create = frame(&message!(CreateTopicsRequest { topics: vec![topic], timeout_ms: 1000 }), 7);
    let versions = frame(&message!(ApiVersionsRequest {}), 0);
    let scram = ["n,,n=admin,r=nonce", "c=biws,r=nonce,p=AAAA"].map(str::to_owned).to_vec();
    let exchanges = [
        ("right_password", "PLAIN", vec![plain(PASSWORD)]),
        ("wrong_password", "PLAIN", vec![plain("wrong")]),
        ("scram_sha_256", "SCRAM-SHA-256", scram.clone()),
        ("scram_sha_512", "SCRAM-SHA-512", scram),
        ("bearer", "OAUTHBEARER", vec!["n,,\x01auth=Bearer a.b.c\x01\x01".to_owned()]),
    ];
    let mut seeds = vec![("no_login".to_owned(), [&versions[..], &create].concat())];
    for (name, mechanism, messages) in exchanges {
        let framed = [handshake(mechanism, 1), messages.iter().flat_map(|text| authenticate(text)).collect()].concat();
        let bare = [handshake(mechanism, 0), messages.iter().flat_map(|text| without_header(text)).collect()].concat();
        seeds.push((name.to_owned(), [&versions[..], &framed, &create, &framed].concat()));
        seeds.push((format!("{name}_version_0"), [bare, create.clone()].concat()));
    }
    seeds
}

fn config() -> Config {
    let security = SecurityConfig {
        protocol: Protocol::from_name("SASL_PLAINTEXT").expect("one of Kafka's protocols"),
        mechanisms: Mechanism::ALL.to_vec(),
        allows_plain_without_tls: true,
        admin: Some(("admin".to_owned(), Secret::new(PASSWORD))),
        ..SecurityConfig::default()
    };
    Config { advertise: Advertise::Fixed { host: HOST.to_owned(), port: 9092 }, security, ..requests::config() }
}

fn plain(password: &str) -> String {
    format!("\0admin\0{password}")
}

fn handshake(mechanism: &'static str, version: i16) -> Vec<u8> {
    frame(&message!(SaslHandshakeRequest { mechanism: mechanism.into() }), version)
}

fn authenticate(text: &str) -> Vec<u8> {
    frame(&message!(SaslAuthenticateRequest { auth_bytes: Bytes::copy_from_slice(text.as_bytes()) }), 1)
}

fn without_header(text: &str) -> Vec<u8> {
    [&(text.len() as u32).to_be_bytes(), text.as_bytes()].concat()
}

fn metadata() -> Vec<u8> {
    frame(&message!(MetadataRequest { topics: None }), 12)
}

fn contains(bytes: &[u8], text: &str) -> bool {
    bytes.windows(text.len()).any(|window| window == text.as_bytes())
}
